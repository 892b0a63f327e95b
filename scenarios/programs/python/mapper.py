"""Maps orders to rows in one thread, and writes the rows as invoices in another."""

import argparse
import json
import os
import queue
import threading

from billing import commit, require_delivery
from confluent_kafka import Producer
from consuming import manual_consumer, set_on_sigterm


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["shared-row"])
    bug = parser.parse_args().bug

    stopping = set_on_sigterm()
    producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
    rows: queue.Queue[dict[str, object]] = queue.Queue()

    def write() -> None:
        try:
            while True:
                producer.produce("invoices", json.dumps(rows.get()), on_delivery=require_delivery)
                rows.task_done()
        finally:
            # Without this thread, the other would wait for ever.
            os._exit(1)

    threading.Thread(target=write, daemon=True).start()
    consumer = manual_consumer()
    consumer.subscribe(["orders"])
    defaults: dict[str, object] = {"currency": "EUR"}
    while not stopping.is_set():
        orders = consumer.consume(num_messages=100, timeout=0.5)
        for order in orders:
            if order.error() is None and (value := order.value()):
                row = defaults if bug == "shared-row" else defaults.copy()
                row.update(json.loads(value))
                rows.put(row)
        if orders:
            rows.join()
            producer.flush()
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
