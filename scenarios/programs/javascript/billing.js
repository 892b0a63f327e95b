// Writes an invoice for each order. With --commit-early it can lose invoices.
"use strict";

const { setTimeout } = require("node:timers/promises");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const commitEarly = process.argv.includes("--commit-early");
const kafka = new Kafka({
  brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
  retry: { retries: 30, maxRetryTime: 1000 },
  logLevel: logLevel.WARN,
});
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const consumer = kafka.consumer({
  groupId: "billing",
  sessionTimeout: 6000,
  heartbeatInterval: 1000,
  maxWaitTimeInMs: 500,
});

/**
 * @param {import("kafkajs").KafkaMessage} order
 * @returns {import("kafkajs").Message}
 */
function invoice(order) {
  /** @type {{ order: number, amount: number }} */
  const fields = JSON.parse(String(order.value));
  return { key: order.key, value: JSON.stringify({ order: fields.order, due: fields.amount }) };
}

/**
 * @param {import("kafkajs").EachBatchPayload} payload
 * @returns {Promise<void>}
 */
async function bill({ batch }) {
  const { topic, partition } = batch;
  const offset = String(BigInt(batch.lastOffset()) + 1n);
  // An error that escapes from here can stop the consumer for good. The next commit covers these orders, or the next
  // owner bills them again.
  const commit = () =>
    consumer.commitOffsets([{ topic, partition, offset }]).catch((error) => console.error(`commit failed: ${error}`));
  const send = () => producer.send({ topic: "invoices", messages: batch.messages.map(invoice) });
  if (commitEarly) {
    await commit(); // The bug: the invoices have not been written yet.
    await send();
  } else {
    await send();
    await commit();
  }
}

/**
 * KafkaJS does not retry its first Metadata request if the connection closes.
 * @returns {Promise<void>}
 */
async function start() {
  try {
    await producer.connect();
    await consumer.connect();
    await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  } catch (error) {
    if (!(/** @type {import("kafkajs").KafkaJSError} */ (error).retriable)) throw error;
    await setTimeout(200);
    await start();
  }
}

/** @returns {Promise<void>} */
async function main() {
  process.once("SIGTERM", async () => {
    await consumer.disconnect();
    await producer.disconnect();
  });
  await start();
  await consumer.run({ autoCommit: false, eachBatch: bill });
}

main();
