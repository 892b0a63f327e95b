// The space-time diagram: a line per node, an arrow per message, and a row for each arrival and each event of the
// witness.

const DIAGRAM_ROW = 32;
/** How many rows are drawn at a time. */
const DIAGRAM_ROWS = 200;

const messageOfEvent = new Map(trace.messages.event.map((event, message) => [event, message]));

/** The events that have a row, in order. */
function diagramEvents() {
  const messages = state.traffic
    ? trace.messages.event
    : trace.messages.witness.map((message) => trace.messages.event[message]);
  const findings = report.findings.flatMap((finding) => finding.event ?? []);
  return eventsWithin(
    [...new Set([...messages, ...witnessEvents, ...findings])].sort((one, other) => one - other),
    state.span,
  );
}

/** @param {EventIndex} event */
function nodesOfRow(event) {
  const message = messageOfEvent.get(event);
  const node = trace.events.node[event];
  if (message !== undefined) return [trace.messages.from[message], trace.messages.to[message]];
  return node === null ? [] : [node];
}

/** @param {EventIndex[]} events @param {number} row @param {(node: NodeIndex) => number} x */
function diagramShape(events, row, x) {
  const event = events[row];
  const y = (row + 0.5) * DIAGRAM_ROW;
  const message = messageOfEvent.get(event);
  const [from, to] = nodesOfRow(event).map(x);
  if (message === undefined)
    return from !== undefined && svg("circle", { class: eventKind(event), cx: from, cy: y, r: 4.5 });
  const { sent, received, label } = trace.messages;
  const tone = trace.strings[label[message]].endsWith("response") ? "response" : "request";
  if (received[message] === null) {
    const end = from + (to - from) * 0.7;
    return svg("path", { class: "lost", d: `M${from} ${y}H${end}m-4 -4l8 8m0 -8l-8 8` });
  }
  // A message departs just below the last row that is not later.
  const departure =
    (Math.min(
      row,
      partitionPoint(events, (other) => eventTimes[other] <= sent[message]),
    ) -
      0.3) *
    DIAGRAM_ROW;
  const angle = (Math.atan2(y - departure, to - from) * 180) / Math.PI;
  return svg(
    "g",
    { class: tone },
    svg("path", { d: `M${from} ${departure}L${to} ${y}` }),
    svg("polygon", { points: "0,0 -8,-3.5 -8,3.5", transform: `translate(${to} ${y}) rotate(${angle})` }),
  );
}

/** @param {EventIndex[]} events @param {number} room In pixels. */
function diagram(events, room) {
  const nodes = [...new Set(events.flatMap(nodesOfRow))].sort((one, other) => one - other);
  const column = clamp((room * 0.42) / nodes.length, 76, 120);
  /** @param {NodeIndex} node */
  const x = (node) => (nodes.indexOf(node) + 0.5) * column;
  const [width, height] = [nodes.length * column, events.length * DIAGRAM_ROW];
  const rows = events.map((event) => {
    const message = messageOfEvent.get(event);
    const label = message !== undefined && trace.strings[trace.messages.label[message]];
    const row = html(
      "div",
      { class: "row" },
      html("span", { class: "time" }, formatTime(eventTimes[event], 6)),
      html("span"),
      html(label ? "span" : "strong", { class: eventKind(event) }, eventSentence(event)),
    );
    row.addEventListener("click", () => selectEvent(event));
    return withTip(row, () => [
      eventSentence(event),
      message !== undefined &&
        note(
          `${label}, sent at ${formatTime(trace.messages.sent[message], 6)}`,
          trace.messages.received[message] === null && ", never arrived",
        ),
    ]);
  });
  const names = html(
    "div",
    { class: "names" },
    nodes.map((node) => html("span", { title: nodeName(node), style: `width:${column}px` }, nodeName(node))),
  );
  const picture = svg(
    "svg",
    { width, height },
    nodes.map((node) => svg("path", { class: "lifeline", d: `M${x(node)} 0V${height}` })),
    events.map((_, row) => diagramShape(events, row, x)),
  );
  return {
    rows,
    element: html(
      "div",
      { class: "diagram", style: `--lines:${width}px;--row:${DIAGRAM_ROW}px` },
      names,
      html("div", { class: "rows" }, rows, picture),
    ),
  };
}

function messagesView() {
  if (trace.messages.event.length === 0) return null;
  const [summary, box] = [note(), html("div", { class: "scrolls box", tabindex: 0 })];
  /** @type {EventIndex[]} */
  let events = [];
  /** @type {HTMLElement[]} */
  let rows = [];
  let first = 0;
  const currentRow = () => Math.max(0, countToCursor(events) - 1);
  const markCursor = () => {
    const current = rows.at(currentRow() - first);
    rows.forEach((row) => row.classList.toggle("selected", row === current));
    const offset = (current?.offsetTop ?? 0) - box.scrollTop;
    if (current && (offset < 0 || offset > box.clientHeight - 3 * DIAGRAM_ROW)) centre(box, current);
  };
  const draw = () => {
    first = clamp(currentRow() - DIAGRAM_ROWS / 2, 0, Math.max(0, events.length - DIAGRAM_ROWS));
    const end = first + DIAGRAM_ROWS;
    const drawn = diagram(events.slice(first, end), box.clientWidth);
    rows = drawn.rows;
    fill(
      box,
      first > 0 && button("Earlier", () => selectEvent(events[first - 1]), { class: "link" }),
      rows.length > 0 ? drawn.element : note("No messages in the selection."),
      end < events.length && button("Later", () => selectEvent(events[end]), { class: "link" }),
    );
    markCursor();
  };
  const toggle = button("All messages", () => update({ traffic: !state.traffic }));
  watch(["span", "traffic"], () => {
    events = diagramEvents();
    const count = formatCount(events.filter((event) => messageOfEvent.has(event)).length, "message");
    const which = state.traffic ? "" : " that led to the witness";
    summary.textContent = `${count}${which}${state.span ? ", in the selection" : ""}`;
    toggle.setAttribute("aria-pressed", String(state.traffic));
    draw();
  });
  watch(["cursor", "event"], () =>
    currentRow() < first || currentRow() >= first + DIAGRAM_ROWS ? draw() : markCursor(),
  );
  onWidth(box, draw);
  return section(
    "messages",
    "Messages",
    [summary, trace.messages.witness.length > 0 && html("div", { class: "tools" }, toggle)],
    box,
  );
}
