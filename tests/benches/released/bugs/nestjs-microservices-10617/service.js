// Tells billing and shipping of each order, with one event handler for each.
"use strict";

const { Controller, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { EventPattern, KafkaRetriableException, Transport } = require("@nestjs/microservices");

/** @typedef {{ id: number }} Order */

/**
 * Posts an order. If that fails, the exception asks Nest to deliver the order again.
 * @param {string} url
 * @param {Order} order
 * @returns {Promise<void>}
 */
async function post(url, order) {
  try {
    const response = await fetch(url, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(order),
      signal: AbortSignal.timeout(5000),
    });
    const body = await response.text();
    if (!response.ok) throw new Error(`status ${response.status}: ${body}`);
  } catch (error) {
    throw new KafkaRetriableException(`${url}: ${error}`);
  }
}

class OrdersController {
  /**
   * @param {Order} order
   * @returns {Promise<void>}
   */
  async bill(order) {
    await post("http://billing/invoices", order);
  }

  /**
   * @param {Order} order
   * @returns {Promise<void>}
   */
  async ship(order) {
    await post("http://shipping/shipments", order);
  }
}

class AppModule {}

// Node.js has no syntax for decorators.
for (const handler of ["bill", "ship"]) {
  const { prototype } = OrdersController;
  EventPattern("orders")(prototype, handler, Object.getOwnPropertyDescriptor(prototype, handler));
}
Controller()(OrdersController);
Module({ controllers: [OrdersController] })(AppModule);

/** @returns {Promise<void>} */
async function main() {
  const app = await NestFactory.createMicroservice(AppModule, {
    transport: Transport.KAFKA,
    options: {
      client: { clientId: "fulfilment", brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") },
      consumer: { groupId: "fulfilment" },
      subscribe: { fromBeginning: true },
    },
  });
  app.enableShutdownHooks();
  await app.listen();
}

main();
