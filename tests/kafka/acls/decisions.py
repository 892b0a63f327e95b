"""Which ACL wins, and what clients see of a denial. Each case has a user and resources of its own."""

from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from connection import Connection, acl, acl_filter
from harness import PATIENCE, eventually

CASES = {
    "no ACL": [],
    "an ACL of another user": ["allow other Read topic literal $-topic"],
    "a prefixed ACL of another user": ["allow other Read topic prefixed $-"],
    "a denial of another user": ["deny other Read topic literal $-topic"],
    "a literal ACL for a prefix": ["allow $ Read topic literal $-"],
    "any user": ["allow * Read topic literal $-topic"],
    "a prefixed denial": ["allow $ All topic literal $-topic", "deny $ Write topic prefixed $-"],
    "a literal denial": ["deny $ Write topic literal $-topic", "allow $ All topic prefixed $-"],
    "a denied Read": ["deny $ Read topic literal $-topic", "allow $ Write topic literal $-topic"],
    "a denied Describe": ["deny $ Describe topic literal $-topic", "allow $ Write topic literal $-topic"],
    "a name between": ["allow $ Read topic prefixed $-", "allow other Read topic prefixed $-a"],
}
WILDCARD_CASES = {
    "any topic": ["allow $ Write topic literal *"],
    "a star as a prefix": ["allow $ Write topic prefixed *"],
    "a denial of any topic": ["deny $ Write topic literal *", "allow $ Write topic literal $-topic"],
}
HOSTS = ["127.0.0.1", "192.0.2.1", "127.0.0.0/8", "192.0.2.0/24"]


def decide(port: int, admin: Connection, user: str, acls: list[str], host: str = "*") -> str:
    admin.create_topics(f"{user}-topic")
    admin.create_acls(*(acl(text.replace("$", user), host=host) for text in acls))
    connection = Connection(port, user)
    named = [{"name": f"{user}-topic"}]
    topic = connection.call("Metadata", 12, topics=named, include_topic_authorized_operations=True)["topics"][0]
    is_refused = connection.call("InitProducerId", 4, transactional_id=None)["error_code"] == 31
    return f"error {topic['error_code']}, operations {topic['topic_authorized_operations']}, no id: {is_refused}"


def fetch_session(port: int, admin: Connection) -> list[object]:
    """A session's partitions are authorized on every fetch, although only the first fetch names them."""
    grant = "allow session Read topic literal session"
    admin.create_topics("session")
    admin.create_acls(acl(grant), acl("allow other Read topic literal session"))
    topic_id = admin.call("Metadata", 12, topics=[{"name": "session"}])["topics"][0]["topic_id"]
    connection = Connection(port, "session")
    topics = [{"topic_id": topic_id, "partitions": [{"partition": 0}]}]
    session = connection.call("Fetch", 16, session_epoch=0, topics=topics)["session_id"]
    seen: list[object] = []
    for epoch in range(1, 6):
        if epoch == 2:
            admin.call("DeleteAcls", 3, filters=[acl_filter(grant)])
            admin.await_metadata()
        if epoch == 4:
            admin.create_acls(acl(grant))
        response = connection.call("Fetch", 16, session_id=session, session_epoch=epoch)
        partitions = [topic["partitions"][0] for topic in response["responses"]]
        seen.append(str([(partition["error_code"], partition["high_watermark"]) for partition in partitions]))
    return seen


def pattern_subscription(port: int, admin: Connection) -> list[str]:
    """The topics that a member is assigned if it may describe only one of the two that its pattern matches."""
    admin.create_topics("pattern-a", "pattern-b")
    grants = ["pattern Read group literal pattern", "pattern Read topic literal pattern-a"]
    admin.create_acls(*(acl(f"allow {text}") for text in [*grants, "other Read topic literal pattern-b"]))
    connection = Connection(port, "pattern")
    member = {"group_id": "pattern", "member_id": "member", "rebalance_timeout_ms": 60_000, "topic_partitions": []}

    def assigned() -> list[str]:
        connection.call("ConsumerGroupHeartbeat", 1, subscribed_topic_regex="pattern-.*", **member)
        described = str(admin.call("ConsumerGroupDescribe", 1, group_ids=["pattern"]))
        return [name for name in ("pattern-a", "pattern-b") if name in described]

    eventually(assigned)
    return assigned()


def produce(config: dict[str, Any], name: str) -> None:
    errors = []
    producer = Producer(config)
    producer.produce(name, b"value", on_delivery=lambda error, _: errors.append(error))
    producer.flush(PATIENCE)
    if errors[0]:
        raise KafkaException(errors[0])


def produce_idempotently(config: dict[str, Any], name: str) -> None:
    produce(config | {"enable.idempotence": True}, name)


def consume(config: dict[str, Any], name: str) -> None:
    produce(config | {"sasl.oauthbearer.config": "principal=admin"}, name)
    consumer = Consumer(config | {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([name])
    message = consumer.poll(PATIENCE)
    consumer.close()
    assert message is not None
    if message.error():
        raise KafkaException(message.error())


def transact(config: dict[str, Any], name: str) -> None:
    producer = Producer(config | {"transactional.id": name})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    group = Consumer({"group.id": name, "log_level": 0}).consumer_group_metadata()
    producer.send_offsets_to_transaction([TopicPartition(name, 0, 0)], group, PATIENCE)
    producer.commit_transaction(PATIENCE)


CLIENTS: list[tuple[Callable[[dict[str, Any], str], None], list[str]]] = [
    (produce, []),
    (produce, ["Read topic"]),
    (produce_idempotently, ["Write topic"]),
    (consume, ["Read topic"]),
    (consume, ["Read group"]),
    (consume, ["Read group", "Describe topic"]),
    (consume, ["Read group", "Read topic"]),
    (transact, []),
    (transact, ["Write txn"]),
    (transact, ["Write txn", "Read group", "Read topic"]),
]


def observe_clients(port: int, admin: Connection) -> dict[str, object]:
    """The errors that librdkafka reports."""
    seen: dict[str, object] = {}
    admin.create_acls(*(acl(f"allow other All {kind} prefixed client") for kind in ("topic", "group", "txn")))
    for index, (action, grants) in enumerate(CLIENTS):
        name = f"client{index}"
        admin.create_topics(name)
        admin.create_acls(*(acl(f"allow {name} {grant} literal {name}") for grant in grants))
        config = {
            "bootstrap.servers": f"127.0.0.1:{port}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "enable.sasl.oauthbearer.unsecure.jwt": True,
            "sasl.oauthbearer.config": f"principal={name}",
            "log_level": 0,
        }
        try:
            action(config, name)
            result = "ok"
        except KafkaException as error:
            result = error.args[0].name()
        seen[f"{action.__name__} with {grants}"] = result
    return seen


def observe(port: int, admin: Connection) -> dict[str, object]:
    # With an ACL on the cluster, a producer id depends on the ACLs of topics.
    admin.create_acls(acl("allow other Describe cluster literal kafka-cluster"))
    seen: dict[str, object] = {"a fetch session": fetch_session(port, admin)}
    seen["a subscription by pattern"] = pattern_subscription(port, admin)
    for index, host in enumerate(HOSTS):
        seen[f"the host {host}"] = decide(port, admin, f"host{index}", ["allow $ Write topic literal $-topic"], host)
    # An ACL for `*` is an ACL of every topic, so those cases come last.
    for index, (case, acls) in enumerate((CASES | WILDCARD_CASES).items()):
        seen[case] = decide(port, admin, f"case{index}", acls)
    return seen
