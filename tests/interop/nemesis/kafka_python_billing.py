"""The correct billing service of scenarios/programs, with kafka-python."""

import json
import os
import signal
import sys
import threading

from kafka import KafkaConsumer, KafkaProducer  # type: ignore[import-untyped]
from kafka.errors import KafkaError  # type: ignore[import-untyped]


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = KafkaProducer(bootstrap_servers=servers, acks="all")
    consumer = KafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=1000,
    )
    while not stopping.is_set():
        orders = [order for batch in consumer.poll(timeout_ms=500).values() for order in batch]
        if not orders:
            continue
        invoices = [json.dumps({"order": json.loads(order.value)["order"]}).encode() for order in orders]
        for send in [producer.send("invoices", invoice) for invoice in invoices]:
            send.get()
        try:
            consumer.commit()
        except KafkaError as error:
            print(f"commit failed: {error}", file=sys.stderr)
    consumer.close()
    producer.close()


if __name__ == "__main__":
    main()
