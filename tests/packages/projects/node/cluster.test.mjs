import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import test from "node:test";
import { Kafka } from "kafkajs";
import { startCluster, withCluster } from "trial-kafka";

test("faults begin and end", () =>
  withCluster({ args: ["--seed", "7", "--no-strict"] }, async (kafka) => {
    const active = async () => (await kafka.state()).faults.filter((fault) => fault.active).length;
    assert.equal(kafka.environment.TRIAL_SEED, "7");
    await kafka.dropResponses("Produce");
    for (const inject of [kafka.pause, kafka.isolate, kafka.kill, kafka.powerLoss]) {
      const fault = await inject("broker 3");
      assert.equal(await active(), 2);
      await fault[Symbol.asyncDispose]();
    }
    await kafka.heal();
    assert.equal(await active(), 0);
    await assert.rejects(kafka.fault("kil broker 1"), /did you mean `kill`/);
    const verdict = await kafka.stop();
    assert.equal(verdict?.result.verdict, "pass");
    assert.ok(existsSync(String(verdict.report)));
    await assert.rejects(kafka.state(), /has stopped/);
  }));

test("a fault without effect fails the test, which says what to change", async () => {
  const idle = withCluster({}, (kafka) => kafka.dropResponses("Produce"));
  await assert.rejects(idle, /Trial's verdict: inconclusive\n.*not checked: fault plan: .*change its target/s);
});

test("a violation fails the test", async () => {
  const lose = withCluster({ scenario: "fragile.toml" }, async (kafka) => {
    const producer = new Kafka({ brokers: kafka.brokers }).producer();
    await producer.connect();
    await producer.send({ topic: "orders", messages: [{ value: "lost" }] });
    await producer.disconnect();
    await kafka.fault("wipe leader of orders/0");
  });
  await assert.rejects(lose, /Trial's verdict: violation.*report\.html.*lost-write/s);
});

test("the test's own error is kept", () => assert.rejects(withCluster({}, () => assert.fail("its own")), /its own/));

test("a missing scenario is named", () => assert.rejects(startCluster({ scenario: "missing.toml" }), /missing\.toml/));
