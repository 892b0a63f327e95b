"""Writes exactly one invoice for each order: invoices and offsets are committed in one transaction."""

import argparse
import os
import signal
import sys
import threading
from collections.abc import Callable

from billing import commit, invoice
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer

WATCHDOG_SECONDS = 20


def with_retries(call: Callable[[], None]) -> None:
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def bill(orders: list[Message], producer: Producer, consumer: Consumer, bug: str | None) -> None:
    for order in orders:
        if order.error() is None and (value := order.value()) is not None:
            producer.produce("invoices", key=order.key(), value=invoice(value))
    if bug == "commit-outside":
        with_retries(producer.commit_transaction)
        commit(consumer)
        return
    positions, group = consumer.position(consumer.assignment()), consumer.consumer_group_metadata()
    # librdkafka can block here for good, whatever its timeout, when the group's coordinator has left the cluster
    # (confluentinc/librdkafka#5511). The alarm ends the process, so that it is restarted.
    signal.alarm(0 if bug == "no-watchdog" else WATCHDOG_SECONDS)
    try:
        with_retries(lambda: producer.send_offsets_to_transaction(positions, group))
    finally:
        signal.alarm(0)
    with_retries(producer.commit_transaction)


def rewind(consumer: Consumer) -> None:
    for partition in consumer.committed(consumer.assignment()):
        if partition.offset < 0:
            partition.offset = OFFSET_BEGINNING
        consumer.seek(partition)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["commit-outside", "no-rewind", "no-watchdog"])
    bug = parser.parse_args().bug

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    # The id survives restarts, so a new process aborts the transaction that the last one left open.
    producer = Producer({**cluster, "transactional.id": "billing"})
    consumer = Consumer(
        {
            **cluster,
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )
    with_retries(producer.init_transactions)
    consumer.subscribe(["orders"])

    while not stopping.is_set():
        orders = consumer.consume(num_messages=100, timeout=0.2)
        if not orders:
            continue
        producer.begin_transaction()
        try:
            bill(orders, producer, consumer, bug)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            print(f"aborting: {error}", file=sys.stderr)
            with_retries(producer.abort_transaction)
            if bug != "no-rewind":
                rewind(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
