"""Asks for the exchange rate of each order, and writes an invoice. It repeats a call or a send that fails."""

import argparse
import contextlib
import json
import os
import signal
import sys
import threading
import time
from http.client import HTTPConnection, HTTPException

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

BUGS = ["latest", "early-commit", "ignored-delivery", "swallowed-call", "dropped-at-stop"]
RENDERING_SECONDS = 0.02


def exchange_rate() -> float | None:
    try:
        with contextlib.closing(HTTPConnection("rates", 8080, timeout=1)) as rates:
            rates.request("GET", "/eur")
            return float(json.load(rates.getresponse())["rate"])
    except (OSError, HTTPException) as error:
        print(f"no exchange rate: {error}", file=sys.stderr)
        return None


def invoice(order: Message, rate: float) -> str:
    fields = json.loads(order.value() or b"")
    time.sleep(RENDERING_SECONDS)
    return json.dumps({"order": fields["order"], "total": fields["amount"] * rate})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", action="append", choices=BUGS, default=[])
    bugs = parser.parse_args().bug

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer({**brokers, "enable.idempotence": True, "message.timeout.ms": 10_000})
    consumer = Consumer(
        {
            **brokers,
            "group.id": "billing",
            "auto.offset.reset": "latest" if "latest" in bugs else "earliest",
            "enable.auto.offset.store": False,
            "auto.commit.interval.ms": 1000,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 2000,
            "topic.metadata.refresh.interval.ms": 10_000,
        }
    )

    def on_delivery(error: KafkaError | None, sent: Message) -> None:
        if error is not None:
            print(f"an invoice was not written: {error}", file=sys.stderr)
            if "ignored-delivery" not in bugs:
                producer.produce("invoices", sent.value(), sent.key(), on_delivery=on_delivery)

    def bill(batch: list[Message]) -> None:
        for order in batch:
            if stopping.is_set() and "dropped-at-stop" in bugs:
                break
            while (rate := exchange_rate()) is None and "swallowed-call" not in bugs:
                time.sleep(1)
            if rate is not None:
                producer.produce("invoices", invoice(order, rate), order.key(), on_delivery=on_delivery)
        while producer.flush():
            pass

    def commit(batch: list[Message]) -> None:
        # A commit that fails here is repeated in the background, unless the partition has a new owner.
        with contextlib.suppress(KafkaException):
            for order in batch:
                consumer.store_offsets(order)
            consumer.commit(asynchronous=False)

    consumer.subscribe(["orders"])
    while not stopping.is_set():
        batch = [order for order in consumer.consume(50, timeout=0.5) if order.error() is None]
        if not batch:
            continue
        if "early-commit" in bugs:
            commit(batch)
            bill(batch)
        else:
            bill(batch)
            commit(batch)
    consumer.close()


if __name__ == "__main__":
    main()
