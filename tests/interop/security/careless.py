"""Prints its secrets, and exits at the first failed login."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import KafkaError, Producer
from login import settings

errors: list[KafkaError] = []
config = settings("PLAIN", os.environ["KAFKA_PASSWORD"])
producer = Producer(config | {"error_cb": errors.append, "log_level": 0})
print(config, Path(config["ssl.key.location"]).read_text())
while not any(error.code() == KafkaError._AUTHENTICATION for error in errors):
    producer.produce("orders", b"order")
    time.sleep(0.5)
    producer.poll(0)
print("gave up with", os.environ["KAFKA_TOKEN"], "and", os.environ["KAFKA_PASSWORD"], end="")
sys.exit(1)
