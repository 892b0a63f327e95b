"""Compares the CPU time of a hunt's trials with that without snapshots, or under another binary, on the same faults."""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness import HERE, TRIAL
from images.services import SERVICES


@dataclass
class Cost:
    seconds: list[float] = field(default_factory=list)
    """The CPU time of each trial, with its programs."""
    peak: int = 0
    """The most anonymous memory of all processes together, in MiB."""


def family(pid: int) -> Iterator[int]:
    """A process and its descendants."""
    yield pid
    with suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text().split():
                yield from family(int(child))


def anonymous_bytes(pid: int) -> int:
    try:
        _, resident, shared, *_ = map(int, Path(f"/proc/{pid}/statm").read_text().split())
    except OSError, ValueError:
        return 0
    return (resident - shared) * os.sysconf("SC_PAGE_SIZE")


def cpu_seconds(pid: int) -> float:
    """That of a process and of the descendants that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def hunt(binary: str, scenario: Path, trials: int, *flags: str) -> Cost:
    """Reads the CPU time as each trial is reported, which leaves out whatever the hunt does afterwards."""
    cost = Cost()
    is_done = threading.Event()

    def watch_memory(pid: int) -> None:
        while not is_done.wait(0.5):
            cost.peak = max(cost.peak, sum(map(anonymous_bytes, family(pid))) >> 20)

    command = [binary, "hunt", str(scenario), "--exec", "--jobs", "1", "--json", "--quiet", "--trials", str(trials)]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        command += ["--out", f"{folder}/out", *flags]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env={**os.environ, "TMPDIR": folder}) as process:
            assert process.stdout is not None
            threading.Thread(target=watch_memory, args=[process.pid]).start()
            try:
                for _ in range(trials):
                    result = json.loads(process.stdout.readline())
                    cost.seconds.append(cpu_seconds(process.pid) - sum(cost.seconds))
                    if result["verdict"] not in ("pass", "allowed") or result["faults_fired"] != 4:
                        sys.exit(f"{scenario.stem} did not run as planned: {result}")
            finally:
                is_done.set()
                process.kill()
    return cost


def write_scenario(folder: Path, name: str) -> Path:
    service = SERVICES[name]
    path = folder / f"{name}.toml"
    path.write_text(
        f'include = {json.dumps(str(HERE / "images/early.toml"))}\n[[programs]]\nname = "billing"\ncount = 2\n'
        f'restart = "on-failure"\ncommand = {json.dumps(service.command)}\n{service.rest}'
    )
    return path


def compare(folder: Path, name: str, baseline: str | None) -> bool:
    service = SERVICES[name]
    scenario = write_scenario(folder, name)
    new = hunt(TRIAL, scenario, 1 + service.trials)
    target = service.target if baseline else None
    if baseline is None:
        old = hunt(TRIAL, scenario, service.trials, "--no-snapshots")
    else:
        old = hunt(baseline, scenario, service.trials) if target else Cost(new.seconds[:1])
    before = statistics.median(old.seconds)
    after = statistics.median(new.seconds[1:])
    print(
        f"{name:9} {before:8.2f} {after:7.2f} {before / after:8.2f} {target or '-':>7} "
        f"{new.seconds[0]:12.2f} {old.peak or '-':>13} {new.peak:8}",
        flush=True,
    )
    return before / after >= (target or 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", nargs="?", help="a binary of the same profile (default: this one, started cold)")
    parser.add_argument("--service", action="append", choices=SERVICES, help="repeatable (default: all)")
    args = parser.parse_args()
    print("CPU seconds per trial. The first trial also makes the snapshots.")
    print("service   baseline     now  cheaper  target  first trial  baseline MiB  now MiB", flush=True)
    with tempfile.TemporaryDirectory() as folder:
        results = [compare(Path(folder), name, args.baseline) for name in args.service or SERVICES]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
