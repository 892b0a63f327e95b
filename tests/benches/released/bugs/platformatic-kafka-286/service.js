// Writes an invoice for each order, and commits the order once the invoice is acknowledged.
"use strict";

const { Consumer, Producer } = require("@platformatic/kafka");

// Version 2 of the client uses this function of Node.js 22, and the benchmark also runs on Node.js 20.
Promise.withResolvers ??= () => {
  const resolvers = {};
  resolvers.promise = new Promise((resolve, reject) => Object.assign(resolvers, { resolve, reject }));
  return resolvers;
};

const cluster = { clientId: "billing", bootstrapBrokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") };
const producer = new Producer({ ...cluster, acks: -1 });
const consumer = new Consumer({ ...cluster, groupId: "billing", sessionTimeout: 10000, heartbeatInterval: 500 });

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
  const orders = await consumer.consume({
    topics: ["orders"],
    mode: "committed",
    fallbackMode: "earliest",
    autocommit: false,
  });
  process.once("SIGTERM", () => orders.close().catch(fail));
  for await (const order of orders) {
    await producer.send({ messages: [{ topic: "invoices", key: order.key, value: order.value }] });
    await order.commit();
  }
  await consumer.close();
  await producer.close();
}

main().catch(fail);
