"""Mails a confirmation for each order, and never two.

SMTP has no idempotency key, so a sender that gets no reply cannot know whether its mail was accepted. This service
would rather lose such a mail than repeat it: it marks an order before sending.
"""

import argparse
import contextlib
import json
import smtplib
import sqlite3
import time
from email.mime.text import MIMEText

from billing import commit
from consuming import manual_consumer, set_on_sigterm


def confirm(order: int, database: sqlite3.Connection, marks_first: bool) -> None:
    def mark() -> bool:
        return database.execute("INSERT OR IGNORE INTO mailed VALUES (?)", [order]).rowcount == 1

    if database.execute("SELECT 1 FROM mailed WHERE id = ?", [order]).fetchone():
        return
    mail = MIMEText("Thank you for your order.")
    mail["Subject"] = f"Order {order} is confirmed"
    # Connecting comes before the mark, so that an outage of the server loses nothing.
    with contextlib.closing(smtplib.SMTP("mail", 1025, local_hostname="mailer", timeout=10)) as server:
        if marks_first and not mark():
            return
        server.send_message(mail, "shop@example.org", "customer@example.org")
        if not marks_first:
            mark()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["mark-after-send"])
    parser.add_argument("database")
    args = parser.parse_args()

    stopping = set_on_sigterm()
    database = sqlite3.connect(args.database, timeout=60, isolation_level=None)
    database.execute("CREATE TABLE IF NOT EXISTS mailed (id INTEGER PRIMARY KEY)")
    consumer = manual_consumer()
    consumer.subscribe(["orders"])

    orders: list[int] = []
    while not stopping.is_set():
        if not orders:
            records = consumer.consume(num_messages=20, timeout=0.5)
            values = [record.value() for record in records if record.error() is None]
            orders = [json.loads(value)["order"] for value in values if value]
            continue
        try:
            confirm(orders[0], database, marks_first=args.bug is None)
        except OSError as error:
            print(f"order {orders[0]}: {error}", flush=True)
            time.sleep(1)
            continue
        del orders[0]
        if not orders:
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
