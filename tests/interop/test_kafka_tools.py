"""Apache Kafka's command-line tools, and with them its Java client."""

import json
import re
import subprocess
from contextlib import contextmanager

import pytest
from confluent_kafka import Producer

from harness import HERE, INSTALLED, PATIENCE, Server, eventually

PROTOCOLS = ["classic", "consumer"]


class Tools:
    def __init__(self, version, server, folder):
        self.bin = INSTALLED / f"kafka-{version}/bin"
        self.server = server
        self.folder = folder

    def command(self, line):
        tool, *args = line.split()
        return [self.bin / f"kafka-{tool}.sh", *args, "--bootstrap-server", self.server.bootstrap]

    def __call__(self, line, stdin="", exit_code=0):
        done = subprocess.run(self.command(line), input=stdin, capture_output=True, text=True, timeout=PATIENCE)
        assert done.returncode == exit_code, done.stdout + done.stderr
        return done.stdout

    @contextmanager
    def start(self, line):
        """Runs a verifiable client until the block ends. Yields a function that lists its events of one name."""
        path = self.folder / f"{line.split()[0]}.jsonl"

        def events(name):
            complete = path.read_text().split("\n")[:-1]
            return [event for event in map(json.loads, complete) if event["name"] == name]

        with path.open("w") as out, subprocess.Popen(self.command(line), stdout=out) as process:
            try:
                yield events
                process.terminate()
                process.wait(PATIENCE)
            finally:
                process.kill()


@pytest.fixture(params=["4.1.2", "4.4.0"])
def kafka(request, server, tmp_path):
    return Tools(request.param, server, tmp_path)


def partitions(description):
    """(leader, replicas, ISR) of each partition that `kafka-topics.sh --describe` lists."""
    rows = re.findall(r"Leader: (\w+)\s+Replicas: ([\d,]+)\s+Isr: ([\d,]*)", description)
    return [(leader, replicas.split(","), set(isr.split(","))) for leader, replicas, isr in rows]


def offsets(description):
    """(committed offset, log end offset) of each partition that `kafka-consumer-groups.sh --describe` lists."""
    rows = re.findall(r"^billing\s+orders\s+(\d+)\s+(\d+)\s+(\d+)", description, re.MULTILINE)
    return {int(partition): (int(committed), int(end)) for partition, committed, end in rows}


def test_topics(kafka):
    create = "topics --create --topic audit --partitions 2 --replication-factor 3 --config retention.ms=60000"
    assert "Created topic audit" in kafka(create)
    assert "already exists" in kafka(create, exit_code=1)
    kafka("topics --alter --topic audit --partitions 4")

    description = kafka("topics --describe --topic audit")
    assert "retention.ms=60000" in description
    assert len(partitions(description)) == 4
    for leader, replicas, isr in partitions(description):
        assert leader == replicas[0]
        assert set(replicas) == isr == {"1", "2", "3"}

    kafka("topics --delete --topic audit")
    assert kafka("topics --list --exclude-internal").split() == ["orders"]


def test_transactions(kafka):
    client = Producer({"bootstrap.servers": kafka.server.bootstrap, "transactional.id": "billing"})
    client.init_transactions(PATIENCE)
    client.begin_transaction()
    client.produce("orders", b"1", partition=0)
    assert client.flush(PATIENCE) == 0

    def transactions(line):
        # This tool wants the brokers before its subcommand.
        command = [kafka.bin / "kafka-transactions.sh", "--bootstrap-server", kafka.server.bootstrap, *line.split()]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True).stdout

    assert re.search(r"billing\s+\d+\s+\d+\s+Ongoing", transactions("list"))
    assert re.search(r"Ongoing.*orders-0", transactions("describe --transactional-id billing"))
    # The last column is the offset at which the open transaction starts.
    assert transactions("describe-producers --topic orders --partition 0").split()[-1] == "0"
    client.commit_transaction(PATIENCE)


def test_configs(kafka):
    kafka("configs --alter --topic orders --add-config max.message.bytes=2000,retention.ms=3600000")
    kafka("configs --alter --topic orders --delete-config retention.ms")
    described = dict(re.findall(r"^\s+([\w.]+)=(\S*)", kafka("configs --describe --topic orders"), re.MULTILINE))
    assert described == {"max.message.bytes": "2000", "min.insync.replicas": "2"}

    kafka("console-producer --topic orders --sync", stdin=f"small\n{'x' * 3000}\n", exit_code=1)
    ends = kafka("get-offsets --topic orders").split()
    assert sum(int(line.rpartition(":")[2]) for line in ends) == 1

    assert "offsets.topic.num.partitions=4 " in kafka("configs --describe --broker 1 --all")


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_console_clients_and_consumer_groups(kafka, protocol):
    lines = [f"customer-{n % 7}\torder-{n}" for n in range(50)]
    config = kafka.folder / "reader.properties"
    config.write_text("parse.key=true\nprint.key=true\n")
    kafka(f"console-producer --topic orders --reader-config {config}", stdin="\n".join(lines) + "\n")
    consume = (
        f"console-consumer --topic orders --group billing --from-beginning --formatter-config {config} "
        f"--consumer-property group.protocol={protocol} --max-messages 50"
    )
    assert sorted(line for line in kafka(consume).splitlines() if "\t" in line) == sorted(lines)

    listed = kafka("consumer-groups --list --state --type")
    assert re.search(rf"billing\s+{protocol}\s+Empty", listed, re.IGNORECASE), listed
    committed = offsets(kafka("consumer-groups --describe --group billing"))
    assert all(offset == end for offset, end in committed.values())
    assert sum(end for _, end in committed.values()) == 50

    kafka("consumer-groups --reset-offsets --group billing --topic orders --to-earliest --execute")
    kafka("consumer-groups --delete-offsets --group billing --topic orders:0")
    assert offsets(kafka("consumer-groups --describe --group billing")) == {p: (0, committed[p][1]) for p in (1, 2)}

    assert "was successful" in kafka("consumer-groups --delete --group billing")
    assert kafka("consumer-groups --list").split() == []


def test_preferred_leader_election(kafka):
    def partition():
        return partitions(kafka("topics --describe --topic orders"))[0]

    preferred = partition()[0]
    kafka.server.fault({"stop": f"broker {preferred}", "for": "3s"})
    eventually(lambda: (now := partition())[0] != preferred and len(now[2]) == 3)

    assert "Successfully completed" in kafka("leader-election --election-type preferred --topic orders --partition 0")
    assert partition()[0] == preferred


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_verifiable_clients_across_a_leader_kill(kafka, protocol):
    def records(events):
        return {(event["partition"], event["offset"], event["value"]) for event in events}

    consume = f"verifiable-consumer --topic orders --group-id billing --group-protocol {protocol} --verbose"
    with kafka.start(consume) as consumer:
        with kafka.start("verifiable-producer --topic orders --acks -1 --throughput 50 --repeating-keys 9") as producer:

            def acknowledged():
                return sum(event["partition"] == 0 for event in producer("producer_send_success"))

            eventually(lambda: consumer("offsets_committed"))
            old_leader = kafka.server.leader("orders", 0)
            kafka.server.fault({"kill": "leader of orders/0"})
            eventually(lambda: kafka.server.leader("orders", 0) not in (old_leader, None))
            before = acknowledged()
            eventually(lambda: acknowledged() > before + 20)
            kafka.server.heal()
        sent = records(producer("producer_send_success"))
        eventually(lambda: records(consumer("record_data")) >= sent)

    assert producer("tool_data")[0]["acked"] == len(sent)
    received = records(consumer("record_data"))
    assert len({value for _, _, value in received}) == len(received), "a record was written twice"


def test_cluster_description(kafka):
    versions = kafka("broker-api-versions")
    assert sorted(re.findall(r"\(id: (\d+)", versions)) == ["1", "2", "3"]
    assert re.search(r"Produce\(0\): 0 to 13", versions)
    assert re.search(r"Cluster ID: [\w-]{22}$", kafka("cluster cluster-id"), re.MULTILINE)


def test_share_groups(tmp_path):
    with Server(tmp_path, HERE / "share/cluster.toml") as server:
        kafka = Tools("4.4.0", server, tmp_path)
        producer = Producer({"bootstrap.servers": server.bootstrap})
        for value in "abc":
            producer.produce("orders", value, partition=0)
        assert producer.flush(PATIENCE) == 0

        groups = "share-groups --group billing"
        kafka(f"{groups} --reset-offsets --topic orders --to-earliest --execute")
        assert kafka("console-share-consumer --group billing --topic orders --max-messages 2").split() == ["a", "b"]
        # The third record was not accepted, and is the lag in the last column.
        assert re.search(r"^billing +orders +0 .* 1 *$", kafka(f"{groups} --describe"), re.MULTILINE)
        assert "successful" in kafka(f"{groups} --delete")
        outcome = server.stop()
    assert (outcome.exit_code, outcome.violations) == (0, ()), outcome.output
