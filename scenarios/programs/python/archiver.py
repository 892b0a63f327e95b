"""Archives orders in SQLite every five seconds, in one transaction with the offsets that it resumes from."""

import argparse
import contextlib
import json
import os
import sqlite3
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient
from consuming import manual_consumer, set_on_sigterm

FLUSH_SECONDS = 5


def topic_id() -> str:
    """Stored offsets mean nothing in a topic that was deleted and created again under the same name."""
    admin = AdminClient({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
    while True:
        with contextlib.suppress(KafkaException):
            topics = admin.describe_topics(TopicCollection(["orders"]), request_timeout=5)
            return str(topics["orders"].result().topic_id)
        time.sleep(0.2)


def positions(database: sqlite3.Connection, topic: str) -> dict[int, int]:
    return dict(database.execute("SELECT part, max(position) + 1 FROM archive WHERE topic = ? GROUP BY part", [topic]))


def flush(database: sqlite3.Connection, topic: str, orders: list[Message]) -> None:
    with database:
        database.execute("BEGIN IMMEDIATE")
        # Another instance may have taken over, and archived some of them.
        stored = positions(database, topic)
        for order in orders:
            if (order.offset() or 0) >= stored.get(order.partition() or 0, 0):
                row = json.loads(order.value() or b"")["order"], topic, order.partition(), order.offset()
                database.execute("INSERT INTO archive VALUES (?, ?, ?, ?)", row)


def commit_stored(consumer: Consumer, stored: dict[int, int]) -> bool:
    """The group's offsets only serve to monitor the lag. Returns whether they have been committed."""
    owned = {partition.partition for partition in consumer.assignment()}
    offsets = [TopicPartition("orders", part, offset) for part, offset in stored.items() if part in owned]
    try:
        if offsets:
            consumer.commit(offsets=offsets, asynchronous=False)
    except KafkaException as error:
        print(f"commit failed: {error}", file=sys.stderr)
        return False
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["stale-buffer"])
    parser.add_argument("database")
    args = parser.parse_args()

    topic = topic_id()
    stopping = set_on_sigterm()
    database = sqlite3.connect(args.database, timeout=600)
    database.execute("CREATE TABLE IF NOT EXISTS archive (id INTEGER, topic TEXT, part INTEGER, position INTEGER)")
    buffer: list[Message] = []
    is_committed = True

    def resume(consumer: Consumer, partitions: list[TopicPartition]) -> None:
        nonlocal is_committed
        # The last owner may have died between its flush and its commit.
        is_committed = False
        if args.bug != "stale-buffer":
            buffer.clear()
        stored = positions(database, topic)
        for partition in partitions:
            partition.offset = stored.get(partition.partition, OFFSET_BEGINNING)
        consumer.assign(partitions)

    consumer = manual_consumer()
    consumer.subscribe(["orders"], on_assign=resume)
    due = time.monotonic() + FLUSH_SECONDS
    while not stopping.is_set():
        order = consumer.poll(0.5)
        if order is not None and order.error() is None:
            buffer.append(order)
        if (buffer or not is_committed) and (time.monotonic() >= due or stopping.is_set()):
            flush(database, topic, buffer)
            buffer.clear()
            is_committed = commit_stored(consumer, positions(database, topic))
            due = time.monotonic() + FLUSH_SECONDS
    consumer.close()


if __name__ == "__main__":
    main()
