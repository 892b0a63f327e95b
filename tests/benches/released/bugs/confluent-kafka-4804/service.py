"""Writes an invoice for each order, and stores the order's offset once the invoice is acknowledged."""

import json
import logging
import os
import signal
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def on_delivery(error: KafkaError | None, _invoice: Message) -> None:
    if error:
        failures.append(error)


stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

failures: list[KafkaError] = []
servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "service",
        "auto.offset.reset": "earliest",
        "enable.auto.offset.store": False,
    }
)
consumer.subscribe(["orders"])

try:
    while not stopping.is_set():
        order = consumer.poll(1)
        if order is None:
            continue
        if error := order.error():
            if error.fatal():
                raise KafkaException(error)
            logging.warning("the consumer will retry: %s", error)
            continue
        invoice = json.dumps({"id": json.loads(order.value())["id"]})
        producer.produce("invoices", key=order.key(), value=invoice, on_delivery=on_delivery)
        producer.flush()
        if failures:
            raise KafkaException(failures[0])
        try:
            consumer.store_offsets(order)
        except KafkaException as exception:
            logging.warning("the order will be delivered again: %s", exception)
finally:
    consumer.close()
