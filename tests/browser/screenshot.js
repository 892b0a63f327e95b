// Shrinks a failure, and photographs the top of its report.
"use strict";

const path = require("node:path");
const { ROOT, launch, makeReport, visit } = require("./harness.js");

async function main() {
  const original = makeReport("screenshot", 1, "shrink", "tests/browser/failover.toml");
  const browser = await launch();
  await visit(browser, path.join(path.dirname(original), "shrunk/report.html"), async (page) => {
    const last = await page.locator("#chance").boundingBox();
    const clip = { x: 0, y: 0, width: 1280, height: last ? last.y + last.height + 10 : 900 };
    await page.screenshot({ path: path.join(ROOT, "docs/report.png"), fullPage: true, clip });
  });
  await browser.close();
}

main();
