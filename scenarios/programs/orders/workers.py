"""`workers.py payments` books each order and passes it on. `workers.py shipping` ships those that are paid."""

import json
import os
import signal
import sys
import threading
from collections.abc import Iterator
from typing import TypedDict

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from store import Statement, Store

BROKERS = os.environ["KAFKA_BROKERS"]


class Order(TypedDict):
    id: int
    customer: str
    amount: int
    items: list[str]


def consume(topic: str, group: str) -> Iterator[Order]:
    """Yields orders until SIGTERM. An order is committed only when the caller comes back for the next."""
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    consumer = Consumer(
        {
            "bootstrap.servers": BROKERS,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 10_000,
        }
    )
    consumer.subscribe([topic])
    while not stopping.is_set():
        record = consumer.poll(1)
        if record is not None and record.error() is None and (value := record.value()):
            yield json.loads(value)
            try:
                consumer.commit(message=record, asynchronous=False)
            except KafkaException as error:
                print(f"the commit failed, so the order may come again: {error}")
    consumer.close()


def require_delivery(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def payments(store: Store) -> None:
    producer = Producer({"bootstrap.servers": BROKERS, "enable.idempotence": True})
    for order in consume("orders", "payments"):
        store.transaction(
            [("INSERT INTO payments VALUES (%s, %s) ON CONFLICT DO NOTHING", [order["id"], order["amount"]])]
        )
        producer.produce("paid", json.dumps(order), order["customer"], on_delivery=require_delivery)
        producer.flush()


def shipping(store: Store) -> None:
    for order in consume("paid", "shipping"):
        statements: list[Statement] = [
            ("INSERT INTO shipments VALUES (%s, %s) ON CONFLICT DO NOTHING", [order["id"], order["customer"]])
        ]
        for item in order["items"]:
            statements.append(("INSERT INTO parcels VALUES (%s, %s) ON CONFLICT DO NOTHING", [order["id"], item]))
        store.transaction(statements)


if __name__ == "__main__":
    {"payments": payments, "shipping": shipping}[sys.argv[1]](Store())
