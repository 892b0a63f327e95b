"""Writes an invoice for each order. An order whose handler fails is delivered again."""

import asyncio
import os

from faststream import FastStream
from faststream.kafka import KafkaBroker

broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), acks="all")


@broker.subscriber("orders", group_id="service", auto_offset_reset="earliest", auto_commit=False, retry=True)
async def bill(order: dict[str, int]) -> None:
    await broker.publish({"id": order["id"]}, "invoices")


asyncio.run(FastStream(broker).run())
