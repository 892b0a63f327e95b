// The counts and curves of a run beside those of the previous one, and the table of twenty seeds.

/** How many seeds are tried of each scenario. */
const SEEDS = 20;

/**
 * The seeds that have run, by scenario. `error` is why no more did.
 * @type {Map<string, { trials: Summary[], error?: string }>}
 */
const samples = new Map();

/** @param {PlayCount | undefined} count */
function formatRecords(count) {
  if (!count || count.records === null) return "–";
  return `${count.is_exact ? "" : "≥ "}${formatNumber(count.records)}`;
}

/** @param {PlayCount | undefined} count */
function countCell(count) {
  return html(
    "td",
    { class: "number" },
    count?.is_anomaly && count.records ? html("strong", {}, formatRecords(count)) : formatRecords(count),
  );
}

/** @param {Summary} trial @param {string} name */
function countOf(trial, name) {
  return trial.counts.find((count) => count.name === name);
}

/** The seeds that have run of a scenario. @param {Run} run */
function sampleOf(run) {
  const key = `${run.first_seed} ${run.text}`;
  const sample = samples.get(key) ?? { trials: [] };
  samples.set(key, sample);
  return sample;
}

/**
 * In how many seeds something happened. A click shows the seed with the most of it.
 * @param {Summary[]} trials
 * @param {(trial: Summary) => number} amount
 * @param {(seed: string) => void} [show] Absent for an earlier run, whose seeds no longer run.
 */
function shareCell(trials, amount, show) {
  const affected = trials.filter(amount).sort((one, other) => amount(other) - amount(one));
  const text = trials.length > 0 ? `${affected.length}/${trials.length}` : show ? "…" : "–";
  const link =
    show &&
    affected.length > 0 &&
    button(text, () => show(affected[0].seed), { class: "link", title: "Watch the worst seed" });
  return html("td", { class: "share" }, link || text);
}

/** @param {Summary} trial */
function hasFailed(trial) {
  return trial.severity === "failed";
}

/**
 * The outcome and the counts of a run, beside those of the previous one. An anomaly also has the seeds that showed it.
 * Counts that are zero throughout are left out, apart from losses, and so are costs that have hardly changed.
 * @param {Run} now
 * @param {Run | undefined} before
 * @param {(seed: string) => void} show
 */
function comparison(now, before, show) {
  const runs = before ? [before, now] : [now];
  const tried = runs.flatMap((run) => sampleOf(run).trials);
  /** @param {Run} run @param {(trial: Summary) => number} amount */
  const share = (run, amount) => shareCell(sampleOf(run).trials, amount, run === now ? show : undefined);
  const counts = new Map([now, ...runs, ...tried].flatMap((trial) => trial.counts.map((count) => [count.name, count])));
  const rows = [...counts.values()].flatMap(({ name, is_anomaly, is_cost }) => {
    const amount = (/** @type {Summary} */ trial) => countOf(trial, name)?.records ?? 0;
    const amounts = runs.map(amount);
    const isShown = is_cost
      ? Math.max(...amounts) > 1.1 * Math.min(...amounts)
      : name === "lost" || [...runs, ...tried].some(amount);
    const cells = runs.flatMap((run) => [countCell(countOf(run, name)), is_anomaly ? share(run, amount) : html("td")]);
    return isShown ? html("tr", { "data-count": name }, html("td", {}, name), cells) : [];
  });
  const failures =
    tried.some(hasFailed) &&
    html(
      "tr",
      { "data-count": "test fails" },
      html("td", {}, "test fails"),
      runs.flatMap((run) => [
        html("td", { class: "number" }, hasFailed(run) ? "yes" : "no"),
        share(run, (trial) => Number(hasFailed(trial))),
      ]),
    );
  const head = runs.flatMap((run) => [
    html("th", { class: "number" }, run === now ? "now" : "before"),
    html("th", { class: "share" }, "seeds"),
  ]);
  return [
    html("p", { class: `outcome ${now.severity}`, title: `Verdict: ${now.verdict}` }, now.outcome),
    html(
      "table",
      { class: "results" },
      html("thead", {}, html("tr", {}, html("th", {}, `seed ${now.seed}`), head)),
      html("tbody", {}, failures, rows),
    ),
    html(
      "div",
      { class: "curves" },
      curves("committed", "committed/s", now, before),
      curves("lag", "lag", now, before),
    ),
  ];
}

/**
 * The settings that a change has altered, if they are more than the one that was clicked.
 * @param {Run} now
 * @param {Run} before
 */
function sideEffects(now, before) {
  const changes = now.controls.flatMap(({ owner, label, value }) => {
    const old = before.controls.find((control) => control.owner === owner && control.label === label)?.value ?? value;
    const [from, to] = [old, value].map((text) => ({ true: "on", false: "off" })[text] ?? text);
    return old === value ? [] : `${label} ${from} → ${to}`;
  });
  return changes.length > 1 && note(`Changed: ${changes.join(", ")}`);
}

/** @param {"committed" | "lag"} name @param {string} title @param {Run} now @param {Run | undefined} before */
function curves(name, title, now, before) {
  const runs = before ? [before, now] : [now];
  const end = Math.max(...runs.map((run) => run.curves.step * run.curves[name].length));
  const peak = runs.flatMap((run) => run.curves[name]).reduce((one, other) => Math.max(one, other), 1);
  const unit = 10 ** Math.floor(Math.log10(peak));
  const top = Math.ceil(peak / unit) * unit;
  const paths = runs.map((run) => {
    const points = run.curves[name].map(
      (value, index) =>
        `${((100 * (index + 1) * run.curves.step) / end).toFixed(2)} ${(40 - (38 * value) / top).toFixed(2)}`,
    );
    return svg("path", { class: run === now ? "now" : "before", d: `M0 40L${points.join("L") || "0 40"}` });
  });
  return html(
    "figure",
    {},
    html("figcaption", {}, `${title}, 0–${formatNumber(top)}`),
    svg(
      "svg",
      {
        viewBox: "0 0 100 41",
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `${title} over time${before ? "; the previous run is dashed" : ""}`,
      },
      paths,
    ),
  );
}

/** @param {Summary[]} trials @param {(seed: string) => void} show */
function seedTable(trials, show) {
  const rows = trials.map(({ seed, outcome, severity, verdict }) =>
    html(
      "tr",
      {},
      html(
        "td",
        {},
        button(seed, () => show(seed), { class: "link", title: "Watch this seed" }),
      ),
      html("td", { class: `outcome ${severity}` }, outcome),
      html("td", {}, verdict),
    ),
  );
  return html("table", { class: "results" }, html("tbody", {}, rows));
}
