// Films the picture of a crash that loses records.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const UPNG = require("upng-js");
const { ROOT, launch, makeReport, settle, visit } = require("./harness.js");

/** The stretches that are filmed, in simulated seconds. Nothing happens between them. */
const STRETCHES = [
  [8, 11.6],
  [22.6, 26.2],
  [29.9, 33.9],
];
const FRAME_MS = 100;
const COLOURS = 64;

async function main() {
  const file = makeReport(
    "animation",
    0,
    "replay",
    "shipped:tour/02-crash-acks-1",
    "--no-plots",
    "--set",
    "producers.checkout.count=3",
    "--set",
    "producers.checkout.rate=130",
  );
  const browser = await launch();
  await visit(
    browser,
    file,
    async (page) => {
      await page.addStyleTag({
        content: "header, #verdict, #picture > .heading { display: none } #picture { height: 470px; overflow: hidden }",
      });
      const images = [];
      for (const [from, to] of STRETCHES) {
        for (let time = from; time < to; time += FRAME_MS / 1e3) {
          await page.evaluate((cursor) => (location.hash = `cursor=${cursor.toFixed(1)}`), time);
          await settle(page);
          await page.evaluate(
            (now) => document.getAnimations().forEach((animation) => (animation.currentTime = now * 1e3)),
            time,
          );
          const shot = await page.locator("#picture").screenshot();
          images.push(UPNG.decode(new Uint8Array(shot).buffer));
        }
      }
      const { width, height } = images[0];
      const animated = UPNG.encode(
        images.map((image) => UPNG.toRGBA8(image)[0]),
        width,
        height,
        COLOURS,
        images.map(() => FRAME_MS),
      );
      fs.writeFileSync(path.join(ROOT, "docs/picture.png"), new Uint8Array(animated));
    },
    { viewport: { width: 900, height: 700 }, colorScheme: "light" },
  );
  await browser.close();
}

main();
