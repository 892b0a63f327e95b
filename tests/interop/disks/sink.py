"""Stores each batch of orders in the way that its arguments name, and then commits."""

import json
import os
import signal
import sqlite3
import sys
import threading
from pathlib import Path

from confluent_kafka import Consumer

KIND, *OPTIONS = sys.argv[1:]
PATH = Path(os.environ["TRIAL_STATE"]) / "ids"


def append(ids: list[int]) -> None:
    flags = os.O_DSYNC if "dsync" in OPTIONS else 0
    descriptor = os.open(PATH, os.O_WRONLY | os.O_APPEND | os.O_CREAT | flags)
    try:
        os.write(descriptor, "".join(f"\n<{order}>\n" for order in ids).encode())
        if "fsync" in OPTIONS:
            os.fsync(descriptor)
    except OSError:
        if "ignores-errors" not in OPTIONS:
            raise
    finally:
        os.close(descriptor)


def open_database() -> sqlite3.Connection:
    database = sqlite3.connect(PATH)
    database.execute("CREATE TABLE IF NOT EXISTS ids (id INTEGER PRIMARY KEY ON CONFLICT IGNORE)")
    for pragma in OPTIONS:
        database.execute(f"PRAGMA {pragma}")
    return database


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    database = open_database() if KIND == "sqlite" else None
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "billing",
            "group.instance.id": "only",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = consumer.consume(num_messages=50, timeout=0.2)
        ids = [json.loads(value)["order"] for order in orders if order.error() is None and (value := order.value())]
        if not ids:
            continue
        if database:
            with database:
                database.executemany("INSERT INTO ids VALUES (?)", [(order,) for order in ids])
        else:
            append(ids)
        consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
