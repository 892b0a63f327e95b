// Writes an invoice for each order. KafkaJS commits an order after its handler has returned.
"use strict";

const { Kafka } = require("kafkajs");

const kafka = new Kafka({ clientId: "billing", brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") });
const producer = kafka.producer();
const consumer = kafka.consumer({ groupId: "billing" });

/**
 * @param {import("kafkajs").EachMessagePayload} payload
 * @returns {Promise<void>}
 */
async function bill({ message }) {
  await producer.send({ topic: "invoices", messages: [{ key: message.key, value: message.value }] });
}

/** @returns {Promise<void>} */
async function shutDown() {
  await consumer.disconnect();
  await producer.disconnect();
  process.exit(0);
}

/**
 * @param {unknown} error
 * @returns {never}
 */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/** @returns {Promise<void>} */
async function main() {
  process.once("SIGTERM", () => shutDown().catch(fail));
  // KafkaJS does not restart the consumer after every kind of error, so leave that to the supervisor.
  consumer.on(consumer.events.CRASH, ({ payload }) => fail(payload.error));
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ eachMessage: bill });
}

main().catch(fail);
