"""CreateAcls, DescribeAcls and DeleteAcls in each version, with valid and invalid ACLs and filters."""

import json
from typing import Any

from connection import Connection, acl, acl_filter

PLAIN = "allow ann Read topic literal orders"
VALID = [
    acl(PLAIN),
    acl(PLAIN),
    acl(PLAIN, host="192.0.2.1"),
    acl(PLAIN, principal="Team:ann"),
    acl("deny ann Write topic prefixed ord"),
    acl("allow * All topic literal *"),
    acl("allow bob Read topic prefixed *"),
    acl("allow bob Write group literal orders"),
    acl("allow bob Alter cluster literal kafka-cluster"),
    acl("allow bob TwoPhaseCommit txn prefixed orders"),
    acl("allow bob CreateTokens user literal User:ann"),
]
UNUSUAL = {
    "an empty name": acl(PLAIN, resource_name=""),
    "another cluster": acl("allow ann Alter cluster literal other"),
    "a principal without a type": acl(PLAIN, principal="ann"),
    "an empty host": acl(PLAIN, host=""),
    "a range of hosts": acl(PLAIN, host="192.0.2.0/24"),
    "an invalid range of hosts": acl(PLAIN, host="192.0.2.0/33"),
    "any resource type": acl("allow ann Read any literal orders"),
    "any pattern type": acl("allow ann Read topic any orders"),
    "the pattern type match": acl("allow ann Read topic match orders"),
    "any operation": acl("allow ann Any topic literal orders"),
    "any permission": acl("any ann Read topic literal orders"),
    "the operation Unknown": acl(PLAIN, operation=0),
    "an operation without a name": acl(PLAIN, operation=99),
}
FILTERS = [
    "any - Any topic any -",
    "any - Any any any orders",
    "any - Any topic match orders",
    "any - Any topic match -",
    "any - Any topic literal *",
    "any - Any any prefixed -",
    "any ann Any any any -",
    "any bob Any any any -",
    "any * Any any any -",
    "deny - Any any any -",
    "allow - Read any any -",
    "any - Describe topic any -",
    "any - Unknown topic any -",
]


def normalize(value: Any, key: str = "") -> Any:
    """Leaves out error messages and field names, and sorts the lists that Kafka builds from maps."""
    if isinstance(value, dict):
        ignored = ("error_message", "throttle_time_ms")
        return [normalize(field, name) for name, field in value.items() if name not in ignored]
    if isinstance(value, list):
        items = [normalize(item) for item in value]
        return items if key.endswith("results") else sorted(items)
    return value


def observe(port: int, admin: Connection) -> dict[str, object]:
    seen: dict[str, object] = {}

    def see(case: str, api: str, version: int, /, **fields: Any) -> None:
        try:
            result = json.dumps(normalize(Connection(port, "admin").call(api, version, **fields)))
        except ConnectionError:
            result = "closed"
        seen[f"{api} {version}: {case}"] = result.replace('"', "'")

    everything = [acl_filter(f"any - Any {kind} any -") for kind in ("topic", "group", "cluster", "txn", "user")]
    for version in (1, 2, 3):
        see("valid ones", "CreateAcls", version, creations=VALID)
        see("one that exists", "CreateAcls", version, creations=VALID[:1])
        admin.await_metadata()
        for text in FILTERS if version == 3 else FILTERS[:1]:
            see(text, "DescribeAcls", version, **acl_filter(text))
        see("one host", "DescribeAcls", version, **acl_filter(FILTERS[0], host="192.0.2.1"))
        see("overlapping filters", "DeleteAcls", version, filters=[acl_filter(text) for text in FILTERS[1:3]])
        see("the rest", "DeleteAcls", version, filters=everything)
    for case, unusual in UNUSUAL.items():
        see(case, "CreateAcls", 3, creations=[unusual, acl("allow bob Read group literal beside")])
        see(f"after {case}", "DeleteAcls", 3, filters=everything[:3])
    nameless = acl_filter(FILTERS[0]) | {"operation": 99}
    see("an operation without a name", "DescribeAcls", 3, **nameless)
    see("an operation without a name", "DeleteAcls", 3, filters=[nameless, everything[0]])
    see("none", "CreateAcls", 3, creations=[])
    see("none", "DeleteAcls", 3, filters=[])
    return seen
