"""Finds what was linked into programs, by their symbols."""

import functools
import json
import pathlib
import re
from collections.abc import Iterable, Set

from . import distribution, swift_packages
from .commands import Failure, run
from .component import Component

# The toolchain has no license of ICU, so it is taken from this package of the distribution.
ICU_LICENSE_FROM = "icu-devtools"


def symbols(path: pathlib.Path, *options: str) -> list[tuple[str, str]]:
    """Names with their types, as nm(1) has them."""
    listed = run(["nm", "--portability", "--defined-only", "--no-sort", *options, path], path.name)
    return re.findall(r"^(\S+) (\w) ", listed, re.M)


@functools.cache
def functions(archive: pathlib.Path) -> frozenset[str]:
    """Not the weak ones: any C++ code has those of templates."""
    content = archive.read_bytes()
    if content.startswith(b"!<arch>"):
        return frozenset(name for name, kind in symbols(archive, "--extern-only") if kind == "T")
    # A linker script that names archives, as libm.a is.
    parts = re.findall(r"/\S+\.a\b", content.decode(errors="replace"))
    return frozenset().union(*(functions(pathlib.Path(part)) for part in parts))


def shared(program: pathlib.Path) -> set[str]:
    """Libraries that it loads, as the linker's -l names them."""
    if "(NEEDED)" not in run(["readelf", "--dynamic", program], program.name):
        return set()
    names = set(re.findall(r"^\s*lib(\S+?)\.so\S* =>", run(["ldd", program], program.name), re.M))
    # What libgcc_s has, a static program takes from libgcc_eh (GCC's manual, -static-libgcc).
    return {"gcc_eh" if name == "gcc_s" else name for name in names}


def system_libraries(defined: Set[str], names: Iterable[str]) -> list[Component]:
    """The packages of those libraries whose functions are among `defined`."""
    found = []
    for name in names:
        archive = pathlib.Path(run(["clang", f"-print-file-name=lib{name}.a"], "clang").strip())
        # The name comes back unchanged if the archive is missing.
        if archive.is_absolute() and defined & functions(archive):
            found.append(distribution.owner(archive))
    return found


def toolchain(defined: Set[str]) -> list[Component]:
    """Swift's own libraries, Foundation and Dispatch, and the copy of ICU that Foundation has."""
    about = json.loads(run(["swiftc", "-print-target-info"], "swiftc"))
    usr = pathlib.Path(about["paths"]["runtimeResourcePath"]).parents[1]
    swift = re.findall(r"Swift version (\S+)", about["compilerVersion"])[0]
    found = [Component(
        "swift", swift, comment="The runtime, the standard library, Foundation and Dispatch.",
        texts=((usr / "share/swift/LICENSE.txt").read_text(),))]
    if defined & functions(usr / "lib/swift_static/linux/lib_FoundationICU.a"):
        header = (usr / "lib/swift_static/_foundation_unicode/uvernum.h").read_text(encoding="utf-8")
        icu = re.findall(r'#define U_ICU_VERSION "(.+)"', header)[0]
        found.append(Component(
            "icu", icu, f"pkg:generic/icu@{icu}", comment=f"The copy in Foundation of Swift {swift}.",
            texts=(header.partition("\n/*")[0], distribution.copyright_of(ICU_LICENSE_FROM))))
    return found


@functools.cache
def inside(program: pathlib.Path) -> list[Component]:
    """Any static program here is linked with some of the libraries that `starling` beside it loads."""
    listed = symbols(program, "--debug-syms")
    if not listed:
        raise Failure(f"{program} has no symbols, which say what is in it: use it as the build left it")
    defined = {name for name, kind in listed if kind in "Tt"}
    found = system_libraries(defined, shared(program.with_name("starling")) - shared(program)) + toolchain(defined)
    # A symbol starts with its module, whose length stands before it (Swift's docs/ABI/Mangling.rst).
    prefixes = tuple(f"$s{len(name)}{name}" for name in swift_packages.modules())
    # One package stands for all: code that was inlined leaves no symbol.
    if not prefixes or any(name.startswith(prefixes) for name in defined):
        # The names of source files are absolute symbols.
        found += swift_packages.components({name.rpartition("/")[2] for name, kind in listed if kind == "a"})
    return found


def components(programs: Iterable[pathlib.Path]) -> list[Component]:
    return sorted({component for program in programs for component in inside(program)})
