"""Keeps a file with the ids of all orders, and replaces it before each commit."""

import argparse
import json
import os
from pathlib import Path

from billing import commit
from consuming import manual_consumer, set_on_sigterm


def sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def save(path: Path, text: str, bug: str | None) -> None:
    if bug == "in-place":
        path.write_text(text)
        sync(path)
        return
    draft = path.with_suffix(".draft")
    draft.write_text(text)
    if bug != "no-fsync":
        sync(draft)
    draft.replace(path)
    if bug != "no-fsync":
        sync(path.parent)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bug", choices=["no-fsync", "in-place"])
    parser.add_argument("folder", type=Path)
    args = parser.parse_args()

    stopping = set_on_sigterm()
    # Instances share the folder, so each has a file of its own.
    path = args.folder / (os.environ["TRIAL_PROGRAM"].replace("/", "-") + ".txt")
    path.touch()
    text = path.read_text()
    consumer = manual_consumer()
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = consumer.consume(num_messages=500, timeout=0.5)
        ids = [json.loads(value)["order"] for order in orders if order.error() is None and (value := order.value())]
        if ids:
            text += "".join(f"{order_id}\n" for order_id in ids)
            save(path, text, args.bug)
            commit(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
