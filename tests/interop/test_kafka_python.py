"""kafka-python."""

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition

from harness import PATIENCE, eventually


def consumer(server):
    return KafkaConsumer(
        "orders",
        bootstrap_servers=server.bootstrap,
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )


def receive(client, count):
    records = []

    def poll():
        for batch in client.poll(200, count - len(records)).values():
            records.extend(batch)
        return len(records) == count

    eventually(poll)
    return records


def test_records_survive_each_codec(server):
    codecs = [None, "gzip", "snappy", "lz4", "zstd"]
    for offset, codec in enumerate(codecs):
        with KafkaProducer(bootstrap_servers=server.bootstrap, compression_type=codec) as producer:
            sent = producer.send("orders", b"order " * 100, str(codec).encode(), [("trace", b"t-1")], partition=0)
            assert sent.get(PATIENCE).offset == offset
    with consumer(server) as reader:
        records = [(record.key.decode(), record.value, record.headers) for record in receive(reader, 5)]
    assert records == [(str(codec), b"order " * 100, [("trace", b"t-1")]) for codec in codecs]


def test_a_group_resumes_after_a_leader_kill(server):
    with KafkaProducer(bootstrap_servers=server.bootstrap, acks="all") as producer:
        assert producer.send("orders", b"before", partition=0).get(PATIENCE).offset == 0
        with consumer(server) as first:
            assert receive(first, 1)[0].value == b"before"
            first.commit()
        old_leader = server.leader("orders", 0)
        server.fault({"kill": "leader of orders/0"})
        assert producer.send("orders", b"after", partition=0).get(PATIENCE).offset == 1
        assert server.leader("orders", 0) != old_leader
    with consumer(server) as second:
        # If kafka-python joins before it has the topic's metadata, it assigns itself nothing.
        eventually(lambda: second.partitions_for_topic("orders"))
        assert receive(second, 1)[0].value == b"after"
        assert second.committed(TopicPartition("orders", 0)) == 1


def test_admin_client(server):
    with KafkaAdminClient(bootstrap_servers=server.bootstrap) as admin:
        admin.create_topics({"audit": {"num_partitions": 2, "replication_factor": 3}}, wait_for_metadata=True)
        (audit,) = admin.describe_topics(["audit"])
        assert [sorted(partition["replica_nodes"]) for partition in audit["partitions"]] == [[1, 2, 3]] * 2
        admin.delete_topics(["audit"])
        eventually(lambda: admin.list_topics() == ["orders"])
