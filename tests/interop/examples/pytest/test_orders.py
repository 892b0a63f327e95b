from confluent_kafka import Producer


def test_orders_survive_the_leader(kafka):
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "enable.idempotence": True})
    acks = []

    def send(order):
        producer.produce("orders", order, on_delivery=lambda error, record: acks.append((error, record.offset())))
        producer.flush(60)

    send("before")
    kafka.fault("kill leader of orders/0")
    send("after")
    assert acks == [(None, 0), (None, 1)]
