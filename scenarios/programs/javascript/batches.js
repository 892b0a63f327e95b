// Writes an invoice for each order, one at a time, and leaves a batch unfinished when it is told to stop.
"use strict";

const { createServer } = require("node:http");
const { setTimeout } = require("node:timers/promises");
const { parseArgs } = require("node:util");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const { bug } = parseArgs({ options: { bug: { type: "string" } } }).values;
const kafka = new Kafka({ brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","), logLevel: logLevel.WARN });
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const consumer = kafka.consumer({
  groupId: "billing",
  sessionTimeout: 6000,
  heartbeatInterval: 1000,
  maxWaitTimeInMs: 1000,
});

/**
 * @param {import("kafkajs").EachBatchPayload} payload
 * @returns {Promise<void>}
 */
async function bill({ batch, heartbeat, isRunning, resolveOffset }) {
  for (const { key, value, offset } of batch.messages) {
    if (!isRunning()) return;
    await setTimeout(40); // A call to another service.
    await producer.send({ topic: "invoices", messages: [{ key, value }] });
    resolveOffset(offset);
    if (bug !== "no-heartbeat") await heartbeat();
  }
  const { topic, partition } = batch;
  await consumer.commitOffsets([{ topic, partition, offset: String(BigInt(batch.lastOffset()) + 1n) }]);
}

/** @returns {Promise<void>} */
async function main() {
  createServer((_request, response) => response.end("alive")).listen(0, "127.0.0.1");
  process.once("SIGTERM", () => consumer.disconnect().finally(() => process.exit(0)));
  // KafkaJS restarts a consumer only after some errors, and the health endpoint keeps the process alive.
  if (bug !== "ignored-crash") {
    consumer.on(consumer.events.CRASH, () => process.exit(1));
  }
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await consumer.run({ eachBatchAutoResolve: bug === "auto-resolve", eachBatch: bill });
}

main();
