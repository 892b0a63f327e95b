#!/usr/bin/env python3
"""Sends the records of peers/records.toml through Trial, madsim-rdkafka and real Kafka, and compares their CPU time.

madsim-rdkafka has one broker, and neither replicates nor checks. It is built in the release profile.
"""

import argparse
import json
import resource
import subprocess
import sys
import tempfile
from pathlib import Path

PEERS = Path(__file__).resolve().with_name("peers")
BUILD = PEERS.parents[2] / "target/peers"


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def timed(*command: str | Path) -> tuple[str, float]:
    """The output of a command, and the CPU time of all its processes."""
    before = children_cpu_seconds()
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"{command[0]} exited with {result.returncode}:\n{result.stderr}")
    return result.stdout, children_cpu_seconds() - before


def trial(*command: str) -> tuple[int, float]:
    """How many records the scenario's consumer got, and the CPU time."""
    with tempfile.TemporaryDirectory() as out:
        output, seconds = timed(*command, PEERS / "records.toml", "--seed=0", "--no-plots", "--json", "--out", out)
    return json.loads(output.splitlines()[0])["records_consumed"], seconds


def report(name: str, records: int, seconds: float) -> None:
    print(f"{name}: {records:,} records in {seconds:.1f} CPU s, {records / seconds:,.0f} per CPU s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of Trial")
    parser.add_argument("--kafka", default="4.4.0", help="a version or a folder, as for `trial confirm`")
    arguments = parser.parse_args()
    # Cargo finds the repository's flags for madsim through the working directory.
    subprocess.run(["cargo", "build", "--quiet", "--release", "--locked", "--target-dir", BUILD], cwd=PEERS, check=True)

    records, seconds = trial(arguments.binary, "run", "--no-keep", "--verify-every=0")
    report("Trial", records, seconds)
    output, seconds = timed(BUILD / "release/madsim-peer", str(records))
    report("madsim-rdkafka", int(output), seconds)
    report("Kafka under confirm", *trial(arguments.binary, "confirm", "--kafka", arguments.kafka))


if __name__ == "__main__":
    main()
