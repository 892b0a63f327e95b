// Makes reports with the `trial` binary, and opens them in Chromium.
"use strict";

const assert = require("node:assert/strict");
const { spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { chromium } = require("playwright-core");

const { TRIAL = "", ROOT = "", CHROMIUM } = process.env;
const DATA = /(?<=<script[^>]* id="data"[^>]*>).*?(?=<\/script>)/s;

/** A new folder for what a test writes. @param {string} name */
function scratch(name) {
  const folder = path.resolve("reports", name);
  fs.mkdirSync(folder, { recursive: true });
  return folder;
}

/**
 * Runs `trial` in the repository's root, and returns its output.
 * @param {number} status The expected exit code.
 * @param {string[]} args
 */
function trial(status, ...args) {
  const result = spawnSync(TRIAL, args, { cwd: ROOT, encoding: "utf8", maxBuffer: Infinity });
  assert.equal(result.status, status, `trial ${args.join(" ")}\n${result.stdout.slice(-5000)}${result.stderr}`);
  return result.stdout;
}

/** The outermost report of a trial below a folder. @param {string} folder */
function findReport(folder) {
  const files = fs
    .readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => path.basename(file) === "report.html");
  assert.notEqual(files.length, 0, `no report in ${folder}`);
  return path.join(folder, files.sort((one, other) => one.length - other.length)[0]);
}

/**
 * Runs a verb of `trial` on one seed, 0 by default, and returns its report.
 * @param {string} name
 * @param {number} status
 * @param {string[]} args
 */
function makeReport(name, status, ...args) {
  const folder = scratch(name);
  trial(status, ...args, ...(args.includes("--seed") ? [] : ["--seed", "0"]), "--out", folder);
  return findReport(folder);
}

/** @param {string} file @returns {ReportData} */
function readData(file) {
  return JSON.parse(fs.readFileSync(file, "utf8").match(DATA)?.[0] ?? "");
}

/** Writes a copy of a report with other data. @param {string} file @param {string} name @param {ReportData} data */
function withData(file, name, data) {
  const copy = path.join(scratch(name), "report.html");
  fs.writeFileSync(
    copy,
    fs.readFileSync(file, "utf8").replace(DATA, () => JSON.stringify(data).replaceAll("<", "\\u003c")),
  );
  return copy;
}

function launch() {
  const args = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
  ];
  return chromium.launch({ executablePath: CHROMIUM, args });
}

/** Waits until the page has been laid out and drawn. @param {import("playwright-core").Page} page */
function settle(page) {
  return page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
}

/**
 * Opens a page, and fails if it logs anything, throws, opens a dialog or asks for anything but a local page.
 * @param {import("playwright-core").Browser} browser
 * @param {string} file
 * @param {(page: import("playwright-core").Page) => Promise<void>} use
 * @param {import("playwright-core").BrowserContextOptions & { fragment?: string }} options
 */
async function visit(browser, file, use, { fragment = "", ...options } = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, offline: true, ...options });
  page.setDefaultTimeout(120_000);
  /** @type {string[]} */
  const problems = [];
  page.on("console", (message) => problems.push(`console: ${message.text()}`));
  page.on("pageerror", (error) => problems.push(`error: ${error.stack}`));
  page.on("dialog", (dialog) => {
    problems.push(`dialog: ${dialog.message()}`);
    dialog.dismiss();
  });
  page.on("request", (request) => {
    if (!request.isNavigationRequest() || !request.url().startsWith("file:"))
      problems.push(`request: ${request.url()}`);
  });
  try {
    await page.goto(pathToFileURL(file) + fragment);
    await settle(page);
    await use(page);
  } finally {
    await page.close();
    assert.deepEqual(problems, []);
  }
}

/**
 * Starts `trial play`, and opens its page. It fails if the page throws, or calls anything but that server.
 * @param {import("playwright-core").Browser} browser
 * @param {string[]} args
 * @param {(page: import("playwright-core").Page, stop: () => Promise<unknown>) => Promise<void>} use
 */
async function play(browser, args, use) {
  const server = spawn(TRIAL, ["play", "--no-open", ...args], { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(server, "exit");
  const stop = () => (server.kill("SIGINT"), ended);
  // With reduced motion, the picture does not start to play by itself.
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" });
  /** @type {string[]} */
  const problems = [];
  try {
    const [address] = String(await Promise.race([once(server.stdout, "data"), ended])).match(/http:\S+/) ?? [""];
    page.setDefaultTimeout(120_000);
    page.on("pageerror", (error) => problems.push(`error: ${error.stack}`));
    page.on("request", (request) => request.url().startsWith(address) || problems.push(`request: ${request.url()}`));
    await page.goto(address);
    await page.locator("iframe:not(.loading)").waitFor();
    await use(page, stop);
  } finally {
    await page.close();
    assert.deepEqual([problems, await stop()], [[], [0, null]]);
  }
}

/**
 * Does something on the page of `trial play`, and waits for the new report. Returns the milliseconds from the last
 * click.
 * @param {import("playwright-core").Page} page
 * @param {() => Promise<unknown>} act
 */
async function changed(page, act) {
  const wait = await page.evaluateHandle(() => {
    const old = document.querySelector("iframe");
    let start = performance.now();
    addEventListener("click", () => (start = performance.now()), { capture: true, once: true });
    /** @type {Promise<number>} */
    const drawn = new Promise((done, fail) =>
      new MutationObserver((_, observer) => {
        const problem = document.querySelector(".problem:not([hidden])");
        if (problem) fail(new Error(problem.textContent ?? ""));
        else if (!old?.isConnected) requestAnimationFrame(() => done(performance.now() - start));
        else return;
        observer.disconnect();
      }).observe(document.body, { childList: true, subtree: true }),
    );
    return { drawn };
  });
  await act();
  return wait.evaluate(({ drawn }) => drawn);
}

/** Waits until `trial play` has run all the seeds of its scenario. @param {import("playwright-core").Page} page */
function seedsTried(page) {
  return page.locator("#results [data-count=lost] td:last-child", { hasText: /\/20$/ }).waitFor();
}

module.exports = {
  ROOT,
  changed,
  findReport,
  launch,
  makeReport,
  play,
  readData,
  scratch,
  seedsTried,
  settle,
  trial,
  visit,
  withData,
};
