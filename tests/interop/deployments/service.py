"""Stores each order in PostgreSQL, and retries until that succeeds."""

import time

import psycopg
from confluent_kafka import Consumer

settings = {"group.id": "service", "auto.offset.reset": "earliest", "enable.auto.commit": "false"}
consumer = Consumer({"bootstrap.servers": "kafka:9092", **settings})
consumer.subscribe(["orders"])
order = None
while True:
    try:
        with psycopg.connect("host=store user=postgres connect_timeout=2", autocommit=True) as database:
            while True:
                order = order or consumer.poll(1)
                if order and not order.error():
                    order_id = (order.value() or b"").decode()
                    database.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [order_id])
                    consumer.commit(message=order, asynchronous=False)
                order = None
    except psycopg.OperationalError as error:
        print(time.time(), error)
        time.sleep(0.3)
