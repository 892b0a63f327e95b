"""Books each order in SQLite, twenty or more at a time unless they stop coming."""

import argparse
import json
import os
import signal
import sqlite3
import threading

from billing import commit
from confluent_kafka import Consumer


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["plain-insert", "auto-commit"])
    parser.add_argument("database")
    args = parser.parse_args()

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    database = sqlite3.connect(args.database, timeout=60)
    constraint = "" if args.bug == "plain-insert" else "UNIQUE ON CONFLICT IGNORE"
    database.execute(f"CREATE TABLE IF NOT EXISTS booked (id INTEGER {constraint}, amount INTEGER)")
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": args.bug == "auto-commit",
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )
    consumer.subscribe(["orders"])

    rows: list[dict[str, int]] = []
    while rows or not stopping.is_set():
        orders = [] if stopping.is_set() else consumer.consume(num_messages=500, timeout=0.5)
        rows += [json.loads(value) for order in orders if order.error() is None and (value := order.value())]
        if len(rows) >= 20 or (rows and not orders):
            with database:
                database.executemany("INSERT INTO booked VALUES (:order, :amount)", rows)
            rows.clear()
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
