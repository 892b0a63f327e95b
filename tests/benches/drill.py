#!/usr/bin/env python3
"""drill.py BINARY: the CPU time of a drill against that of one plain trial, and with ten times the topics."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

TOPICS = 40


def scenario(topics: int) -> str:
    """Six brokers in three zones, with a group for half of the topics, and four weaknesses."""
    text = 'duration = "90s"\nseeds = "0..1"\ncluster = { brokers = 6, zones = ["a", "b", "c"] }\n'
    for index in range(topics):
        replicas, in_sync = {0: (1, 1), 1: (3, 3)}.get(index, (3, 2))
        text += f"""
[[topics]]
name = "t{index:02}"
partitions = 12
replication_factor = {replicas}
config = {{ "min.insync.replicas" = {in_sync} }}
[[producers]]
name = "p{index:02}"
topic = "t{index:02}"
rate = 5
keys = {{ distribution = "uniform", count = 100 }}
config = {{ acks = "{1 if index == 2 else "all"}" }}
"""
        if index < topics / 2:
            commit = "before" if index == 3 else "auto"
            text += f'[[workers]]\nname = "g{index:02}"\ncount = 2\ntopics = ["t{index:02}"]\ncommit = "{commit}"\n'
    return text


def cpu_seconds(binary: str, arguments: list[str], topics: int, exit_code: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "cluster.toml")
        file.write_text(scenario(topics))
        command = [binary, *arguments, str(file), "--jobs", "1", "--quiet", "--out", f"{folder}/out"]
        _, status, usage = os.wait4(subprocess.Popen(command, stdout=sys.stderr).pid, 0)
    if os.waitstatus_to_exitcode(status) != exit_code:
        sys.exit(f"{arguments[0]} did not exit with {exit_code}")
    seconds = usage.ru_utime + usage.ru_stime
    print(f"{arguments[0]}, {topics} topics: {seconds:.1f} CPU s, {usage.ru_maxrss / 1024:.0f} MiB", flush=True)
    return seconds


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    binary = sys.argv[1]
    plain = cpu_seconds(binary, ["run", "--no-plots", "--no-keep"], TOPICS, exit_code=0)
    drill = cpu_seconds(binary, ["drill"], TOPICS, exit_code=1)
    print(f"a drill costs {drill / plain:.0f} trials", flush=True)
    large = cpu_seconds(binary, ["drill"], TOPICS * 10, exit_code=1)
    print(f"ten times the topics cost {large / drill:.1f} times as much")


if __name__ == "__main__":
    main()
