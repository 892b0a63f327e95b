"""Single requests, without retries, encoded by kafka-python."""

import asyncio
import importlib
import sys
import types
import zipfile
from collections import defaultdict
from functools import cache
from typing import Any

from cluster import IS_KAFKA_3, KAFKA_HOME, KAFKA_VERSION, OUTPUT, Cluster
from proxy import read_frame

VERSIONS = {
    "AlterClientQuotas": 1,
    "AlterPartitionReassignments": 0 if IS_KAFKA_3 else 1,
    "ApiVersions": 0,
    "ConsumerGroupHeartbeat": 1,
    "CreateTopics": 5,
    "DeleteRecords": 1,
    "DeleteTopics": 4,
    "DescribeConfigs": 4,
    "DescribeGroups": 5,
    "DescribeLogDirs": 4,
    "DescribeTopicPartitions": 0,
    "Fetch": 12,
    "FindCoordinator": 2,
    "Heartbeat": 4,
    "IncrementalAlterConfigs": 1,
    "InitProducerId": 1,
    "JoinGroup": 9,
    "LeaveGroup": 2,
    "ListOffsets": 5,
    "ListPartitionReassignments": 0,
    "Metadata": 9,
    "OffsetCommit": 9,
    "OffsetFetch": 7,
    "Produce": 9,
    "SyncGroup": 4,
    "UnregisterBroker": 0,
}
CLIENT_ID = "experiments"
ERROR_NAMES = {6: "NOT_LEADER_OR_FOLLOWER", 10: "MESSAGE_TOO_LARGE", 39: "INVALID_REPLICA_ASSIGNMENT"}
"""Where kafka-python has an older name."""

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class StepError(Exception):
    """Ends a step, with the message as its result."""


def check(error_code: int) -> None:
    if error_code != 0:
        name = importlib.import_module("kafka.errors").for_code(error_code).message
        raise StepError(ERROR_NAMES.get(error_code, name))


@cache
def schemas() -> str:
    """A package with the schemas of Kafka's messages. kafka-python lacks some of them."""
    folder = OUTPUT / "experiments/kafka_schemas"
    if not (folder / "__init__.py").exists():
        folder.mkdir(parents=True, exist_ok=True)
        for schema in zipfile.Path(KAFKA_HOME / f"libs/kafka-clients-{KAFKA_VERSION}.jar", "common/message/").iterdir():
            (folder / schema.name).write_bytes(schema.read_bytes())
        (folder / "__init__.py").touch()
    sys.path.append(str(folder.parent))
    return folder.name


@cache
def message_class(name: str) -> Any:
    base = importlib.import_module("kafka.protocol.api_message").ApiMessage
    return types.new_class(name, (base,), {"load_json": schemas()})


def build(struct: Any, fields: dict[str, Any], **options: int) -> Any:
    """Turns nested dictionaries into the structs of a message."""
    for name, items in fields.items():
        if isinstance(items, list) and items and isinstance(items[0], dict):
            fields[name] = [build(struct.fields[name].data_class, item) for item in items]
    return struct(**fields, **options)


async def exchange(connection: Connection, api: str, fields: dict[str, Any], client_id: str = CLIENT_ID) -> Any:
    reader, writer = connection
    request = build(message_class(f"{api}Request"), fields, version=VERSIONS[api])
    request.with_header(client_id=client_id)
    writer.write(request.encode(header=True, framed=True))
    frame = await read_frame(reader)
    return message_class(f"{api}Response").decode(frame, version=VERSIONS[api], header=True, framed=True)


class Connections:
    """Gives each request a connection to itself, and keeps it for later ones with the same client id."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._idle: defaultdict[tuple[int, str], list[Connection]] = defaultdict(list)

    async def call(self, broker: int, api: str, client_id: str = CLIENT_ID, /, **fields: Any) -> Any:
        idle = self._idle[broker, client_id]
        connection = None
        try:
            while idle and (idle[-1][0].at_eof() or idle[-1][1].is_closing()):
                idle.pop()[1].close()
            connection = idle.pop() if idle else await asyncio.open_connection(*self._cluster.address(broker))
            response = await exchange(connection, api, fields, client_id)
            idle.append(connection)
            connection = None
            return response
        except OSError, asyncio.IncompleteReadError:
            raise StepError("disconnected") from None
        finally:
            if connection:
                connection[1].close()

    def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop()[1].close()
