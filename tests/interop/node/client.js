// Usage: node client.js admin | produce FIRST COUNT | consume COUNT. Prints the result as JSON, for test_kafkajs.py.
"use strict";

const { CompressionTypes, ConfigResourceTypes, Kafka, Partitioners, logLevel } = require("kafkajs");

const kafka = new Kafka({
  brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
  retry: { retries: 60, maxRetryTime: 1000 },
  connectionTimeout: 10_000,
  logLevel: logLevel.NOTHING,
});

/** @returns {Promise<object>} */
async function administer() {
  const admin = kafka.admin();
  await admin.connect();
  const topic = { topic: "audit", numPartitions: 2, replicationFactor: 3 };
  const created = [await admin.createTopics({ topics: [topic] }), await admin.createTopics({ topics: [topic] })];
  const { resources } = await admin.describeConfigs({
    includeSynonyms: false,
    resources: [{ type: ConfigResourceTypes.TOPIC, name: "orders", configNames: ["min.insync.replicas"] }],
  });
  const result = {
    created,
    brokers: (await admin.describeCluster()).brokers.map((broker) => broker.nodeId).sort(),
    configs: resources[0].configEntries.map((entry) => [entry.configName, entry.configValue]),
    groups: (await admin.listGroups()).groups.map((group) => group.groupId),
    offsets: (await admin.fetchOffsets({ groupId: "billing", topics: ["orders"] }))[0].partitions,
  };
  await admin.disconnect();
  return result;
}

/**
 * @param {number} first
 * @param {number} count
 * @returns {Promise<number>} the offset of the first record
 */
async function produce(first, count) {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const messages = Array.from({ length: count }, (_, index) => ({
    partition: 0,
    value: `order-${first + index}`,
    headers: { trace: `t-${first + index}` },
  }));
  const [ack] = await producer.send({ topic: "orders", compression: CompressionTypes.GZIP, messages });
  await producer.disconnect();
  return Number(ack.baseOffset);
}

/**
 * @param {number} count
 * @returns {Promise<string[][]>} the value and the header of each record
 */
async function consume(count) {
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  /** @type {string[][]} */
  const records = [];
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.COMMIT_OFFSETS, () => records.length >= count && resolve(undefined));
    consumer
      .run({ eachMessage: async ({ message }) => void records.push([`${message.value}`, `${message.headers?.trace}`]) })
      .catch(reject);
  });
  await consumer.disconnect();
  return records;
}

/** @type {Record<string, (...args: number[]) => Promise<unknown>>} */
const actions = { admin: administer, produce, consume };
const [action, ...args] = process.argv.slice(2);
actions[action](...args.map(Number)).then((result) => console.log(JSON.stringify(result)));
