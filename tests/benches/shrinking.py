#!/usr/bin/env python3
"""Plants each quirk in the short swarm scenarios, shrinks its first failure, and prints the sizes.

Exits with 1 if a shrunk file does not reproduce its signature, or still does without one of its faults.
"""

import argparse
import json
import re
import resource
import statistics
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
FAULT = re.compile(r"\[\[faults\]\]\n(?:.+\n)+")
QUIRK = re.compile(r'caught\(\s*"(.+?)"')
SIZES = ("faults", "records", "events")


@dataclass(frozen=True)
class Result:
    quirk: str
    scenario: str
    seed: int
    before: dict[str, int]
    after: dict[str, int]
    cpu_seconds: float
    is_sound: bool

    @property
    def removed(self) -> float:
        return 1 - self.after["events"] / self.before["events"]

    def row(self) -> str:
        sizes = [f"{self.before[size]:,} → {self.after[size]:,}" for size in SIZES]
        cells = [f"`{self.quirk}`", self.scenario.removeprefix("swarm/short-"), str(self.seed), *sizes]
        return f"| {' | '.join(cells)} | {self.cpu_seconds:.0f} |" + ("" if self.is_sound else " FAILED")


@dataclass(frozen=True)
class Command:
    binary: Path
    folder: Path

    def lines(self, *arguments: str | Path) -> list[dict[str, Any]]:
        command = [self.binary, *arguments, "--json", "--quiet"]
        output = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False).stdout
        return [json.loads(line) for line in output.splitlines()]

    def signature(self, text: str) -> str | None:
        file = self.folder / "candidate.toml"
        file.write_text(text)
        return next((str(line["signature"]) for line in self.lines("replay", file)), None)


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(trial: Command, quirk: str, search: str) -> Result | None:
    swarm = sorted((ROOT / "scenarios/swarm").glob("short-*.toml"))
    flags = ["--quirk", quirk, "--jobs", "1"]
    lines = trial.lines("run", *swarm, *flags, "--for", search, "--fail-fast", "--keep-at-most=0", "--verify-every=0")
    if lines[-1]["verdict"] != "violation":
        return None
    scenario, seed, signature = (lines[-1][key] for key in ("scenario", "seed", "signature"))
    start = cpu_seconds()
    [line] = trial.lines("shrink", ROOT / f"scenarios/{scenario}.toml", "--seed", str(seed), *flags, "--for", "30m")
    spent, shrunk = cpu_seconds() - start, line["shrunk"]
    text = shrunk["scenario"]
    smaller = [text[: fault.start()] + text[fault.end() :] for fault in FAULT.finditer(text)]
    is_sound = trial.signature(text) == signature and all(trial.signature(less) != signature for less in smaller)
    return Result(quirk, scenario, seed, shrunk["before"], shrunk["after"], spent, is_sound)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quirks", nargs="*", help="only these")
    parser.add_argument("--trial", type=Path, default=ROOT / "target/release/trial", help="the binary")
    parser.add_argument("--search", default="2m", help="how long to search for the first failure of each quirk")
    parser.add_argument("--keep", type=Path, help="keep the shrunk trials in this folder")
    flags = parser.parse_args()
    quirks = flags.quirks or QUIRK.findall((ROOT / "sim/history/src/verdict/caught.rs").read_text())
    print("| quirk | scenario | seed | faults | records | events | CPU s |\n|---|---|--:|--:|--:|--:|--:|")
    results = []
    with tempfile.TemporaryDirectory() as scratch:
        trial = Command(flags.trial.resolve(), flags.keep or Path(scratch))
        for quirk in quirks:
            result = measure(trial, quirk, flags.search)
            print(result.row() if result else f"| `{quirk}` | not found | | | | | |", flush=True)
            results += [result] if result else []
    sound = sum(result.is_sound for result in results)
    print(f"\n{sound} of {len(results)} shrunk files reproduce the signature, and need each of their faults.")
    if results:
        removed = statistics.median(result.removed for result in results)
        seconds = statistics.median(result.cpu_seconds for result in results)
        print(f"Medians: {removed:.0%} of the events are removed, in {seconds:.0f} s of CPU time.")
    return int(sound < len(results))


if __name__ == "__main__":
    sys.exit(main())
