"""Measures what the network between programs costs."""

import argparse
import json
import statistics
import sys
import tempfile
from pathlib import Path

from harness import HERE, TRIAL
from virtual import clients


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
    parser.add_argument("--baseline", help="another trial binary, to compare trials without dependencies")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        results = [compare("30,000 exchanges against 3,000", chatter(folder, 3_000), chatter(folder, 30_000)) <= 12]
        for client in ["confluent-kafka", "franz-go"] if args.baseline else []:
            path = clients.scenario(folder, "load.toml", client)
            results.append(compare(f"{client} against the baseline", (args.baseline, path), (TRIAL, path)) <= 1.1)
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
