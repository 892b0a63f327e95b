"""Each of these must fail."""

import pytest
from confluent_kafka import Producer


@pytest.mark.trial("fragile.toml")
def test_loss(kafka):
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers})
    producer.produce("orders", "lost")
    producer.flush(60)
    kafka.fault("wipe leader of orders/0")


@pytest.mark.parametrize("name", ["../../a b"])
def test_own_error(kafka, name):
    raise ValueError("the test's own error")


@pytest.mark.trial("missing.toml")
def test_missing_scenario(kafka):
    pass
