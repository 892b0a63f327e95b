"""What the steps of one round of an experiment share."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

from cluster import Cluster
from wire import CLIENT_ID, Connections, check

POLL_INTERVAL = 0.1


@dataclass
class Member:
    """A group member whose requests the script sends one by one."""

    id: str = ""
    instance: str | None = None
    epoch: int = 0
    """The generation or the member epoch."""
    assignment: list[Any] = field(default_factory=list)


@dataclass
class Consumer:
    """A real consumer in a process of its own."""

    process: asyncio.subprocess.Process
    owned: str = "0"


class Context:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        """The name of the topic and of the group, unless a step gives another."""
        self.via = cluster.brokers[-1]
        """The broker that is asked for metadata."""
        self.connections = Connections(cluster)
        self.cleanup = AsyncExitStack()
        self.cleanup.callback(self.connections.close)
        self.down: set[int] = set()
        self.paused: set[int] = set()
        self.producer_id: int | None = None
        self.members: dict[str, Member] = {}
        self.consumers: dict[str, Consumer] = {}


@dataclass
class Call:
    """A step with its arguments: words, and options written as `key=value`."""

    context: Context
    words: list[str]
    options: dict[str, str]

    @property
    def topic(self) -> str:
        return self.options.get("topic", self.context.name)

    @property
    def group(self) -> str:
        return self.options.get("group", self.context.name)

    @property
    def client_id(self) -> str:
        return self.options.get("client", CLIENT_ID)

    @property
    def settings(self) -> dict[str, str]:
        return {key: value for key, value in self.options.items() if "." in key}

    def number(self, key: str, default: int) -> int:
        return int(self.options.get(key, default))

    async def ask(self, api: str, **fields: Any) -> Any:
        """Sends a request that any broker can serve."""
        return await self.context.connections.call(self.number("at", self.context.via), api, self.client_id, **fields)

    async def metadata(self) -> Any:
        auto_create = "auto_create" in self.options
        response = await self.ask("Metadata", topics=[{"name": self.topic}], allow_auto_topic_creation=auto_create)
        check(response.topics[0].error_code)
        return response.topics[0]

    async def partition(self) -> Any:
        return next(partition for partition in (await self.metadata()).partitions if partition.partition_index == 0)

    async def ask_leader(self, api: str, **fields: Any) -> Any:
        if "at" in self.options:
            return await self.ask(api, **fields)
        partition = await self.partition()
        check(partition.error_code)
        return await self.context.connections.call(partition.leader_id, api, self.client_id, **fields)

    async def coordinator(self) -> int:
        response = await self.ask("FindCoordinator", key=self.group)
        check(response.error_code)
        return int(response.node_id)

    async def ask_coordinator(self, api: str, **fields: Any) -> Any:
        broker = int(self.options.get("at") or await self.coordinator())
        return await self.context.connections.call(broker, api, self.client_id, **fields)


Step = Callable[[Call], Awaitable[object]]
STEPS: dict[str, Step] = {}


def step(function: Step) -> Step:
    """Registers a step under its function's name. A step that returns nothing has the result `ok`."""
    STEPS[function.__name__] = function
    return function


def listed(items: Any) -> str:
    return ",".join(map(str, items)) or "none"
