"""Writes an invoice for each order, as a member of a share group. Each poll accepts the orders of the one before."""

import argparse
import os
import sys

from billing import invoice
from confluent_kafka import KafkaError, KafkaException, Message, Producer, ShareConsumer
from consuming import set_on_sigterm


def delivered(error: KafkaError | None, _invoice: Message) -> None:
    if error is not None:
        # The broker releases the orders of a member whose connection closes.
        print(f"delivery failed: {error}", file=sys.stderr)
        os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["implicit-accept"])
    bug = parser.parse_args().bug
    stopping = set_on_sigterm()

    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer({**cluster, "enable.idempotence": True})
    consumer = ShareConsumer({**cluster, "group.id": "billing"})
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        try:
            orders = consumer.poll(0.2)
        except KafkaException as error:
            if error.args[0].fatal():
                raise
            print(f"poll failed: {error}", file=sys.stderr)
            continue
        for order in orders:
            if order.error() is None:
                producer.produce("invoices", invoice(order.value() or b""), order.key(), on_delivery=delivered)
        if bug == "implicit-accept":
            producer.poll(0)
        else:
            producer.flush()
    producer.flush()
    consumer.commit_sync(5)
    consumer.close()


if __name__ == "__main__":
    main()
