"""One thread collects orders in a buffer, and another stores them in SQLite twice a second."""

import argparse
import contextlib
import json
import os
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Message
from consuming import set_on_sigterm


def take(buffer: list[Message], bug: str | None) -> list[Message]:
    batch = buffer.copy()
    print(f"storing {len(batch)} orders")
    if bug == "cleared-buffer":
        buffer.clear()
    else:
        del buffer[: len(batch)]
    return batch


def flush(buffer: list[Message], stored: list[Message], stopping: threading.Event, args: argparse.Namespace) -> None:
    database = sqlite3.connect(args.database, timeout=60)
    database.execute("CREATE TABLE IF NOT EXISTS stored (id INTEGER UNIQUE ON CONFLICT IGNORE)")
    while not stopping.wait(0.5):
        batch = take(buffer, args.bug)
        rows = [json.loads(order.value() or b"") for order in batch]
        with database:
            database.executemany("INSERT INTO stored VALUES (:order)", rows)
        stored.extend(batch)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["cleared-buffer"])
    parser.add_argument("database")
    args = parser.parse_args()

    stopping = set_on_sigterm()
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.offset.store": False,
            "auto.commit.interval.ms": 1000,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )
    consumer.subscribe(["orders"])
    buffer: list[Message] = []
    stored: list[Message] = []
    flusher = ThreadPoolExecutor().submit(flush, buffer, stored, stopping, args)
    while not flusher.done() or stored:
        if (order := consumer.poll(0.5)) is not None and order.error() is None:
            buffer.append(order)
        while stored:
            # Its partition may have gone to another instance.
            with contextlib.suppress(KafkaException):
                consumer.store_offsets(stored.pop(0))
    consumer.close()
    flusher.result()


if __name__ == "__main__":
    main()
