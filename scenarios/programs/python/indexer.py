"""Keeps each customer's latest order in a search index, with up to five bulk requests in flight."""

import argparse
import contextlib
import http.client
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

from billing import commit
from confluent_kafka import Message
from consuming import manual_consumer, set_on_sigterm

BULK = 100


def document(order: Message, bug: str | None) -> dict[str, object]:
    number = json.loads(order.value() or b"")["order"]
    # The index ignores a document whose version is older than the one that it has.
    version = None if bug == "unversioned" else f"{order.timestamp()[1]:020}-{order.offset():020}"
    return {"customer": (order.key() or b"").decode(), "latest": number, "version": version}


def post(documents: list[dict[str, object]]) -> None:
    while True:
        try:
            with contextlib.closing(http.client.HTTPConnection("index", 9200, timeout=10)) as index:
                index.request("POST", "/bulk", json.dumps(documents).encode())
                status = index.getresponse().status
            if status == HTTPStatus.NO_CONTENT:
                return
            print(f"bulk request failed with status {status}", file=sys.stderr)
        except (OSError, http.client.HTTPException) as error:
            print(f"bulk request failed: {error}", file=sys.stderr)
        time.sleep(2)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["unversioned", "unbounded-bulk"])
    bug = parser.parse_args().bug

    stopping = set_on_sigterm()
    consumer = manual_consumer()
    consumer.subscribe(["orders"])
    with ThreadPoolExecutor(5) as pool:
        while not stopping.is_set():
            orders = consumer.consume(num_messages=5000, timeout=0.5)
            if documents := [document(order, bug) for order in orders if order.error() is None]:
                size = len(documents) if bug == "unbounded-bulk" else BULK
                list(pool.map(post, [documents[start : start + size] for start in range(0, len(documents), size)]))
                commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
