// As `store`, an HTTP API that keeps what is posted to it. As `service`, a consumer that posts each order there.
const { appendFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { text } = require("node:stream/consumers");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

/** @param {string} body */
async function post(body) {
  for (;;) {
    try {
      const response = await fetch("http://store:8080/orders", { method: "POST", body, signal: AbortSignal.timeout(1000) });
      await response.text();
      return;
    } catch (error) {
      console.log(Date.now(), String(error));
      await sleep(300);
    }
  }
}

async function consume() {
  const consumer = new Kafka({ brokers: ["kafka:9092"], logLevel: logLevel.NOTHING }).consumer({ groupId: "service" });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ eachMessage: ({ message }) => post(String(message.value)) });
}

if (process.argv[2] === "store") {
  createServer((request, response) => {
    text(request).then((order) => {
      appendFileSync(`${process.env.TRIAL_STATE}/orders`, `${order}\n`);
      response.end();
    }, console.log);
  }).listen(8080, "127.0.0.1");
} else {
  consume();
}
