"""A shop that writes each order and its event in one PostgreSQL transaction, and the relay that publishes events."""

import argparse
import os
import signal
import threading

import psycopg
from billing import require_delivery
from confluent_kafka import Producer


def shop(database: psycopg.Connection, stopping: threading.Event) -> None:
    while not stopping.wait(0.2):
        database.execute(
            "WITH placed AS (INSERT INTO orders DEFAULT VALUES RETURNING id) INSERT INTO outbox SELECT id FROM placed"
        )


def relay(database: psycopg.Connection, stopping: threading.Event, bug: str | None) -> None:
    producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
    while not stopping.wait(0.5):
        with database.transaction():
            for (order,) in database.execute("DELETE FROM outbox RETURNING id"):
                producer.produce("orders", str(order), on_delivery=require_delivery)
            if bug != "delete-before-ack":
                producer.flush()
        producer.poll(0)
    producer.flush()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("role", choices=["shop", "relay"])
    parser.add_argument("--bug", choices=["delete-before-ack"])
    args = parser.parse_args()

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while True:
        try:
            database = psycopg.connect("host=127.0.0.1 user=postgres", autocommit=True)
            break
        except psycopg.OperationalError:
            if stopping.wait(0.2):
                return
    if args.role == "shop":
        shop(database, stopping)
    else:
        relay(database, stopping, args.bug)


if __name__ == "__main__":
    main()
