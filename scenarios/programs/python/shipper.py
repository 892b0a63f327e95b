"""An application that appends to a log file, and the shipper that sends its lines to Kafka."""

import argparse
import os
import threading
import time
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer
from consuming import set_on_sigterm

QUEUE = 200


def write(state: Path, stopping: threading.Event) -> None:
    with (state / "app.log").open("ab", buffering=0) as log:
        while not stopping.wait(0.1):
            log.write(b"event-%d\n" % time.time_ns())
            os.fsync(log.fileno())


def delivered(error: KafkaError | None, _line: Message) -> None:
    if error is not None:
        os._exit(1)


def send(producer: Producer, line: bytes, bug: str | None) -> None:
    while True:
        try:
            producer.produce("orders", line, on_delivery=delivered)
        except BufferError:
            if bug == "full-queue":
                time.sleep(0.5)
            else:
                # A record leaves the queue only when its callback has been served.
                producer.poll(0.5)
        else:
            return


def ship(state: Path, stopping: threading.Event, bug: str | None) -> None:
    """Saves its position in the file whenever all lines before it are acknowledged."""
    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer({**cluster, "enable.idempotence": True, "queue.buffering.max.messages": QUEUE})
    checkpoint = os.open(state / "position", os.O_RDWR | os.O_CREAT | os.O_DSYNC)
    saved = position = int(os.read(checkpoint, 20).strip(b"\0") or 0)
    with (state / "app.log").open("a+b") as log:
        while not stopping.wait(0.5):
            producer.poll(0)
            if position != saved and len(producer) == 0:
                os.pwrite(checkpoint, b"%020d" % position, 0)
                saved = position
            log.seek(position)
            for line in log:
                if not line.endswith(b"\n"):
                    break
                send(producer, line.strip(), bug)
                producer.poll(0)
                position += len(line)
    producer.flush()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("role", choices=["app", "shipper"])
    parser.add_argument("--bug", choices=["full-queue"])
    args = parser.parse_args()

    state = Path(os.environ["TRIAL_STATE"])
    if args.role == "app":
        write(state, set_on_sigterm())
    else:
        ship(state, set_on_sigterm(), args.bug)


if __name__ == "__main__":
    main()
