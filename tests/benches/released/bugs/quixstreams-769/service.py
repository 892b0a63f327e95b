"""Counts each customer's orders. The counters are in a local store with a changelog topic."""

import os

from quixstreams import Application, State


def count(_order: dict[str, int], state: State) -> dict[str, int]:
    orders = state.get("orders", 0) + 1
    state.set("orders", orders)
    return {"orders": orders}


app = Application(
    os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    consumer_group="service",
    auto_offset_reset="earliest",
    state_dir=os.path.join(os.environ["TRIAL_STATE"], os.environ["TRIAL_PROGRAM"]),
)
app.dataframe(app.topic("orders")).apply(count, stateful=True).to_topic(app.topic("totals"))
app.run()
