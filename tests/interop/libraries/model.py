"""Runs a cell with the library's model, and reads Trial's counts."""

import csv
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

from outcomes import Outcome
from real import AUDIT
from situations import SEEDS, Cell, Table, run_trials, seconds

from harness import TRIAL

START_UP = 0.3
"""Real programs start so many seconds after the cluster. The times of their heartbeats and commits follow from it."""
EVENTS = 500_000
"""Several times the events of any cell. A model that retries without a pause or an end gets there soon."""


class NoResult(RuntimeError):
    """A trial of the model gave a false alarm, or did not end."""


def run(cell: Cell, folder: Path, seeds: range = SEEDS) -> list[Outcome]:
    shutil.rmtree(folder, ignore_errors=True)
    trials = run_trials(with_model(cell), folder, seeds, "--no-keep")
    for trial in trials:
        if trial["verdict"] == "violation":
            raise NoResult(f"seed {trial['seed']} of {cell} is a violation, {trial['signature']}: see {folder}")
        if trial["events"] >= EVENTS:
            raise NoResult(f"seed {trial['seed']} of {cell} does not end: see {folder}")
    if cell.tests_consumer:
        return [consumer_outcome(trial, folder) for trial in trials]
    outcomes = [producer_outcome(trial, "transactions" in cell.scenario["producers"][0]) for trial in trials]
    if cell.situation != "drawn":
        return outcomes
    # A full queue or a transaction can hold a drawn load back, and Trial's publish latency begins only with the send.
    return [replace(outcome, wait=wait_since_due(folder, seed)) for seed, outcome in zip(seeds, outcomes, strict=True)]


def replay(folder: Path, seed: int, *flags: str) -> tuple[str, list[dict[str, str]]]:
    """What a trial prints, and its records."""
    path = folder / f"records-{seed}.csv"
    command = [TRIAL, "replay", str(folder / "scenario.toml"), "--seed", str(seed), "--records", str(path), *flags]
    printed = subprocess.run(command, capture_output=True, check=False, text=True).stdout
    return printed, list(csv.DictReader(path.read_text().splitlines()))


def wait_since_due(folder: Path, seed: int) -> float:
    _, rows = replay(folder, seed)
    return max((float(row["acknowledged"]) - float(row["due"]) for row in rows if row["acknowledged"]), default=0)


def remaining_below_commits(folder: Path, seed: int) -> int:
    """The remaining records that the group has committed past. The real side counts those as lost."""
    trace, rows = replay(folder, seed, "--follow", "billing")
    accepted = "\n".join(line for line in trace.splitlines() if "accepted an OffsetCommit" in line)
    committed = dict(re.findall(r"orders/(\d+) at (\d+)", accepted))
    remaining = [row for row in rows if row["fate"] == "remaining"]
    return sum(int(row["offset"]) < int(committed.get(row["partition"], 0)) for row in remaining)


def with_model(cell: Cell) -> Table:
    scenario = cell.scenario
    scenario["limits"] = {"events": EVENTS}
    config = {"trial.client": cell.library, **cell.settings}
    if cell.tests_consumer:
        workers = scenario["workers"][0]
        workers["start"] = f"{round((seconds(workers['start']) + START_UP) * 1000)}ms"
        # The real side's input is as small, and so expires in the same batches.
        scenario["producers"][0]["record_size"] = 8
        if cell.library == "java":
            # Without this key, workers with Java's client commit after processing, and not as the library does.
            workers["commit"] = "auto"
        if "commit" in config:
            workers["commit"] = config.pop("commit")
        config["auto.offset.reset"] = config.pop("reset", "earliest")
        workers["consumer"] = config
        if any("slow_program" in fault for fault in scenario["faults"]):
            # The hang outlasts the heal.
            scenario["allow"] = ["unstable-group", "never-caught-up"]
    else:
        scenario["producers"][0]["config"] = config
        # Only a group's count of disorder is by key. Like the real audit, this one reads the finished log.
        start = f"{seconds(scenario['duration']) - AUDIT:.0f}s"
        committed = {"isolation.level": "read_committed", "auto.offset.reset": "earliest"}
        scenario["workers"] = [{"name": "audit", "topics": ["orders"], "start": start, "consumer": committed}]
    return scenario


def number(count: Any) -> int:
    return int(count["at_least"] if isinstance(count, dict) else count)


def producer_outcome(trial: Table, is_transactional: bool) -> Outcome:
    topic = trial["record_counts"]["topics"]["orders"]
    # Trial does not count the sends that are still open, but then gives the failed ones as a lower bound.
    has_open_sends = not isinstance(topic["failed"], int)
    failed = number(topic["failed"] or 0)
    aborted, not_sent = number(topic["aborted"] or 0), number(topic["not_sent"])
    # A transactional load gives up what was due while it was restarted. Any other load only falls behind.
    given_up = not_sent if is_transactional else 0
    return Outcome(
        records=number(topic["acknowledged"]) + failed + not_sent,
        lost=number(topic["lost"] or 0),
        duplicated=number(topic["duplicated"]),
        out_of_order=number(trial["record_counts"]["groups"]["audit"]["out_of_order"]),
        failed=failed + aborted + given_up,
        stalled=int(has_open_sends) + not_sent - given_up,
        wait=trial["latencies"]["publish"]["max_ms"] / 1000,
    )


def consumer_outcome(trial: Table, folder: Path) -> Outcome:
    group = trial["record_counts"]["groups"]["billing"]
    remaining = number(group["remaining"])
    passed = remaining_below_commits(folder, trial["seed"]) if remaining else 0
    # The real side cannot tell what a deleted topic had.
    deleted = group.get("causes", {}).get("skipped", {}).get("topic_deleted", 0)
    return Outcome(
        records=number(trial["record_counts"]["topics"]["orders"]["acknowledged"]),
        lost=number(group["skipped"] or 0) - deleted + passed,
        duplicated=number(group["repeated"]),
        out_of_order=number(group["out_of_order"]),
        failed=0,
        stalled=remaining - passed,
        wait=trial["latencies"]["processed"]["max_ms"] / 1000,
    )
