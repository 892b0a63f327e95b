"""Single requests that move the first partition of a topic, and show where it is."""

from typing import Any

from context import Call, listed, step
from wire import check

TIMEOUT_MS = 30_000


async def alter_reassignment(call: Call, replicas: list[int] | None) -> None:
    # Kafka 3.9 lacks the field.
    options: dict[str, Any] = {"allow_replication_factor_change": False} if "keep_factor" in call.options else {}
    response = await call.ask(
        "AlterPartitionReassignments",
        timeout_ms=TIMEOUT_MS,
        topics=[{"name": call.topic, "partitions": [{"partition_index": 0, "replicas": replicas}]}],
        **options,
    )
    check(response.error_code)
    check(response.responses[0].partitions[0].error_code)


@step
async def reassign(call: Call) -> None:
    """Starts a move to the given brokers. `keep_factor=yes` forbids a change of the replication factor."""
    await alter_reassignment(call, [int(broker) for broker in call.words[0].split(",")])


@step
async def cancel(call: Call) -> None:
    await alter_reassignment(call, None)


@step
async def moving(call: Call) -> str:
    """The controller's view of a move, as `replicas+adding-removing`."""
    topics = [{"name": call.topic, "partition_indexes": [0]}]
    response = await call.ask("ListPartitionReassignments", timeout_ms=TIMEOUT_MS, topics=topics)
    check(response.error_code)
    return listed(
        f"{listed(move.replicas)}+{listed(move.adding_replicas)}-{listed(move.removing_replicas)}"
        for topic in response.topics
        for move in topic.partitions
    )


@step
async def replicas(call: Call) -> str:
    """In the order of preference."""
    return listed((await call.partition()).replica_nodes)


@step
async def leader_epoch(call: Call) -> Any:
    return (await call.partition()).leader_epoch


@step
async def hosted(call: Call) -> bool:
    """Whether the broker `at` has a log of the partition."""
    response = await call.ask("DescribeLogDirs", topics=[{"topic": call.topic, "partitions": [0]}])
    return any(topic.partitions for directory in response.results for topic in directory.topics)


@step
async def unregister(call: Call) -> None:
    check((await call.ask("UnregisterBroker", broker_id=int(call.words[0]))).error_code)


@step
async def racks(call: Call) -> str:
    """The sets of racks that the topic's partitions are in, such as `a,a+b`."""
    rack = {broker.node_id: broker.rack for broker in (await call.ask("Metadata", topics=[])).brokers}
    partitions = (await call.metadata()).partitions
    return listed(sorted({"+".join(sorted({rack[node] for node in of.replica_nodes})) for of in partitions}))
