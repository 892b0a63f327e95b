"""Installs both releases of a bug's package, each beside a copy of the bug's folder."""

import fcntl
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from collection import HERE, RELEASES, STAGED, Bug, Installation, Release

PRODUCTS = {"python": "env", "go": "service", "javascript": "node_modules"}


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Waits until no other invocation works on `path`."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with Path(f"{path}.lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def stage(bug: Bug) -> None:
    for release in RELEASES:
        folder = bug.staged(release)
        with locked(folder):
            if not is_installed(bug, release):
                install(bug, release)
            # The copy of bug.toml marks an installation as complete.
            for source in bug.sources():
                update(source, folder)
            update(HERE / "cluster.toml", STAGED / release)


def is_installed(bug: Bug, release: Release) -> bool:
    folder = bug.staged(release)
    wanted = bug.installations[release]
    if wanted.language not in PRODUCTS:
        sys.exit(f"{bug.folder}/bug.toml: `language` must be one of {', '.join(PRODUCTS)}")
    return (
        (folder / PRODUCTS[wanted.language]).exists()
        and (folder / "bug.toml").exists()
        and Bug.read(folder).installations[release] == wanted
        and all(has_copy(source, folder) for source in bug.folder.glob("*.go"))
    )


def install(bug: Bug, release: Release) -> None:
    folder = bug.staged(release)
    wanted = bug.installations[release]
    print(f"{bug.name}: installing {wanted.package} {wanted.version}", file=sys.stderr)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for source in bug.folder.glob("*.go"):
        update(source, folder)
    for command in commands(wanted):
        if not shutil.which(command[0]):
            sys.exit(f"{bug.name} needs {command[0]} on the PATH")
        environment = os.environ | {"CGO_ENABLED": "0"}
        result = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
        if result.returncode != 0:
            sys.exit(f"`{shlex.join(command)}` failed in {folder}:\n{result.stdout}{result.stderr}")


def commands(wanted: Installation) -> list[list[str]]:
    separator = "==" if wanted.language == "python" else "@"
    packages = [f"{wanted.package}{separator}{wanted.version}", *wanted.further_packages]
    if wanted.language == "python":
        return [
            [f"python{wanted.python}", "-m", "venv", "--without-pip", "env"],
            [sys.executable, "-m", "pip", "--python", "env/bin/python", "install", "--only-binary=:all:", *packages],
        ]
    if wanted.language == "go":
        return [
            ["go", "mod", "init", "service"],
            ["go", "get", *packages],
            ["go", "build", "-mod=mod", "-trimpath", "-buildvcs=false", "-o", "service"],
        ]
    return [["npm", "install", "--prefix=.", "--ignore-scripts", "--no-audit", "--save-exact", *packages]]


def has_copy(source: Path, folder: Path) -> bool:
    copy = folder / source.name
    return copy.exists() and copy.read_bytes() == source.read_bytes()


def update(source: Path, folder: Path) -> None:
    """Leaves an equal copy alone, because a hunt may be reading it."""
    if not has_copy(source, folder):
        shutil.copy(source, folder)
