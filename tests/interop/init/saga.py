"""Three programs pass an order's serial id on in Protobuf: `saga.py api`, `saga.py stock` and `saga.py shipping`."""

import os
import sys
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg
from confluent_kafka import Consumer, Producer, TopicPartition

CLUSTER = {"bootstrap.servers": "kafka:9092"}
BUG = os.environ.get("BUG")
database = psycopg.connect("postgresql://postgres@db", autocommit=True)
producer = Producer(CLUSTER)


def send(topic: str, order: int) -> None:
    """Field 1 is a varint, which has one byte below 128."""
    producer.produce(topic, bytes([0x08, order]), partition=order % 3)
    producer.flush()


def receive(topic: str) -> Iterator[int]:
    def assign(consumer: Consumer, partitions: list[TopicPartition]) -> None:
        is_stuck = BUG == "stuck" and topic == "reserved"
        consumer.assign(partitions[1:] if is_stuck else partitions)

    consumer = Consumer({**CLUSTER, "group.id": "shared", "auto.offset.reset": "earliest"})
    consumer.subscribe([topic], on_assign=assign)
    while True:
        record = consumer.poll(1)
        if record is not None and not record.error() and (value := record.value()):
            yield value[1]


class Api(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        note = self.rfile.read(int(self.headers["Content-Length"])).decode()
        [(order,)] = database.execute("INSERT INTO orders (note) VALUES (%s) RETURNING id", [note])
        if BUG != "unsent" or order != 7:
            send("created", order)
        self.send_response(201)
        self.end_headers()


if sys.argv[1] == "api":
    HTTPServer(("127.0.0.1", 8000), Api).serve_forever()
elif sys.argv[1] == "stock":
    for order in receive("created"):
        send("reserved", order)
else:
    for order in receive("reserved"):
        database.execute("UPDATE orders SET status = 'shipped' WHERE id = %s", [order])
