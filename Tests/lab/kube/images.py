"""The small images that every node has: pause, CoreDNS, and a toolbox with busybox and a minimal Python."""

import hashlib
import io
import json
import pathlib
import platform
import re
import tarfile
from collections.abc import Mapping

from . import programs
from .shell import run

PAUSE, COREDNS, TOOLBOX = "localhost/pause:1", "localhost/coredns:1", "localhost/toolbox:1"

# By name in the image: a file of this machine, its content, or the target of a link.
Files = Mapping[str, pathlib.Path | bytes | str]


def _tar(files: Files) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name.lstrip("/"))
            member.mode = 0o755
            if isinstance(content, str):
                member.type, member.linkname, content = tarfile.SYMTYPE, content, b""
            data = content if isinstance(content, bytes) else content.read_bytes()
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return packed.getvalue()


def _archive(name: str, files: Files, command: list[str]) -> bytes:
    """An image of one layer, as `docker save` writes it (moby/docker-image-spec)."""
    layer = _tar(files)
    machine = platform.machine()
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine), "os": "linux",
        "config": {"Env": ["PATH=/usr/bin:/bin"], "Cmd": command},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    return _tar({
        "manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(config).encode(), "layer.tar": layer})


def _python() -> Files:
    """The distribution's python3-minimal, with the libraries that it loads."""
    program = pathlib.Path("/usr/bin/python3").resolve()
    modules = [line for line in run("dpkg", "-L", f"lib{program.name}-minimal").splitlines() if line.endswith(".py")]
    libraries = re.findall(r"(/\S+) \(0x", run("ldd", program))
    # Python finds its library by this folder.
    landmark = {f"/usr/lib/{program.name}/lib-dynload/.keep": b""}
    return {"/usr/bin/python3": program, **landmark, **{path: pathlib.Path(path) for path in modules + libraries}}


def archives() -> pathlib.Path:
    """A folder with an archive of each image."""
    def make(folder: pathlib.Path) -> None:
        busybox = programs.debian() / "bin" / "busybox"
        tools = {f"/bin/{name}": "busybox" for name in run(busybox, "--list").split()}
        sleep = ["/bin/busybox", "sleep", "inf"]
        folder.mkdir()
        (folder / "pause.tar").write_bytes(_archive(PAUSE, {"/bin/busybox": busybox}, sleep))
        (folder / "coredns.tar").write_bytes(
            _archive(COREDNS, {"/bin/coredns": programs.servers() / "coredns"}, ["coredns"]))
        (folder / "toolbox.tar").write_bytes(
            _archive(TOOLBOX, {**tools, "/bin/busybox": busybox, "/tmp/.keep": b"", **_python()}, sleep))
    return programs.cached("images", (programs.SERVERS, pathlib.Path(__file__).read_text()), make)
