"""Copies orders to a topic or a file, one at a time. Its arguments name its habits."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

HABITS = sys.argv[1:]
BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
FILE = Path(os.environ["TRIAL_STATE"]) / "booked.txt"
HAS_GROUP = "no-group" not in HABITS

producer = Producer({"bootstrap.servers": BROKERS})
consumer = Consumer(
    {"bootstrap.servers": BROKERS, "group.id": "copier", "auto.offset.reset": "earliest", "enable.auto.commit": False}
)
if HAS_GROUP:
    consumer.subscribe(["orders"])
else:
    consumer.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
FILE.open("w" if "empties-file" in HABITS else "a").close()
while True:
    record = consumer.poll(1)
    if record is None or record.error():
        continue
    if f"pauses-at-{record.offset()}" in HABITS:
        consumer.pause(consumer.assignment())
        continue
    if f"seeks-at-{record.offset()}" in HABITS:
        consumer.seek(TopicPartition("orders", 0, record.offset() or 0))
        time.sleep(1)
        continue
    if "commits-early" in HABITS:
        consumer.commit(message=record, asynchronous=False)
        time.sleep(0.1)
    if "writes-file" in HABITS:
        with FILE.open("ab") as file:
            file.write((record.value() or b"") + b"\n")
    else:
        producer.produce("statuses" if "audits" in HABITS else "invoices", record.value(), record.key())
        producer.flush()
    if HAS_GROUP and "commits-early" not in HABITS:
        consumer.commit(message=record, asynchronous=False)
