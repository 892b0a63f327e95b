"""Books each order once in Redis, a batch at a time. It repeats a write that fails."""

import argparse
import contextlib
import json
import os
import signal
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException
from redis import Redis, RedisError
from redis.backoff import NoBackoff
from redis.retry import Retry

BUGS = ["emptied-at-start", "plain-insert", "truncated-batch", "swallowed-write", "leaked-connection"]
ROWS_PER_WRITE = 100


class Ledger:
    def __init__(self, bugs: list[str]) -> None:
        self._bugs = bugs
        self._redis = Redis("store", socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0))
        self._free_connections = threading.Semaphore(1)
        if "emptied-at-start" in bugs:
            self._redis.flushdb()

    def book(self, orders: list[bytes]) -> None:
        end = ROWS_PER_WRITE if "truncated-batch" in self._bugs else len(orders)
        for start in range(0, end, ROWS_PER_WRITE):
            while not self._try_write(orders[start : start + ROWS_PER_WRITE]):
                if "swallowed-write" in self._bugs:
                    break
                time.sleep(1)

    def _try_write(self, orders: list[bytes]) -> bool:
        self._free_connections.acquire()
        try:
            if "plain-insert" in self._bugs:
                self._redis.rpush("booked", *orders)
            else:
                self._redis.hset("booked", mapping={json.loads(order)["order"]: order for order in orders})
        except RedisError as error:
            print(f"orders were not booked: {error}", file=sys.stderr)
            if "leaked-connection" not in self._bugs:
                self._free_connections.release()
            return False
        self._free_connections.release()
        return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", action="append", choices=BUGS, default=[])
    ledger = Ledger(parser.parse_args().bug)

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "ledger",
            "auto.offset.reset": "earliest",
            "enable.auto.offset.store": False,
            "auto.commit.interval.ms": 1000,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 2000,
        }
    )
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        batch = [order for order in consumer.consume(500, timeout=0.5) if order.error() is None]
        if not batch:
            continue
        ledger.book([order.value() or b"" for order in batch])
        # The partition may have a new owner by now.
        with contextlib.suppress(KafkaException):
            for order in batch:
                consumer.store_offsets(order)
    consumer.close()


if __name__ == "__main__":
    main()
