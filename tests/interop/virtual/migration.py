"""A member of the consumer protocol joins a classic group. With `--restart`, it leaves and joins again at once."""

import os
import sys

from confluent_kafka import Consumer


def join(settings: dict[str, str]) -> Consumer:
    member = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "billing", **settings})
    member.subscribe(["orders"])
    return member


# The classic member hears nothing of what follows, because its next heartbeat is far off.
classic = join({"heartbeat.interval.ms": "15000"})
while not classic.assignment():
    classic.poll(0.5)
if "--restart" in sys.argv:
    first = join({"group.protocol": "consumer"})
    first.poll(2)
    first.close()
newer = join({"group.protocol": "consumer"})
newer.poll(5)
print("partitions held:", len(classic.assignment()) + len(newer.assignment()))
newer.close()
classic.close()
