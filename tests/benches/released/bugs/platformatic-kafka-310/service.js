// Takes orders over HTTP, and accepts each once Kafka has acknowledged it.
"use strict";

const { createServer } = require("node:http");
const { json } = require("node:stream/consumers");
const { Producer, stringSerializers } = require("@platformatic/kafka");

// Version 2 of the client uses this function of Node.js 22, and the benchmark also runs on Node.js 20.
Promise.withResolvers ??= () => {
  const resolvers = {};
  resolvers.promise = new Promise((resolve, reject) => Object.assign(resolvers, { resolve, reject }));
  return resolvers;
};

const producer = new Producer({
  clientId: "checkout",
  bootstrapBrokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
  serializers: stringSerializers,
  idempotent: true,
});

/**
 * @param {import("node:http").IncomingMessage} request
 * @param {import("node:http").ServerResponse} response
 * @returns {Promise<void>}
 */
async function takeOrder(request, response) {
  try {
    const order = /** @type {{ id: number }} */ (await json(request));
    await producer.send({ messages: [{ topic: "orders", key: String(order.id), value: JSON.stringify(order) }] });
    response.writeHead(201).end();
  } catch (error) {
    console.error(`order not accepted: ${error}`);
    response.writeHead(error instanceof SyntaxError ? 400 : 503).end();
  }
}

const server = createServer(takeOrder).listen(8080, "127.0.0.1");
process.once("SIGTERM", () => server.close(() => producer.close()));
