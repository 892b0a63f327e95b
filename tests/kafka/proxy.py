"""Loopback proxies in front of Kafka's listeners, which cut and hold connections as Trial's faults do."""

import asyncio
import re
import socket
import threading
from contextlib import suppress
from dataclasses import dataclass

CLIENTS = 0
"""Stands for all clients where a node id is expected."""

NODE_CLIENT_ID = re.compile(
    rb"(?:broker-|raft-client-|AddPartitionsManager-client-)?(\d+)(?:-fetcher-\d+|-txn-marker-sender)?"
)
"""The client ids with which one node connects to another."""


@dataclass(frozen=True)
class Rule:
    """Stops the frames from one node to another, and all later ones in that direction of their connections."""

    source: int
    target: int
    loses: bool
    """Whether the connection is reset when the rule ends. Otherwise the frames are delivered then."""
    api_key: int | None = None
    """Limits the rule to the requests of one API, or with `response` to its responses."""
    response: bool = False
    once: bool = False
    """The rule stops only the first connection that it applies to."""


class Proxies:
    """All proxies of a cluster, on one thread."""

    def __init__(self) -> None:
        self._rules: tuple[Rule, ...] = ()
        self._loop = asyncio.new_event_loop()
        self._mended = asyncio.Event()
        self._closed = asyncio.Event()
        self._servers: list[asyncio.Server] = []
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def forward(self, node: int, port: int, for_clients: bool) -> int:
        """Starts a proxy for a listener of `node`, and returns the proxy's port."""

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
                await self._relay(reader, writer, node, port, for_clients)
            writer.close()

        listener = socket.create_server(("127.0.0.1", 0))
        starting = asyncio.start_server(serve, sock=listener)
        self._servers.append(asyncio.run_coroutine_threadsafe(starting, self._loop).result())
        return int(listener.getsockname()[1])

    def add(self, *rules: Rule) -> None:
        self._rules += rules

    def mend(self) -> None:
        """Ends all rules."""
        self._rules = ()
        self._loop.call_soon_threadsafe(self._wake)

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._closed.wait())
            for server in self._servers:
                server.close()

    def _wake(self) -> None:
        self._mended.set()
        self._mended.clear()

    async def _relay(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, node: int, port: int, for_clients: bool
    ) -> None:
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port)
        peer = CLIENTS
        api_keys: dict[bytes, int] = {}

        async def requests() -> None:
            nonlocal peer
            while True:
                frame = await read_frame(reader)
                if not for_clients:
                    client_id = frame[14 : 14 + int.from_bytes(frame[12:14])]
                    match = NODE_CLIENT_ID.fullmatch(client_id)
                    assert match, f"no node has the client id {client_id!r}"
                    peer = int(match[1])
                api_keys[frame[8:12]] = api_key = int.from_bytes(frame[4:6])
                await self._deliver(frame, server_writer, (peer, node), (api_key, False))

        async def responses() -> None:
            while True:
                frame = await read_frame(server_reader)
                await self._deliver(frame, writer, (node, peer), (api_keys.pop(frame[4:8]), True))

        directions = [asyncio.create_task(requests()), asyncio.create_task(responses())]
        try:
            await asyncio.gather(*directions)
        finally:
            for direction in directions:
                direction.cancel()
            server_writer.close()

    async def _deliver(
        self, frame: bytes, to: asyncio.StreamWriter, link: tuple[int, int], kind: tuple[int, bool]
    ) -> None:
        for rule in self._rules:
            if (rule.source, rule.target) == link and (rule.api_key is None or (rule.api_key, rule.response) == kind):
                if rule.once:
                    self._rules = tuple(other for other in self._rules if other is not rule)
                await self._mended.wait()
                if rule.loses:
                    raise ConnectionResetError
                break
        to.write(frame)
        await to.drain()


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    """Reads a request or a response, with its size."""
    size = await reader.readexactly(4)
    return size + await reader.readexactly(int.from_bytes(size))
