"""Writes an invoice for each order without waiting for it. An order's offset is stored once its invoice is written."""

import argparse
import contextlib
import os
import signal
import sys
import threading
from functools import partial

from billing import invoice
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

INVOICE_PARTITIONS = 3


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["resend", "logged-error", "tombstone"])
    bug = parser.parse_args().bug

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer({**cluster, "enable.idempotence": True, "message.timeout.ms": 30_000})
    consumer = Consumer(
        {
            **cluster,
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.offset.store": False,
            "auto.commit.interval.ms": 1000,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )

    def store(order: Message) -> None:
        # The partition may have another owner by now.
        with contextlib.suppress(KafkaException):
            consumer.store_offsets(order)

    def send(order: Message) -> None:
        # One output partition for each input partition, so that invoices are acknowledged in the orders' order.
        partition = (order.partition() or 0) % INVOICE_PARTITIONS
        value = invoice(order.value() or b"")
        producer.produce("invoices", value, order.key(), partition, on_delivery=partial(delivered, order))

    def delivered(order: Message, error: KafkaError | None, _invoice: Message) -> None:
        if error is None:
            store(order)
            return
        print(f"delivery failed: {error}", file=sys.stderr)
        if bug == "resend":
            send(order)
        elif bug != "logged-error":
            os._exit(1)

    consumer.subscribe(["orders"])
    while not stopping.is_set():
        for order in consumer.consume(num_messages=100, timeout=0.2):
            if order.error() is not None:
                continue
            if order.value() is None and bug != "tombstone":
                producer.flush()
                store(order)
            else:
                send(order)
        producer.poll(0)
    producer.flush()
    consumer.close()


if __name__ == "__main__":
    main()
