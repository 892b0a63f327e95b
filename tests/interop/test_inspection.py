"""What monitoring tools see: log directories, the quorum, the offsets topic and the cluster's id."""

import json
import re
import subprocess
from pathlib import Path

from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import HERE, INSTALLED, PATIENCE, Server, eventually


def java(*args, stdin="", release="4.1.2"):
    command = [INSTALLED / f"kafka-{release}/bin/kafka-run-class.sh", *args]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def tool(name, server, line):
    return java(f"org.apache.kafka.tools.{name}", "--bootstrap-server", server.bootstrap, *line.split())


def produce(server):
    producer = Producer({"bootstrap.servers": server.bootstrap})
    producer.produce("orders", "one", partition=0)
    assert producer.flush(PATIENCE) == 0


def test_log_dirs(server):
    produce(server)
    described = json.loads(tool("LogDirsCommand", server, "--describe --topic-list orders").splitlines()[-1])
    logs = [log for broker in described["brokers"] for log in broker["logDirs"][0]["partitions"]]
    assert [(log["partition"], log["size"]) for log in logs if log["size"]] == [("orders-0", 71)] * 3


def test_quorum(server):
    rows = tool("MetadataQuorumCommand", server, "describe --replication").splitlines()[1:]
    assert [row.split()[-1] for row in rows] == ["Leader", "Follower", "Follower"]


def test_cluster_id_follows_from_the_seed(tmp_path_factory):
    def cluster_id(seed):
        with Server(tmp_path_factory.mktemp("cluster"), HERE / "cluster.toml", "--seed", seed) as server:
            return AdminClient({"bootstrap.servers": server.bootstrap}).list_topics(timeout=PATIENCE).cluster_id

    assert cluster_id("1") == cluster_id("1") != cluster_id("2")


def decode_offsets_topic(server, release):
    config = {"bootstrap.servers": server.bootstrap, "group.id": "monitor", "enable.auto.commit": False}
    monitor = Consumer({**config, "enable.partition.eof": True})
    unread = set(monitor.list_topics(timeout=PATIENCE).topics["__consumer_offsets"].partitions)
    monitor.assign([TopicPartition("__consumer_offsets", index, 0) for index in unread])
    lines = []
    while unread:
        record = monitor.poll(PATIENCE)
        if record.error():
            unread.discard(record.partition())
        else:
            lines.append(f"{record.key().hex()}:{(record.value() or b'').hex()}")
    monitor.close()
    return java(HERE / "apache-kafka/GroupRecords.java", stdin="\n".join(lines), release=release)


def test_kafka_decodes_the_offsets_topic(server):
    produce(server)
    config = {"bootstrap.servers": server.bootstrap, "group.id": "billing", "enable.auto.commit": False}
    # The second member migrates the group, so that it has records of both protocols.
    classic = Consumer({**config, "auto.offset.reset": "earliest"})
    classic.subscribe(["orders"])
    classic.commit(classic.poll(PATIENCE), asynchronous=False)
    modern = Consumer({**config, "group.protocol": "consumer"})
    modern.subscribe(["^ord.*"])
    eventually(lambda: [classic.poll(0.1), modern.poll(0.1)] and modern.assignment())
    classic.close()
    modern.close()

    decoded = decode_offsets_topic(server, "4.1.2")
    for expected in [
        r"OffsetCommitKey\(group='billing', topic='orders', partition=0\).*\(offset=1, leaderEpoch=0,",
        r"protocolType='consumer', generation=1, protocol='range'.*rebalanceTimeout=300000, sessionTimeout=45000",
        r"GroupMetadataKey\(group='billing'\), value=null",
        r"ConsumerGroupMetadataValue\(epoch=2",
        r"subscribedTopicNames=\[orders\].*sessionTimeoutMs=45000, supportedProtocols=.*name='range'",
        r"subscribedTopicRegex='.*ord.*', rebalanceTimeoutMs=300000.*classicMemberMetadata=null",
        r"ConsumerGroupRegularExpressionValue\(topics=\[orders\]",
        r"TargetAssignmentMetadataValue\(assignmentEpoch=2",
        r"TargetAssignmentMemberValue.*partitions=\[0, 1",
        r"memberEpoch=1, previousMemberEpoch=1, state=0, assignedPartitions=.*partitions=\[0, 1",
    ]:
        assert re.search(expected, decoded), decoded


def test_kafka_decodes_the_records_of_a_share_group(tmp_path: Path) -> None:
    with Server(tmp_path, HERE / "share/cluster.toml") as server:
        member = ShareConsumer({"bootstrap.servers": server.bootstrap, "group.id": "billing"})
        member.subscribe(["orders"])
        eventually(lambda: produce(server) or len(member.poll(0.5)))
        member.close()
        decoded = decode_offsets_topic(server, "4.4.0")
    for expected in [
        r"ShareGroupMetadataValue\(epoch=2",
        r"ShareGroupMemberMetadataValue.*clientId='rdkafka'.*subscribedTopicNames=\[orders\]",
        r"ShareGroupTargetAssignmentMetadataValue\(assignmentEpoch=3, assignmentTimestamp=[1-9]",
        r"ShareGroupTargetAssignmentMemberValue.*partitions=\[0",
        r"memberEpoch=3, previousMemberEpoch=2, state=0, assignedPartitions=.*partitions=\[0",
        r"initializingTopics=\[\], initializedTopics=.*topicName='orders', partitions=\[0",
        r"ShareGroupMemberMetadataKey.*value=null",
    ]:
        assert re.search(expected, decoded), decoded
