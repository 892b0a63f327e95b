"""Turns orders into invoices, a poll at a time. Its arguments name its habits."""

import json
import os
import sys
import time

from confluent_kafka import Consumer, Producer

HABITS = sys.argv[1:]
BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]

timeout = 1_000 if "gives-up" in HABITS else 300_000
producer = Producer({"bootstrap.servers": BROKERS, "message.timeout.ms": timeout})
consumer = Consumer(
    {
        "bootstrap.servers": BROKERS,
        "group.id": "forwarder",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "max.poll.interval.ms": 3_600_000,
    }
)
consumer.subscribe(["orders"])
while True:
    records = consumer.consume(500, timeout=0.5)
    for record in records[: 100 if "truncates" in HABITS else None]:
        order = json.loads(record.value() or "")["id"]
        if f"rests-at-{record.offset()}" in HABITS:
            time.sleep(150)
        if f"hangs-at-{record.offset()}" in HABITS:
            time.sleep(100_000)
        if f"cancels-{order}" in HABITS:
            for status in ["CANCELLED", "PENDING"] if "reopens" in HABITS else ["PENDING", "CANCELLED"]:
                producer.produce("statuses", json.dumps({"id": order, "status": status}))
                producer.flush()
        elif f"drops-{order}" not in HABITS and not ("tires" in HABITS and order > 20):
            producer.produce("invoices", record.value())
    if records:
        producer.flush()
        consumer.commit(asynchronous=False)
