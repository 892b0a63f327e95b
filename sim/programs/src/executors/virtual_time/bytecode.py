"""Compiles the packages of this environment that have no bytecode, as pip does when it installs them."""

from __future__ import annotations

import compileall
import os
import re
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path

NEVER_IMPORTED = re.compile(r"/python[\d.]+t?/(test|idlelib|lib2to3|site-packages)/")
# It exists until the work is done, so that the next run completes an interrupted one.
UNFINISHED = Path(sys.prefix, ".trial-compiling")


def uncompiled(folder: Path) -> Iterator[Path]:
    """Yields the outermost packages without bytecode, also within namespace packages."""
    for child in folder.iterdir():
        if child.is_dir() and child.name.isidentifier() and not child.is_symlink():
            if not (child / "__init__.py").exists():
                yield from uncompiled(child)
            elif not (child / "__pycache__").exists() and os.access(child, os.W_OK):
                yield child


def main() -> None:
    packages = Path(sysconfig.get_path("purelib"))
    missing = list(uncompiled(packages))
    if not missing and not UNFINISHED.exists():
        return
    UNFINISHED.touch()
    print(flush=True)
    compileall.compile_dir(packages, quiet=2)
    # The interpreters that uv installs have no bytecode either.
    library = Path(sysconfig.get_path("stdlib"))
    if os.access(library, os.W_OK) and not (library / "asyncio/__pycache__").exists():
        compileall.compile_dir(library, rx=NEVER_IMPORTED, quiet=2)
    # A package that does not compile is not tried again.
    for package in missing:
        (package / "__pycache__").mkdir(exist_ok=True)
    UNFINISHED.unlink()


main()
