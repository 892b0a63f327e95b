// The timeline's lanes: faults, nodes, partitions, transactions, groups and owners.

/** @typedef {Span & { text: string, tone: string, detail?: string }} Bar */

/** The kinds of events that a node's lane marks. Where marks collide, the earlier kind wins. @type {EventKind[]} */
const MARKED_KINDS = ["finding", "truncation", "election", "isr", "error"];

/** @param {Bar[]} bars @param {Span} zoom */
function drawBars(bars, zoom) {
  const slots = new Set();
  return bars
    .filter((bar) => overlaps(bar, zoom))
    .map((bar) => {
      const [left, right] = [bar.from, bar.to].map((time) => Math.floor(shareOf(time, zoom) / RESOLUTION));
      if (left === right && slots.has(left)) return null;
      if (left === right) slots.add(left);
      const element = html("div", { class: `bar ${bar.tone}`, style: position(bar, zoom) }, html("span", {}, bar.text));
      return withTip(element, () => [html("strong", {}, bar.text), bar.detail, note(formatSpan(bar))]);
    });
}

/** @param {EventIndex[]} events @param {Span} zoom */
function drawMarks(events, zoom) {
  const slots = groupBy(eventsWithin(events, zoom), (event) =>
    Math.floor(shareOf(eventTimes[event], zoom) / (3 * RESOLUTION)),
  );
  return [...slots.values()].map((slot) => {
    const chief = slot.reduce((best, event) =>
      MARKED_KINDS.indexOf(eventKind(event)) < MARKED_KINDS.indexOf(eventKind(best)) ? event : best,
    );
    const element = html("div", {
      class: `mark ${eventKind(chief)}`,
      style: `left:${100 * shareOf(eventTimes[chief], zoom)}%`,
    });
    markedEvents.set(element, chief);
    return withTip(element, () => {
      const shown = [...new Set([chief, ...slot.slice(0, 4)])].sort((one, other) => one - other);
      const lines = shown.map((event) => [
        swatch(eventKind(event)),
        `${formatTime(eventTimes[event])} ${eventSentence(event)}`,
      ]);
      return [...lines, slot.length > shown.length && note(`and ${formatNumber(slot.length - shown.length)} more`)];
    });
  });
}

/** @param {string} label @param {Bar[]} bars @param {EventIndex[]} events @returns {Track} */
function lane(label, bars, events = []) {
  return {
    label: html("span", { title: label }, label),
    kind: "lane",
    draw: (zoom) => [...drawBars(bars, zoom), ...drawMarks(events, zoom)],
  };
}

/** @param {string} title @param {Track[]} lanes @param {Child[]} legend @returns {Track[]} */
function laneGroup(title, lanes, ...legend) {
  return lanes.length > 0 ? [{ label: title, kind: "caption", draw: () => legend }, ...lanes] : [];
}

/** @param {string} tone @param {string} text */
function legendItem(tone, text = tone) {
  return html("span", {}, swatch(tone), text);
}

/** A few faults get a lane each. Of many, those that do not overlap share one. */
function faultLanes() {
  /** @type {Bar[][]} */
  const rows = [];
  for (const fault of [...report.faults].sort((one, other) => one.from - other.from)) {
    const bar = { ...fault, tone: "fault" };
    const row = report.faults.length > 5 && rows.find((bars) => bars[bars.length - 1].to < fault.from);
    if (row) row.push(bar);
    else rows.push([bar]);
  }
  return laneGroup(
    "Faults",
    rows.map((bars) => lane(bars.length === 1 ? bars[0].text : formatCount(bars.length, "fault"), bars)),
  );
}

/** @param {NodeIndex} node @returns {Bar[]} */
function nodeBars(node) {
  const outages = nodeOutages.get(node) ?? [];
  const leading = withSpans(quorumStates.get(node))
    .filter(({ role }) => role === "Leader")
    .map(({ from, to, epoch }) => {
      const crash = outages.find((outage) => outage.state === "down" && outage.from >= from);
      return {
        from,
        to: Math.min(to, crash?.from ?? to),
        text: `active controller, epoch ${epoch}`,
        tone: "controller",
      };
    });
  const fenced = withSpans(fencingStates.get(node))
    .filter((span) => span.is_fenced)
    .map((span) => ({ ...span, text: "fenced", tone: "fenced" }));
  return [
    ...leading,
    ...fenced,
    ...outages.map((outage) => ({ ...outage, text: outage.state, tone: outage.state, detail: outage.cause })),
  ];
}

/** Every server, and the clients to which something happened. */
function nodeLanes() {
  const marked = groupBy(
    allEvents.filter((event) => MARKED_KINDS.includes(eventKind(event))),
    (event) => trace.events.node[event],
  );
  const nodes = [...trace.nodes.keys()];
  const servers = nodes.filter((node) => trace.nodes[node].role !== "client");
  const clients = nodes.filter(
    (node) => trace.nodes[node].role === "client" && (marked.has(node) || nodeOutages.has(node)),
  );
  const lanes = [...servers, ...clients.slice(0, state.rows)].map((node) =>
    lane(nodeName(node), nodeBars(node), marked.get(node)),
  );
  return laneGroup(
    "Nodes",
    lanes,
    ...MARKED_KINDS.map((kind) => legendItem(kind, kind === "isr" ? "ISR change" : kind)),
    moreRows(clients.length, "client"),
  );
}

function partitionLanes() {
  const lanes = rankedPartitions.slice(0, state.rows).map((partition) =>
    lane(
      trace.partitions[partition],
      withSpans(partitionStates.get(partition)).map(({ from, to, leader, epoch, replicas, isr, elr }) => ({
        from,
        to,
        text: `${nodeName(leader) || "no leader"} · epoch ${epoch} · ISR [${brokerIds(isr)}]`,
        detail: `replicas [${brokerIds(replicas)}], ELR [${brokerIds(elr)}]`,
        tone: leader === null ? "down" : `${hue(leader)} ${isr.length < replicas.length ? "hatched" : ""}`,
      })),
    ),
  );
  return laneGroup(
    "Leaders and ISR",
    lanes,
    legendItem("hatched", "under-replicated"),
    moreRows(rankedPartitions.length, "partition"),
  );
}

/** @type {Record<Transaction["outcome"], string>} */
const OUTCOME_TONES = { committed: "stable", aborted: "paused", "timed out": "down", fenced: "isr", open: "gone" };

function transactionLanes() {
  const byId = [...groupBy(trace.transactions ?? [], (transaction) => transaction.id)];
  const lanes = byId.slice(0, state.rows).map(([id, transactions]) =>
    lane(
      id,
      transactions.map(({ from, to, outcome, epoch, count }) => ({
        from,
        to,
        text: count > 1 ? `${formatNumber(count)} ${outcome}` : outcome,
        detail: `${count > 1 ? "from " : ""}epoch ${epoch}`,
        tone: OUTCOME_TONES[outcome],
      })),
    ),
  );
  const legend = Object.entries(OUTCOME_TONES).map(([outcome, tone]) => legendItem(tone, outcome));
  return laneGroup("Transactions", lanes, ...legend, moreRows(byId.length, "transactional id"));
}

function groupLanes() {
  const lanes = [...groupStates].slice(0, state.rows).map(([group, changes]) =>
    lane(
      group,
      withSpans(changes).map((span) => ({
        ...span,
        text: `${span.state} · epoch ${span.epoch}`,
        detail: `${formatCount(span.members.length, "member")}, coordinator ${nodeName(span.coordinator)}`,
        tone: span.state === "Stable" ? "stable" : span.members.length > 0 ? "paused" : "fenced",
      })),
    ),
  );
  return laneGroup("Groups", lanes, moreRows(groupStates.size, "group"));
}

function ownerLanes() {
  const hues = new Map(
    [...new Set(report.owners.map((span) => span.owner))].map((owner, index) => [owner, hue(index + 3)]),
  );
  const named = report.findings.flatMap(({ partition }) => (partition === null ? [] : trace.partitions[partition]));
  const rows = [...groupBy(report.owners, (span) => `${span.group} ${span.partition}`)]
    .sort(([one], [other]) => NATURAL_ORDER.compare(one, other))
    .sort(([, [one]], [, [other]]) => Number(named.includes(other.partition)) - Number(named.includes(one.partition)));
  const lanes = rows.slice(0, state.rows).map(([label, spans]) =>
    lane(
      label,
      spans.map((span) => ({ ...span, text: span.owner, tone: hues.get(span.owner) ?? "" })),
    ),
  );
  return laneGroup("Owners", lanes, moreRows(rows.length, "partition"));
}
