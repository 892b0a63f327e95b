"""Writes an invoice for each order. With --commit-early it can lose invoices."""

import argparse
import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def invoice(order: bytes) -> bytes:
    fields = json.loads(order)
    return json.dumps({"order": fields["order"], "due": fields["amount"]}).encode()


def require_delivery(error: KafkaError | None, _record: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def commit(consumer: Consumer) -> None:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        # The next commit covers these orders, or the next owner bills them again.
        print(f"commit failed: {error}", file=sys.stderr)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--commit-early", action="store_true")
    parser.add_argument("--group-protocol", choices=["classic", "consumer"], default="classic")
    args = parser.parse_args()

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    # With the consumer protocol, the brokers set these timers.
    timers = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000} if args.group_protocol == "classic" else {}
    producer = Producer({**cluster, "enable.idempotence": True})
    consumer = Consumer(
        {
            **cluster,
            **timers,
            "group.id": "billing",
            "group.protocol": args.group_protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["orders"])

    while not stopping.is_set():
        orders = consumer.consume(num_messages=100, timeout=0.2)
        for order in orders:
            if order.error() is not None:
                print(f"fetch failed: {order.error()}", file=sys.stderr)
            elif (value := order.value()) is not None:
                producer.produce("invoices", key=order.key(), value=invoice(value), on_delivery=require_delivery)
        if not orders:
            continue
        if args.commit_early:
            commit(consumer)  # The bug: the invoices may still be in the producer's buffer.
            producer.flush()
        else:
            producer.flush()
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
