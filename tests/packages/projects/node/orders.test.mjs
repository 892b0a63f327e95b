import assert from "node:assert/strict";
import test from "node:test";
import { Kafka } from "kafkajs";
import { withCluster } from "trial-kafka";

test("orders survive the leader", () =>
  withCluster({ scenario: "cluster.toml" }, async (kafka) => {
    const producer = new Kafka({ brokers: kafka.brokers, retry: { retries: 10 } }).producer();
    await producer.connect();
    await producer.send({ topic: "orders", messages: [{ value: "before" }] });
    await kafka.kill("leader of orders/0");
    const [after] = await producer.send({ topic: "orders", messages: [{ value: "after" }] });
    await producer.disconnect();
    assert.equal(after.baseOffset, "1");
  }));
