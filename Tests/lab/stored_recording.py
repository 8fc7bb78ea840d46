"""Records what the programs in STARLING_BIN store: python3 -m lab.stored_recording COMMIT [PART...] (from Tests/)."""

import argparse
import pathlib
import shutil
import sys
import tempfile

from . import stored, stored_of_hosts, stored_of_install, stored_of_kubernetes
from .kube import world

PARTS = {
    "hosts": stored_of_hosts.record, "kubernetes": stored_of_kubernetes.record, "install": stored_of_install.record}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("parts", nargs="*", default=list(PARTS), help=f"default: {' '.join(PARTS)}")
    options = parser.parse_args()
    if unknown := set(options.parts) - PARTS.keys():
        parser.error(f"{min(unknown)} is not one of {', '.join(PARTS)}")
    world.end_on_signals()
    target = stored.RELEASES / options.commit / "stored"
    for part in options.parts:
        print(f"recording {part}", file=sys.stderr)
        # A part that fails leaves nothing behind.
        with tempfile.TemporaryDirectory() as folder:
            made = pathlib.Path(folder) / "stored"
            made.mkdir()
            PARTS[part](made)
            for path in made.iterdir():
                if (target / path.name).exists():
                    sys.exit(f"{target / path.name} exists, and a recording is never replaced")
            shutil.copytree(made, target, copy_function=shutil.copyfile, dirs_exist_ok=True)
        # As after a checkout: the programs made some folders for their owner alone.
        for path in target.rglob("*"):
            path.chmod(0o755 if path.is_dir() else 0o644)


if __name__ == "__main__":
    main()
