"""Opens and closes as many consumers as its argument says, one after another."""

import os
import sys

from confluent_kafka import Consumer

for _ in range(int(sys.argv[1])):
    consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "job"})
    consumer.subscribe(["orders"])
    while not consumer.assignment():
        consumer.poll(0.2)
    consumer.close()
