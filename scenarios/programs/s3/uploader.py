"""Uploads each batch of orders to S3 as one object of JSON Lines, and then commits its offsets."""

import argparse
import hashlib
import io
import itertools
import os
import sys

from confluent_kafka import Consumer
from minio import Minio

BUCKET = "orders"


def upload(s3: Minio, bug: str | None) -> None:
    if not s3.bucket_exists(BUCKET):
        s3.make_bucket(BUCKET)
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "uploader",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )
    consumer.subscribe(["orders"])
    numbers = itertools.count()
    while True:
        orders = [order for order in consumer.consume(num_messages=500, timeout=1) if order.error() is None]
        if not orders:
            continue
        lines = b"".join((order.value() or b"") + b"\n" for order in orders)
        # Only a batch with the same contents may replace an object.
        name = next(numbers) if bug == "numbered-objects" else hashlib.sha256(lines).hexdigest()
        s3.put_object(BUCKET, f"{name}.jsonl", io.BytesIO(lines), len(lines))
        consumer.commit(asynchronous=False)


def dump(s3: Minio) -> None:
    for stored in s3.list_objects(BUCKET):
        assert stored.object_name is not None
        sys.stdout.buffer.write(s3.get_object(BUCKET, stored.object_name).read())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dump", action="store_true", help="print the stored orders instead")
    parser.add_argument("--bug", choices=["numbered-objects"])
    args = parser.parse_args()

    s3 = Minio(
        os.environ["S3_ENDPOINT"],
        access_key=os.environ["AWS_ACCESS_KEY_ID"],
        secret_key=os.environ["AWS_SECRET_ACCESS_KEY"],
        secure=False,
    )
    if args.dump:
        dump(s3)
    else:
        upload(s3, args.bug)


if __name__ == "__main__":
    main()
