// The witness of a finding about real programs, as a sequence diagram: a lifeline per program, and one for all brokers.

/** @param {NodeIndex} node */
function participant(node) {
  return trace.nodes[node].role === "client" ? nodeName(node) : "Kafka";
}

/**
 * Kafka, then the programs in the order of their first messages, so that callers precede their dependencies.
 * @param {Figure[]} figures
 */
function participants(figures) {
  const messages = figures.filter((figure) => figure.to !== null);
  const nodes = [...messages, ...figures].flatMap((figure) => [figure.node, figure.to]).filter((node) => node !== null);
  return [...new Set(["Kafka", ...nodes.map(participant)])];
}

/** @param {Figure} figure @param {string[]} names The participants. */
function figureShape({ kind, node, to, label }, names) {
  if (node === null) return kind === "fault" && html("span", { class: "rule" });
  const start = names.indexOf(participant(node));
  const end = to === null ? start : names.indexOf(participant(to));
  if (start === end) return html("span", { class: "point", style: `--at:${start}` });
  const style = `--at:${Math.min(start, end)};--span:${Math.abs(end - start)}`;
  return html("span", { class: end < start ? "arrow leftward" : "arrow", style }, html("span", {}, label));
}

/** @param {Finding} finding */
function sequenceDiagram(finding) {
  const names = participants(finding.witness.flatMap((line) => line.figure ?? []));
  const rows = finding.witness.map(({ time, event, text, figure }) =>
    html(
      "li",
      { class: `step-${figure?.kind}`, "data-event": event ?? undefined },
      time === null ? html("span") : timeLink(time, event),
      html("span", { class: "figure", "aria-hidden": "true" }, figure && figureShape(figure, names)),
      html(figure?.kind === "output" ? "code" : "span", {}, text),
    ),
  );
  const heading = html(
    "div",
    { class: "participants" },
    html(
      "div",
      {},
      names.map((name) => html("strong", {}, name)),
    ),
  );
  return html(
    "div",
    { class: "scrolls" },
    html(
      "div",
      { class: "sequence", style: `--columns:${names.length}` },
      heading,
      html("ol", { "aria-label": "Witness" }, rows),
    ),
  );
}
