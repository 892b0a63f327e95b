"""A connection on which one user sends single requests."""

import copy
import importlib
from typing import Any

from experiments.wire import build, message_class
from harness import eventually
from logins.peer import Peer, token

RESOURCE_TYPES = {"any": 1, "topic": 2, "group": 3, "cluster": 4, "txn": 5, "token": 6, "user": 7}
PATTERN_TYPES = {"any": 1, "match": 2, "literal": 3, "prefixed": 4}
PERMISSIONS = {"any": 1, "deny": 2, "allow": 3}
OPERATIONS = [
    *("Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction"),
    *("DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"),
]

Fields = dict[str, Any]


def acl(text: str, **overrides: object) -> Fields:
    """An ACL from words such as `allow alice Read topic literal orders`."""
    permission, user, operation, resource_type, pattern_type, name = text.split()
    return {
        "permission_type": PERMISSIONS[permission],
        "principal": f"User:{user}",
        "host": "*",
        "operation": OPERATIONS.index(operation),
        "resource_type": RESOURCE_TYPES[resource_type],
        "resource_pattern_type": PATTERN_TYPES[pattern_type],
        "resource_name": name,
    } | overrides


def acl_filter(text: str, host: str | None = None) -> Fields:
    """A filter from the words of an ACL, in which `-` stands for any user or name."""
    fields = acl(text)
    return {
        "permission_type": fields["permission_type"],
        "principal_filter": None if fields["principal"] == "User:-" else fields["principal"],
        "host_filter": host,
        "operation": fields["operation"],
        "resource_type_filter": fields["resource_type"],
        "pattern_type_filter": fields["resource_pattern_type"],
        "resource_name_filter": None if fields["resource_name"] == "-" else fields["resource_name"],
    }


def batch(is_transactional: bool = False) -> bytes:
    number = 0 if is_transactional else -1
    records = importlib.import_module("kafka.record.default_records")
    builder = records.DefaultRecordBatchBuilder(2, 0, is_transactional, number, number, number, 1000)
    builder.append(0, None, None, b"value", [])
    return bytes(builder.build())


class Connection:
    def __init__(self, port: int, user: str) -> None:
        self._peer = Peer(port)
        self._peer.bearer(token(sub=user, exp=3600))
        self._barriers = 0

    def call(self, api: str, version: int, /, **fields: Any) -> Fields:
        request = build(message_class(f"{api}Request"), copy.deepcopy(fields), version=version)
        request.with_header(client_id="acls")
        frame = self._peer.exchange(request.encode(header=True, framed=True))
        return dict(message_class(f"{api}Response").decode(frame, version=version, header=True).to_dict(json=False))

    def create_topics(self, *names: str) -> None:
        self.call("CreateTopics", 7, topics=[new_topic(name) for name in names], timeout_ms=30_000)
        self.await_metadata()

    def create_acls(self, *acls: Fields) -> None:
        results = self.call("CreateAcls", 3, creations=list(acls))["results"]
        assert not any(result["error_code"] for result in results), results
        self.await_metadata()

    def await_metadata(self) -> None:
        """Waits until the broker has applied all changes so far, by making one more."""
        self._barriers += 1
        barrier = f"allow barrier Describe token literal {self._barriers}"
        self.call("CreateAcls", 3, creations=[acl(barrier)])
        eventually(lambda: self.call("DescribeAcls", 3, **acl_filter(barrier))["resources"])


def new_topic(name: str) -> Fields:
    return {"name": name, "num_partitions": 1, "replication_factor": 1}
