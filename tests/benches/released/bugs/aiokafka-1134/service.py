"""Writes an invoice for each order, in one transaction with the offsets."""

import asyncio
import json
import os
import signal

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


async def main() -> None:
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)

    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = AIOKafkaProducer(bootstrap_servers=servers, transactional_id="service")
    consumer = AIOKafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        group_id="service",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    )
    async with producer, consumer:
        while not stopping.is_set():
            batches = await consumer.getmany(timeout_ms=1000)
            if not batches:
                continue
            # An error ends the process, whose successor resumes at the committed offsets.
            async with producer.transaction():
                sends = []
                for orders in batches.values():
                    for order in orders:
                        invoice = json.dumps({"id": json.loads(order.value)["id"]})
                        sends.append(await producer.send("invoices", key=order.key, value=invoice.encode()))
                await asyncio.gather(*sends)
                offsets = {partition: orders[-1].offset + 1 for partition, orders in batches.items()}
                await producer.send_offsets_to_transaction(offsets, "service")


asyncio.run(main())
