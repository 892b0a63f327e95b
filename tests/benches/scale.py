#!/usr/bin/env python3
"""scale.py OLD NEW: the cost of a company's cluster, and of commits of many partitions, in two builds of `trial`.

Use builds of the same profile. Both run at once on one core, and the quicker one starts again until the other is done,
so that they meet the same load. A build that reaches a limit is charged for the simulated seconds up to there. Needs
GNU time.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

SAFE = 'config = { "min.insync.replicas" = 2 }'


def entries(key: str, tables: list[str]) -> str:
    return f"{key} = [\n" + "".join(f"    {{ {table} }},\n" for table in tables) + "]\n"


def large_cluster() -> str:
    """12 brokers, 2,000 partitions, 30 groups and 5,000 records/s, for five minutes."""
    keys = 'keys = { distribution = "uniform", count = 10000 }'
    workers = [f'name = "g{group}", count = 4, topics = ["t{group % 20}"], processing = "1ms"' for group in range(30)]
    return (
        'duration = "5m"\nwarm_start = true\ncluster = { brokers = 12 }\n'
        + entries("faults", ['at = "2m", for = "30s", kill = "leader of t0/0"'])
        + entries("topics", [f'name = "t{topic}", partitions = 100, {SAFE}' for topic in range(20)])
        + entries("producers", [f'name = "p{topic}", topic = "t{topic}", rate = 250, {keys}' for topic in range(20)])
        + entries("workers", workers)
    )


def wide_commits(partitions: int) -> str:
    """A small load, whose workers commit all their partitions after each poll."""
    keys = 'keys = { distribution = "uniform", count = 1000 }'
    return (
        'duration = "60s"\nwarm_start = true\n'
        + entries("faults", ['at = "20s", for = "15s", kill = "leader of orders/0"'])
        + entries("topics", [f'name = "orders", partitions = {partitions}, {SAFE}'])
        + entries("producers", [f'name = "shop", topic = "orders", rate = 50, {keys}'])
        + entries("workers", ['name = "billing", count = 3, topics = ["orders"], processing = "5ms"'])
    )


@dataclass(frozen=True)
class Cost:
    verdict: str
    simulated_seconds: float
    cpu_seconds: float
    mebibytes: int

    def __str__(self) -> str:
        return f"{self.verdict} at {self.simulated_seconds:.0f} s, {self.cpu_seconds:.1f} CPU s, {self.mebibytes} MiB"


def measure(binary: str, scenario: str, flags: list[str]) -> Cost:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "bench.toml").write_text(scenario)
        command: list[str | Path] = ["time", "--quiet", "--output", folder / "time", "--format", "%U %S %M", binary]
        command += ["run", folder / "bench.toml", "--seed", "0", "--jobs", "1", "--json", "--out", folder / "out"]
        result = subprocess.run([*command, *flags], capture_output=True, text=True, check=False)
        # Exit codes 1 and 2 are verdicts.
        if result.returncode > 2:
            sys.exit(result.stderr)
        trial = json.loads(result.stdout.splitlines()[0])
        user, system, kibibytes = map(float, (folder / "time").read_text().split())
    return Cost(trial["verdict"], trial["sim_seconds"], user + system, int(kibibytes) // 1024)


def compare(name: str, binaries: list[str], scenario: str, flags: list[str]) -> Cost:
    runs: list[list[Cost]] = [[] for _ in binaries]

    def repeat(binary: str, costs: list[Cost]) -> Cost:
        try:
            while not all(runs):
                costs.append(measure(binary, scenario, flags))
        finally:
            # After an error, the other build must not wait for a result.
            if not costs:
                runs.clear()
        return replace(costs[0], cpu_seconds=statistics.mean(cost.cpu_seconds for cost in costs))

    with ThreadPoolExecutor() as pool:
        old, new = pool.map(repeat, binaries, list(runs))
    ratio = new.cpu_seconds / new.simulated_seconds / (old.cpu_seconds / old.simulated_seconds)
    print(f"{name}\n    old: {old}\n    new: {new}\n    {ratio:.0%} of the CPU time per simulated second", flush=True)
    return new


def main() -> None:
    binaries = sys.argv[1:]
    if len(binaries) != 2:
        sys.exit(__doc__)
    if sys.platform == "linux":
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    bare = ["--no-plots", "--no-keep"]
    wide = {
        partitions: compare(f"commits of {partitions} partitions", binaries, wide_commits(partitions), bare)
        for partitions in (600, 2000, 6000)
    }
    print(f"6000 partitions take {wide[6000].cpu_seconds / wide[600].cpu_seconds:.1f} times as long as 600")
    compare("the large cluster, with its report", binaries, large_cluster(), [])


if __name__ == "__main__":
    main()
