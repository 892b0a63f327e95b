"""Books each order with a plain insert, so an order that is delivered again is booked again."""

import json
import os

import psycopg
from confluent_kafka import Consumer

database = psycopg.connect("host=postgres user=shop dbname=shop", autocommit=True)
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "ledger",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)
consumer.subscribe(["orders"])
while True:
    record = consumer.poll(0.5)
    if record is not None and record.error() is None:
        order = json.loads(record.value())
        database.execute("INSERT INTO payments VALUES (%s, %s)", (order["id"], order["amount"]))
        consumer.commit(record, asynchronous=False)
