"""Writes exactly one invoice for each order, with Quix Streams."""

import os

from quixstreams import Application  # type: ignore[import-not-found]


def invoice(order: dict[str, int]) -> dict[str, int]:
    return {"order": order["order"], "due": order["amount"]}


def main() -> None:
    application = Application(
        broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        consumer_group="billing",
        processing_guarantee="exactly-once",
        commit_interval=1,
        auto_offset_reset="earliest",
    )
    orders = application.dataframe(application.topic("orders"))
    orders.apply(invoice).to_topic(application.topic("invoices"))
    application.run()


if __name__ == "__main__":
    main()
