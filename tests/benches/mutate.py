#!/usr/bin/env python3
"""Measures the CPU time of `trial mutate`, or checks the weakenings that it calls harmless with a wider search."""

import argparse
import json
import os
import random
import subprocess
import sys
import tempfile
from pathlib import Path

COUNTS = ["lost", "duplicated", "reordered", "skipped", "out_of_order", "failed", "repeated"]
SEEDS = 200
MUTATE = ["mutate", "--no-write", "--json"]
# Harmless weakenings that are checked in each generated scenario.
PER_SCENARIO = 5


def readme_scenario(topics: int) -> str:
    text = 'forbid = ["lost", "duplicated", "skipped"]\nwarm_start = true\n'
    text += 'faults = [{ at = "20s", for = "15s", kill = "leader of t0/0" }]\n'
    for index in range(topics):
        text += f'[[topics]]\nname = "t{index}"\npartitions = 3\nconfig = {{ "min.insync.replicas" = 2 }}\n'
        text += f'[[producers]]\nname = "p{index}"\ntopic = "t{index}"\nrate = 20\nconfig = {{ acks = "all" }}\n'
        text += f'[[consumers]]\nname = "c{index}"\ntopic = "t{index}"\n'
    return text


def cpu_seconds(binary: str, topics: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "crash.toml").write_text(readme_scenario(topics))
        process = subprocess.Popen([binary, "mutate", folder, "--jobs", "1", "--quiet"], stdout=sys.stderr)
        _, status, usage = os.wait4(process.pid, 0)
    if os.waitstatus_to_exitcode(status) != 1:
        sys.exit("the scenario missed no weakening")
    return usage.ru_utime + usage.ru_stime


def measure(binary: str) -> bool:
    one, ten = cpu_seconds(binary, 1), cpu_seconds(binary, 10)
    print(f"one topic: {one:.1f} CPU s; ten topics: {ten:.1f} CPU s, or {ten / one:.1f} times as much")
    return ten <= 12 * one


def generated_scenario(choose: random.Random) -> str:
    """A small system with safe settings, and one fault."""
    cluster = choose.choice(["brokers = 3", "brokers = 4", 'brokers = 4, zones = ["a", "b", "c"]'])
    keys = choose.choice(["", 'keys = { distribution = "uniform", count = 20 }'])
    library = choose.choice(["", '"trial.client" = "librdkafka", "enable.idempotence" = true'])
    fault = choose.choice(['kill = "leader of orders/0"', 'pause = "broker 2"', 'kill = "client billing/1"'])
    return f"""
duration = "25s"
warm_start = true
forbid = ["lost", "duplicated", "skipped"]
cluster = {{ {cluster}, config = {{ "offsets.topic.num.partitions" = 1 }} }}
faults = [{{ at = "10s", for = "8s", {fault} }}]
[[topics]]
name = "orders"
partitions = {choose.choice([1, 2, 4])}
config = {{ "min.insync.replicas" = {choose.choice([1, 2, 2])} }}
[[producers]]
name = "shop"
topic = "orders"
rate = {choose.choice([5, 10])}
config = {{ {library} }}
{keys}
[[workers]]
name = "billing"
count = {choose.choice([2, 3])}
topics = ["orders"]
processing = "{choose.choice([1, 20])}ms"
commit = "{choose.choice(["after", "auto"])}"
[workers.consumer]
"session.timeout.ms" = 10000
"auto.offset.reset" = "earliest"
"isolation.level" = "{choose.choice(["read_committed", "read_uncommitted"])}"
"""


def trial(binary: str, folder: str, *arguments: str) -> str:
    command = [binary, *arguments, "scenario.toml", "--jobs", "1"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode > 2:
        sys.exit(done.stderr)
    return done.stdout


def drill_harms(binary: str, folder: str, flags: list[str]) -> set[str]:
    """The harmed records and the lasting outages in a whole drill."""
    trial(binary, folder, "drill", "--no-cures", "--all-topics", "--out=drill", *flags)
    found = set()
    for row in json.loads(Path(folder, "drill", "drill.json").read_text())["rows"]:
        for cell in row["cells"]:
            # Under at-least-once delivery, it is chance whether a failure repeats a group's records.
            counts = ["lost", "failed"] if "group" in cell["subject"] else COUNTS
            names = [count for count in counts if cell.get(count)]
            names += ["outage"] if "outage" in cell.get("harms", []) else []
            found |= {f"{name} in {row['kind']}" for name in names}
    # A drill tries this only with unclean elections. Lagging followers stop writes whatever that setting is.
    return found - {"outage in lag-and-crash"}


def harms(binary: str, folder: str, assignments: list[str]) -> set[str]:
    """The same, and the harmed records in the scenario's own fault."""
    flags = [f"--set={assignment}" for assignment in assignments]
    found = drill_harms(binary, folder, flags)
    trial(binary, folder, "run", f"--seeds=0..{SEEDS}", "--no-plots", "--no-keep", "--out=run", *flags)
    account = json.loads(Path(folder, "run", "summary.json").read_text())["scenarios"][0]["row"]["record_counts"]
    for counts_of_subject in [*account["topics"].values(), *account["groups"].values()]:
        found |= {f"{count} in its own fault" for count in COUNTS if counts_of_subject.get(count)}
    return found


def check_harmless(binary: str, wanted: int, seed: int) -> bool:
    choose = random.Random(seed)
    harmful = 0
    checked = 0
    while checked < wanted:
        with tempfile.TemporaryDirectory() as folder:
            text = generated_scenario(choose)
            Path(folder, "scenario.toml").write_text(text)
            rows = json.loads(trial(binary, folder, *MUTATE))["weakenings"]
            harmless = [row for row in rows if row["result"] == "harmless"]
            before = harms(binary, folder, [])
            for row in choose.sample(harmless, min(len(harmless), PER_SCENARIO, wanted - checked)):
                new = harms(binary, folder, row["set"]) - before
                # A drill has one seed, and a harm that the original has in another is not new.
                for other in range(1, 4):
                    if new:
                        new -= drill_harms(binary, folder, [f"--seed={other}"])
                checked += 1
                harmful += bool(new)
                print(f"{row['name']}: {', '.join(sorted(new)) + text if new else 'no new harm'}", flush=True)
    print(f"{checked - harmful} of {checked} harmless weakenings show no new harm")
    return harmful * 15 <= checked


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--harmless", metavar="N", type=int, help=f"drill N of them, and run each with {SEEDS} seeds")
    parser.add_argument("--seed", type=int, default=0, help="the seed of the generated scenarios")
    args = parser.parse_args()
    binary = str(Path(args.binary).resolve())
    if not (check_harmless(binary, args.harmless, args.seed) if args.harmless else measure(binary)):
        sys.exit(1)


if __name__ == "__main__":
    main()
