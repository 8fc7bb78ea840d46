"""The project's files, found without git: a tarball has none, and git refuses the clone of another user.

`python3 Tests/tree.py` prints their names, one a line."""

import fnmatch
import os
import pathlib
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[1]
# Other folders at the top are the user's own, such as those of builds and editors.
FOLDERS = [".ci", ".github", "Simulations", "Sources", "Tests", "deploy", "docs"]
TOP_FILES = ["*.md", "*.swift", "*.toml"]
IGNORED_FOLDERS = [".*", "__pycache__"]


def files() -> Iterator[str]:
    """Yields paths from the top of the tree. It follows no link to a folder."""
    for pattern in TOP_FILES:
        yield from sorted(path.name for path in ROOT.glob(pattern))
    for top in FOLDERS:
        for folder, inner, names in os.walk(ROOT / top):
            inner[:] = sorted(name for name in inner if not any(fnmatch.fnmatch(name, p) for p in IGNORED_FOLDERS))
            yield from (str(pathlib.Path(folder, name).relative_to(ROOT)) for name in sorted(names))


if __name__ == "__main__":
    print(*files(), sep="\n")
