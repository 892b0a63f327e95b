// Logs in with KafkaJS. test_security.py describes the arguments and the output.
"use strict";

const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

/**
 * @param {import("kafkajs").SASLOptions} sasl
 * @returns {Promise<void>}
 */
async function produce(sasl) {
  const identity = readFileSync(`${process.env.TRIAL_CREDENTIALS}/billing.pem`);
  const producer = new Kafka({
    brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
    ssl: { ca: readFileSync(process.env.TRIAL_CA ?? ""), cert: identity, key: identity },
    sasl,
    connectionTimeout: 10_000,
    logLevel: logLevel.NOTHING,
  }).producer();
  try {
    await producer.connect();
    for (const pause of [0, Number(process.argv[2])]) {
      await sleep(pause * 1000);
      const [{ baseOffset }] = await producer.send({ topic: "orders", messages: [{ value: "order" }] });
      console.log(sasl.mechanism.toUpperCase(), baseOffset);
    }
  } finally {
    await producer.disconnect();
  }
}

/** @returns {Promise<void>} */
async function main() {
  const user = { username: "billing", password: process.env.KAFKA_PASSWORD ?? "" };
  await produce({ mechanism: "plain", ...user });
  await produce({ mechanism: "scram-sha-256", ...user });
  await produce({ mechanism: "scram-sha-512", ...user });
  const token = { value: process.env.KAFKA_TOKEN ?? "" };
  await produce({ mechanism: "oauthbearer", oauthBearerProvider: async () => token });
  await produce({ mechanism: "plain", ...user, password: `wrong ${user.password}` }).catch((error) =>
    console.log(error.name === "KafkaJSSASLAuthenticationError" ? "refused" : error),
  );
}

main();
