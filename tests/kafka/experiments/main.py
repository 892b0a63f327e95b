"""Runs the experiments on Apache Kafka and on `trial serve`, and compares what they saw."""

import asyncio
import statistics
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from fnmatch import fnmatch

import differences
from cluster import IS_KAFKA_3, KAFKA_VERSION, OUTPUT, Cluster, Kafka, Trial
from differences import Difference
from script import ScriptError
from suite import Experiment, Result, Suite

TOLERANCE = 0.15
Results = dict[str, Result | ScriptError]


def run(suite: Suite, on_kafka: bool, on_trial: bool) -> tuple[dict[str, Results], list[Difference]]:
    """Runs a suite on both clusters at once, so that they share the machine's load.

    Trial also judges what happened. Its checks must allow all that Kafka does, so a violation is a difference
    unless the suite declares it.
    """
    folder, sizes = OUTPUT / "experiments" / suite.name, (suite.brokers, suite.dedicated_controllers)
    with ExitStack() as stack:
        clusters: list[Cluster] = []
        if on_kafka:
            settings = {**suite.settings, **suite.kafka_settings}
            kafka = Kafka(folder / "kafka", settings, *sizes, suite.racks, proxied=suite.faults)
            clusters.append(stack.enter_context(kafka))
        if on_trial:
            clusters.append(stack.enter_context(Trial(folder / "trial", suite.settings, *sizes, suite.racks)))

        async def on_all() -> dict[str, Results]:
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
            results = await asyncio.gather(*map(suite.run, clusters))
            return {cluster.name: result for cluster, result in zip(clusters, results, strict=True)}

        results = asyncio.run(on_all())
        outcomes = [cluster.judge() for cluster in clusters if isinstance(cluster, Trial)]
    violations = [o.output for o in outcomes if o.verdict is None or set(o.violations) - set(suite.violations)]
    return results, [Difference(f"{suite.name}: verdict", "behaves so by design", output) for output in violations]


def compare(
    where: str, experiment: Experiment, kafka: Result | ScriptError, trial: Result | ScriptError
) -> Iterator[Difference]:
    """Prints the timers, and yields the differences. An experiment that failed on either side is one."""
    if isinstance(kafka, ScriptError) or isinstance(trial, ScriptError):
        yield Difference(where, kafka, trial)
        return
    for name, fact in kafka.facts.items():
        if fact != trial.facts[name]:
            yield Difference(f"{where}: {name}", fact, trial.facts[name], experiment.differs.get(name))
    for name, samples in kafka.timers.items():
        expected, actual = statistics.median(samples), statistics.median(trial.timers[name])
        print(f"| `{where}` | {name} | {expected:.2f} s | {actual:.2f} s | {actual / expected - 1:+.0%} |")
        if abs(actual - expected) > TOLERANCE * expected:
            yield Difference(
                f"{where}: {name}", f"{samples} s", f"{trial.timers[name]} s", experiment.differs.get(name)
            )


def main() -> int:
    flags = differences.parser(__doc__)
    flags.add_argument("patterns", nargs="*", default=["*"], help="which to run, such as 'groups/*'")
    flags.add_argument("--seed", type=int, default=0, help="draws the experiments' sizes and limits")
    sides = flags.add_mutually_exclusive_group()
    sides.add_argument("--stored", action="store_true", help="use Kafka's stored results, and run only Trial")
    sides.add_argument("--kafka-only", action="store_true", help="run only Kafka")
    arguments = flags.parse_args()

    found: list[Difference] = []
    count = 0
    has_match = False
    for whole in Suite.all():
        selected = [
            e for e in whole.experiments if any(fnmatch(f"{whole.name}/{e.name}", p) for p in arguments.patterns)
        ]
        has_match |= bool(selected)
        runs_once = arguments.short or arguments.stored or arguments.record
        if KAFKA_VERSION not in (whole.versions[:1] if runs_once else whole.versions):
            continue
        selected = [e for e in selected if e.short or not arguments.short]
        suite = replace(whole, experiments=[e.with_seed(arguments.seed) for e in selected])
        if IS_KAFKA_3:
            suite = suite.for_kafka_3()
        elif whole.versions[0] != KAFKA_VERSION:
            # Scripts that also run on Kafka 4.1 expect each assignment at once.
            suite = replace(suite, settings={**suite.settings, "group.consumer.assignment.interval.ms": 0})
        if arguments.stored:
            suite = suite.as_stored()
        if not suite.experiments:
            continue
        count += len(suite.experiments)
        results, violations = run(suite, on_kafka=not arguments.stored, on_trial=not arguments.kafka_only)
        found += violations
        kafka = results.get("Kafka") or dict(suite.stored())
        if arguments.record:
            suite.store({name: result for name, result in kafka.items() if isinstance(result, Result)})
        for experiment in suite.experiments:
            where = f"{suite.name}/{experiment.name}"
            expected = kafka.get(experiment.name, ScriptError("no result is stored: run with --record"))
            if not arguments.kafka_only:
                found += compare(where, experiment, expected, results["Trial"][experiment.name])
            elif isinstance(expected, ScriptError):
                found.append(Difference(where, expected, "did not run"))
    if not has_match:
        flags.error("no experiment matches")
    print(f"ran {count} experiments")
    return differences.report(found)


if __name__ == "__main__":
    sys.exit(main())
