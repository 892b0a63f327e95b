"""Operating a cluster with Kafka's own tools, and what librdkafka makes of quotas and racks."""

import json
import re
import subprocess
import time
from contextlib import closing

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import HERE, INSTALLED, PATIENCE, Server, eventually

VALUE = b"x" * 10_000


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path, HERE / "operations.toml") as server:
        yield server
        outcome = server.stop()
    assert (outcome.exit_code, outcome.verdict) == (0, "pass"), outcome.output


def kafka(server, line, exit_code=0):
    tool, *args = line.split()
    command = [INSTALLED / f"kafka-4.1.2/bin/kafka-{tool}.sh", *args, "--bootstrap-server", server.bootstrap]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return done.stdout + done.stderr


def metadata(server):
    return AdminClient({"bootstrap.servers": server.bootstrap}).list_topics("orders", PATIENCE)


def replicas(server):
    return {index: partition.replicas for index, partition in metadata(server).topics["orders"].partitions.items()}


def produce(server, count, partitions=(0,), config=None):
    """Sends `count` batches of 10 kB to each partition, one after the other."""
    producer = Producer({"bootstrap.servers": server.bootstrap, "linger.ms": 0, **(config or {})})
    errors = []
    for _ in range(count):
        for partition in partitions:
            producer.produce("orders", VALUE, partition=partition, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(PATIENCE) == 0
    assert not any(errors), errors


def reader(server, config):
    consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "g", "enable.auto.commit": False, **config})
    consumer.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    return closing(consumer)


def write_plan(folder, targets):
    partitions = [{"topic": "orders", "partition": index, "replicas": brokers} for index, brokers in targets.items()]
    path = folder / "plan.json"
    path.write_text(json.dumps({"version": 1, "partitions": partitions}))
    return f"--reassignment-json-file {path}"


def test_a_new_broker_replaces_an_old_one(server, tmp_path):
    produce(server, 3, partitions=range(4))
    server.fault({"add_brokers": 1})
    eventually(lambda: 4 in metadata(server).brokers)

    topics = tmp_path / "topics.json"
    topics.write_text(json.dumps({"version": 1, "topics": [{"topic": "orders"}]}))
    proposal = kafka(server, f"reassign-partitions --generate --topics-to-move-json-file {topics} --broker-list 2,3,4")
    proposed = json.loads(proposal.partition("Proposed partition reassignment configuration")[2].split()[0])
    targets = {partition["partition"]: partition["replicas"] for partition in proposed["partitions"]}
    plan = write_plan(tmp_path, targets)
    assert "Successfully started" in kafka(server, f"reassign-partitions --execute {plan} --throttle 1000000")
    eventually(lambda: replicas(server) == targets)
    verified = kafka(server, f"reassign-partitions --verify {plan}")
    assert verified.count("is completed") == 4
    assert "Clearing broker-level throttles" in verified

    described = kafka(server, "log-dirs --describe --topic-list orders")
    brokers = json.loads(re.search(r"^\{.*", described, re.MULTILINE)[0])["brokers"]
    logs = {broker["broker"]: broker["logDirs"][0]["partitions"] for broker in brokers}
    assert logs[1] == []
    assert {log["partition"] for log in logs[4]} == {f"orders-{index}" for index in targets if 4 in targets[index]}
    assert min(log["size"] for log in logs[4]) > 3 * len(VALUE)

    server.fault({"stop": "broker 1"})
    eventually(lambda: server.state()["brokers"][0]["state"] == "down")
    assert "Broker 1 is no longer registered" in kafka(server, "cluster unregister --id 1")
    refused = kafka(server, f"reassign-partitions --execute {write_plan(tmp_path, {0: [1, 2]})}", exit_code=1)
    assert "Unknown broker id 1" in refused


def test_a_throttled_move_is_listed_and_cancelled(server, tmp_path):
    produce(server, 100)
    before = replicas(server)[0]
    (new,) = {1, 2, 3} - set(before)
    plan = write_plan(tmp_path, {0: [before[0], new]})
    kafka(server, f"reassign-partitions --execute {plan} --throttle 1024")

    assert f"adding: {new}. removing: {before[1]}." in kafka(server, "reassign-partitions --list")
    assert "follower.replication.throttled.rate=1024 " in kafka(server, f"configs --describe --broker {new}")
    assert "is still in progress" in kafka(server, f"reassign-partitions --verify {plan}")

    assert "Successfully cancelled" in kafka(server, f"reassign-partitions --cancel {plan}")
    eventually(lambda: replicas(server)[0] == before)
    assert "throttled" not in kafka(server, f"configs --describe --broker {new}")


def test_broker_configs(server):
    kafka(server, "configs --alter --broker-defaults --add-config message.max.bytes=5000,log.retention.ms=3600000")
    kafka(server, "configs --alter --broker 2 --add-config message.max.bytes=20000")
    assert "message.max.bytes=5000 " in kafka(server, "configs --describe --broker-defaults")
    described = kafka(server, "configs --describe --broker 2 --all")
    assert re.search(r"^\s+message.max.bytes=20000 .*DYNAMIC_BROKER_CONFIG", described, re.MULTILINE)
    assert re.search(r"^\s+log.retention.ms=3600000 .*DYNAMIC_DEFAULT_BROKER_CONFIG", described, re.MULTILINE)
    refused = kafka(server, "configs --alter --broker 2 --add-config num.partitions=2", exit_code=1)
    assert "Cannot update these configs dynamically" in refused


def test_quotas_of_users(server):
    kafka(server, "configs --alter --user ann --client billing --add-config consumer_byte_rate=2048")
    kafka(server, "configs --alter --user-defaults --add-config producer_byte_rate=4096")
    described = kafka(server, "configs --describe --entity-type users --entity-type clients")
    assert "user-principal 'ann', client-id 'billing' are consumer_byte_rate=2048.0" in described
    for entity in ("--user-defaults", "--entity-type users"):
        described = kafka(server, f"configs --describe {entity}")
        assert "default user-principal are producer_byte_rate=4096.0" in described


def test_librdkafka_obeys_a_quota(server):
    kafka(server, "configs --alter --client noisy --add-config producer_byte_rate=20000")
    assert "producer_byte_rate=20000.0" in kafka(server, "configs --describe --client noisy")
    throttles = []
    produce(server, 30, config={"client.id": "quiet", "throttle_cb": throttles.append})
    assert throttles == []

    # Ten seconds' worth passes at once, and each further batch waits half a second longer than the one before.
    started = time.monotonic()
    produce(server, 24, config={"client.id": "noisy", "throttle_cb": throttles.append})
    assert time.monotonic() - started > 2
    assert {event.broker_id for event in throttles if event.throttle_time > 0} == {server.leader("orders", 0)}


def test_librdkafka_fetches_from_the_follower_in_its_rack(server):
    produce(server, 10)
    follower = replicas(server)[0][1]
    statistics = []
    config = {"client.rack": "abc"[follower - 1], "statistics.interval.ms": 100, "stats_cb": statistics.append}
    with reader(server, config) as consumer:
        assert [record.value() for record in consumer.consume(10, PATIENCE)] == [VALUE] * 10
        statistics.clear()
        eventually(lambda: consumer.poll(0.2) or len(statistics) > 1)
    brokers = json.loads(statistics[-1])["brokers"].values()
    assert [broker["nodeid"] for broker in brokers if broker["rxbytes"] > len(VALUE)] == [follower]
