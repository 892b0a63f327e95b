// What a newcomer does on the page of `trial play`.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { changed, launch, play, scratch, seedsTried, trial } = require("./harness.js");

/** @typedef {import("playwright-core").Page} Page */

const SHOP = `# Followers are always a few records behind.
duration = "40s"
warm_start = true
cluster = { network = { latency_min = "20ms", latency_mean = "25ms" }, config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 3, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", count = 4, topic = "orders", rate = 50, keys = { distribution = "uniform", count = 1000 } }]
workers = [{ name = "billing", count = 3, topics = ["orders"], processing = "10ms" }]
`;

const TOUR = "Scenario of the tour";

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
/** @param {Page} page @param {string} name */
const shares = (page, name) => page.locator(`#results [data-count='${name}'] .share`).allInnerTexts();
/**
 * The texts of the elements whose top or bottom is scrolled away or covered.
 * @param {Page} page
 * @param {string} selector
 */
const outOfView = (page, selector) =>
  page.locator(selector).evaluateAll((elements) => {
    const hidden = elements.filter((element) => {
      const { left, top, bottom } = element.getBoundingClientRect();
      return [top + 2, bottom - 2].some((y) => !element.contains(document.elementFromPoint(left + 4, y)));
    });
    return elements.length > 0 ? hidden.map((element) => element.textContent) : ["no element"];
  });
/** @param {Page} page @param {string} label @param {string} value */
const choose = (page, label, value) => changed(page, () => page.getByLabel(label, { exact: true }).selectOption(value));
/** @param {Page} page @param {string} name */
const press = (page, name) => changed(page, () => page.getByRole("button", { name }).click());

test("without typing: lose records, cure that, heat a key, salt it, and keep the file", () =>
  play(browser, [file], async (page) => {
    const report = page.frameLocator("iframe");
    await choose(page, "producer shop: acks", "1");
    await report.getByRole("slider", { name: "Time" }).fill("13");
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
    const trials = trial(0, "run", saved, "--json", "--no-keep")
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
    await choose(page, TOUR, "tour/09-retries-duplicate");
    assert.match(await page.locator("#lesson").innerText(), /writes its records twice/);
    await seedsTried(page);
    assert.match((await shares(page, "duplicated"))[0], /^[1-9]\d*\/20$/);
    await page.getByText("Each seed").click();
    await changed(page, () => page.locator("#seeds").getByRole("button", { name: "7", exact: true }).click());
    assert.match(await page.locator("#file .command").innerText(), /--seed 7/);
    await changed(page, () => page.getByLabel("producer checkout: idempotence").click());
    assert.equal(await page.locator("#lesson p").count(), 0);
    assert.match(await page.locator(".differences").innerText(), /^- .*"enable.idempotence" = false.*\n\+ /);
    await seedsTried(page);
    assert.equal((await shares(page, "duplicated"))[1], "0/20");
  }));

test("further seeds wait for the picture, and a change ends them", () =>
  play(browser, [file], async (page) => {
    /** @type {string[]} */
    const routes = [];
    await page.waitForRequest(/seeds$/);
    page.on("request", (request) => routes.push(request.url().split("/")[4]));
    await choose(page, "producer shop: acks", "1");
    assert.deepEqual(routes.slice(routes.indexOf("run")).slice(0, 2), ["run", "reports"]);
    const next = await page.waitForRequest(/seeds$/);
    assert.deepEqual(
      [next.postDataJSON().seed, next.postDataJSON().text, await page.locator("iframe.loading").count()],
      ["0", await page.locator("textarea").inputValue(), 0],
    );
  }));

test("the results are in view after every control", () =>
  play(browser, ["shipped:tour/04-consumer-dies"], async (page) => {
    const labels = await page
      .locator("fieldset [aria-label]")
      .evaluateAll((all) => all.map((one) => one.ariaLabel ?? ""));
    for (const added of ["backpressure", "compound key", "linger.ms", "batch.size", "compression"]) {
      assert.ok(labels.includes(`producer checkout: ${added}`), added);
    }
    for (const label of labels) {
      const control = page.getByLabel(label, { exact: true });
      const others = await control.locator("option:not(:checked)").allTextContents();
      await control.scrollIntoViewIfNeeded();
      await changed(page, () =>
        others.length > 0 ? control.selectOption(others[others.length >> 1]) : control.click(),
      );
      assert.deepEqual(await outOfView(page, "#results .outcome, #results tr, #results figure, #notes p"), [], label);
      assert.equal((await counts(page, "lost")).length, 2, label);
      await press(page, "Undo");
    }
  }));

test("every scenario of the tour fits the window at every moment, with one time bar", () =>
  play(browser, [], async (page) => {
    const report = page.frameLocator("iframe");
    const misfits = [];
    for (const name of await page.locator(".top option").allTextContents()) {
      await choose(page, TOUR, name);
      assert.deepEqual(await outOfView(page, "#results .outcome, #results tr, #results figure, #lesson p"), [], name);
      assert.equal(await report.locator(".scrubber, .overview").count(), 1);
      const [width, height] = await report
        .getByRole("slider", { name: "Time" })
        .evaluate((/** @type {HTMLInputElement} */ slider) => {
          let bottom = 0;
          for (let time = 0; time <= Number(slider.max); time += 1) {
            slider.value = String(time);
            slider.dispatchEvent(new Event("input"));
            bottom = Math.max(bottom, document.getElementById("picture")?.getBoundingClientRect().bottom ?? Infinity);
          }
          return [document.documentElement.scrollWidth - innerWidth, bottom - innerHeight];
        });
      if (width > 0 || height > 0) misfits.push(`${name}: ${width} px too wide, ${height} px too high`);
    }
    assert.deepEqual(misfits, []);
  }));

test("committing before processing shows its loss at once, and the download fails", () =>
  play(browser, ["shipped:tour/04-consumer-dies"], async (page) => {
    await choose(page, "workers billing: commit", "before processing");
    assert.match(await page.locator("#results .outcome").innerText(), /^\d+ skipped/);
    await changed(page, () => page.getByLabel("forbid: skipped").click());
    assert.match(await page.frameLocator("iframe").locator("header .outcome").innerText(), /^FAILED: \d+ skipped/);
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Download" }).click(),
    ]);
    const saved = path.join(scratch("play"), download.suggestedFilename());
    await download.saveAs(saved);
    assert.match(fs.readFileSync(saved, "utf8"), /^seeds = "0..20"$/m);
    trial(1, "run", saved, "--no-keep");
  }));

test("acks there and back gives the first trial, and a forbid that is met by luck says so", () =>
  play(browser, [file], async (page) => {
    await changed(page, () => page.getByLabel("forbid: lost").click());
    const digest = await page.locator("#digest").innerText();
    await choose(page, "producer shop: acks", "1");
    assert.match(await page.locator("#notes").innerText(), /idempotence on → off.*acks=1 in shop does not promise/s);
    await page.reload();
    await page.locator("iframe:not(.loading)").waitFor();
    await choose(page, "producer shop: acks", "all");
    assert.equal(await page.locator("#digest").innerText(), digest);
  }));

test("another library keeps the acks that the tour's file states", () =>
  play(browser, [], async (page) => {
    await choose(page, "producer checkout: library", "sarama");
    assert.equal(await page.getByLabel("producer checkout: acks").inputValue(), "all");
  }));

test("without a quorum, the picture says that there is no controller, and shows the sends that wait", () =>
  play(browser, ["shipped:tour/01-crash-acks-all"], async (page) => {
    const report = page.frameLocator("iframe");
    await report.getByRole("slider", { name: "Time" }).fill("9");
    assert.equal(await report.locator(".waiting").count(), 0);
    assert.ok((await report.locator(".wires .acks:not(.empty)").count()) > 0);
    await report.getByRole("slider", { name: "Time" }).fill("15");
    await report.locator("[data-node='broker 2'] .pick").click();
    await changed(page, () => report.getByRole("button", { name: "Crash", exact: true }).click());
    await report.getByRole("slider", { name: "Time" }).fill("26");
    const told = await report.locator(".told").innerText();
    assert.match(told, /^There is no controller, since 2 of 3 voters are down.* 6,\d{3} sends wait, .* for 16 s\.$/);
    assert.equal(await report.locator(".member .waiting").count(), 8);
  }));

test("with twelve brokers, no line ends beside a dead consumer, and the legend has only what is drawn", () =>
  play(browser, ["shipped:tour/04-consumer-dies"], async (page) => {
    const report = page.frameLocator("iframe");
    await choose(page, "cluster: brokers", "12");
    await report.getByRole("slider", { name: "Time" }).fill("24");
    const ends = await report.locator(".wires .fetched .wire").evaluateAll((/** @type {SVGPathElement[]} */ wires) =>
      wires.map((wire) => {
        const end = wire.getPointAtLength(wire.getTotalLength()).matrixTransform(wire.getScreenCTM() ?? undefined);
        return document.elementFromPoint(end.x + 20, end.y)?.closest(".title")?.firstChild?.textContent;
      }),
    );
    assert.deepEqual(new Set(ends), new Set(["billing"]));
    assert.doesNotMatch(await report.locator(".key").innerText(), /replicate/);
    await report.locator(".card:has(.squares .leads) .pick").last().click();
    assert.match(await report.locator(".key").innerText(), /replicate/);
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
