// The shrunk scenario against the original, and which faults and settings the failure needs.

/** @param {NonNullable<Diagnosis["shrunk"]>} shrunk */
function sizeComparison({ before, after }) {
  /** @type {[string, keyof TrialSize][]} */
  const sizes = [
    ["faults", "faults"],
    ["records", "records"],
    ["events", "events"],
    ["seconds", "sim_seconds"],
  ];
  return html(
    "div",
    { class: "sizes" },
    sizes.map(([label, key]) =>
      html("span", {}, `${label} ${formatNumber(before[key])} → `, html("strong", {}, formatNumber(after[key]))),
    ),
  );
}

/** @param {Part} part @param {Child} mark @param {string} remark */
function partLine(part, mark, remark = "") {
  return html(
    "li",
    {},
    mark,
    html(
      "span",
      {},
      part.kind === "quirk" && html("span", { class: "note" }, "quirk "),
      part.text,
      html("span", { class: "note" }, remark),
    ),
  );
}

/**
 * The parts that matter, and the others folded away.
 * @param {HTMLElement[]} lines
 * @param {string} summary
 * @param {HTMLElement[]} others
 */
function partList(lines, summary, others) {
  /** @param {HTMLElement[]} items */
  const list = (items) => html("ul", { class: "parts" }, items);
  return [list(lines), others.length > 0 && folded(`${summary} (${others.length})`, list(others))];
}

/** @param {NonNullable<Diagnosis["shrunk"]>} shrunk */
function keptParts({ parts, trials, is_minimal }) {
  const kept = parts.filter((part) => part.is_kept).map((part) => partLine(part, badge("kept", "bad")));
  const removed = parts.filter((part) => !part.is_kept).map((part) => partLine(part, badge("removed")));
  const end = is_minimal ? "no single fault can be removed" : "the budget ended before the search did";
  const search = `${formatCount(trials, "trial")}; ${end}`;
  return html(
    "div",
    {},
    html("h3", {}, `What shrinking kept of the original (${search})`),
    partList(kept, "Removed", removed),
  );
}

/** @param {NonNullable<Diagnosis["why"]>} why */
function neededParts({ parts, baseline }) {
  const needed = parts.filter((part) => part.is_needed).map((part) => partLine(part, badge("needed", "bad")));
  const others = parts
    .filter((part) => !part.is_needed)
    .map((part) => partLine(part, badge("not needed", "plain"), ` · without it, ${formatChance(part.without)} failed`));
  const basis = `${formatChance(baseline)} failed with everything, and none without a needed part`;
  const heading = `What the failure needs (${basis})`;
  return html("div", {}, html("h3", {}, heading), partList(needed, "Not needed", others));
}

function scenarioView() {
  const { shrunk, why, is_shrunk } = report.diagnosis ?? {};
  const title = is_shrunk ? "Shrunk scenario" : "Scenario";
  const files = html(
    "div",
    { class: "columns" },
    report.scenario_text && folded("The scenario of this trial", html("pre", {}, report.scenario_text)),
    shrunk && !is_shrunk && folded("The shrunk scenario", html("pre", {}, shrunk.scenario)),
  );
  return section(
    "scenario",
    title,
    [shrunk ? sizeComparison(shrunk) : note(report.teaches)],
    why && neededParts(why),
    shrunk && (why ? folded("Compared with the original", keptParts(shrunk)) : keptParts(shrunk)),
    !shrunk && commandsFor("shrink"),
    files,
  );
}
