"""Logs in with confluent-kafka. test_security.py describes the arguments and the output."""

import os
import sys
import time
from typing import Any

from confluent_kafka import KafkaError, Producer


def settings(mechanism: str, password: str) -> dict[str, Any]:
    identity = os.environ["TRIAL_CREDENTIALS"] + "/billing.pem"
    token = {"enable.sasl.oauthbearer.unsecure.jwt": "true", "sasl.oauthbearer.config": "principal=billing"}
    return {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": os.environ["TRIAL_CA"],
        "ssl.certificate.location": identity,
        "ssl.key.location": identity,
        "sasl.mechanism": mechanism,
        **(token if mechanism == "OAUTHBEARER" else {"sasl.username": "billing", "sasl.password": password}),
    }


def produce(mechanism: str) -> None:
    producer = Producer(settings(mechanism, os.environ["KAFKA_PASSWORD"]))
    producer.list_topics("orders")
    for pause in (0, int(sys.argv[1])):
        time.sleep(pause)
        producer.produce("orders", b"order", on_delivery=lambda error, sent: print(mechanism, error or sent.offset()))
        producer.flush()


if __name__ == "__main__":
    for name in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"):
        produce(name)
    errors: list[KafkaError] = []
    refused = Producer(settings("PLAIN", "wrong " + os.environ["KAFKA_PASSWORD"]) | {"error_cb": errors.append})
    while not errors:
        refused.poll(0.1)
    print("refused" if errors[0].code() == KafkaError._AUTHENTICATION else errors)
