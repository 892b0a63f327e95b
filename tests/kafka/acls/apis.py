"""Sends every API as users with different ACLs, and notes what is refused and what is listed.

The ACLs are for the prefix `granted`. Topics, groups and transactional ids named `granted` and `other` exist.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from connection import Connection, Fields, acl, acl_filter, batch, new_topic
from harness import eventually

EXISTING = ["granted", "other"]
MISSING = ["granted-missing", "other-missing"]
NAMES = EXISTING + MISSING
REFUSALS = {29: "topic", 30: "group", 31: "cluster", 53: "txn"}
CONFIGS = ["DescribeConfigs", "AlterConfigs"]
USERS = [
    "nobody",
    *(f"topic.{name}" for name in ["All", "Read", "Write", "Create", "Delete", "Alter", "Describe", *CONFIGS]),
    *(f"group.{name}" for name in ["Read", "Delete", "Describe", *CONFIGS]),
    *(f"txn.{name}" for name in ["Write", "Describe"]),
    *(f"cluster.{name}" for name in ["Create", "Delete", "Alter", "Describe", "ClusterAction", *CONFIGS]),
    "cluster.IdempotentWrite",
    "group.Read-topic.Describe",
    "group.Read-topic.Read",
    "group.Delete-topic.Describe",
    "group.Delete-topic.Read",
    "txn.Write-topic.Write",
    "txn.Write-group.Read",
    "txn.Write-group.Read-topic.Read",
]
"""Each is named after its ACLs."""


def topics(partition: object, name: str = "name", partitions: str = "partitions") -> list[Fields]:
    return [{name: topic, partitions: [partition]} for topic in NAMES]


def log_requests(ids: dict[str, Any]) -> Iterator[tuple[str, Fields]]:
    data = topics({"index": 0, "records": batch()}, partitions="partition_data")
    yield "Produce 9", {"transactional_id": None, "acks": 1, "topic_data": data}
    data = topics({"index": 0, "records": batch(is_transactional=True)}, partitions="partition_data")
    yield "Produce 9 in a transaction", {"transactional_id": "granted-missing", "acks": 1, "topic_data": data}
    yield "Fetch 12", {"topics": topics({"partition": 0}, "topic")}
    yield "Fetch 16", {"topics": [{"topic_id": ids[name], "partitions": [{"partition": 0}]} for name in EXISTING]}
    yield "ListOffsets 7", {"replica_id": -1, "topics": topics({"partition_index": 0, "timestamp": -1})}
    yield "OffsetForLeaderEpoch 4", {"topics": topics({"partition": 0}, "topic")}
    yield "DeleteRecords 2", {"topics": topics({"partition_index": 0, "offset": 0})}
    yield "DescribeProducers 0", {"topics": topics(0, partitions="partition_indexes")}


def topic_requests(ids: dict[str, Any], user: str) -> Iterator[tuple[str, Fields]]:
    named = [{"name": name} for name in NAMES]
    flags = {"allow_auto_topic_creation": False, "include_topic_authorized_operations": True}
    yield "Metadata 10", {"topics": named, "include_cluster_authorized_operations": True, **flags}
    yield "Metadata 12 of all", {"topics": None, **flags}
    yield "Metadata 12 by id", {"topics": [{"topic_id": ids[name], "name": None} for name in EXISTING], **flags}
    yield "Metadata 12 that creates", {"topics": [{"name": f"granted-{user}"}], "allow_auto_topic_creation": True}
    yield "DescribeTopicPartitions 0", {"topics": named, "cursor": None}
    yield "DescribeTopicPartitions 0 of all", {"topics": [], "cursor": None}
    validated = {"validate_only": True, "timeout_ms": 30_000}
    yield "CreateTopics 7", {"topics": [new_topic(name) for name in NAMES], **validated}
    grown = [{"name": name, "count": 2, "assignments": None} for name in NAMES]
    yield "CreatePartitions 3", {"topics": grown, **validated}
    yield "DeleteTopics 6 of missing ones", {"topics": [{"name": name} for name in MISSING], "timeout_ms": 30_000}
    yield "DeleteTopics 6", {"topics": [{"name": f"granted-doomed-{user}"}], "timeout_ms": 30_000}
    for kind, number, names in (("topics", 2, NAMES), ("a broker", 4, ["1"]), ("groups", 32, EXISTING)):
        resources = [{"resource_type": number, "resource_name": name} for name in names]
        described = [resource | {"configuration_keys": ["none"]} for resource in resources]
        yield f"DescribeConfigs 4 of {kind}", {"resources": described}
        yield f"AlterConfigs 2 of {kind}", {"resources": resources, "validate_only": True}
        yield f"IncrementalAlterConfigs 1 of {kind}", {"resources": resources, "validate_only": True}


def group_requests() -> Iterator[tuple[str, Fields]]:
    member = {"group_id": "granted", "member_id": "unknown"}
    yield "FindCoordinator 4 of groups", {"key_type": 0, "coordinator_keys": EXISTING}
    yield "JoinGroup 9", member
    yield "SyncGroup 4", member
    yield "Heartbeat 4", member
    yield "LeaveGroup 2", member
    yield "ConsumerGroupHeartbeat 1", {**member, "member_epoch": 5, "subscribed_topic_names": ["granted"]}
    yield "OffsetDelete 0", {"group_id": "granted", "topics": topics({"partition_index": 0})}
    yield "OffsetCommit 9", {"group_id": "granted", "topics": topics({"partition_index": 0})}
    yield "OffsetFetch 7", {"group_id": "granted", "topics": topics(0, partitions="partition_indexes")}
    yield "OffsetFetch 7 of all", {"group_id": "granted-kept", "topics": None}
    yield "ListGroups 5", {}
    yield "DescribeGroups 5", {"groups": EXISTING, "include_authorized_operations": True}
    yield "DescribeGroups 6 of a consumer group", {"groups": ["granted-consumers"]}
    yield "ConsumerGroupDescribe 1", {"group_ids": ["granted-consumers"], "include_authorized_operations": True}
    yield "DeleteGroups 2", {"groups_names": MISSING}


def share_requests(ids: dict[str, Any], user: str) -> Iterator[tuple[str, Fields]]:
    group = {"group_id": "granted-shared"}
    member = {**group, "member_id": f"{USERS.index(user):021}A"}
    partitions = [{"topic_id": ids[name], "partitions": [{"partition_index": 0}]} for name in EXISTING]
    yield "ShareGroupHeartbeat 1", {**member, "member_epoch": 5, "subscribed_topic_names": ["granted"]}
    yield "ShareGroupDescribe 1", {"group_ids": MISSING}
    yield "ShareFetch 1", {**member, "share_session_epoch": 0, "max_records": 1, "batch_size": 1, "topics": partitions}
    accepted = {"partition_index": 0, "acknowledgement_batches": [{"acknowledge_types": [1]}]}
    partitions = [{"topic_id": ids[name], "partitions": [accepted]} for name in EXISTING]
    yield "ShareAcknowledge 1", {**member, "share_session_epoch": 1, "topics": partitions}
    yield "AlterShareGroupOffsets 0", {**group, "topics": topics({"partition_index": 0}, "topic_name")}
    yield "DescribeShareGroupOffsets 0", {"groups": [{**group, "topics": topics(0, "topic_name")}]}
    yield "DeleteShareGroupOffsets 0", {**group, "topics": [{"topic_name": name} for name in NAMES]}


def transaction_requests() -> Iterator[tuple[str, Fields]]:
    producer = {"transactional_id": "granted-missing"}
    yield "FindCoordinator 4 of transactions", {"key_type": 1, "coordinator_keys": EXISTING}
    yield "InitProducerId 4", {"transactional_id": None}
    yield "InitProducerId 4 of a transaction", {"transactional_id": "granted", "transaction_timeout_ms": 60_000}
    yield "AddPartitionsToTxn 3", {"v3_and_below_transactional_id": "granted-missing", "v3_and_below_topics": topics(0)}
    yield "AddPartitionsToTxn 4", {"transactions": [{**producer, "topics": topics(0)}]}
    yield "AddOffsetsToTxn 3", {**producer, "group_id": "granted"}
    yield "TxnOffsetCommit 3", {**producer, "group_id": "granted", "topics": topics({"partition_index": 0})}
    yield "EndTxn 3", producer
    yield "WriteTxnMarkers 1", {"markers": [{"topics": topics(9, partitions="partition_indexes")}]}
    yield "DescribeTransactions 0", {"transactional_ids": EXISTING}
    yield "ListTransactions 0", {}


def cluster_requests() -> Iterator[tuple[str, Fields]]:
    unused = "allow unused Read topic literal unused"
    yield "DescribeAcls 3", acl_filter(unused)
    yield "CreateAcls 3", {"creations": [acl(unused)]}
    yield "DeleteAcls 3", {"filters": [acl_filter(unused)]}
    yield "DescribeCluster 1", {"include_cluster_authorized_operations": True}
    yield "DescribeLogDirs 4", {"topics": None}
    yield "AlterReplicaLogDirs 2", {"dirs": [{"path": "/none", "topics": topics(0)}]}
    yield "DescribeQuorum 1", {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]}
    yield "ElectLeaders 2", {"topic_partitions": topics(0, "topic")}
    yield "AlterPartitionReassignments 0", {"topics": topics({"partition_index": 0, "replicas": None})}
    yield "ListPartitionReassignments 0", {"topics": None}
    yield "UnregisterBroker 0", {"broker_id": 99}
    yield "DescribeClientQuotas 1", {}
    entity = [{"entity_type": "user", "entity_name": "unused"}]
    yield "AlterClientQuotas 1", {"entries": [{"entity": entity}], "validate_only": True}
    # With null for the users, Kafka throws while it refuses the request, and never responds.
    yield "DescribeUserScramCredentials 0", {"users": []}
    yield "ListConfigResources 1", {"resource_types": [2]}


def summarize(value: Fields, names: dict[str, str], about: str = "") -> Iterator[str]:
    """The known names in a response, its refusals and its authorized operations."""
    named = [names[str(field)] for field in value.values() if not isinstance(field, list) and str(field) in names]
    if named:
        about = named[0]
        yield about
    for key, field in value.items():
        if key.endswith("error_code") and field in REFUSALS:
            yield f"{about}!{REFUSALS[field]}"
        elif key.endswith("authorized_operations") and field not in (None, -(2**31)):
            yield f"{about}={field if isinstance(field, int) else sorted(field)}"
        elif isinstance(field, list):
            for item in field:
                if isinstance(item, dict):
                    yield from summarize(item, names, about)


def prepare(admin: Connection) -> None:
    admin.create_topics(*EXISTING, *(f"granted-doomed-{user}" for user in USERS))
    acls = []
    for user in USERS[1:]:
        for kind, operation in (grant.split(".") for grant in user.split("-")):
            pattern = "literal kafka-cluster" if kind == "cluster" else "prefixed granted"
            acls.append(acl(f"allow {user} {operation} {kind} {pattern}"))
    admin.create_acls(*acls)

    def is_stored() -> bool:
        for key_type in (0, 1):
            admin.call("FindCoordinator", 4, key_type=key_type, coordinator_keys=EXISTING)
        results = []
        for name in [*EXISTING, "granted-kept"]:
            results.append(admin.call("InitProducerId", 4, transactional_id=name, transaction_timeout_ms=60_000))
            commit = admin.call("OffsetCommit", 9, group_id=name, topics=topics({"partition_index": 0})[:2])
            results += commit["topics"][0]["partitions"]
        return not any(result["error_code"] for result in results)

    eventually(is_stored)
    admin.call("AlterShareGroupOffsets", 0, group_id="granted-shared", topics=[])


def assign_member(admin: Connection) -> None:
    """Gives a consumer group a member that owns the topic `granted`."""
    fields = {"group_id": "granted-consumers", "member_id": "member", "rebalance_timeout_ms": 60_000}

    def is_assigned() -> bool:
        admin.call("ConsumerGroupHeartbeat", 1, subscribed_topic_names=["granted"], topic_partitions=[], **fields)
        return "'topic_name': 'granted'" in str(admin.call("ConsumerGroupDescribe", 1, group_ids=[fields["group_id"]]))

    eventually(is_assigned)


def observe(port: int, admin: Connection) -> dict[str, object]:
    prepare(admin)
    ids = {topic["name"]: topic["topic_id"] for topic in admin.call("Metadata", 12, topics=None)["topics"]}
    names = {name: name for name in NAMES} | {str(ids[name]): name for name in EXISTING}
    users: defaultdict[str, defaultdict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for user in USERS:
        assign_member(admin)
        connection = Connection(port, user)
        requests = [*log_requests(ids), *topic_requests(ids, user), *group_requests(), *share_requests(ids, user)]
        for label, fields in [*requests, *transaction_requests(), *cluster_requests()]:
            api, version = label.split()[:2]
            parts = set(summarize(connection.call(api, int(version), **fields), names))
            parts -= {part.partition(sign)[0] for part in parts for sign in "!=" if sign in part}
            users[label][" ".join(sorted(parts)) or "served"].append(user)
    return {
        label: {result: "the others" if "nobody" in who else " ".join(who) for result, who in results.items()}
        for label, results in users.items()
    }
