"""Relays `orders` to `relayed`, and stores those. Orders above 20 take 20 s, and are lost with the argument `loses`."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(CLUSTER)
consumer = Consumer({**CLUSTER, "group.id": "relay", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders", "relayed"])
waiting: list[tuple[float, bytes]] = []
while True:
    while waiting and waiting[0][0] < time.time():
        producer.produce("relayed", waiting.pop(0)[1])
        producer.flush()
    record = consumer.poll(0.2)
    if record is None or record.error() or not (value := record.value()):
        continue
    is_late = int(value) > 20
    if record.topic() == "orders":
        waiting.append((time.time() + (20 if is_late else 0), value))
    elif not (is_late and sys.argv[1] == "loses"):
        with Path(os.environ["TRIAL_STATE"], "rows").open("ab") as rows:
            rows.write(value + b"\n")
