"""Turns orders into invoices. The file `bugs` names its bugs."""

import os
import sys
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from confluent_kafka import Consumer, Producer

BUGS = Path("bugs").read_text().split()
BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]


def call(path: str) -> bool:
    """Retries until the call succeeds, unless giving up on it is a bug."""
    while True:
        connection = HTTPConnection("rates", timeout=0.2)
        try:
            connection.request("GET", f"/{path}")
            connection.getresponse().read()
            return True
        except OSError, HTTPException:
            if f"gives-up-on-{path}" in BUGS:
                return False
        finally:
            connection.close()


producer = Producer({"bootstrap.servers": BROKERS, "acks": 0 if "acks-zero" in BUGS else -1})
consumer = Consumer(
    {
        "bootstrap.servers": BROKERS,
        "group.id": "worker",
        "auto.offset.reset": "latest" if "resets" in BUGS else "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
    }
)
consumer.subscribe(["orders"])
while True:
    record = consumer.poll(1)
    if record is None or record.error():
        continue
    if "commits-first" in BUGS:
        consumer.commit(message=record, asynchronous=False)
    is_dropped = "drops-some" in BUGS and record.offset() in range(1, 1000, 7)
    if not is_dropped and call("rate") and call("tax"):
        producer.produce("invoices", record.value(), on_delivery=lambda error, _: sys.exit(1) if error else None)
        producer.flush()
    if "commits-first" not in BUGS:
        consumer.commit(message=record, asynchronous=False)
