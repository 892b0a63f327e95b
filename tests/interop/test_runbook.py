"""A drill's runbook on real Kafka, with its commands as they are written."""

import json
import re
import subprocess
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster import Kafka, Settings
from harness import INSTALLED, PATIENCE, TRIAL, eventually
from runbook.clients import Clients
from runbook.person import Operator, Runbook

pytestmark = [pytest.mark.timeout(3600), pytest.mark.parametrize("version", ["3.9.2", "4.4.0"])]

JVM = ("-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")
MIN_ISR = "min.insync.replicas"
DEFAULT_FACTOR = "default.replication.factor"
SESSION_TIMEOUT = "broker.session.timeout.ms"


@contextmanager
def running(
    version: str, folder: Path, settings: Settings, brokers: int, controllers: int = 0, racks: Sequence[str] = ()
) -> Iterator[Operator]:
    home = INSTALLED / f"kafka-{version}"
    jvm = (*JVM, f"-XX:SharedArchiveFile={home}/broker.jsa")
    with Kafka(folder / "kafka", settings, brokers, controllers, racks, jvm=jvm, class_path=f"{home}/libs/*") as kafka:
        yield Operator(kafka, home)


def create(kafka: Kafka, name: str, replicas: list[list[int]], min_isr: int | None = None) -> None:
    config = {} if min_isr is None else {MIN_ISR: str(min_isr)}
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap})
    topic = NewTopic(name, len(replicas), replica_assignment=replicas, config=config)
    admin.create_topics([topic])[name].result(PATIENCE)


def trial(folder: Path, exit_code: int, *arguments: str) -> str:
    done = subprocess.run([TRIAL, *arguments], cwd=folder, capture_output=True, text=True)
    print(done.stdout, done.stderr)
    assert done.returncode == exit_code
    return done.stdout


def drill(described: Path, exit_code: int) -> list[dict[str, Any]]:
    """Returns the cures of single failures."""
    sources = [f"--from={file.name}" for file in sorted(described.glob("*.txt"))]
    trial(described, 0, "init", "shop.toml", "--client=java", *sources)
    trial(described, exit_code, "drill", "shop.toml", "--jobs", "1", "--out", "drill")
    procedures = json.loads((described / "drill/drill.json").read_text()).get("procedures", [])
    return [procedure for procedure in procedures if not procedure["severe"]]


def test_a_runbook_cures_five_weaknesses_and_a_client_loses_nothing(version: str, tmp_path: Path) -> None:
    settings = {
        MIN_ISR: 2,
        "offsets.topic.num.partitions": 4,
        "offsets.topic.replication.factor": 1,
        SESSION_TIMEOUT: 60_000,
    }
    # Brokers 1 and 4 share a rack.
    with running(version, tmp_path, settings, brokers=4, racks=["a", "b", "c"]) as operator:
        create(operator.kafka, "orders", [[1, 4, 2], [3, 1, 4], [2, 3, 4]])
        create(operator.kafka, "audit-log", [[2], [4]])
        create(operator.kafka, "payments", [[1, 2, 3], [3, 4, 2]], min_isr=3)
        create(operator.kafka, "shipments", [[2, 3, 1], [4, 2, 3]])
        topics = ["orders", "audit-log", "payments", "shipments"]
        with Clients(operator.kafka.bootstrap, topics) as clients:
            eventually(lambda: len(clients.reads) > 200)
            operator.describe(tmp_path / "before")
            cures = drill(tmp_path / "before", exit_code=1)

            runbook = Runbook(tmp_path / "before/drill")
            read_before = len(clients.reads)
            for step in runbook.steps:
                if not step.is_optional:
                    print(f"== {step.title}")
                    operator.follow(runbook, step.text)
            operator.describe(tmp_path / "after")
            clients.finish()
        assert len(clients.reads) > read_before
        assert clients.failed == []
        assert clients.stored() == Counter(clients.acknowledged)
        repeated = len(clients.reads) - len(set(clients.reads))
        print(f"{len(clients.acknowledged)} records, {repeated} read twice, longest send {clients.longest_send:.1f} s")

    changed = {(change["operation"], change.get("topic")) for cure in cures for change in cure["operations"]}
    assert changed >= {
        ("reassign", "__consumer_offsets"),
        ("reassign", "orders"),
        ("reassign", "audit-log"),
        ("alter-topic", "payments"),
        ("configure-nodes", None),
    }
    assert "shipments" not in {topic for _, topic in changed}
    assert operator.restarted == [1, 2, 3, 4]
    assert not re.search(r"throttled\.\w+=\d", "".join(file.read_text() for file in tmp_path.glob("after/*.txt")))
    assert drill(tmp_path / "after", exit_code=0) == []


def test_a_weak_default_and_a_throttle_are_cured_and_undone(version: str, tmp_path: Path) -> None:
    settings = {MIN_ISR: 3, DEFAULT_FACTOR: 1, "offsets.topic.num.partitions": 2}
    with running(version, tmp_path, settings, brokers=3) as operator:
        kafka = operator.kafka
        create(kafka, "orders", [[1, 2, 3]])
        for broker in ("1", "2", "3"):
            rates = "leader.replication.throttled.rate=1024,follower.replication.throttled.rate=1024"
            entity = ["--entity-type=brokers", f"--entity-name={broker}"]
            operator.tool("configs", "--alter", *entity, f"--add-config={rates}")
        replicas = "leader.replication.throttled.replicas=*,follower.replication.throttled.replicas=*"
        operator.tool("configs", "--alter", "--entity-type=topics", "--entity-name=orders", f"--add-config={replicas}")

        def state(topic: str) -> tuple[str, str, int]:
            """The replicas and the minimum of a new topic, and how many throttles are set."""
            operator.tool("topics", "--create", f"--topic={topic}")
            topics = operator.tool("topics", "--describe")
            [(factor, minimum)] = re.findall(rf"Topic: {topic}\t.*ReplicationFactor: (\d).*{MIN_ISR}=(\d)", topics)
            brokers = operator.tool("configs", "--describe", "--entity-type=brokers")
            return factor, minimum, len(re.findall(r"(?:[ ,])\w+\.replication\.throttled\.\w+=", topics + brokers))

        with Clients(kafka.bootstrap, ["orders"]) as clients:
            eventually(lambda: len(clients.reads) > 20)
            operator.describe(tmp_path / "before")
            clients.finish()
        drill(tmp_path / "before", exit_code=1)
        runbook = Runbook(tmp_path / "before/drill")
        steps = [step for step in runbook.steps if not step.is_optional]
        assert "throttle" in steps[0].title
        with pytest.raises(RuntimeError, match="a broker has a replication throttle"):
            operator.follow(runbook, next(step.text for step in steps if step.title.startswith("Restart")))
        for step in steps:
            print(f"== {step.title}")
            operator.follow(runbook, step.text)
        assert state("later") == ("3", "2", 0)

        with Clients(kafka.bootstrap, ["later"]) as clients:
            eventually(lambda: len(clients.reads) > 50)
            [leader] = re.findall(r"Leader: (\d)", operator.tool("topics", "--describe", "--topic=later"))
            kafka.kill(int(leader))
            acknowledged = len(clients.acknowledged)
            eventually(lambda: len(clients.acknowledged) > acknowledged + 50)
            kafka.start(int(leader))
            clients.finish()
        assert clients.failed == []
        assert clients.stored() == Counter(clients.acknowledged)

        eventually(lambda: "Topic:" not in operator.tool("topics", "--describe", "--under-replicated-partitions"))
        for step in reversed(steps):
            operator.follow(runbook, step.undo)
        assert state("last") == ("1", "3", 8)


def setting(name: str, old: object, new: object) -> dict[str, str]:
    return {"name": name, "from": str(old), "to": str(new)}


def runbook_of(folder: Path, operations: list[dict[str, Any]]) -> Runbook:
    """Has `trial merge` write the runbook of results with these operations."""
    cure = {"weakness": "weak", "subjects": [], "severe": False, "prices": [], "needs": [], "operations": operations}
    present = {"brokers": [1, 2], "version": "", "placed": True, "degraded": False, "restartable": [], "blocked": []}
    results = {"schema_version": 1, "build": "", "file": "", "key": "", "seed": 0, "planned_rows": 0, "rows": []}
    rest = {"has_baseline": False, "assumed": [], "notes": [], "procedures": [cure], "present": present}
    folder.mkdir()
    (folder / "drill.json").write_text(json.dumps(results | rest))
    trial(folder, 0, "merge", ".", "--out", "drill")
    return Runbook(folder / "drill")


def test_each_kind_of_step_works_and_can_be_undone(version: str, tmp_path: Path) -> None:
    odd_topic, odd_client = "-a.b", '-it\'s "an" `id`'
    moves = [{"partition": partition, "from": [1], "to": [1, 2]} for partition in range(52)]
    operations: list[dict[str, Any]] = [
        {"operation": "reassign", "topic": odd_topic, "factor": 2, "from_factor": 1, "moves": moves},
        {"operation": "alter-topic", "topic": odd_topic, "settings": [setting(MIN_ISR, 2, 2)]},
        {"operation": "alter-topic", "topic": "-a-b", "settings": [setting("retention.ms", 604_800_000, -1)]},
        {
            "operation": "alter-quota",
            "user": "<default>",
            "client_id": odd_client,
            "settings": [setting("producer_byte_rate", "", 20_000_000)],
        },
        {"operation": "configure-nodes", "settings": [setting(MIN_ISR, 1, 2)]},
    ]
    with running(version, tmp_path, {}, brokers=2, controllers=1) as operator:
        (tmp_path / "admin client.properties").write_text("client.id=operator\n")
        operator.variables["COMMAND_CONFIG"] = str(tmp_path / "admin client.properties")
        create(operator.kafka, odd_topic, [[1]] * 52, min_isr=2)
        create(operator.kafka, "-a-b", [[1, 2]])

        def state() -> tuple[set[str], set[str], bool]:
            topics = operator.tool("topics", "--describe")
            quotas = operator.tool("configs", "--describe", "--entity-type", "users", "--entity-type", "clients")
            factors = re.findall(r"PartitionCount: \d+\tReplicationFactor: \d+", topics)
            values = re.findall(r"retention\.ms=-1|min\.insync\.replicas=\d|throttled", topics)
            return {re.sub(r"\D+", " ", text).strip() for text in factors}, set(values), odd_client in quotas

        runbook = runbook_of(tmp_path / "reversible", operations)
        with pytest.raises(RuntimeError, match="would refuse writes while it moves"):
            operator.follow(runbook, runbook.steps[1].text)
        *of_topics, of_default = sorted(runbook.steps, key=lambda step: "for the cluster" in step.title)
        for step in of_topics:
            operator.follow(runbook, step.text)
        with pytest.raises(RuntimeError, match="-a-b could spare no replica"):
            operator.follow(runbook, of_default.text)
        own_minimum = ["--alter", "--entity-type=topics", "--entity-name=-a-b"]
        operator.tool("configs", *own_minimum, f"--add-config={MIN_ISR}=1")
        operator.follow(runbook, of_default.text)
        operator.tool("configs", *own_minimum, f"--delete-config={MIN_ISR}")
        assert state() == ({"52 2", "1 2"}, {"retention.ms=-1", f"{MIN_ISR}=2"}, True)
        for step in reversed(runbook.steps):
            operator.follow(runbook, step.undo)
        assert state() == ({"52 1", "1 2"}, {f"{MIN_ISR}=1", f"{MIN_ISR}=2"}, False)

        moved = {"partition": 0, "from": [2], "to": [2, 1]}
        runbook = runbook_of(tmp_path / "stale", [operations[0] | {"moves": [moved]}])
        with pytest.raises(RuntimeError, match="the plan is out of date"):
            operator.follow(runbook, runbook.steps[0].text)

        others: list[dict[str, Any]] = [
            {"operation": "set-racks", "racks": [[1, "zone a"], [2, "b"]]},
            {"operation": "configure-nodes", "settings": [setting(SESSION_TIMEOUT, 9000, 8000)]},
            {"operation": "add-partitions", "topic": odd_topic, "from": 52, "to": 53},
        ]
        if version != "3.9.2":
            operator.tool("features", "downgrade", "--feature", "eligible.leader.replicas.version=0")
            others.append({"operation": "enable-feature", "name": "eligible.leader.replicas.version", "level": 1})
        runbook = runbook_of(tmp_path / "others", others)
        restart, *later = runbook.steps
        with pytest.raises(RuntimeError, match="takes no writes while broker 1 is down"):
            operator.follow(runbook, restart.text)
        for step in later:
            operator.follow(runbook, step.text)
        assert state()[0] == {"53 1", "1 2"}
        operator.tool("topics", "--delete", r"--topic=-a\.b")
        operator.follow(runbook, restart.text)
        assert operator.restarted == [1, 2, 3]
        for step in later:
            operator.follow(runbook, step.undo)
