#!/usr/bin/env python3
"""Compares the CPU time that builds of Trial take to try each kind of derived fault on one scenario.

The hunts run at the same time, each with one job, so that they meet the same load on the machine. Their time includes
the programs, the runs without faults and the confirmation of findings. It needs Linux.
"""

import argparse
import json
import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, order=True)
class Spent:
    cpu_seconds: float
    trials: int
    faults: int

    def __str__(self) -> str:
        return f"{self.cpu_seconds:.1f} CPU s, {self.trials} trials, {self.faults} faults"


def cpu_seconds(pid: int) -> float:
    """That of a process, and of the descendants that it has waited for."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def kinds_by_fault(corpus: Path) -> dict[str, str]:
    [scenario] = json.loads(corpus.read_text())["scenarios"].values()
    return {name: fault["kind"] for name, fault in scenario["derived"]["table"]["faults"].items()}


def first_tries(binary: Path, scenario: Path, seed: int, is_verbose: bool) -> dict[str, Spent]:
    """Hunts until every kind has been tried on its own. Returns what had been spent by the first trial of each."""
    trials: list[tuple[list[str], float]] = []
    with tempfile.TemporaryDirectory() as out:
        flags = ["--exec", "--jobs=1", "--trials=500", f"--seed={seed}", "--json", "--no-shrink", "--no-plots"]
        command = [str(binary.resolve()), "hunt", scenario.name, *flags, f"--out={out}"]
        log = Path(out, "stderr")
        with (
            log.open("w") as errors,
            subprocess.Popen(command, cwd=scenario.parent, stdout=subprocess.PIPE, stderr=errors) as hunt,
        ):
            assert hunt.stdout
            for trial in map(json.loads, hunt.stdout):
                trials.append((trial.get("derived", []), cpu_seconds(hunt.pid)))
                if is_verbose:
                    print(binary, f"{trials[-1][1]:.1f}", trial["verdict"], trials[-1][0], flush=True)
                # The corpus is saved after a trial has been printed.
                if len(trials) > 1 and (spent := by_kind(trials, kinds_by_fault(Path(out, "hunt.json")))):
                    hunt.terminate()
                    hunt.communicate()
                    return spent
        raise SystemExit(f"{binary} ended before it had tried every kind:\n{log.read_text()}")


def by_kind(trials: list[tuple[list[str], float]], kinds: dict[str, str]) -> dict[str, Spent] | None:
    spent: dict[str, Spent] = {}
    faults = 0
    for number, (names, seconds) in enumerate(trials, 1):
        tried = [kinds[name] for name in names if name in kinds]
        faults += len(tried)
        for kind in tried:
            spent.setdefault(kind, Spent(seconds, number, faults))
    return spent if spent.keys() == set(kinds.values()) else None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", type=Path)
    parser.add_argument("binaries", type=Path, nargs="+", help="the first is the baseline")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--verbose", action="store_true", help="print each trial")
    args = parser.parse_args()
    with ThreadPoolExecutor(len(args.binaries)) as pool:
        hunts = list(pool.map(lambda path: first_tries(path, args.scenario, args.seed, args.verbose), args.binaries))
    baseline = hunts[0]
    for binary, spent in zip(args.binaries, hunts, strict=True):
        if missing := baseline.keys() - spent.keys():
            raise SystemExit(f"{binary} does not derive {', '.join(sorted(missing))}")
        common = max(spent[kind] for kind in baseline)
        share = common.cpu_seconds / max(baseline.values()).cpu_seconds
        print(f"{binary}\n  the baseline's {len(baseline)} kinds: {common} ({share:.0%})")
        print(f"  its own {len(spent)} kinds: {max(spent.values())}")


if __name__ == "__main__":
    main()
