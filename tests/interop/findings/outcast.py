"""Forwards ten orders. It then goes on polling, and sends heartbeats as a member that its group does not have."""

import os
import socket
import struct

from confluent_kafka import Consumer, Producer, TopicPartition

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
HEARTBEAT = 12


def text(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


producer = Producer({"bootstrap.servers": SERVERS})
consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": "service", "enable.auto.commit": False})
consumer.assign([TopicPartition("orders", 0, 0)])
forwarded = 0
while forwarded < 10:
    record = consumer.poll(1)
    if record is not None and record.error() is None:
        producer.produce("invoices", record.value())
        producer.flush()
        consumer.commit(message=record, asynchronous=False)
        forwarded += 1

host, port = SERVERS.split(",")[0].rsplit(":", 1)
link = socket.create_connection((host, int(port)))
request = struct.pack(">hhi", HEARTBEAT, 0, 0) + text("service") + text("service") + struct.pack(">i", 1) + text("gone")
while True:
    consumer.poll(1)
    link.sendall(struct.pack(">i", len(request)) + request)
    link.recv(1024)
