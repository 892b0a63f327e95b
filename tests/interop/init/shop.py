"""`shop.py api` stores and publishes orders. `shop.py worker` charges each, sends a mail, and marks its row as paid."""

import json
import os
import smtplib
import sys
import uuid
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg
from confluent_kafka import Consumer, Producer

CLUSTER = {"bootstrap.servers": "kafka:9092"}
TOKEN = uuid.uuid4().hex
database = psycopg.connect("postgresql://postgres@db", autocommit=True)
producer = Producer(CLUSTER)


class Api(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/login":
            return self.reply(200 if request["password"] == "open-sesame" else 403, access_token=TOKEN)
        if self.headers["Authorization"] != f"Bearer {TOKEN}":
            return self.reply(401, error=f"{self.headers['Authorization']} has expired")
        if not request["name"].isalpha():
            return self.reply(422, error="invalid order")
        order = request | {"id": str(uuid.uuid4())}
        database.execute("INSERT INTO orders VALUES (%(id)s, 'new')", order)
        producer.produce("orders", json.dumps(order))
        producer.flush()
        self.reply(201, id=order["id"])

    def reply(self, status: int, **fields: str) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(fields).encode())


def work() -> None:
    consumer = Consumer({**CLUSTER, "group.id": "worker", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while True:
        record = consumer.poll(1)
        if record is None or record.error() or not (value := record.value()):
            continue
        order = json.loads(value)
        for _ in range(int(os.environ.get("CHARGES", "1"))):
            bank = HTTPConnection("bank.example:8080")
            bank.request("POST", "/charges", json.dumps({"order": order["id"]}), {"Content-Type": "application/json"})
            bank.getresponse().read()
        with smtplib.SMTP("mail", 1025, "worker") as mail:
            mail.sendmail("shop@example.org", f"{order['customer']}@example.org", "Subject: Paid\r\n\r\nThank you.")
        if "SKIP_UPDATE" not in os.environ:
            database.execute("UPDATE orders SET status = 'paid' WHERE id = %(id)s", order)


if sys.argv[1] == "api":
    HTTPServer(("127.0.0.1", 8000), Api).serve_forever()
else:
    work()
