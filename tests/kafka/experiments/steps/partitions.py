"""Single requests about topics and their first partitions."""

import asyncio
import time
from contextlib import closing, suppress
from typing import Any

from kafka.record import MemoryRecords, MemoryRecordsBuilder  # type: ignore[import-untyped]

from context import POLL_INTERVAL, Call, listed, step
from wire import StepError, check, exchange

TIMEOUT_MS = 30_000
TOPIC_RESOURCE = 2


@step
async def create(call: Call) -> None:
    """Creates a topic on the brokers `replicas` or with a replication `factor`, and waits for its leader."""
    replicas = [int(broker) for broker in call.options.get("replicas", "1").split(",")]
    topic = {
        "name": call.topic,
        "num_partitions": -1,
        "replication_factor": -1,
        "assignments": [{"partition_index": n, "broker_ids": replicas} for n in range(call.number("partitions", 1))],
        "configs": [{"name": key, "value": value} for key, value in call.settings.items()],
    }
    if "factor" in call.options:
        counts = {"num_partitions": call.number("partitions", 1), "replication_factor": call.number("factor", 1)}
        topic |= {**counts, "assignments": []}
    check((await call.ask("CreateTopics", topics=[topic], timeout_ms=TIMEOUT_MS)).topics[0].error_code)
    while True:
        with suppress(StepError):
            await list_offset(call, -1)
            return
        await asyncio.sleep(POLL_INTERVAL)


@step
async def delete(call: Call) -> None:
    check((await call.ask("DeleteTopics", topic_names=[call.topic], timeout_ms=TIMEOUT_MS)).responses[0].error_code)


@step
async def alter(call: Call) -> None:
    configs = [{"name": key, "value": value} for key, value in call.settings.items()]
    resource = {"resource_type": TOPIC_RESOURCE, "resource_name": call.topic, "configs": configs}
    check((await call.ask("IncrementalAlterConfigs", resources=[resource])).responses[0].error_code)


@step
async def brokers(call: Call) -> str:
    return listed(sorted(broker.node_id for broker in (await call.ask("Metadata", topics=[])).brokers))


@step
async def size(call: Call) -> str:
    """Partitions times replicas."""
    partitions = (await call.metadata()).partitions
    return f"{len(partitions)}x{len(partitions[0].replica_nodes)}"


@step
async def leader(call: Call) -> int | str:
    broker: int = (await call.partition()).leader_id
    return "none" if broker < 0 else broker


@step
async def isr(call: Call) -> str:
    return listed(sorted((await call.partition()).isr_nodes))


@step
async def elr(call: Call) -> str:
    topic = (await call.ask("DescribeTopicPartitions", topics=[{"name": call.topic}], cursor=None)).topics[0]
    check(topic.error_code)
    return listed(sorted(topic.partitions[0].eligible_leader_replicas or []))


@step
async def produce(call: Call) -> None:
    """Writes one batch of `value` or `key:value` records. An empty value is a tombstone."""
    await append(call, call.words[0].split(","))


async def append(call: Call, records: list[str]) -> Any:
    identity = {}
    if "sequence" in call.options:
        if call.context.producer_id is None:
            response = await call.ask("InitProducerId", transactional_id=None)
            check(response.error_code)
            call.context.producer_id = response.producer_id
        sequence = call.number("sequence", 0)
        identity = {"producer_id": call.context.producer_id, "producer_epoch": 0, "base_sequence": sequence}
    batch = MemoryRecordsBuilder(2, 0, 1 << 20, **identity)
    for record in records:
        key, _, value = record.rpartition(":")
        batch.append(int(time.time() * 1000) - call.number("age", 0), key.encode() or None, value.encode() or None)
    batch.close()
    topic = {"name": call.topic, "partition_data": [{"index": 0, "records": bytes(batch.buffer())}]}
    acks, timeout = call.number("acks", -1), call.number("timeout", TIMEOUT_MS)
    response = await call.ask_leader("Produce", acks=acks, timeout_ms=timeout, topic_data=[topic])
    check(response.responses[0].partition_responses[0].error_code)
    return response


async def fetch_response(call: Call, offset: int) -> Any:
    partitions = [{"partition": 0, "fetch_offset": offset, "partition_max_bytes": call.number("max_bytes", 1 << 20)}]
    limits = {"max_wait_ms": call.number("wait", 0), "min_bytes": call.number("min_bytes", 1)}
    limits["max_bytes"] = call.number("response_bytes", 2**31 - 1)
    topics = [{"topic": call.topic, "partitions": partitions}]
    return await call.ask_leader("Fetch", **limits, topics=topics, rack_id=call.options.get("rack", ""))


async def fetch_from(call: Call, offset: int) -> tuple[list[str], int]:
    return read_batches(await fetch_response(call, offset), offset)


def read_batches(response: Any, offset: int) -> tuple[list[str], int]:
    """The values of a response to a fetch from `offset`, and the offset that follows them. A tombstone is `null`."""
    if not response.responses:
        return [], offset
    partition = response.responses[0].partitions[0]
    check(partition.error_code)
    found: list[str] = []
    for batch in iter(MemoryRecords(bytes(partition.records or b"")).next_batch, None):
        found += ((record.value or b"null").decode() for record in batch)
        offset = batch.last_offset + 1
    return found, offset


@step
async def fetch(call: Call) -> str:
    return listed((await fetch_from(call, call.number("offset", 0)))[0])


@step
async def fetch_size(call: Call) -> int:
    """The bytes of records in one response, including a batch that is cut off."""
    partition = (await fetch_response(call, call.number("offset", 0))).responses[0].partitions[0]
    check(partition.error_code)
    return len(partition.records or b"")


@step
async def redirect(call: Call) -> int | str:
    """The replica that a consumer in the `rack` is sent to."""
    partition = (await fetch_response(call, call.number("offset", 0))).responses[0].partitions[0]
    check(partition.error_code)
    broker: int = partition.preferred_read_replica
    return "none" if broker < 0 else broker


@step
async def values(call: Call) -> str:
    """Fetches from offset 0 until nothing more comes."""
    found: list[str] = []
    offset = 0
    while (fetched := await fetch_from(call, offset))[1] > offset:
        found, offset = found + fetched[0], fetched[1]
    return listed(found)


async def list_offset(call: Call, timestamp: int) -> Any:
    topic = {"name": call.topic, "partitions": [{"partition_index": 0, "timestamp": timestamp}]}
    partition = (await call.ask_leader("ListOffsets", replica_id=-1, topics=[topic])).topics[0].partitions[0]
    check(partition.error_code)
    return partition.offset


@step
async def log_start(call: Call) -> Any:
    return await list_offset(call, -2)


@step
async def high_watermark(call: Call) -> Any:
    return await list_offset(call, -1)


@step
async def delete_records(call: Call) -> None:
    topic = {"name": call.topic, "partitions": [{"partition_index": 0, "offset": int(call.words[0])}]}
    response = await call.ask_leader("DeleteRecords", topics=[topic], timeout_ms=call.number("timeout", TIMEOUT_MS))
    check(response.topics[0].partitions[0].error_code)


@step
async def idle(call: Call) -> None:
    """Sends one request on a new connection, and waits until the broker closes it."""
    reader, writer = await asyncio.open_connection(*call.context.cluster.address(call.context.via))
    with closing(writer):
        await exchange((reader, writer), "ApiVersions", {})
        await reader.read()
