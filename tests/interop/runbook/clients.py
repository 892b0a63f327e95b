"""A producer and a group of two members, which write and read numbered records until they are stopped."""

import threading
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from typing import Self

from confluent_kafka import Consumer, KafkaError, Message, Producer

from harness import PATIENCE, eventually

Record = tuple[str | None, bytes | None]
"""A topic and a value."""


def consumer(bootstrap: str, group: str, topics: Sequence[str]) -> Consumer:
    config = {"bootstrap.servers": bootstrap, "group.id": group, "client.id": group, "auto.offset.reset": "earliest"}
    member = Consumer({**config, "auto.commit.interval.ms": 500, "log_level": 0})
    member.subscribe(list(topics))
    return member


class Clients:
    def __init__(self, bootstrap: str, topics: Sequence[str]) -> None:
        self.bootstrap = bootstrap
        self.topics = topics
        self.acknowledged: set[Record] = set()
        self.failed: list[KafkaError] = []
        self.longest_send = 0.0
        """In seconds."""
        self.reads: list[Record] = []
        self._stop_writing = threading.Event()
        self._stop_reading = threading.Event()
        self._threads = ThreadPoolExecutor(3)

    def __enter__(self) -> Self:
        self._writer = self._threads.submit(self._write)
        self._readers = [self._threads.submit(self._read) for _ in range(2)]
        return self

    def __exit__(self, *_: object) -> None:
        self._stop_writing.set()
        self._stop_reading.set()
        for thread in [self._writer, *self._readers]:
            thread.result()

    def finish(self) -> None:
        """Stops writing, and waits until the group has read each acknowledged record."""
        self._stop_writing.set()
        self._writer.result()
        eventually(lambda: self.acknowledged <= set(self.reads))

    def stored(self) -> Counter[Record]:
        """Reads the topics from their start, until it has as many records as were acknowledged or time is up."""
        reader = consumer(self.bootstrap, "recount", self.topics)
        records: Counter[Record] = Counter()
        deadline = time.monotonic() + PATIENCE
        while len(records) < len(self.acknowledged) and time.monotonic() < deadline:
            messages = reader.consume(1000, 1)
            records.update((message.topic(), message.value()) for message in messages if not message.error())
        reader.close()
        return records

    def _write(self) -> None:
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True, "log_level": 0})
        for number in count():
            for topic in self.topics:
                producer.produce(topic, str(number).encode(), str(number).encode(), on_delivery=self._delivered)
            # If a batch fails while the next is in flight, librdkafka bumps its epoch and may store a retry twice:
            # https://github.com/confluentinc/librdkafka/issues/4953. So each partition has one batch at a time.
            assert producer.flush(PATIENCE) == 0
            if self._stop_writing.wait(0.2):
                break

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.failed.append(error)
        else:
            self.acknowledged.add((message.topic(), message.value()))
            self.longest_send = max(self.longest_send, message.latency() or 0)

    def _read(self) -> None:
        member = consumer(self.bootstrap, "billing", self.topics)
        while not self._stop_reading.is_set():
            message = member.poll(0.5)
            if message is not None and not message.error():
                self.reads.append((message.topic(), message.value()))
        member.close()
