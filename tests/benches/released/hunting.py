"""Hunts in a faulty release, until it has a finding that the fixed release does not have."""

import json
import re
import time
from dataclasses import dataclass, field
from pathlib import Path

from collection import Bug
from trials import execute, forbid_flag, run, setting, symptoms

from bugs.hunts import RunningHunt, Trial

MAX_RECOVERIES = 8
"""How many trials of a hunt are repeated to get their scenarios. Each costs about five trials."""
FILE_DELAY = 1.5
"""Seconds to wait for the file of a finding, which Trial writes after the trial's line."""


@dataclass
class Result:
    cpu: float = 0
    trials: int = 0
    checks: list[str] = field(default_factory=list)
    """What only the faulty release violates. Empty if the bug was not found."""
    faults: list[str] = field(default_factory=list)
    rejected: int = 0
    """Trials with the bug's checks in which the fixed release did no better."""
    not_compared: int = 0
    """Trials with the bug's checks that were not replayed."""


class Hunt:
    def __init__(self, bug: Bug, seed: int, folder: Path) -> None:
        self.bug = bug
        self.folder = folder
        self.scenario = bug.staged("faulty") / "scenario.toml"
        self.flags = ["--no-shrink", f"--seed={seed}", forbid_flag(self.scenario)]
        self.rejected: list[Trial] = []
        self.recoveries = 0

    def run(self, budget: float) -> Result:
        result = Result()
        with RunningHunt(self.scenario, self.folder / "hunt", self.flags) as running:
            for index, trial in enumerate(running.trials(budget)):
                result.trials += 1
                if not symptoms(self.bug, trial):
                    continue
                file = await_finding(self.folder / "hunt", trial)
                replays = self.folder / f"trial-{index}"
                with running.suspended():
                    if file is None and self.recoveries < MAX_RECOVERIES and not self.resembles_rejected(trial):
                        file = self.recover(trial, index, replays / "faulty")
                    if file is None:
                        result.not_compared += 1
                        continue
                    result.checks = sorted(self.cured(trial, file, replays))
                if result.checks:
                    result.faults = trial.get("derived", [])
                    break
                self.rejected.append(trial)
        result.cpu = running.cpu
        result.rejected = len(self.rejected)
        return result

    def resembles_rejected(self, trial: Trial) -> bool:
        """Whether a trial has all the kinds of fault of a rejected one, and no further symptom."""
        return any(
            kinds(rejected) <= kinds(trial) and symptoms(self.bug, trial) <= symptoms(self.bug, rejected)
            for rejected in self.rejected
        )

    def recover(self, trial: Trial, index: int, out: Path) -> Path | None:
        """Gets the scenario of a trial that Trial took for a known finding, and so did not write.

        A copy of the hunt, without its findings, is resumed at that trial.
        """
        self.recoveries += 1
        corpus = json.loads((self.folder / "hunt/hunt.json").read_text())
        (hunted,) = corpus["scenarios"].values()
        hunted["findings"] = {}
        hunted["derived"]["schedule"]["done"] = index
        out.mkdir(parents=True)
        (out / "hunt.json").write_text(json.dumps(corpus))
        repeated = execute("hunt", self.scenario, out, "--trials=1", *self.flags)[-1]
        if repeated.get("derived") == trial["derived"] and symptoms(self.bug, repeated) >= symptoms(self.bug, trial):
            return finding(out, repeated)
        return None

    def cured(self, trial: Trial, file: Path, out: Path) -> frozenset[str]:
        """The symptoms of a trial that the fixed release has neither at the finding's seed nor at the next."""
        directory = json.dumps(str(self.bug.staged("fixed")), ensure_ascii=False)
        text = re.sub(r"(?m)^(origin|directory) = .*\n", "", file.read_text())
        out.mkdir(parents=True, exist_ok=True)
        scenario = out / "fixed.toml"
        scenario.write_text(f"directory = {directory}\n{text}")
        cured = symptoms(self.bug, trial)
        for seed in (seed_of(file), seed_of(file) + 1):
            (replay,) = run(scenario, out / f"fixed-{seed}", f"--seed={seed}")
            cured -= symptoms(self.bug, replay)
            is_conclusive = replay["as_expected"] or replay["verdict"] == "violation"
            # One standstill can be a `stalled-consumer` in one run, and a `late-failure` in another.
            has_other_symptom = not symptoms(self.bug, replay) <= symptoms(self.bug, trial)
            if not cured or has_other_symptom or not is_conclusive:
                return frozenset()
        return cured


def kinds(trial: Trial) -> set[str]:
    """The name of a derived fault begins with its kind."""
    faults = [fault for overlapping in trial.get("derived", []) for fault in overlapping.split(" + ")]
    return {re.split("[ :]", fault)[0] for fault in faults}


def seed_of(finding: Path) -> int:
    return int(setting(finding, "failure")["seed"])


def finding(out: Path, trial: Trial) -> Path | None:
    return next((file for file in out.glob("findings/**/*.toml") if seed_of(file) == trial["seed"]), None)


def await_finding(out: Path, trial: Trial) -> Path | None:
    # Trial confirms a new finding from a cold start, so a warm trial never gets a file.
    deadline = time.monotonic() + (0 if trial.get("warm") else FILE_DELAY)
    while (file := finding(out, trial)) is None and time.monotonic() < deadline:
        time.sleep(0.05)
    return file
