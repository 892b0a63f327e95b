"""The bugs, and their split into two halves."""

import hashlib
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, Self

from harness import INSTALLED

HERE = Path(__file__).resolve().parent
STAGED = (INSTALLED / "released").resolve()

Release = Literal["faulty", "fixed"]
RELEASES: tuple[Release, ...] = ("faulty", "fixed")


@dataclass(frozen=True)
class Installation:
    language: str
    package: str
    version: str
    further_packages: list[str]
    python: str


@dataclass(frozen=True)
class Bug:
    folder: Path
    installations: dict[Release, Installation]
    checks: frozenset[str]

    @classmethod
    def read(cls, folder: Path) -> Self:
        path = folder / "bug.toml"
        try:
            keys = tomllib.loads(path.read_text("utf-8-sig"))
            installations = {
                release: Installation(
                    keys["language"], keys["package"], keys[release], keys.get("with", []), keys.get("python", "3.11")
                )
                for release in RELEASES
            }
            return cls(folder, installations, frozenset(keys["checks"]))
        except KeyError as key:
            sys.exit(f"{path}: the key {key} is missing")
        except tomllib.TOMLDecodeError as error:
            sys.exit(f"{path}: {error}")

    @property
    def name(self) -> str:
        return self.folder.name

    def sources(self) -> list[Path]:
        return sorted(path for path in self.folder.iterdir() if path.is_file())

    def staged(self, release: Release) -> Path:
        return STAGED / release / "bugs" / self.name


def halves() -> dict[str, str]:
    """The half of each bug, by its name."""
    names = [path.parent.name for path in HERE.glob("bugs/*/bug.toml")]
    names.sort(key=lambda name: hashlib.sha256(name.encode()).digest())
    return {name: "tuning" if index < len(names) // 2 else "held-out" for index, name in enumerate(names)}


def select(words: list[str]) -> list[Bug]:
    """The bugs with these names or in these halves, or all if there are no words."""
    known = halves()
    names = [] if words else list(known)
    for word in words:
        matches = [name for name, half in known.items() if word in (name, half)]
        if not matches:
            sys.exit(f"{word} is neither a bug nor a half: see `run list`")
        names += matches
    return [Bug.read(HERE / "bugs" / name) for name in dict.fromkeys(names)]
