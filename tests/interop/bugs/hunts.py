"""Hunts in the services of scenarios/programs/bugs, and prints the CPU time up to the first violation."""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self

from harness import INSTALLED, PATIENCE, ROOT, TRIAL, eventually

COLLECTION = ROOT / "scenarios/programs/bugs"
SCRIPTED = sorted(path.stem for path in COLLECTION.glob("*-scripted.toml"))
BUGS = sorted(path.stem for path in COLLECTION.glob("*-*.toml") if path.stem not in SCRIPTED)
SERVICES = sorted({bug.partition("-")[0] for bug in BUGS})
OUT = INSTALLED / "bugs"

Trial = dict[str, Any]
"""A line of `--json`."""


def cpu_seconds(pid: int) -> float:
    """The time of a process and of the children that it has reaped, which a hunt does after each trial."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


class RunningHunt:
    """A `trial hunt` on one core. Its results and its log are written beside the folder `out`."""

    def __init__(self, scenario: Path, out: Path, flags: list[str]) -> None:
        self.cpu = 0.0
        self._log = Path(f"{out}.log")
        results = Path(f"{out}.jsonl")
        shutil.rmtree(out, ignore_errors=True)
        out.parent.mkdir(parents=True, exist_ok=True)
        command = [TRIAL, "hunt", str(scenario), "--exec", "--for=10h", "--jobs=1", "--no-plots", "--json"]
        with results.open("w") as stdout, self._log.open("w") as stderr:
            self._process = subprocess.Popen([*command, f"--out={out}", *flags], stdout=stdout, stderr=stderr)
        self._results = results.open("rb")
        self._partial_line = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()
        self._results.close()

    def trials(self, budget: float) -> Iterator[Trial]:
        """Yields each trial as it ends, until the hunt has used `budget` CPU seconds."""
        while self.cpu < budget:
            time.sleep(0.2)
            if self._process.poll() is not None:
                sys.exit(f"the hunt ended early:\n{self._log.read_text()}")
            self.cpu = cpu_seconds(self._process.pid)
            yield from self._new_trials()

    def interrupt(self) -> list[Trial]:
        """Lets the hunt write its summary, and returns the remaining trials."""
        self._process.terminate()
        self._process.wait(4 * PATIENCE)
        return self._new_trials()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Programs in virtual time stop too, at their next system call."""
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def _new_trials(self) -> list[Trial]:
        *lines, self._partial_line = (self._partial_line + self._results.read()).split(b"\n")
        return [json.loads(line) for line in lines]


def hunt(path: Path, name: str, budget: float, flags: list[str]) -> set[str]:
    """Hunts until the first violation or the end of the budget, and returns the signatures of the failures."""
    trials = []
    with RunningHunt(path, OUT / name, flags) as running:
        for trial in running.trials(budget):
            trials.append(trial)
            if trial["verdict"] == "violation":
                eventually(lambda: any((OUT / name).glob("findings/**/*.toml")))
                break
    used = running.cpu
    failures = {trial["signature"] for trial in trials if not trial["as_expected"]}
    print(f"{name:40} {used:4.0f} s {len(trials):4} trials  {'; '.join(sorted(failures)) or 'nothing'}", flush=True)
    return failures


def with_nemesis(bug: str) -> Path:
    """Commands are relative to their file, so this one is written to a copy of the folders."""
    copy = shutil.copytree(COLLECTION.parent, OUT / "copy/scenarios/programs", dirs_exist_ok=True)
    if not (link := OUT / "copy/target").exists():
        link.symlink_to(ROOT / "target")
    path = Path(copy) / f"bugs/{bug}-nemesis.toml"
    path.write_text(f'include = "{bug}.toml"\nduration = "40s"\nsettle = "96s"\n[nemesis]\n')
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=["derived", "nemesis", "correct"])
    parser.add_argument("names", nargs="*", help="bugs, services, or the paths of other scenarios (default: all)")
    parser.add_argument("--cpu", type=float, help="seconds for each (default: 120, and 300 for `correct`)")
    parser.add_argument("--seed", default="0")
    args = parser.parse_args()
    OUT.mkdir(parents=True, exist_ok=True)
    is_correct = args.measurement == "correct"
    found = []
    for name in args.names:
        if name not in BUGS + SERVICES and (args.measurement == "nemesis" or not Path(name).is_file()):
            parser.error(f"{name} is not one of {', '.join(BUGS + SERVICES)}")
    for name in args.names or (SERVICES if is_correct else BUGS):
        path, flags = COLLECTION / f"{name}.toml", ["--seed", args.seed]
        title = name
        if name not in BUGS + SERVICES:
            path = Path(name).resolve()
            title = f"{path.parent.name}-{path.stem}"
        elif args.measurement == "nemesis":
            path = with_nemesis(name)
        elif name in ("forwarder", "forwarder-tombstone"):
            flags.append("--odd-inputs=tombstones")
        found.append(hunt(path, f"{title}.{args.measurement}", args.cpu or (300 if is_correct else 120), flags))
    sys.exit(is_correct and any(found))


if __name__ == "__main__":
    main()
