"""A pytest test that `test_virtual_time.py` runs inside a trial. It waits out a session timeout of 45 s."""

import os
import subprocess
import sys
import time

from confluent_kafka import Consumer

from harness import TRIAL


def join():
    consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "billing"})
    consumer.subscribe(["orders"])
    while not consumer.assignment():
        consumer.poll(0.5)
    return consumer


def test_a_dead_member_keeps_its_partitions_for_its_session():
    subprocess.run([TRIAL, "fault", "kill broker 3"], check=True)
    time.sleep(10)
    subprocess.run([sys.executable, __file__], check=True)
    start = time.monotonic()
    join().close()
    assert 40 < time.monotonic() - start < 50


if __name__ == "__main__":
    member = join()
    os._exit(0)
