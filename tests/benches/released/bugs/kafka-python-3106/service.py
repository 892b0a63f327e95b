"""Writes an invoice for each order, and commits once the invoices are acknowledged."""

import json
import logging
import os
import signal
import threading

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import CommitFailedError, RebalanceInProgressError

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
producer = KafkaProducer(bootstrap_servers=servers, acks="all")
consumer = KafkaConsumer(
    "orders", bootstrap_servers=servers, group_id="service", enable_auto_commit=False, auto_offset_reset="earliest"
)

while not stopping.is_set():
    sends = []
    for orders in consumer.poll(timeout_ms=1000).values():
        for order in orders:
            invoice = json.dumps({"id": json.loads(order.value)["id"]})
            sends.append(producer.send("invoices", key=order.key, value=invoice.encode()))
    for send in sends:
        send.get()
    if sends:
        try:
            consumer.commit()
        except (CommitFailedError, RebalanceInProgressError) as error:
            logging.warning("the orders will be delivered again: %s", error)

consumer.close()
producer.close()
