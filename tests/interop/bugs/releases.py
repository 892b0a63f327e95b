"""Hunts in correct services on six clients. A repeated command skips the hunts that it has finished."""

import argparse
import json
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path

from hunts import COLLECTION, RunningHunt

from harness import HERE, INSTALLED, ROOT, TRIAL

BUILT = ROOT / "target/programs"
SERVICES = HERE / "bugs/services"
SEEDS = (0, 1, 2)


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def python_version(environment: Path, package: str) -> str:
    return output(environment / "bin/python", "-c", f"import importlib.metadata as m; print(m.version({package!r}))")


def go_version(program: str, module: str) -> str:
    build = json.loads(output("go", "version", "-m", "-json", BUILT / "go" / program))
    return str(next(dependency["Version"] for dependency in build["Deps"] if dependency["Path"] == module))


def node_version(package: str) -> str:
    return str(json.loads((BUILT / "javascript/node_modules" / package / "package.json").read_text())["version"])


def jar_version(artifact: str) -> str:
    (jar,) = (BUILT / "spring-4").glob(f"{artifact}-[0-9]*.jar")
    return jar.stem.removeprefix(f"{artifact}-")


def collected(*services: str) -> list[Path]:
    return [COLLECTION / f"{service}.toml" for service in services]


@dataclass(frozen=True)
class Client:
    scenarios: list[Path]
    installed_version: Callable[[], str]


CLIENTS = {
    "confluent-kafka": Client(
        collected("archiver", "forwarder", "indexer", "ledger", "outbox", "sales", "transactions"),
        lambda: python_version(BUILT / "python", "confluent-kafka"),
    ),
    "franz-go": Client(collected("intake", "pool"), lambda: go_version("pool", "github.com/twmb/franz-go")),
    "kafkajs": Client(collected("batches"), lambda: node_version("kafkajs")),
    "java": Client(
        [SERVICES / "invoicer.toml"],
        lambda: f"{jar_version('kafka-clients')} with Spring Kafka {jar_version('spring-kafka')}",
    ),
    "kafka-python": Client(
        [SERVICES / "kafka-python.toml"], lambda: python_version(INSTALLED / "python", "kafka-python")
    ),
    "kafka-go": Client([SERVICES / "kafka-go.toml"], lambda: go_version("kafka-go", "github.com/segmentio/kafka-go")),
}


@dataclass(frozen=True)
class Hunt:
    conditions: str
    """The versions and the budget. A stored hunt counts only under the same ones."""
    cpu: float
    trials: int
    tried: list[str]
    """The distinct derived faults, each with the name of its service."""
    findings: dict[str, int]
    """The number of failed trials, by verdict and signature."""


def hunt(scenario: Path, seed: int, budget: float, version: str, folder: Path) -> Hunt:
    conditions = f"{output(TRIAL, '--version')}, client {version}, {budget:g} s"
    stored = folder / "finished.json"
    if stored.exists() and (earlier := Hunt(**json.loads(stored.read_text()))).conditions == conditions:
        return earlier
    shutil.rmtree(folder, ignore_errors=True)
    with RunningHunt(scenario, folder / "hunt", ["--no-shrink", f"--seed={seed}"]) as running:
        trials = [*running.trials(budget), *running.interrupt()]
    if not trials:
        sys.exit(f"{scenario.stem} finished no trial in {budget:g} s: raise --cpu")
    tried = {f"{scenario.stem}: {fault}" for trial in trials for fault in trial.get("derived", [])}
    findings = Counter(f"{trial['verdict']}, {trial['signature']}" for trial in trials if not trial["as_expected"])
    finished = Hunt(conditions, running.cpu, len(trials), sorted(tried), dict(findings))
    stored.write_text(json.dumps(asdict(finished)))
    return finished


def print_total(title: str, hunts: list[Hunt]) -> None:
    cpu = sum(hunt.cpu for hunt in hunts)
    trials = sum(hunt.trials for hunt in hunts)
    tried = {fault for hunt in hunts for fault in hunt.tried}
    findings = sum((Counter(hunt.findings) for hunt in hunts), Counter[str]())
    found = "; ".join(f"{finding} ({count})" for finding, count in findings.most_common()) or "nothing"
    print(f"{title:36} {cpu:4.0f} s {trials:5} trials {len(tried):5} faults  {found}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clients", nargs="*", help=f"{', '.join(CLIENTS)} (default: all)")
    parser.add_argument("--cpu", type=float, default=600, help="seconds for all hunts of a client (default: 600)")
    parser.add_argument("--seed", type=int, action="append", help="repeatable (default: 0, 1 and 2)")
    parser.add_argument("--out", type=Path, default=INSTALLED / "clients", help="default: target/interop/clients")
    args = parser.parse_args()
    if unknown := [name for name in args.clients if name not in CLIENTS]:
        parser.error(f"{unknown[0]} is not one of {', '.join(CLIENTS)}")
    has_findings = False
    for name in args.clients or CLIENTS:
        version = CLIENTS[name].installed_version()
        cases = [(scenario, seed) for scenario in CLIENTS[name].scenarios for seed in args.seed or SEEDS]
        hunts = []
        for scenario, seed in cases:
            folder = args.out / name / f"{scenario.stem}-{seed}"
            hunts.append(hunt(scenario, seed, args.cpu / len(cases), version, folder))
            print_total(f"  {scenario.stem}, seed {seed}", hunts[-1:])
        print_total(f"{name} {version}", hunts)
        has_findings |= any(hunt.findings for hunt in hunts)
    sys.exit(has_findings)


if __name__ == "__main__":
    main()
