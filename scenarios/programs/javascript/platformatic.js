// Copies each order to the invoices with @platformatic/kafka, and commits it once the copy is acknowledged.
"use strict";

const { Consumer, Producer } = require("@platformatic/kafka");

/** @returns {Promise<void>} */
async function main() {
  const cluster = { clientId: "billing", bootstrapBrokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") };
  const invoices = new Producer({ ...cluster, idempotent: true });
  const consumer = new Consumer({ ...cluster, groupId: "billing", sessionTimeout: 6000, heartbeatInterval: 1000 });
  const orders = await consumer.consume({
    topics: ["orders"],
    mode: "committed",
    fallbackMode: "earliest",
    autocommit: false,
  });
  for await (const order of orders) {
    await invoices.send({ messages: [{ topic: "invoices", key: order.key, value: order.value }] });
    await order.commit();
  }
}

main();
