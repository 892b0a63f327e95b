// The flow of the pipelines: where inputs start, the places that they reach, and how many arrived at each.

/** @typedef {{ hop: Hop, next: Branch[] }} Branch */

/** The hops from these places, each with those that follow it. It takes them out of `rest`, so a cycle ends.
 * @param {string[]} places
 * @param {Set<Hop>} rest
 * @returns {Branch[]}
 */
function takeBranches(places, rest) {
  const hops = [...rest].filter((hop) => places.includes(hop.route.from));
  for (const hop of hops) rest.delete(hop);
  return hops.map((hop) => ({ hop, next: takeBranches(hop.route.to, rest) }));
}

/** @param {Hop} hop @param {boolean} namesInput */
function hopArrow(hop, namesInput) {
  const lacking = hop.total - hop.matched - hop.dead_letters;
  const isAggregate = hop.kind === "aggregate";
  const extras = Object.entries({
    [isAggregate ? "wrong" : "missing"]: lacking,
    repeated: hop.repeated,
    "in dead letters": hop.dead_letters,
    "without an id": hop.without_id,
  }).filter(([, count]) => count > 0);
  const { guarantee, from } = hop.route;
  const isOff = (lacking > 0 && guarantee !== "at-most-once") || (hop.repeated > 0 && guarantee !== "at-least-once");
  const tone = isOff && report.verdict === "violation" ? "bad" : isOff || hop.total === 0 ? "warn" : "good";
  const total = isAggregate ? formatCount(hop.total, "key") : formatNumber(hop.total);
  const counts = `${formatNumber(hop.matched)} of ${total}`;
  return html(
    "div",
    { class: "hop" },
    html("div", {}, namesInput && `${from}: `, badge(hop.total === 0 ? "nothing compared" : counts, tone)),
    html("div", {}, [guarantee, ...extras.map(([word, count]) => `${formatNumber(count)} ${word}`)].join(", ")),
  );
}

/** A place, or several that share the ids, and what follows from there.
 * @param {string[]} places
 * @param {Branch[]} branches
 * @returns {Child[]}
 */
function flowFrom(places, branches) {
  const box = html(
    "div",
    { class: "place" },
    places.map((place, index) => html("div", {}, index > 0 && "or ", html("code", {}, place))),
  );
  const items = branches.map(({ hop, next }) =>
    html("li", {}, hopArrow(hop, places.length > 1), flowFrom(hop.route.to, next)),
  );
  return [box, items.length > 0 && html("ul", {}, items)];
}

function flowView() {
  const rest = new Set(report.flow);
  const reached = new Set(report.flow.flatMap((hop) => hop.route.to));
  const inputs = report.flow.map((hop) => hop.route.from);
  const trees = [...inputs.filter((input) => !reached.has(input)), ...inputs].map((input) => {
    const branches = takeBranches([input], rest);
    return branches.length > 0 && html("div", { class: "tree" }, flowFrom([input], branches));
  });
  return (
    trees.length > 0 &&
    html(
      "div",
      { id: "flow", role: "group", "aria-label": "Flow of the pipelines", tabindex: 0 },
      html("h3", {}, "Pipelines"),
      trees,
    )
  );
}
