// A `trial serve --managed` process.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs/promises");
const path = require("node:path");
const { createInterface } = require("node:readline");
const consumers = require("node:stream/consumers");

/** @import { Options, Verdict } from "./types" */

/** @param {Options} options */
async function serve({ scenario, args = [] }) {
  await fs.mkdir("trial-runs", { recursive: true });
  const folder = await fs.mkdtemp(path.resolve("trial-runs/test-"));
  const flags = ["--managed", "--json", "--no-plots", "--port=0", `--out=${folder}`, ...args];
  const child = spawn(path.join(__dirname, "bin/trial"), ["serve", ...flags, ...(scenario ? ["--", scenario] : [])]);
  await once(child, "spawn");
  const ended = Promise.all([once(child, "close"), consumers.text(child.stderr)]);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();

  async function nextObject() {
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      if (line.value.startsWith("{")) return JSON.parse(line.value);
    }
    return {};
  }

  /** @returns {Promise<Verdict>} */
  async function stop() {
    child.stdin.destroy();
    const result = await nextObject();
    const [[code, signal], log] = await ended;
    const text = log + (code === 0 ? "" : `trial serve exited with ${code ?? signal}`);
    const report = (await fs.readdir(folder, { recursive: true })).find((file) => file.endsWith("/report.html"));
    return { ok: code === 0, text, report: report && path.join(folder, report), result };
  }

  const removeFiles = () => fs.rm(folder, { recursive: true, force: true });
  /** @type {{ environment?: Record<string, string>, inherited?: string[] }} */
  const { environment, inherited = [] } = await nextObject();
  if (!environment) {
    const { text } = await stop();
    await removeFiles();
    throw new Error(`Trial did not start:\n${text}`);
  }
  for (const name of inherited) environment[name] = String(process.env[name]);
  return { environment, stop, removeFiles };
}

module.exports = { serve };
