"""Checks that real clients repeat in virtual time, and measures their speed."""

import argparse
import json
import os
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import HERE, INSTALLED, ROOT, TRIAL

SOURCES = ROOT / "scenarios/programs"
BUILT = ROOT / "target/programs"
JAVA = ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]
QUIET = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
CLIENTS: dict[str, list[str]] = {
    "confluent-kafka": [f"{INSTALLED}/python/bin/python", f"{SOURCES}/python/billing.py"],
    "kafka-python": [f"{INSTALLED}/python/bin/python", f"{HERE}/nemesis/kafka_python_billing.py"],
    "franz-go": [f"{BUILT}/go/billing"],
    "rdkafka": [f"{INSTALLED}/rdkafka/debug/billing-rdkafka"],
    "kafkajs": ["env", f"NODE_PATH={BUILT}/javascript/node_modules", "node", f"{SOURCES}/javascript/billing.js"],
    "java": [*JAVA, f"{BUILT}/java:{BUILT}/java/*", QUIET, "Billing"],
    "streams": [*JAVA, f"{BUILT}/java:{BUILT}/java/*", QUIET, "BillingStream", "exactly_once_v2"],
    "spring": [*JAVA, f"{BUILT}/spring:{BUILT}/spring/*", "BillingListener"],
}
FRAMEWORKS = ("streams", "spring")
"""These are slow to start, and get three seeds."""


def scenario(folder: Path, base: str, client: str) -> Path:
    path = folder / f"{client}.toml"
    included, command = json.dumps(str(HERE / "virtual" / base)), json.dumps(CLIENTS[client])
    path.write_text(f'include = {included}\nprograms = [{{ name = "billing", command = {command} }}]\n')
    return path


@contextmanager
def loaded_machine() -> Iterator[None]:
    """Keeps one process per core busy, for at most an hour."""
    spin = "import time\nend = time.monotonic() + 3600\nwhile time.monotonic() < end: pass"
    spinners = [subprocess.Popen([sys.executable, "-c", spin]) for _ in range(os.cpu_count() or 1)]
    try:
        yield
    finally:
        for spinner in spinners:
            spinner.kill()
            spinner.wait()


def sweep(path: Path, seeds: int, out: Path, user: str | None) -> list[tuple[str, str, bytes]]:
    """The digest, the verdict and the program's output for each seed."""
    command = [TRIAL, "run", str(path), "--exec", "--seeds", f"0..{seeds}", "--json", "--no-plots"]
    done = subprocess.run([*command, "--out", str(out)], capture_output=True, text=True, user=user, cwd=path.parent)
    results = [json.loads(line) for line in done.stdout.splitlines()]
    if len(results) != seeds or any(result["faults_fired"] != 3 for result in results):
        sys.exit(f"{path.stem} did not run as planned:\n{done.stderr}")
    logs = [(out / path.stem / str(result["seed"]) / "billing-1.log").read_bytes() for result in results]
    return [(result["digest"], result["verdict"], log) for result, log in zip(results, logs, strict=True)]


def repeat(folder: Path, client: str, seeds: int, user: str | None) -> bool:
    path, seeds = scenario(folder, "faults.toml", client), min(seeds, 3) if client in FRAMEWORKS else seeds
    first = sweep(path, seeds, folder / "idle", user)
    with loaded_machine():
        second = sweep(path, seeds, folder / "loaded", user)
    equal = sum(one == other for one, other in zip(first, second, strict=True))
    digests = len({digest for digest, _, _ in first})
    verdicts = ", ".join(sorted({verdict for _, verdict, _ in first}))
    print(f"{client:16} {equal} of {seeds} seeds repeat, with {digests} different digests ({verdicts})", flush=True)
    return equal == digests == seeds


@dataclass(frozen=True)
class Cost:
    result: Any
    own: float
    """The CPU seconds of Trial's process."""
    total: float
    """The same with its programs."""


def cost(command: list[str]) -> Cost:
    def children() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    before = children()
    with subprocess.Popen([*command, "--json"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdout is not None
        result = json.load(process.stdout)
        # Until it is reaped, its own time can be told from that of its children.
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return Cost(result, (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), children() - before)


def speed(folder: Path, client: str) -> bool:
    path, out = scenario(folder, "load.toml", client), str(folder / "out")
    run = cost([TRIAL, "run", str(path), "--exec", "--no-plots", "--out", out])
    # A replay of the recording does all that the trial did, except for running and supervising the program.
    world = cost([TRIAL, "replay", f"{out}/{client}/0", "--no-plots", "--out", str(folder / "replayed")]).total
    supervisor, program = run.own - world, run.total - run.own
    print(
        f"{client:16} {run.result['sim_seconds'] / run.total:5.1f} simulated s per CPU s: program {program:.2f} s, "
        f"supervisor {supervisor:.2f} s ({supervisor / run.total:.0%}), cluster and report {world:.2f} s",
        flush=True,
    )
    return bool(run.result["verdict"] in ("pass", "allowed"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=["repeat", "speed"])
    parser.add_argument("--client", action="append", choices=CLIENTS, help="repeatable (default: all)")
    parser.add_argument("--seeds", type=int, default=20, help="for repeat, which runs each once idle and once loaded")
    parser.add_argument("--user", help="for repeat, as root: the user to run Trial as")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o777 if args.user else 0o700)
        results = [
            repeat(folder, client, args.seeds, args.user) if args.measurement == "repeat" else speed(folder, client)
            for client in args.client or CLIENTS
        ]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
