"""The Debian package for hosts without Kubernetes. `deploy/release` makes it."""

import os
import pathlib
import shutil
import tempfile

from . import images, ipsec_mb, notices

FILES = images.ROOT / "deploy" / "debian"
SCRIPTS = ["postinst", "prerm", "postrm"]
# What a peer starts: it configures networks with them.
TOOLS = ["iproute2", "nftables"]
CONTROL = """\
Package: starling
Version: {version}
Architecture: {architecture}
Maintainer: {maintainer}
Section: net
Priority: optional
Installed-Size: {size}
Depends: {depends}
{recommends}\
Description: multi-cluster slices without a management cluster
 A peer joins this host to a ClusterSet: services of other sites and of Kubernetes
 clusters resolve here by name, and traffic goes there through encrypted tunnels.
"""


def depends(program):
    """Its libraries' packages. The linker packs relocations as the C library of this machine reads them."""
    libc = images.run(["dpkg-query", "--show", "--showformat=${Version}", "libc6"], "libc6").split("-")[0]
    return ", ".join(
        f"libc6 (>= {libc})" if name == "libc6" else name for name in images.libraries(program) + TOOLS)


def build(out, architecture, version, maintainer, epoch):
    with tempfile.TemporaryDirectory(prefix="starling-deb.") as temporary:
        root = pathlib.Path(temporary) / "root"
        for folder in ("DEBIAN", "usr/bin", "usr/lib/systemd/system", "usr/share/doc/starling"):
            (root / folder).mkdir(parents=True)
        program = root / "usr/bin/starling"
        images.strip(images.binaries() / "starling", program)
        (root / "usr/bin/starlingd").symlink_to("starling")
        notices.install(root, [images.binaries() / "starling"])
        for path in FILES.iterdir():
            folder = (
                "DEBIAN" if path.name in SCRIPTS else "usr/lib/systemd/system" if path.suffix == ".service"
                else "usr/share/doc/starling")
            shutil.copy(path, root / folder)
        # Messages cite the manual by these paths.
        shutil.copytree(FILES.parents[1] / "docs", root / "usr/share/doc/starling/docs")
        shutil.copy(FILES.parents[1] / "CHANGELOG.md", root / "usr/share/doc/starling")
        size = sum(path.lstat().st_size for path in root.rglob("*") if path.is_file()) // 1024
        (root / "DEBIAN/control").write_text(CONTROL.format(
            version=version, architecture=architecture, maintainer=maintainer, size=size,
            depends=depends(program), recommends=ipsec_mb.recommends()))
        for path in [root, *root.rglob("*")]:
            if not path.is_symlink():
                runs = path.is_dir() or path.parent.name == "bin" or path.name in SCRIPTS
                path.chmod(0o755 if runs else 0o644)
        target = out / f"starling_{version}_{architecture}.deb"
        # One thread: with more the blocks, and so the bytes, depend on the machine.
        images.run(
            ["dpkg-deb", "--root-owner-group", "--threads-max=1", "--build", root, target], target.name,
            env=dict(os.environ, SOURCE_DATE_EPOCH=str(epoch)))
    return target
