"""Checks that deployments repeat under faults between their programs."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import HERE, TRIAL

DEPLOYMENTS = {"python-postgresql": 20, "go-redis": 20, "node-http": 20, "spring-jdbc": 3}
"""How many seeds each gets."""


def sweep(name: str, seeds: int, out: Path) -> list[tuple[str, bytes]]:
    """The digest and the service's output for each seed."""
    command = [TRIAL, "run", "--exec", f"{HERE}/deployments/{name}.toml", f"--seeds=0..{seeds}", "--json"]
    done = subprocess.run([*command, "--no-plots", "--out", str(out)], capture_output=True, text=True)
    results = [json.loads(line) for line in done.stdout.splitlines()]
    if done.returncode != 0 or [result["faults_fired"] for result in results] != [4] * seeds:
        sys.exit(f"{name} did not run as planned:\n{done.stdout}{done.stderr}")
    return [(result["digest"], (out / f"{name}/{result['seed']}/service-1.log").read_bytes()) for result in results]


def repeats(name: str, seeds: int, folder: Path) -> bool:
    first = sweep(name, seeds, folder / "first")
    second = sweep(name, seeds, folder / "second")
    equal = sum(one == other for one, other in zip(first, second, strict=True))
    digests = len({digest for digest, _ in first})
    print(f"{name:18} {equal} of {seeds} seeds repeat, with {digests} different digests", flush=True)
    return equal == digests == seeds


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        results = [repeats(name, seeds, Path(folder) / name) for name, seeds in DEPLOYMENTS.items()]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
