"""`POST /orders` numbers an order in Redis, and returns the number once Kafka has acknowledged the order."""

import json
import os
import signal
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import KafkaError, Producer
from redis import Redis, RedisError

counters = Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BROKERS"], "enable.idempotence": True})


class Orders(BaseHTTPRequestHandler):
    timeout = 5

    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            order["id"] = counters.incr("orders")
        except RedisError:
            return self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

        results: list[KafkaError | None] = []
        producer.produce(
            "orders", json.dumps(order), order["customer"], on_delivery=lambda error, _: results.append(error)
        )
        producer.flush(5)
        if results != [None]:
            return self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

        body = str(order["id"]).encode()
        self.send_response(HTTPStatus.CREATED)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1"
    HTTPServer((address, 8080), Orders).serve_forever()
