"""Usage: shop.py PORT. An API that writes orders to Kafka. A request's path selects how it misbehaves."""

import itertools
import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
numbers = itertools.count(101)
started = time.monotonic()
marker = Path(os.environ["TRIAL_STATE"], "has-run")
is_restarted = marker.exists()


class Shop(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        print(json.dumps([self.path, self.headers["Authorization"], self.headers["Cookie"], order]), flush=True)
        number = order["id"] = next(numbers)
        match self.path.split("/")[1:]:
            case ["login"]:
                self.answer(200, {"token": f'issued"&{number}'}, f"session={number}")
            case ["always", status]:
                self.answer(int(status), "out of stock")
            case ["third", status, copies, delay] if number == 103:
                for _ in range(int(copies)):
                    producer.produce("orders", json.dumps(order))
                time.sleep(int(delay))
                self.answer(int(status), number)
            case ["restarted", status, seconds] if is_restarted and time.monotonic() - started < int(seconds):
                self.answer(int(status), "not now")
            case ["exhausted", status] if number > 103:
                self.answer(int(status), "none left")
            case [route, *_]:
                producer.produce("orders", json.dumps(order))
                is_stored = route == "unflushed" or producer.flush(5) == 0
                self.answer(201 if is_stored else 503, number)

    def answer(self, status: int, body: object, cookie: str = "") -> None:
        self.send_response_only(status)
        self.send_header("Location", "/orders")
        if cookie:
            self.send_header("Set-Cookie", f"{cookie}; HttpOnly")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


if __name__ == "__main__":
    marker.touch()
    producer.list_topics("orders")
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Shop).serve_forever()
