"""Adds each order to a list in Redis, unless it is there already."""

import argparse
import json

import redis
from billing import commit
from consuming import manual_consumer, set_on_sigterm
from redis.backoff import NoBackoff
from redis.retry import Retry

CLAIM = "if not redis.call('LPOS', KEYS[1], ARGV[1]) then redis.call('RPUSH', KEYS[1], ARGV[1]) end"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["check-then-insert"])
    bug = parser.parse_args().bug

    stopping = set_on_sigterm()
    # A retry would repeat an insert without its check.
    store = redis.Redis("redis", retry=Retry(NoBackoff(), 0), socket_timeout=None)
    consumer = manual_consumer()
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = [order for order in consumer.consume(num_messages=500, timeout=0.5) if order.error() is None]
        for order in orders:
            number = str(json.loads(order.value() or b"")["order"])
            if store.lpos("claimed", number) is not None:
                continue
            if bug == "check-then-insert":
                store.rpush("claimed", number)
            else:
                store.eval(CLAIM, 1, "claimed", number)
        if orders:
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
