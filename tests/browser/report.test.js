// What a reader sees in the reports of real trials, and does with them.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, test } = require("node:test");
const {
  ROOT,
  findReport,
  launch,
  makeReport,
  readData,
  scratch,
  settle,
  trial,
  visit,
  withData,
} = require("./harness.js");

/**
 * Moves the pointer onto an element once it is in view. A scroll event hides the tooltip, and arrives a frame late.
 * @param {import("playwright-core").Locator} element
 */
async function hover(element) {
  await element.evaluate((shown) => shown.scrollIntoView({ block: "center" }));
  await settle(element.page());
  await element.hover();
}

/** @typedef {import("playwright-core").Page} Page */

const FAILOVER = "tests/browser/failover.toml";
const HOSTILE = `</script><!--<img src=x onerror="alert(1)">'&amp;$&`;

/** @type {import("playwright-core").Browser} */
let browser;
/** The report of a safety failure. */
let failure = "";

before(async () => {
  failure = makeReport("failure", 1, "run", FAILOVER);
  browser = await launch();
});
after(() => browser.close());

/** @param {Page} page @param {string} selector */
const text = (page, selector) => settle(page).then(() => page.locator(selector).innerText());
/** @param {Page} page @param {string} selector */
const texts = (page, selector) => settle(page).then(() => page.locator(selector).allInnerTexts());
/** @param {Page} page */
const status = (page) => text(page, "header .status");
/** @param {Page} page */
const views = (page) => page.locator("main > section").evaluateAll((sections) => sections.map((section) => section.id));
/** @param {Page} page @param {string} label */
const track = (page, label) =>
  page.locator("#timeline .track").filter({ has: page.getByTitle(label, { exact: true }) });
/** @param {Page} page */
const listedCount = async (page) =>
  Number((await text(page, "#events [role=status]")).split(" ")[0].replaceAll(",", ""));
/** @param {Page} page */
const ticks = async (page) => (await texts(page, "#timeline .tick")).filter(Boolean).map(parseFloat);

/** @param {Page} page @param {string[]} keys */
async function press(page, ...keys) {
  for (const key of keys) await page.keyboard.press(key);
}

/**
 * Where a time is on the axis of a timeline that is not zoomed.
 * @param {Page} page
 * @param {number} time
 * @returns {Promise<[number, number]>}
 */
async function pointAt(page, time) {
  const axis = page.locator("#timeline .axis");
  await axis.scrollIntoViewIfNeeded();
  const box = await axis.boundingBox();
  assert.ok(box);
  return [box.x + (box.width * time) / readData(failure).duration, box.y + 8];
}

/** @param {Page} page @param {[number, number]} from @param {[number, number]} to */
async function drag(page, from, to) {
  await page.mouse.move(...from);
  await page.mouse.down();
  await page.mouse.move(...to, { steps: 3 });
  await page.mouse.up();
}

describe("a safety failure", () => {
  test("opens at the witness, and each view shows the cause", () =>
    visit(browser, failure, async (page) => {
      const [finding] = readData(failure).findings;
      assert.deepEqual(await views(page), [
        "verdict",
        "picture",
        "scenario",
        "timeline",
        "chance",
        "cluster",
        "logs",
        "messages",
        "events",
      ]);
      assert.equal(await text(page, "h1"), "A running in-sync replica lacks committed records");
      assert.match(await text(page, "#verdict .command code"), /^trial replay /);
      assert.equal(await status(page), `${finding.time.toFixed(3)} s ${finding.evidence}`);
      for (const view of ["#verdict", "#messages", "#events"]) {
        assert.match(await text(page, view), /truncated orders\/0 .* because that was its high watermark/, view);
      }
      assert.match(await text(page, "#cluster"), /broker \d\s+down/);
      assert.match(await text(page, "#logs .named"), new RegExp(`^${finding.offset}\\b.*truncated`, "s"));
      assert.equal(await page.locator("#logs .named .batch:not(.gone)").count(), 2);
      assert.match(await text(page, "#events .selected"), /lacks the committed offset/);
    }));

  test("the cluster and the logs follow the cursor", () =>
    visit(browser, failure, async (page) => {
      await page.mouse.click(...(await pointAt(page, 2.8)));
      assert.ok(Math.abs(parseFloat(await status(page)) - 2.8) < 0.02);
      assert.doesNotMatch(await text(page, "#cluster"), /down/);
      assert.match(await text(page, "#cluster"), /orders\/0\s+broker \d\s+0\s+\d, \d, \d\s/);
      assert.doesNotMatch(await text(page, "#logs"), /truncated/);
      await press(page, "w");
      assert.match(await text(page, "#cluster"), /orders\/0\s+broker \d\s+1\s+\d, \d\s/);
      assert.match(await text(page, "#logs"), /truncated/);
    }));

  test("dragging selects a span, which filters messages and events", () =>
    visit(browser, failure, async (page) => {
      const all = await listedCount(page);
      await drag(page, await pointAt(page, 2.9), await pointAt(page, 3.5));
      assert.ok((await listedCount(page)) < all);
      for (const view of ["#events", "#messages"]) {
        const times = (await texts(page, `${view} .row .time`)).map(parseFloat);
        assert.ok(times.length > 0 && times.every((time) => time > 2.88 && time < 3.52), `${view}: ${times}`);
      }
      await page.getByRole("button", { name: "Zoom to selection" }).click();
      assert.ok((await ticks(page)).includes(3.2) && !(await ticks(page)).includes(4));
      await press(page, "Escape");
      assert.equal(await listedCount(page), all);
    }));

  test("the wheel zooms around the pointer, and a drag with Shift pans", () =>
    visit(browser, failure, async (page) => {
      const [whole, [x, y]] = [await ticks(page), await pointAt(page, 3)];
      await page.mouse.move(x, y);
      await page.keyboard.down("Control");
      for (let notch = 0; notch < 5; notch++) await page.mouse.wheel(0, -100);
      await page.keyboard.up("Control");
      await settle(page);
      const zoomed = await ticks(page);
      assert.ok(zoomed[0] > 2 && zoomed.includes(3) && !zoomed.includes(4), String(zoomed));
      await page.keyboard.down("Shift");
      await drag(page, [x, y], [x - 300, y]);
      await page.keyboard.up("Shift");
      assert.ok((await ticks(page))[0] > zoomed[0]);
      await press(page, "0");
      assert.deepEqual(await ticks(page), whole);
    }));

  test("hovering explains charts, bars and marks, and a click on a mark selects its event", () =>
    visit(browser, failure, async (page) => {
      const tooltip = page.getByRole("tooltip");
      await hover(page.locator("#timeline .lines").first());
      assert.match(await tooltip.innerText(), /produced: \d+ records\/s/);
      await hover(track(page, "orders/0").locator(".bar").first());
      assert.match(await tooltip.innerText(), /broker \d · epoch 0 · ISR \[\d, \d, \d\]\s+replicas/);
      const mark = page.locator("#timeline .mark.truncation").first();
      await hover(mark);
      assert.match(await tooltip.innerText(), /truncated orders\/0/);
      await mark.click();
      assert.match(await status(page), /truncated orders\/0/);
    }));

  test("keys jump to faults, elections, errors, findings and the witness", () =>
    visit(browser, failure, async (page) => {
      const atWitness = await status(page);
      /** @type {[string, string][]} */
      const jumps = [
        ["E", "election"],
        ["X", "error"],
        ["F", "fault"],
        ["e", "election"],
        ["f", "fault"],
      ];
      for (const [key, kind] of jumps) {
        const before = parseFloat(await status(page));
        await press(page, key);
        const moved = parseFloat(await status(page)) - before;
        assert.ok(key === key.toLowerCase() ? moved >= 0 : moved <= 0, key);
        assert.equal(await text(page, "#events .selected .kind"), kind);
      }
      await press(page, "w");
      assert.equal(await status(page), atWitness);
      await press(page, ",");
      assert.match(await status(page), /truncated orders\/0/);
      await press(page, "n");
      assert.match(await text(page, "#verdict [aria-pressed=true]"), /illegal-truncation/);
      await press(page, "f", "f", "f", "f");
      assert.equal(await status(page), "No later fault.");
      await press(page, "?");
      assert.match(await page.getByRole("dialog").innerText(), /Next, previous election/);
      await press(page, "Escape");
      assert.equal(await page.getByRole("dialog").count(), 0);
    }));

  test("events can be searched, and filtered by kind and node", () =>
    visit(browser, failure, async (page) => {
      await press(page, "/");
      await page.keyboard.type("Leader orders/0 -follower");
      const found = await texts(page, "#events .row");
      assert.ok(
        found.length > 0 &&
          found.every((row) => /leader/i.test(row) && row.includes("orders/0") && !/follower/i.test(row)),
        found.join(),
      );
      assert.deepEqual(
        new Set((await texts(page, "#events mark")).map((mark) => mark.toLowerCase())),
        new Set(["leader", "orders/0"]),
      );
      await page.getByRole("searchbox").fill("(unbalanced [\\");
      assert.match(await text(page, "#events .box"), /No event matches/);
      await page.getByRole("searchbox").clear();
      await page.getByRole("button", { name: /^election \d/ }).click();
      await page.getByLabel("Node", { exact: true }).selectOption("broker 2");
      const rows = await texts(page, "#events .row");
      assert.ok(rows.length > 0 && rows.every((row) => /^\S+ s\s+election\s+broker 2\s/.test(row)), rows.join());
    }));

  test("the address restores what the reader saw", () =>
    visit(browser, failure, async (page) => {
      await press(page, "F", "[", "+", "t", "/");
      await page.keyboard.type('"broker 1" -a&b=c,d');
      await page.waitForURL(/b%3Dc,d/);
      await visit(
        browser,
        failure,
        async (other) => {
          for (const selector of ["header", "#timeline", "#cluster", "#logs", "#events [role=status]"]) {
            assert.equal(await text(other, selector), await text(page, selector), selector);
          }
          assert.equal(await other.getByRole("searchbox").inputValue(), '"broker 1" -a&b=c,d');
          assert.equal(await other.locator("html").getAttribute("data-theme"), "dark");
          assert.ok(await other.evaluate(() => scrollY > innerHeight));
        },
        { fragment: new URL(page.url()).hash },
      );
      await page.evaluate(() => (location.hash = "cursor=1.5"));
      await page.locator("header .status", { hasText: /^1\.500 s$/ }).waitFor();
    }));

  test("a damaged address opens at the witness", () =>
    visit(
      browser,
      failure,
      async (page) => {
        assert.match(await status(page), /lacks the committed offset/);
        assert.equal(await listedCount(page), readData(failure).timeline?.events.time.length);
      },
      { fragment: "#finding=99&event=-1&cursor=x&span=5,2&zoom=1e99,NaN&node=1e3&kinds=none&rows=0&view=%3C%" },
    ));

  test("dark mode follows the system, and can be switched", () =>
    visit(
      browser,
      failure,
      async (page) => {
        const brightness = () =>
          page.evaluate(() => parseInt(getComputedStyle(document.body).backgroundColor.slice(4)));
        assert.ok((await brightness()) < 50);
        await page.getByRole("button", { name: "Theme" }).click();
        assert.ok((await brightness()) > 200);
      },
      { colorScheme: "dark" },
    ));

  test("a narrow window does not scroll sideways", () =>
    visit(
      browser,
      failure,
      async (page) => {
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 380);
        assert.ok(((await page.locator("#timeline .axis").boundingBox())?.width ?? 0) > 200);
      },
      { viewport: { width: 380, height: 700 } },
    ));

  test("the run's index leads to the report, and back", () =>
    visit(browser, path.join(scratch("failure"), "index.html"), async (page) => {
      await page.getByRole("link", { name: "failover, seed 0" }).click();
      assert.match(await text(page, "#verdict"), /lacks committed records/);
      await page.locator("#verdict a[href$='index.html']").click();
      assert.equal(await text(page, "h1"), "1 of 1 scenario failed");
    }));
});

describe("other trials", () => {
  test("a shrunk failure shows what it needs, and when it became likely", () =>
    visit(browser, makeReport("shrunk", 1, "shrink", FAILOVER), async (page) => {
      await page.getByText(/^Removed/).click();
      assert.match(
        await text(page, "#scenario"),
        /kept\s+kill leader of orders\/0.*removed\s+pause client billing\/1/s,
      );
      await page.locator("#verdict a[href^=shrunk]").click();
      assert.match(await text(page, "#scenario"), /^needed\s+kill leader of orders\/0/m);
      assert.match(await text(page, "#chance"), /\d+ % → \d+ %/);
      await page.getByTitle("Select this span").first().click();
      assert.match(await text(page, "#events [role=status]"), /in the selection/);
    }));

  test("a liveness failure shows the requests that made no progress", () => {
    const quirk = "oversize-batch-wedges-replication";
    return visit(
      browser,
      makeReport("liveness", 1, "run", `shipped:history/${quirk}`, "--quirk", quirk),
      async (page) => {
        assert.match(await status(page), /billing\/1 made no progress/);
        assert.match(await text(page, "#logs thead"), /high watermark [1-9]/);
        await press(page, "]");
        assert.match(
          await text(page, "#events .box"),
          /billing\/1\s+received Fetch response \d+ from broker \d: no records/,
        );
      },
    );
  });

  test("a passing trial shows owners and assignments, and leaves out the views of a failure", () =>
    visit(
      browser,
      makeReport("pass", 0, "run", "shipped:groups/worker-dies-classic"),
      async (page) => {
        assert.equal(await text(page, "h1"), "No anomaly was found");
        assert.deepEqual(await views(page), [
          "verdict",
          "picture",
          "scenario",
          "timeline",
          "cluster",
          "messages",
          "events",
        ]);
        assert.equal(await track(page, "billing/2").locator(".bar").innerText(), "down");
        assert.match(await track(page, "billing orders/0").innerText(), /billing\/\d/);
        const members = async () => (await text(page, "#cluster")).match(/billing\/\d(?=\s+orders)/g);
        assert.deepEqual(await members(), ["billing/1", "billing/3"]);
        await press(page, "w");
        assert.deepEqual(await members(), ["billing/1", "billing/2", "billing/3"]);
        const lanes = await page.locator("#timeline .lane").count();
        await page
          .locator("#timeline")
          .getByRole("button", { name: /partitions: show more/ })
          .click();
        assert.ok((await page.locator("#timeline .lane").count()) > lanes);
      },
      { fragment: "#cursor=35" },
    ));

  test("a missed measure opens at the miss, and is drawn with its bound in the report and the index", async () => {
    const file = makeReport("missed", 1, "run", "tests/browser/missed.toml");
    const { at } = readData(file).measures[0];
    await visit(browser, file, async (page) => {
      assert.equal(parseFloat(await status(page)), at);
      assert.deepEqual(await texts(page, "#timeline .bound"), ["bound: 1 s", "bound: 5", "bound: 1", "bound: 50"]);
      const lag = page.locator("#timeline .chart.large").last();
      assert.equal(await lag.locator(".moment.missed").innerText(), `missed at ${at} s`);
      assert.ok((await lag.locator(".level").allInnerTexts()).includes("100"));
      assert.equal(await lag.locator("path").count(), 1);
      await page.getByRole("button", { name: "billing (not yet polled)" }).click();
      await settle(page);
      assert.equal(await lag.locator("path").count(), 2);
    });
    await visit(browser, path.join(scratch("missed"), "index.html"), async (page) => {
      const chart = page.getByRole("img", { name: "lag over time" });
      const box = await chart.boundingBox();
      assert.ok(box && box.y + box.height < 900);
      assert.match((await chart.locator(".bound").getAttribute("d")) ?? "", /^M\d+ \d+H\d+$/);
    });
  });

  test("delays have a chart, which marks the records that were given up", () => {
    const data = readData(failure);
    data.series = data.series.filter(({ chart }) => chart !== "delay");
    data.series.push({
      chart: "delay",
      name: HOSTILE,
      meaning: null,
      is_detail: false,
      unit: "ms",
      step: 1,
      values: [5, 5, null, 7_200_000],
    });
    data.unfinished = [
      { name: "given up", records: 12, label: "12 given up", is_loss: true, spans: [[2, 3]], gaps: [[2, 3]] },
    ];
    return visit(browser, withData(failure, "delays", data), async (page) => {
      const chart = page.locator("#timeline .chart.large").nth(1);
      assert.equal(await track(page, "12 given up").locator(".bar.violation").count(), 1);
      assert.equal(await chart.locator("path").count(), 1);
      assert.match(await chart.innerText(), /\d min/);
      assert.equal(await page.locator("#timeline").getByRole("button", { name: HOSTILE }).count(), 1);
    });
  });

  test("transactions have a lane for each id, and a chart of what they hold back", () =>
    visit(browser, makeReport("transactions", 0, "run", "shipped:transactions/zombie-producer"), async (page) => {
      assert.match(await text(page, "#timeline"), /Beyond the LSO.*payments.*Transactions/s);
      const lane = track(page, "payments-1");
      assert.ok((await lane.locator(".bar.stable").count()) > 10);
      await hover(lane.locator(".bar.isr"));
      assert.match(await page.getByRole("tooltip").innerText(), /fenced\s+epoch \d+/);
    }));

  test("a trial of an earlier release has its verdict and its charts", () => {
    const folder = scratch("released");
    fs.copyFileSync(path.join(ROOT, "tests/suites/stored/data/record-lossy.json"), path.join(folder, "record.json"));
    trial(1, "report", folder);
    return visit(browser, findReport(folder), async (page) => {
      assert.match(await text(page, "#verdict"), /an acked write was never committed/i);
      assert.match(await text(page, "#timeline"), /Throughput.*Faults/s);
      assert.equal(await page.locator("#cluster, #logs, #messages, #events").count(), 0);
      await press(page, "j", "n", "w", "/", "8", "f");
      assert.equal(await status(page), "No later fault.");
    });
  });
});

describe("hard input", () => {
  test("markup in a scenario and in its file name stays text", async () => {
    const name = "<img src=x onerror=alert(1)> #?%&'";
    const file = path.join(scratch("hostile-scenario"), `${name}.toml`);
    fs.writeFileSync(
      file,
      fs
        .readFileSync(path.join(ROOT, FAILOVER), "utf8")
        .replace(/^teaches.*/, () => `teaches = ${JSON.stringify(HOSTILE)}`),
    );
    makeReport("hostile", 1, "run", file);
    await visit(browser, path.join(scratch("hostile"), "index.html"), async (page) => {
      await page.getByRole("link", { name }).click();
      assert.equal(await text(page, "header .name"), name);
      assert.ok((await text(page, "#scenario")).includes(HOSTILE));
      assert.equal(await page.locator("img").count(), 0);
    });
  });

  test("markup in any text of the data stays text", () => {
    const fixed = ["verdict", "ruling", "purpose", "kind", "kinds", "href", "chart", "unit", "role", "state", "values"];
    /** @param {unknown} value @returns {unknown} */
    const marked = (value) =>
      typeof value === "string"
        ? value + HOSTILE
        : Array.isArray(value)
          ? value.map((item) => (typeof item === "string" ? marked(item) : item))
          : value;
    const data = JSON.parse(
      JSON.stringify(readData(failure), (key, value) => (fixed.includes(key) ? value : marked(value))),
    );
    return visit(browser, withData(failure, "hostile-data", data), async (page) => {
      for (const view of ["verdict", "picture", "scenario", "timeline", "cluster", "logs", "messages", "events"]) {
        assert.ok((await text(page, `#${view}`)).includes(HOSTILE), view);
      }
      await hover(page.locator("#timeline .bar.fault").last());
      assert.ok((await page.getByRole("tooltip").innerText()).includes(HOSTILE));
      assert.equal(await page.locator("img").count(), 0);
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 1280);
    });
  });

  test("pipelines are drawn once each, also where they branch or form a cycle", () => {
    /** @param {string} from @param {string[]} to @returns {Hop} */
    const hop = (from, to, matched = 40) => ({
      kind: "pipeline",
      input: from,
      output: to.join(),
      route: { from, to, guarantee: "exactly-once" },
      total: 40,
      matched,
      dead_letters: 0,
      without_id: 0,
      repeated: 0,
    });
    const flow = [
      hop("paid", [HOSTILE], 38),
      hop("orders", ["paid", "declined"]),
      hop("orders", ["audit"]),
      hop("a", ["b"]),
      hop("b", ["a"]),
    ];
    return visit(browser, withData(failure, "flow", { ...readData(failure), flow }), async (page) => {
      assert.deepEqual(await page.locator("#flow code").allInnerTexts(), [
        "orders",
        "paid",
        "declined",
        HOSTILE,
        "audit",
        "a",
        "b",
        "a",
      ]);
      assert.match(await text(page, "#flow .hop:has(.bad)"), /paid: 38 of 40\s+exactly-once, 2 missing/);
    });
  });

  test("100,000 events can be scrolled and searched, and few of them are in the document", () => {
    const data = readData(failure);
    assert.ok(data.timeline);
    const { events, strings, kinds } = data.timeline;
    const start = data.duration;
    data.duration += 100;
    for (let index = events.time.length; index < 100_000; index++) {
      events.time.push(start + index / 1000);
      events.step.push(data.steps + index);
      events.node.push(index % 3);
      events.partition.push(null);
      events.kind.push(kinds.indexOf("error"));
      events.text.push(strings.push(`timed out on request ${index}`) - 1);
    }
    return visit(browser, withData(failure, "large", data), async (page) => {
      assert.equal(await listedCount(page), 100_000);
      await page.locator("#events .box").evaluate((box) => (box.scrollTop = box.scrollHeight));
      await page.getByText("timed out on request 99999").click();
      assert.match(await status(page), /request 99999$/);
      assert.ok((await page.locator("*").count()) < 5000);
      await page.getByRole("searchbox").fill("request 9999");
      assert.equal(await listedCount(page), 1);
    });
  });
});

describe("a finding about real programs", { skip: process.platform !== "linux" || process.arch !== "x64" }, () => {
  let file = "";
  before(() => {
    /** @param {string[]} args */
    const command = (...args) => JSON.stringify([process.execPath, path.resolve("shop.js"), ...args]);
    const scenario = path.join(scratch("programs"), "shop.toml");
    fs.writeFileSync(
      scenario,
      `duration = "4s"
      time = "virtual"
      programs = [
        { name = "api", command = ${command("api")}, ready = { port = 8080 } },
        { name = "shop", command = ${command("shop", HOSTILE)}, depends_on = ["api"] },
      ]`,
    );
    file = makeReport("programs/out", 1, "run", scenario, "--exec");
  });

  test("opens as a sequence diagram, above the cluster's timeline", () =>
    visit(browser, file, async (page) => {
      /** @param {string} selector */
      const boxes = (selector) =>
        page.locator(selector).evaluateAll((all) => all.map((element) => element.getBoundingClientRect().toJSON()));
      assert.deepEqual(await texts(page, ".participants strong"), ["Kafka", "shop/1", "api/1"]);
      assert.deepEqual(await texts(page, ".sequence .arrow"), ["GET /stock", "503"]);
      assert.deepEqual(await texts(page, ".step-failure .arrow.leftward"), ["503"]);
      const [, shop, api] = (await boxes(".participants strong")).map((box) => Math.round(box.x + box.width / 2));
      for (const arrow of await boxes(".arrow"))
        assert.deepEqual([arrow.left, arrow.right].map(Math.round), [shop, api]);
      const [sequence, timeline] = await boxes(".sequence, #timeline");
      assert.ok(sequence.top > 0 && sequence.bottom < Math.min(timeline.top, 900));
      await page.locator(".step-request button").click();
      assert.match(await status(page), /api\/1 received GET \/stock request from shop\/1/);
    }));

  test("keeps a program's output and labels as text", () => {
    const data = readData(file);
    for (const { figure } of data.findings[0].witness) if (figure?.label) figure.label = HOSTILE;
    return visit(browser, withData(file, "programs-hostile", data), async (page) => {
      assert.deepEqual(await texts(page, ".step-output code"), [`shop/1 printed: ${HOSTILE}`]);
      assert.deepEqual(await texts(page, ".sequence .arrow"), [HOSTILE, HOSTILE]);
      assert.equal(await page.locator("img").count(), 0);
    });
  });

  test("is a list if its timeline was stored without figures", () => {
    const folder = scratch("programs-earlier");
    fs.cpSync(path.dirname(file), folder, { recursive: true });
    const timeline = path.join(folder, "timeline.json");
    fs.writeFileSync(
      timeline,
      JSON.stringify(JSON.parse(fs.readFileSync(timeline, "utf8")), (key, value) =>
        key === "figure" ? undefined : value,
      ),
    );
    trial(1, "report", folder);
    return visit(browser, findReport(folder), async (page) =>
      assert.match(await text(page, ".witness-list"), /shop\/1 sent GET \/stock to api\/1/),
    );
  });
});

test("the header leads with the records, and those that the scenario forbids are not called allowed", () => {
  const settings = ["--set", "expect=pass", "--set", 'forbid=["lost"]'];
  const file = makeReport("forbidden", 1, "replay", "shipped:tour/02-crash-acks-1", "--no-plots", ...settings);
  return visit(browser, file, async (page) => {
    assert.match(await text(page, "header .heading:first-child > :first-child"), /^FAILED: 4 lost/);
    assert.match(await text(page, "#verdict dl"), /Verdict\s*violation/);
    assert.deepEqual(await page.locator("#verdict .badge").allInnerTexts(), ["within Kafka's contract"]);
  });
});
