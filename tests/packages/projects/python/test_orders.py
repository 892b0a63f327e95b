import pytest
from confluent_kafka import Producer


@pytest.mark.trial("cluster.toml")
def test_orders_survive_the_leader(kafka):
    acks = []
    config = {"bootstrap.servers": kafka.bootstrap_servers, "enable.idempotence": True}
    producer = Producer({**config, "on_delivery": lambda error, record: acks.append((error, record.offset()))})
    producer.produce("orders", "before")
    producer.flush(60)
    with kafka.kill("leader of orders/0"):
        producer.produce("orders", "after")
        producer.flush(60)
    assert acks == [(None, 0), (None, 1)]
