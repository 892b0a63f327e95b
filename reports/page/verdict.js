// The verdict: the broken guarantee, its witness, and the command that replays the trial.

/** @type {Record<Verdict, string>} */
const HEADLINES = {
  pass: "No anomaly was found",
  allowed: "The contract allows every anomaly that was found",
  found: "The trial showed what the scenario expects",
  inconclusive: "The trial could not be judged",
  missed: "A bound or a measure of the scenario was not kept",
  violation: "The contract was broken",
  error: "Trial itself failed",
};

/** @param {Command["purpose"]} purpose */
function commandsFor(purpose) {
  return report.commands
    .filter((entry) => entry.purpose === purpose)
    .flatMap((entry) => [html("h3", {}, entry.label), command(entry.command)]);
}

/** @param {Link["kind"][]} kinds */
function linksTo(...kinds) {
  const links = report.links.filter((link) => kinds.includes(link.kind));
  return (
    links.length > 0 &&
    html(
      "p",
      { class: "links" },
      links.map((link) => html("a", { href: link.href }, link.label)),
    )
  );
}

/** @param {string} summary @param {(Child | Child[])[]} children */
function folded(summary, ...children) {
  return html("details", {}, html("summary", {}, summary), ...children);
}

/** @param {string} summary @param {string[]} items */
function foldedList(summary, items) {
  return (
    items.length > 0 &&
    folded(
      `${summary} (${items.length})`,
      html(
        "ul",
        {},
        items.map((item) => html("li", {}, item)),
      ),
    )
  );
}

/** @param {Finding} finding */
function witnessList(finding) {
  const lines = [...finding.witness, { time: finding.time, event: finding.event, text: finding.evidence }];
  return html(
    "ol",
    { class: `witness-list ${finding.ruling}`, "aria-label": "Witness" },
    lines.map(({ time, event, text }) =>
      html(
        "li",
        { "data-event": event ?? undefined },
        time === null ? html("span") : timeLink(time, event),
        html("span", {}, text),
      ),
    ),
  );
}

/**
 * The broken guarantee. A signature says more than its check does: in a sentence, or by naming a setting.
 * @param {Finding} finding
 */
function findingTitle(finding) {
  const prefix = `${finding.check}: `;
  const shape =
    finding === report.findings[0] && report.signature?.startsWith(prefix) ? report.signature.slice(prefix.length) : "";
  const title = shape.includes(" ") ? shape : [finding.meaning || finding.check, shape].filter(Boolean).join(": ");
  // A first word such as `acks=all` keeps its case.
  return title.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());
}

/**
 * A scenario may forbid what Kafka allows, and the records that fail it must not read as allowed.
 * @param {Finding} finding
 */
function rulingBadge({ ruling }) {
  return ruling === "allowed" && report.verdict === "violation"
    ? badge("within Kafka's contract", "plain")
    : badge(ruling);
}

/** @param {Finding} finding */
function describeFinding(finding) {
  return [
    html("h1", {}, findingTitle(finding)),
    note(
      rulingBadge(finding),
      " ",
      html("code", { title: finding.meaning }, finding.check),
      ` · ${finding.count}`,
      finding.because && ` · ${finding.because}`,
      brokers.length > 0 && [" · ", button("Watch it happen", () => watchFinding(finding), { class: "link" })],
    ),
    ...(finding.witness.some((line) => line.figure)
      ? [html("p", { class: "evidence" }, finding.evidence), sequenceDiagram(finding)]
      : [witnessList(finding)]),
  ];
}

function findingButtons() {
  const buttons = report.findings.map((finding, index) => {
    const element = button([swatch(finding.ruling), finding.check], () => selectFinding(index), {
      title: finding.evidence,
    });
    watch(["finding"], () => element.setAttribute("aria-pressed", String(index === state.finding)));
    return element;
  });
  return buttons.length > 1 && html("div", { class: "chips", role: "group", "aria-label": "Findings" }, buttons);
}

function trialFacts() {
  const { sent, acked, failed, unknown, consumed } = report.totals;
  const outcomes = Object.entries({ acknowledged: acked, failed, unknown, consumed }).filter(([, count]) => count > 0);
  const facts = {
    Verdict: report.verdict,
    Quirks: report.quirks.join(", "),
    Records: [`${formatNumber(sent)} sent`, ...outcomes.map(([word, count]) => `${formatNumber(count)} ${word}`)].join(
      ", ",
    ),
    Trial: [
      formatDuration(report.duration),
      formatCount(report.steps, "step"),
      `digest ${report.digest}`,
      `version ${report.version}`,
    ].join(", "),
  };
  return html(
    "dl",
    {},
    Object.entries(facts).flatMap(([term, text]) => (text ? [html("dt", {}, term), html("dd", {}, text)] : [])),
  );
}

/** The worst topics or groups, with the others folded away. @param {Table} table */
function countsTable({ head, labels, rows }) {
  const WORST = 5;
  /** @param {number} column */
  const aligned = (column) => ({ class: column < labels ? undefined : "number" });
  /** @param {Table["rows"]} part */
  const table = (part) =>
    html(
      "table",
      { class: "counts" },
      html(
        "thead",
        {},
        html(
          "tr",
          {},
          head.map((heading, column) => html("th", aligned(column), heading)),
        ),
      ),
      html(
        "tbody",
        {},
        part.map((row) =>
          html(
            "tr",
            {},
            row.map(({ text, is_bad }, column) =>
              html("td", aligned(column), is_bad ? html("strong", {}, text) : text),
            ),
          ),
        ),
      ),
    );
  const others = rows.slice(WORST);
  return [table(rows.slice(0, WORST)), others.length > 0 && folded(`${others.length} more`, table(others))];
}

function verdictView() {
  // A finding that the contract allows does not explain why a trial failed, or could not be judged.
  const isExplained =
    report.findings.length > 0 &&
    (["allowed", "found"].includes(report.verdict) || report.findings[0].ruling === "violation");
  const title =
    report.verdict === "pass" && report.anomalies.length > 0
      ? `No check failed; ${report.anomalies[0]}`
      : HEADLINES[report.verdict];
  const headline = !isExplained && [html("h1", {}, report.signature ?? title), html("p", {}, report.evidence)];
  const details = html("div", { class: isExplained ? undefined : "secondary" });
  watch(["finding"], () =>
    fill(details, report.findings.slice(state.finding, state.finding + 1).flatMap(describeFinding)),
  );
  watch(["finding", "event"], () => {
    for (const line of details.querySelectorAll("li"))
      line.classList.toggle("selected", line.dataset.event === String(state.event));
  });
  const measures = report.measures.map(({ text, is_met, is_unbounded, at }) =>
    html(
      "p",
      {},
      is_unbounded
        ? badge("no bound", "plain")
        : is_met === null
          ? badge("undecided", "warn")
          : is_met
            ? badge("met", "good")
            : badge("missed"),
      ` ${text} `,
      at !== null && timeLink(at),
    ),
  );
  const checked = report.checked !== null && html("p", { id: "checked" }, report.checked);
  const counts = html("div", { id: "counts" }, report.counts.flatMap(countsTable));
  const side = html(
    "div",
    {},
    commandsFor("replay"),
    trialFacts(),
    linksTo("index", "shrunk", "original"),
    foldedList("Notes", report.notes),
    foldedList("Not in this report", report.missing),
    report.links.some((link) => link.kind === "file") && folded("Files", linksTo("file")),
  );
  const overlay =
    report.kafka_plot &&
    html("img", {
      alt: "Throughput and lag on Kafka, over the model's band",
      src: `data:image/svg+xml,${encodeURIComponent(report.kafka_plot)}`,
    });
  return html(
    "section",
    { id: "verdict", "aria-label": "Verdict" },
    html("div", {}, headline, checked, details, findingButtons(), counts, measures, overlay),
    side,
    flowView(),
  );
}
