#!/usr/bin/env python3
"""baselines.py BINARY FOLDER [FIRST_SEED]: how many worse changes fail their baseline, and how many harmless ones.

FOLDER keeps the runs. Those that it already has are only compared again, which is enough after a change of the
comparison. Exits with 1 if more than one worse change passes, if a hidden one does, or if more than two harmless ones
fail.
"""

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

COMMON = """duration = "35s"
warm_start = true
[cluster]
brokers = 3
config = { "offsets.topic.num.partitions" = 1 }
network = { latency_mean = "500us" }
"""
KILL = '{ at = "8s", for = "12s", kill = "leader of orders/0" }'
BRIEF_CUT = """{ at = "5s", for = "100ms", partition = [["leader of orders/0"]] },
  { at = "5080ms", for = "5s", kill = "leader of orders/0" }"""
ANY_CUT = '{ at = "18s", for = "12s", partition = [["any broker"]] }'
STOP = '{ at = "8s", for = "15s", stop = "broker 1" }'
NAMES = ["clicks", "orders", "payments", "refunds", "mails"]


def five_topics() -> str:
    """`clicks` has one replica, so the baseline already has a long outage and a high lag."""
    text = f"faults = [{STOP}]\n{COMMON}"
    for name in NAMES:
        replicas, in_sync, rate = ([1], 1, 20) if name == "clicks" else ([1, 2, 3], 2, 4)
        text += f"""
[[topics]]
name = "{name}"
replicas = [{replicas}]
config = {{ "min.insync.replicas" = {in_sync} }}
[[producers]]
name = "to-{name}"
topic = "{name}"
rate = {rate}
[[workers]]
name = "from-{name}"
topics = ["{name}"]
"""
    return text


def orders(faults: str, *, partitions: int = 1, acks: str = "all", workers: str | None = None) -> str:
    text = f"""faults = [{faults}]
{COMMON}
[[topics]]
name = "orders"
partitions = {partitions}
config = {{ "min.insync.replicas" = 2 }}
[[producers]]
name = "shop"
topic = "orders"
rate = 15
keys = {{ distribution = "uniform", count = 100 }}
config = {{ acks = "{acks}" }}
"""
    if workers is not None:
        text += f'[[workers]]\nname = "billing"\ntopics = ["orders"]\nprocessing = "10ms"\n{workers}\n'
    return text


SESSION = 'count = 2\nconsumer = { "session.timeout.ms" = 8000, "heartbeat.interval.ms" = 1000 }'
RETRIES = """program = "retry-topic"
retry_topic = "retry"
dead_letter_topic = "dlq"
failure = 0.1
poison = 0.01
[[topics]]
name = "retry"
[[topics]]
name = "dlq"
"""
SCENARIOS = {
    "crash": orders(KILL, partitions=2, workers="count = 2"),
    "dead-worker": orders('{ at = "8s", kill = "client billing/2" }', partitions=2, workers=SESSION),
    "five-topics": five_topics(),
    "retries": orders("", workers=RETRIES),
    "small-loss": orders(BRIEF_CUT, acks="1"),
    # Only the seeds that cut off the leader lose many records.
    "rare-loss": orders(f"{BRIEF_CUT}, {ANY_CUT}", acks="1").replace("brokers = 3", "brokers = 5"),
}


# Its service is down for longer than any later fault lasts, and its group `archive` is always far behind.
OVERSHADOWED = """duration = "150s"
warm_start = true
services = [{ name = "db", latency = "2ms" }]
topics = [{ name = "orders", partitions = 2 }, { name = "logs" }]
producers = [
  { name = "shop", topic = "orders", rate = 8, keys = { distribution = "uniform", count = 100 } },
  { name = "agent", topic = "logs", rate = 1, config = { "linger.ms" = 2000 } },
]
faults = [
  { at = "15s", for = "45s", service_down = "db" },
  { at = "85s", kill = "client billing/1" },
  { at = "110s", for = "4s", pause = "client search/1" },
  { at = "110s", for = "30s", pause = "client archive/1" },
  { at = "50s", for = "3s", pause = "client shop/1" },
  { at = "125s", for = "3s", stop = "leader of orders/0" },
]
[cluster.config]
"offsets.topic.num.partitions" = 1
[[workers]]
name = "billing"
count = 2
topics = ["orders"]
service = "db"
program = "blocking-retry"
attempts = 0
consumer = { "session.timeout.ms" = 6000, "heartbeat.interval.ms" = 1000 }
[[workers]]
name = "search"
topics = ["orders"]
[[workers]]
name = "archive"
topics = ["logs"]
processing = "600ms"
"""


@dataclass(frozen=True)
class Change:
    """An edit of a scenario, which is run with `seeds` seeds and compared with the original."""

    scenario: str
    seeds: int
    name: str
    setting: str | None = None
    replace: tuple[str, str] | None = None
    has_other_seeds: bool = False


def added(fault: str) -> tuple[str, str]:
    return "}]\nduration", f"}}, {fault}]\nduration"


RARE_CUT = '{ at = "18s", for = "12s", partition = [["leader of orders/0"]], sometimes = 0.2 }'
RARE_STALL = '{ at = "24s", for = "10s", pause = "client from-refunds/1", sometimes = 0.2 }'
RARE_OUTAGE = '{ at = "10s", for = "15s", stop = "broker 2", sometimes = 0.3 }'
LOST_ACKS = '{ at = "22s", for = "5s", one_way = { from = "leader of orders/0", to = "client shop/1" } }'
PLAIN_RETRIES = 'producers.shop.config={ "enable.idempotence" = false, "request.timeout.ms" = 2000 }'
LONGER_SESSION = "workers.billing.consumer.session.timeout.ms"

WORSE = [
    Change("small-loss", 3, "a large loss in some seeds", replace=added(ANY_CUT)),
    Change("small-loss", 10, "a large loss in few seeds", replace=added(RARE_CUT)),
    Change("rare-loss", 10, "a large loss in further seeds", replace=added(RARE_CUT)),
    Change("rare-loss", 10, "acks=0", "producers.shop.config.acks=0"),
    Change("five-topics", 3, "an outage in one topic", "topics.payments.config.min.insync.replicas=3"),
    Change(
        "five-topics",
        10,
        "one replica in one topic",
        replace=(
            '"mails"\nreplicas = [[1, 2, 3]]\nconfig = { "min.insync.replicas" = 2',
            '"mails"\nreplicas = [[1]]\nconfig = { "min.insync.replicas" = 1',
        ),
    ),
    Change("five-topics", 3, "one slow group", "workers.from-orders.processing=400ms"),
    Change("five-topics", 10, "one group stalls in few seeds", replace=added(RARE_STALL)),
    Change("five-topics", 3, "an outage in some seeds", replace=added(RARE_OUTAGE)),
    Change("crash", 3, "a longer broker session", "cluster.config.broker.session.timeout.ms=25000", ('"12s"', '"22s"')),
    Change("crash", 3, "duplicates", PLAIN_RETRIES, added(LOST_ACKS)),
    Change(
        "crash",
        10,
        "sends that fail",
        "producers.shop.config.max.block.ms=100",
        ("acks =", '"delivery.timeout.ms" = 3000, "request.timeout.ms" = 2000, acks ='),
    ),
    Change("crash", 10, "slower workers, other seeds", "workers.billing.processing=80ms", has_other_seeds=True),
    Change("dead-worker", 3, "twice the session timeout", f"{LONGER_SESSION}=16000"),
    Change("dead-worker", 10, "half more session timeout", f"{LONGER_SESSION}=12000"),
    Change("dead-worker", 3, "a long session, other seeds", f"{LONGER_SESSION}=22000", has_other_seeds=True),
    Change("retries", 3, "more dead letters", "workers.billing.poison=0.08"),
    Change("retries", 10, "twice the dead letters", "workers.billing.poison=0.02"),
    Change("retries", 3, "a longer backoff", "workers.billing.backoff=4s"),
    Change(
        "retries",
        3,
        "backpressure",
        'producers.shop.backpressure={ group = "billing", lag = 1 }',
        ('"10ms"', '"100ms"'),
    ),
]

SEARCH_FETCHES = 'workers.search.consumer={ "fetch.min.bytes" = 100000, "fetch.max.wait.ms" = 900 }'
HIDDEN = [
    Change("overshadowed", 5, "a longer session", f"{LONGER_SESSION}=20000"),
    Change("overshadowed", 3, "a longer session, other seeds", f"{LONGER_SESSION}=18000", has_other_seeds=True),
    Change("overshadowed", 5, "a longer pause of a group", replace=('for = "4s"', 'for = "12s"')),
    Change("overshadowed", 5, "a longer pause of a producer", replace=('"50s", for = "3s"', '"50s", for = "9s"')),
    Change(
        "overshadowed",
        5,
        "a longer stop",
        replace=('for = "3s", stop = "leader of orders/0"', 'for = "12s", stop = "all"'),
    ),
    Change("overshadowed", 5, "a slower group", "workers.search.processing=60ms"),
    Change("overshadowed", 5, "a slower service", "services.db.latency=80ms"),
    Change("overshadowed", 3, "a longer linger", "producers.shop.config.linger.ms=300"),
    Change("overshadowed", 3, "larger fetches", SEARCH_FETCHES),
    Change("overshadowed", 5, "a slower network", "cluster.network.latency_mean=10ms"),
]

IMPROVEMENTS = [
    Change("crash", 3, "a controlled shutdown", replace=("kill =", "stop =")),
    Change("crash", 10, "faster workers", "workers.billing.processing=2ms"),
    Change("dead-worker", 3, "a shorter session", f"{LONGER_SESSION}=6000"),
    Change("dead-worker", 10, "a shorter session", f"{LONGER_SESSION}=6000"),
    Change("five-topics", 3, "three replicas", replace=("[[1]]", "[[1, 2, 3]]")),
    Change("five-topics", 3, "a shorter stop", replace=('"15s"', '"8s"')),
    Change("retries", 3, "no poison", "workers.billing.poison=0"),
    Change("retries", 10, "fewer failures", "workers.billing.failure=0.05"),
    Change("small-loss", 3, "a shorter broker session", "cluster.config.broker.session.timeout.ms=6000"),
    Change("rare-loss", 10, "a shorter partition", replace=('"12s"', '"6s"')),
    Change("rare-loss", 3, "no second partition", replace=(f", {ANY_CUT}", "")),
    Change("crash", 3, "a faster network", "cluster.network.latency_mean=300us"),
]


def harmless() -> list[Change]:
    """Each scenario gets the same eight edits, which change the timing of every seed, or the seeds."""
    slower = "cluster.network.latency_mean=510us"
    idle_topic = ("[[topics]]", '[[topics]]\nname = "archive"\npartitions = 2\n[[topics]]')
    changes = list(IMPROVEMENTS)
    for scenario in SCENARIOS:
        producer = ('"to-orders"', '"to-shop"') if scenario == "five-topics" else ('"shop"', '"checkout"')
        changes += [
            Change(scenario, 3, "other seeds", has_other_seeds=True),
            Change(scenario, 3, "2 % more latency", slower),
            Change(scenario, 3, "an idle topic", replace=idle_topic),
            Change(scenario, 3, "a renamed producer", replace=producer),
            Change(scenario, 3, "a renamed producer, other seeds", replace=producer, has_other_seeds=True),
            Change(scenario, 10, "other heartbeats", "cluster.config.broker.heartbeat.interval.ms=1900"),
            Change(scenario, 10, "an idle topic", replace=idle_topic),
            Change(scenario, 10, "2 % more latency, other seeds", slower, has_other_seeds=True),
        ]
    return changes


@dataclass(frozen=True)
class Bench:
    binary: str
    folder: Path
    first_seed: int

    def run(self, change: Change) -> Path:
        """Stores the run of a change, unless the folder has it, and returns its path."""
        folder = self.folder / change.scenario / f"{change.name}, {change.seeds} seeds"
        out = folder / "out"
        if (out / "summary.json").exists():
            return out
        text = OVERSHADOWED if change.scenario == "overshadowed" else SCENARIOS[change.scenario]
        if change.replace:
            old, new = change.replace
            if old not in text:
                sys.exit(f"{change.scenario} has no `{old}` to replace")
            text = text.replace(old, new, 1)
        folder.mkdir(parents=True, exist_ok=True)
        file = folder / f"{change.scenario}.toml"
        file.write_text(text)
        first = self.first_seed + (100 if change.has_other_seeds else 0)
        command = [self.binary, "run", str(file), "--seeds", f"{first}..{first + change.seeds}", "--out", str(out)]
        command += ["--jobs", "1", "--quiet", "--no-plots", "--no-keep", "--no-strict"]
        if change.setting:
            command += ["--set", change.setting]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        if change.name == "baseline":
            # Some changes add a fault to stand for a regression. Without a known design, those are judged too.
            summary = json.loads((out / "summary.json").read_text())
            summary["scenarios"][0]["row"]["demands"].pop("design", None)
            (out / "summary.json").write_text(json.dumps(summary))
        return out

    def worse_figures(self, change: Change) -> list[str]:
        baseline = self.run(Change(change.scenario, change.seeds, "baseline"))
        out = self.run(change)
        command = [self.binary, "report", str(out), "--baseline", str(baseline), "--no-plots", "--no-strict"]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        [scenario] = json.loads((out / "summary.json").read_text())["scenarios"]
        if result.returncode not in (0, 1):
            sys.exit(f"{change} ended with {result.returncode}:\n{result.stdout}{result.stderr}")
        worse: list[str] = scenario["row"]["baseline"]["worse"]
        if bool(worse) != (result.returncode == 1):
            sys.exit(f"{change}: the exit code disagrees with summary.json")
        return worse

    def count_failures(self, kind: str, changes: list[Change]) -> int:
        failed = 0
        for change in changes:
            worse = self.worse_figures(change)
            failed += bool(worse)
            result = f"failed: {worse[0]}" if worse else "passed"
            print(f"{kind}: {change.scenario}, {change.name}, {change.seeds} seeds: {result}", flush=True)
        return failed


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    first_seed = int(sys.argv[3]) if len(sys.argv) == 4 else 0
    bench = Bench(sys.argv[1], Path(sys.argv[2], str(first_seed)), first_seed)
    noticed = bench.count_failures("worse", WORSE)
    uncovered = bench.count_failures("hidden", HIDDEN)
    false_alarms = bench.count_failures("harmless", harmless())
    print(f"{noticed} of {len(WORSE)} worse changes failed, and {false_alarms} of {len(harmless())} harmless ones")
    print(f"{uncovered} of {len(HIDDEN)} changes behind a larger fault or group failed")
    if noticed < len(WORSE) - 1 or uncovered < len(HIDDEN) or false_alarms > 2:
        sys.exit(1)


if __name__ == "__main__":
    main()
