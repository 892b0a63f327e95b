// The counts and curves of a run beside those of the previous one, and the table of twenty seeds.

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

/** Anomalies that neither run had are left out, apart from losses. @param {Run} now @param {Run | undefined} before */
function comparison(now, before) {
  const runs = before ? [before, now] : [now];
  const names = [...new Set([now, ...runs].flatMap((run) => run.counts.map((count) => count.name)))];
  const rows = names.flatMap((name) => {
    const counts = runs.map((run) => run.counts.find((count) => count.name === name));
    const isShown = name === "lost" || counts.some((count) => count?.records);
    return isShown ? html("tr", { "data-count": name }, html("td", {}, name), counts.map(countCell)) : [];
  });
  const head = html(
    "tr",
    {},
    html("th"),
    runs.map((run) => html("th", { class: "number" }, run === now ? "now" : "before")),
  );
  const verdicts = html(
    "tr",
    {},
    html("td", {}, "verdict"),
    runs.map((run) => html("td", { class: "number" }, badge(run.verdict))),
  );
  return [
    html("table", { class: "results" }, html("thead", {}, head), html("tbody", {}, verdicts, rows)),
    html(
      "div",
      { class: "curves" },
      curves("committed", "committed/s", now, before),
      curves("lag", "lag", now, before),
    ),
    note("The curves are samples, and include start-up."),
  ];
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
  /** @param {Summary} trial @param {string} name */
  const countOf = (trial, name) => trial.counts.find((count) => count.name === name);
  const anomalies = [
    ...new Set(
      trials.flatMap((trial) =>
        trial.counts.filter((count) => count.is_anomaly && count.records).map((count) => count.name),
      ),
    ),
  ];
  const failures = [...new Set(trials.map(({ verdict }) => verdict))].filter(
    (verdict) => !["pass", "allowed", "found"].includes(verdict),
  );
  /** @param {string} name @param {(trial: Summary) => unknown} has */
  const share = (name, has) => `${name} in ${trials.filter(has).length} of ${trials.length} seeds`;
  const shares = [
    ...failures.map((word) => share(word, ({ verdict }) => verdict === word)),
    ...anomalies.map((name) => share(name, (trial) => countOf(trial, name)?.records)),
  ];
  const names = [...anomalies, "peak lag"];
  const rows = trials.map((trial) =>
    html(
      "tr",
      {},
      html(
        "td",
        {},
        button(trial.seed, () => show(trial.seed), { class: "link", title: "Watch this seed" }),
      ),
      html("td", {}, badge(trial.verdict)),
      names.map((name) => countCell(countOf(trial, name))),
    ),
  );
  const head = html(
    "tr",
    {},
    html("th", {}, "seed"),
    html("th", {}, "verdict"),
    names.map((name) => html("th", { class: "number" }, name)),
  );
  return [
    html("p", {}, shares.join("; ") || `No anomaly was counted in ${trials.length} seeds.`),
    html(
      "div",
      { class: "scrolls seeds" },
      html("table", { class: "results" }, html("thead", {}, head), html("tbody", {}, rows)),
    ),
  ];
}
