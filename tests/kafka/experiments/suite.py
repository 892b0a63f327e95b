"""A file of `scripts`: a cluster and its experiments. Their results, and how those of Kafka are stored."""

import asyncio
import json
import random
import re
import time
import tomllib
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Self

from cluster import KAFKA_VERSION, KAFKA_VERSIONS, Cluster, Settings
from script import Observations, Round, ScriptError

HERE = Path(__file__).resolve().parent
FORMAT = 1
START_INTERVAL = 1
"""Seconds between the starts of concurrent experiments. A burst of first requests would distort their timers."""
NEEDS_KAFKA_4 = re.compile(r"\b(beat|protocol=consumer|elr|keep_factor|group.coordinator.append.linger.ms)\b")
"""The steps, options and timers of what Kafka 3.9 lacks."""


@dataclass(frozen=True)
class Experiment:
    name: str
    script: str
    rounds: int = 1
    short: bool = False
    """Whether the short form of the comparison runs it."""
    needs_kafka_4: bool = False
    """Whether it makes no sense on Kafka 3.9, although that has all of its steps."""
    differs: dict[str, str] = field(default_factory=dict)
    """For each observation that is known to differ, the row of docs/kafka.md."""
    draw: dict[str, list[int]] = field(default_factory=dict)
    """The lowest and the highest value of each variable that is drawn."""
    drawn: dict[str, int] = field(default_factory=dict)
    """The values of those variables in this run."""

    def with_seed(self, seed: int) -> Self:
        generator = random.Random(f"{seed}/{self.name}")
        return replace(self, drawn={name: generator.randint(*bounds) for name, bounds in self.draw.items()})


@dataclass(frozen=True)
class Result:
    facts: dict[str, str]
    """If rounds disagree, all their results, joined by `|`."""
    timers: dict[str, list[float]]
    """The seconds of each round."""
    drawn: dict[str, int] = field(default_factory=dict)

    def to_json(self) -> str:
        return json.dumps({key: value for key, value in asdict(self).items() if value or key != "drawn"})


@dataclass(frozen=True)
class Suite:
    name: str
    experiments: list[Experiment]
    brokers: int
    dedicated_controllers: int = 0
    racks: list[str] = field(default_factory=list)
    """Brokers are put into these in turn."""
    settings: Settings = field(default_factory=dict)
    kafka_settings: Settings = field(default_factory=dict)
    """Settings that only Kafka needs."""
    faults: bool = False
    """Experiments with faults run one after the other, and the others concurrently."""
    violations: list[str] = field(default_factory=list)
    """The checks of Trial that the scripts violate on purpose."""
    prepare: str = ""
    """A script that runs first, so that no timer includes the first use of a feature."""
    versions: list[str] = field(default_factory=lambda: list(KAFKA_VERSIONS))
    """The releases of Kafka on which it runs. The results of the first are stored."""

    @classmethod
    def all(cls) -> list[Self]:
        suites = []
        for path in sorted(HERE.glob("scripts/*.toml")):
            keys = tomllib.loads(path.read_text())
            experiments = [Experiment(**experiment) for experiment in keys.pop("experiments")]
            suites.append(cls(path.stem, experiments, **keys))
        return suites

    async def run(self, cluster: Cluster) -> dict[str, Result | ScriptError]:
        await Round(cluster, "prepare", 0, Observations()).run(self.prepare)
        if self.faults:
            results = [await self._run(experiment, cluster) for experiment in self.experiments]
        else:
            tasks = []
            for experiment in self.experiments:
                tasks.append(asyncio.create_task(self._run(experiment, cluster)))
                await asyncio.sleep(START_INTERVAL)
            results = await asyncio.gather(*tasks)
        return {experiment.name: result for experiment, result in zip(self.experiments, results, strict=True)}

    async def _run(self, experiment: Experiment, cluster: Cluster) -> Result | ScriptError:
        where = f"{cluster.name}: {self.name}/{experiment.name}"
        seen, started = Observations(), time.monotonic()
        for number in range(experiment.rounds):
            round_ = Round(cluster, f"{experiment.name}-{number}", number / experiment.rounds, seen)
            round_.variables |= {name: str(value) for name, value in experiment.drawn.items()}
            try:
                await round_.run(experiment.script)
            except ScriptError as error:
                print(f"{where} failed at {error}")
                return error
            finally:
                if self.faults:
                    await heal(round_)
        facts = {name: "|".join(sorted(results)) for name, results in seen.facts.items()}
        values = "; ".join(f"{name} {value}" for name, value in (experiment.drawn | facts | seen.timers).items())
        print(f"{where} ({time.monotonic() - started:.0f} s): {values}")
        return Result(facts, dict(seen.timers), experiment.drawn)

    @property
    def _path(self) -> Path:
        return HERE / f"observed/{self.name}.json"

    def stored(self) -> dict[str, Result]:
        if not self._path.exists():
            return {}
        file = json.loads(self._path.read_text())
        if file["format"] != FORMAT:
            raise ValueError(f"{self._path} has format {file['format']}, not {FORMAT}: delete it and record it again")
        return {name: Result(**result) for name, result in file["experiments"].items()}

    def for_kafka_3(self) -> Self:
        """The suite without what needs Kafka 4."""
        prepare = "\n".join(line for line in self.prepare.splitlines() if not NEEDS_KAFKA_4.search(line))
        applicable = [e for e in self.experiments if not e.needs_kafka_4 and not NEEDS_KAFKA_4.search(e.script)]
        return replace(self, prepare=prepare, experiments=applicable)

    def as_stored(self) -> Self:
        """The suite with the drawn values for which Kafka's results are stored."""
        drawn = {name: result.drawn for name, result in self.stored().items()}
        return replace(self, experiments=[replace(e, drawn=e.drawn | drawn.get(e.name, {})) for e in self.experiments])

    def store(self, results: dict[str, Result]) -> None:
        """Writes one line per experiment, and keeps the results of those that did not run."""
        merged = self.stored() | results
        names = [e.name for suite in self.all() if suite.name == self.name for e in suite.experiments]
        lines = ",\n".join(f'  "{name}": {merged[name].to_json()}' for name in names if name in merged)
        self._path.write_text(f'{{"format": {FORMAT}, "kafka": "{KAFKA_VERSION}", "experiments": {{\n{lines}\n}}}}\n')


async def heal(ended: Round) -> None:
    """Ends a round's faults, and waits until every broker sees all the others."""
    cluster = ended.context.cluster
    lines = ["mend", *(f"resume {node}" for node in ended.context.paused)]
    lines += [f"start {node}" for node in ended.context.down]
    lines += [f"until {','.join(map(str, cluster.brokers))} brokers at={broker}" for broker in cluster.brokers]
    await Round(cluster, "heal", 0, Observations()).run("\n".join(lines))
