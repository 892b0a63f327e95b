"""Counts each customer's orders in PostgreSQL. A table of counted orders guards against redeliveries."""

import argparse
import contextlib
import json
import sys
import time

import psycopg
from billing import commit
from consuming import manual_consumer, set_on_sigterm

ADD = """INSERT INTO sales SELECT customer, count(*) FROM unnest(%s::text[]) AS customer GROUP BY 1 ORDER BY 1
         ON CONFLICT (customer) DO UPDATE SET orders = sales.orders + excluded.orders"""


def count(database: psycopg.Connection, customers: dict[int, str], bug: str | None) -> None:
    """Counts the orders that are new. If another instance was faster, the primary key undoes the transaction."""
    with contextlib.nullcontext() if bug == "separate-marker" else database.transaction():
        counted = database.execute("SELECT id FROM counted WHERE id = ANY(%s)", [list(customers)])
        new = sorted(customers.keys() - {order for (order,) in counted})
        database.execute(ADD, [[customers[order] for order in new]])
        database.execute("INSERT INTO counted SELECT unnest(%s::bigint[])", [new])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["dead-connection", "separate-marker"])
    bug = parser.parse_args().bug

    stopping = set_on_sigterm()
    database: psycopg.Connection | None = None
    consumer = manual_consumer()
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = [order for order in consumer.consume(num_messages=500, timeout=0.5) if order.error() is None]
        customers = {json.loads(order.value() or b"")["order"]: (order.key() or b"").decode() for order in orders}
        while customers:
            try:
                if database is None or (database.closed and bug != "dead-connection"):
                    database = psycopg.connect("host=postgres user=postgres connect_timeout=5", autocommit=True)
                count(database, customers, bug)
            except psycopg.Error as error:
                print(f"counting failed: {error}", file=sys.stderr)
                time.sleep(1)
            else:
                commit(consumer)
                break
    consumer.close()


if __name__ == "__main__":
    main()
