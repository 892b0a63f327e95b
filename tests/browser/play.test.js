// What a newcomer does on the page of `trial play`.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { changed, launch, play, scratch, trial } = require("./harness.js");

/** @typedef {import("playwright-core").Page} Page */

const SHOP = `# Followers are always a few records behind.
duration = "40s"
warm_start = true
cluster = { network = { latency_min = "20ms", latency_mean = "25ms" }, config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 3, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", count = 4, topic = "orders", rate = 50, keys = { distribution = "uniform", count = 1000 } }]
workers = [{ name = "billing", count = 3, topics = ["orders"], processing = "10ms" }]
`;

/** @type {import("playwright-core").Browser} */
let browser;
const file = path.join(scratch("play"), "shop.toml");

before(async () => {
  fs.writeFileSync(file, SHOP);
  browser = await launch();
});
after(() => browser.close());

/** @param {Page} page @param {string} name */
const counts = async (page, name) =>
  (await page.locator(`#results [data-count='${name}'] .number`).allInnerTexts()).map((text) =>
    Number(text.replaceAll(",", "")),
  );
/** @param {Page} page @param {string} label @param {string} value */
const choose = (page, label, value) => changed(page, () => page.getByLabel(label, { exact: true }).selectOption(value));
/** @param {Page} page @param {string} name */
const press = (page, name) => changed(page, () => page.getByRole("button", { name }).click());

test("without typing: lose records, cure that, heat a key, salt it, and keep the file", () =>
  play(browser, [file], async (page) => {
    const report = page.frameLocator("iframe");
    await choose(page, "producer shop: acks", "1");
    const scrubber = report.getByRole("slider", { name: "Time" });
    await scrubber.click({ position: { x: ((await scrubber.boundingBox())?.width ?? 0) * 0.3, y: 8 } });
    await report.locator(".card:has(.replica.leads) .pick").first().click();
    await changed(page, () => report.getByRole("button", { name: "Crash", exact: true }).click());
    const [intact, lost] = await counts(page, "lost");
    assert.ok(intact === 0 && lost > 0, `${intact} and then ${lost} lost`);
    assert.match(await page.locator("#faults").innerText(), /kill broker \d/);

    await changed(page, () => page.getByLabel("producer shop: idempotence").click());
    assert.deepEqual(await counts(page, "lost"), [lost, 0]);
    assert.equal(await page.getByLabel("producer shop: acks").inputValue(), "all");

    await press(page, "Remove: kill");
    await choose(page, "producer shop: keys", "one is hot");
    const [even, hot] = await counts(page, "peak lag");
    await choose(page, "producer shop: salting", "30 salts");
    const [, salted] = await counts(page, "peak lag");
    assert.ok(hot > 3 * even && hot > 3 * salted, `a peak lag of ${even}, ${hot} and ${salted}`);
    assert.equal(await page.locator("#results .curves path").count(), 4);

    await press(page, "Another seed");
    await changed(page, () => page.getByLabel("forbid: lost").click());
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Download" }).click(),
    ]);
    const saved = path.join(scratch("play"), download.suggestedFilename());
    await download.saveAs(saved);
    assert.match(fs.readFileSync(saved, "utf8"), /^forbid = \["lost"\]$/m);
    assert.equal(await page.locator("#file .command code").innerText(), "trial run shop-what-if.toml --seed 1");
    const trials = trial(0, "run", saved, "--json", "--no-keep", "--strict")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.equal(trials.find(({ seed }) => seed === 1).digest, await page.locator("#digest").innerText());
    assert.equal(fs.readFileSync(file, "utf8"), SHOP);
  }));

test("a link is cut by a click, and undo brings the text back with its comments", () =>
  play(browser, [file], async (page) => {
    const report = page.frameLocator("iframe");
    const digest = await page.locator("#digest").innerText();
    await report.getByRole("slider", { name: "Time" }).fill("15");
    await report.locator(".wires .fetched").first().dispatchEvent("click");
    await changed(page, () => report.getByRole("button", { name: "Cut the link" }).click());
    await report.getByRole("slider", { name: "Time" }).fill("16");
    assert.equal(await report.locator(".wires .severed").count(), 1);
    await press(page, "Undo");
    assert.deepEqual(
      [await page.locator("#digest").innerText(), await page.locator("textarea").inputValue()],
      [digest, SHOP],
    );
  }));

test("the tour opens with a lesson, and twenty seeds say how often it holds", () =>
  play(browser, [], async (page) => {
    assert.equal(await page.locator(".top option").count(), 16);
    await choose(page, "Scenario of the tour", "tour/09-retries-duplicate");
    assert.match(await page.locator("#lesson").innerText(), /writes its records twice/);
    await page.getByRole("button", { name: "Try 20 seeds" }).click();
    assert.match(await page.locator("#seeds p").innerText(), /^duplicated in \d+ of 20 seeds/);
    await changed(page, () => page.locator("#seeds").getByRole("button", { name: "7", exact: true }).click());
    assert.match(await page.locator("#file .command").innerText(), /--seed 7/);
    await changed(page, () => page.getByLabel("producer checkout: idempotence").click());
    assert.deepEqual([await page.locator("#lesson p").count(), await page.locator("#seeds").innerText()], [0, ""]);
    assert.match(await page.locator(".differences").innerText(), /^- .*"enable.idempotence" = false.*\n\+ /);
  }));

test("an error selects its line, and the text outlives a reload and the server", () =>
  play(browser, [file], async (page, stop) => {
    const editor = page.locator("textarea");
    const broken = SHOP.replace("rate = 50", "rate = 'fast'");
    await page.getByText("The scenario's text").click();
    await editor.fill(broken);
    await page.getByRole("button", { name: "Download" }).click();
    assert.match(await page.locator(".top .problem:not([hidden])").innerText(), /Run it, and then download it/);
    await page.getByRole("button", { name: "Run this text" }).click();
    assert.match(await page.locator("#text .problem:not([hidden])").innerText(), /`rate`/);
    assert.match(
      await editor.evaluate((/** @type {HTMLTextAreaElement} */ area) =>
        area.value.slice(area.selectionStart, area.selectionEnd),
      ),
      /^producers = .*\}\]$/,
    );
    await page.reload();
    await page.locator("#text .problem:not([hidden])").waitFor();
    await stop();
    await page.getByRole("button", { name: "Run this text" }).click();
    assert.match(await page.locator(".top .problem:not([hidden])").innerText(), /server does not answer/);
    assert.equal(await editor.inputValue(), broken);
  }));
