// Measures the time from a click until the new report is drawn, beside a run of the same file.
"use strict";

const path = require("node:path");
const { changed, launch, play, scratch, seedsTried, trial } = require("./harness.js");

const SCENARIOS = ["01-crash-acks-all", "05-hot-key", "11-dead-letters", "14-scale-out"];
const ROUNDS = 7;

/** @param {number[]} values */
const median = (values) => values.sort((one, other) => one - other)[values.length >> 1];

async function main() {
  const browser = await launch();
  for (const name of SCENARIOS) {
    await play(browser, [`shipped:tour/${name}`], async (page) => {
      const [redraws, runs] = /** @type {number[][]} */ ([[], []]);
      const file = path.join(scratch("redraw"), `${name}.toml`);
      // The rounds stay among these seeds, so no others run beside what is measured.
      await seedsTried(page);
      for (let round = 0; round < ROUNDS; round++) {
        redraws.push(await changed(page, () => page.getByRole("button", { name: "Another seed" }).click()));
        const [download] = await Promise.all([
          page.waitForEvent("download"),
          page.getByRole("button", { name: "Download" }).click(),
        ]);
        await download.saveAs(file);
        const start = performance.now();
        trial(0, "run", file, "--seed", String(round + 1), "--no-plots", "--keep", "--out", scratch("redraw/out"));
        runs.push(performance.now() - start);
      }
      const [redraw, run] = [median(redraws), median(runs)];
      console.log(
        `${name}: redrawn in ${redraw.toFixed(0)} ms, run in ${run.toFixed(0)} ms: ${(redraw / run).toFixed(2)} times`,
      );
    });
  }
  await browser.close();
}

main();
