"""Checks that deployments repeat under faults between their programs, and measures what their network costs."""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import HERE, TRIAL
from virtual import clients

DEPLOYMENTS = {"python-postgresql": 20, "go-redis": 20, "node-http": 20, "spring-jdbc": 3}
"""How many seeds each gets."""


def sweep(name: str, seeds: int, out: Path) -> list[tuple[str, bytes]]:
    """The digest and the service's output for each seed."""
    command = [TRIAL, "exec", f"{HERE}/deployments/{name}.toml", "--seeds", f"0..{seeds}", "--json", "--no-plots"]
    done = subprocess.run([*command, "--out", str(out)], capture_output=True, text=True)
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


def compare(title: str, *runs: tuple[str, Path]) -> float:
    """The ratio of the CPU times of two runs, each a binary and a scenario: the median of five pairs."""

    def cpu(trial: str, scenario: Path) -> float:
        with tempfile.TemporaryDirectory() as out:
            cost = clients.cost([trial, "exec", str(scenario), "--virtual-time", "--no-plots", "--out", out])
        if cost.result["verdict"] not in ("pass", "allowed"):
            sys.exit(f"{scenario.stem} failed: {cost.result}")
        return cost.total

    pairs = [[cpu(*run) for run in runs] for _ in range(5)]
    ratio = statistics.median(second / first for first, second in pairs)
    print(f"{title}: {ratio:.2f} times the CPU ({statistics.median(pair[1] for pair in pairs):.2f} s)", flush=True)
    return ratio


def chatter(folder: Path, exchanges: int) -> tuple[str, Path]:
    peer = [sys.executable, str(HERE / "deployments/peer.py")]
    path = folder / f"chatter-{exchanges}.toml"
    path.write_text(
        f'programs = [{{ name = "api", command = {json.dumps([*peer, "serve"])}, ready = {{ port = 8080 }} }}]\n'
        f"command.run = {json.dumps([*peer, 'chatter', str(exchanges)])}\n"
    )
    return TRIAL, path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=["repeat", "cost"])
    parser.add_argument("--baseline", help="for cost: another trial binary, to compare trials without dependencies")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        if args.measurement == "repeat":
            results = [repeats(name, seeds, folder / name) for name, seeds in DEPLOYMENTS.items()]
        else:
            results = [compare("30,000 exchanges against 3,000", chatter(folder, 3_000), chatter(folder, 30_000)) <= 12]
            for client in ["confluent-kafka", "franz-go"] if args.baseline else []:
                path = clients.scenario(folder, "load.toml", client)
                results.append(compare(f"{client} against the baseline", (args.baseline, path), (TRIAL, path)) <= 1.1)
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
