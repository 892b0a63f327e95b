"""Commits each record, and then handles it. Every fifth takes as many seconds as the first argument says.

The second argument has further settings as JSON. With a third, the consumer is replaced after that many records.
"""

import itertools
import json
import os
import sys
import time

from confluent_kafka import Consumer

SETTINGS = {
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "group.id": "job",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "max.poll.interval.ms": 7000,
    **json.loads(sys.argv[2]),
}
LIFETIME = int(sys.argv[3]) if len(sys.argv) > 3 else None

while True:
    consumer = Consumer(SETTINGS)
    consumer.subscribe(["orders"])
    polled = map(consumer.poll, itertools.repeat(1))
    records = (record for record in polled if record is not None and not record.error())
    for count, record in enumerate(itertools.islice(records, LIFETIME), 1):
        consumer.commit(message=record, asynchronous=False)
        time.sleep(float(sys.argv[1]) if count % 5 == 0 else 0)
    consumer.close()
