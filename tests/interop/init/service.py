"""A correct service that reads `orders`. Each flag gives it a habit that `trial init --exec` has to cope with."""

import argparse
import json
import os
import signal
import threading
import time
import uuid

from confluent_kafka import Consumer, Producer, TopicPartition


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokers", default=os.environ.get("BROKERS", os.environ["KAFKA_BOOTSTRAP_SERVERS"]))
    parser.add_argument("--database", default=os.environ.get("DATABASE_URL"), help="store there, and write no topic")
    parser.add_argument("--call", help="fetch this URL for each order")
    parser.add_argument("--delay", type=float, default=0)
    parser.add_argument("--output", default="invoices")
    parser.add_argument("--drop", action="store_true", help="write nothing for every fifth order")
    parser.add_argument("--divert", help="write every fourth order to this topic instead")
    for flag in ["--create-input", "--list-topics", "--parse-uuid", "--generate", "--first-partition"]:
        parser.add_argument(flag, action="store_true")
    args = parser.parse_args()

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    cluster = {"bootstrap.servers": args.brokers}
    # A test runs the service many times, so it imports only what its flags need.
    if args.create_input:
        from confluent_kafka.admin import AdminClient
        from confluent_kafka.cimpl import NewTopic

        admin = AdminClient(cluster)
        admin.create_topics([NewTopic("orders", 1)])["orders"].exception()
    if args.database:
        import psycopg

        database = psycopg.connect(args.database, autocommit=True)
    if args.call:
        from urllib.request import ProxyHandler, build_opener

        opener = build_opener(ProxyHandler({}))

    producer = Producer({**cluster, "enable.idempotence": True, "allow.auto.create.topics": args.generate})
    if args.generate:
        while not stopping.wait(0.5):
            producer.produce("orders", json.dumps({"id": str(uuid.uuid4())}))
            producer.flush()
        return
    consumer = Consumer(
        {**cluster, "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    )
    if args.first_partition:
        consumer.assign([TopicPartition("orders", 0)])
    else:
        consumer.subscribe(["orders"])
    while not stopping.is_set():
        record = consumer.poll(0.5)
        if record is None or record.error() or not (value := record.value()):
            continue
        order = json.loads(value)["id"]
        time.sleep(args.delay)
        if args.parse_uuid:
            order = str(uuid.UUID(order, version=4))
        if args.call:
            opener.open(args.call).close()
        if args.database:
            database.execute("INSERT INTO booked (reference) VALUES (%s) ON CONFLICT DO NOTHING", [order])
        elif args.list_topics and "invoices" not in producer.list_topics().topics:
            raise SystemExit("unknown topic")
        else:
            is_diverted = args.divert and (record.offset() or 0) % 4 == 3
            if not args.drop or (record.offset() or 0) % 5 != 3:
                producer.produce(args.divert if is_diverted else args.output, json.dumps({"id": order}))
            producer.flush()
        consumer.store_offsets(record)
    consumer.close()


if __name__ == "__main__":
    main()
