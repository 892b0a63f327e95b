// A Kafka cluster for each test, with faults and a verdict. types.d.ts documents it.
"use strict";

const { once } = require("node:events");
const http = require("node:http");
const consumers = require("node:stream/consumers");

const { serve } = require("./server");

/** @import * as types from "./types" */

/** @type {typeof types.startCluster} */
async function startCluster(options = {}) {
  const server = process.env.TRIAL_PROGRAM === undefined ? await serve(options) : undefined;
  const environment = server?.environment ?? { ...process.env };
  const bootstrapServers = String(environment.KAFKA_BOOTSTRAP_SERVERS);
  /** @type {Set<number>} */
  const faults = new Set();
  /** @type {Promise<types.Verdict | undefined> | undefined} */
  let stopped;

  /** @type {(method: string, route: string, body?: object) => Promise<types.State>} */
  const call = async (method, route, body) => {
    // By now its port may belong to another test's cluster.
    if (stopped) throw new Error("the cluster has stopped");
    const headers = { "Content-Type": "application/json" };
    const request = http.request(environment.TRIAL_CONTROL + route, { method, headers, agent: false });
    const [response] = await once(request.end(JSON.stringify(body)), "response");
    const state = JSON.parse(await consumers.text(response));
    if (state.error) throw new Error(state.error);
    return state;
  };

  /** @param {number[]} ids */
  async function heal(ids) {
    for (const id of ids) {
      if (faults.delete(id) && !stopped) await call("DELETE", `/faults/${id}`);
    }
  }

  /** @type {types.Cluster["fault"]} */
  async function fault(fault) {
    const state = await call("POST", "/faults", typeof fault === "string" ? { fault } : fault);
    const first = Number(state.injected);
    const ids = Array.from({ length: Number(state.next_fault) - first }, (_, index) => first + index);
    ids.forEach((id) => faults.add(id));
    return { heal: () => heal(ids), [Symbol.asyncDispose]: () => heal(ids) };
  }

  async function stop() {
    if (!server) await heal([...faults]);
    return (stopped ??= Promise.resolve(server?.stop()));
  }

  async function close() {
    const verdict = await stop();
    if (verdict && !verdict.ok) {
      // A trial that passed its checks fails a test if a requirement was not checked.
      const word = verdict.result.as_expected ? "inconclusive" : (verdict.result.verdict ?? "error");
      throw new Error(`Trial's verdict: ${word}\n${verdict.text}`);
    }
    await server?.removeFiles();
  }

  return {
    environment,
    bootstrapServers,
    brokers: bootstrapServers.split(","),
    fault,
    kill: (target) => fault({ kill: target }),
    pause: (target) => fault({ pause: target }),
    powerLoss: (target) => fault({ power_loss: target }),
    isolate: (target) => fault({ partition: [[target]] }),
    dropResponses: (api) => fault({ drop: { from: "all", to: "client external", api, response: true } }),
    heal: () => heal([...faults]),
    state: () => call("GET", "/state"),
    stop,
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** @type {typeof types.withCluster} */
async function withCluster(options, test) {
  const cluster = await startCluster(options);
  let result;
  try {
    result = await test(cluster);
  } catch (error) {
    // The verdict must not hide the test's own error.
    const verdict = await cluster.stop();
    if (verdict) console.error(verdict.text);
    throw error;
  }
  await cluster.close();
  return result;
}

module.exports = { startCluster, withCluster };
