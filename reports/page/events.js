// The searchable list of events. Only the rows in view are in the document.

const EVENT_ROW = 24;
/** More than fit into the list's box. */
const EVENT_ROWS = 40;

/** The events that pass the filters, in order. */
let listedEvents = allEvents;
/** Each event as the search sees it; made by the first search. @type {string[] | undefined} */
let searchableEvents;

/**
 * Splits a search into words and quoted phrases. A number belongs to the word before it, and does not match a longer
 * one: `broker 1` finds neither `broker 12` nor `broker 2 in epoch 1`.
 * @param {string} search
 */
function searchTerms(search) {
  return [...search.matchAll(/(-?)(?:"([^"]+)"?|(\S+(?: \d+(?!\S))?))/g)].map(([, minus, phrase, word]) => {
    const literal = (phrase ?? word).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
    return {
      isExcluded: minus === "-",
      pattern: new RegExp(literal.replace(/^\d/, "(?<!\\d)$&").replace(/\d$/, "$&(?!\\d)"), "i"),
    };
  });
}

function filterEvents() {
  const { kinds, node } = state;
  const terms = searchTerms(state.search);
  const lines =
    terms.length > 0
      ? (searchableEvents ??= allEvents.map((event) => `${eventSentence(event)} ${eventKind(event)}`))
      : [];
  return eventsWithin(allEvents, state.span).filter(
    (event) =>
      (node === null || trace.events.node[event] === node) &&
      (kinds.length === 0 ||
        kinds.includes(eventKind(event)) ||
        (witnessEvents.has(event) && kinds.includes("witness"))) &&
      terms.every(({ pattern, isExcluded }) => pattern.test(lines[event]) !== isExcluded),
  );
}

/** @param {string} text */
function highlighted(text) {
  const sources = searchTerms(state.search)
    .filter((term) => !term.isExcluded)
    .map((term) => term.pattern.source);
  if (sources.length === 0) return [text];
  return text
    .split(new RegExp(`(${sources.join("|")})`, "i"))
    .map((piece, index) => (index % 2 ? html("mark", {}, piece) : piece));
}

/** @param {number} row @param {boolean} isAtCursor */
function eventRow(row, isAtCursor) {
  const event = listedEvents[row];
  const classes = [
    "row",
    event === state.event ? "selected" : isAtCursor && "at-cursor",
    witnessEvents.has(event) && "of-witness",
  ];
  const element = html(
    "div",
    { class: classes.filter(Boolean).join(" "), role: "listitem", style: `top:${row * EVENT_ROW}px` },
    html("span", { class: "time" }, formatTime(eventTimes[event], 6)),
    html("span", { class: "kind" }, swatch(eventKind(event)), eventKind(event)),
    html("span", {}, highlighted(nodeName(trace.events.node[event]))),
    html("span", {}, highlighted(eventText(event))),
  );
  element.addEventListener("click", () => selectEvent(event));
  return element;
}

function eventFilters() {
  const search = html("input", {
    id: "search",
    type: "search",
    "aria-label": "Search events",
    placeholder: 'Search: broker 2 truncated, "a phrase", -Fetch',
  });
  search.addEventListener("input", () => update({ search: search.value }));
  const nodes = html(
    "select",
    { "aria-label": "Node" },
    html("option", { value: "" }, "All nodes"),
    trace.nodes.map((node, index) => html("option", { value: index }, node.name)),
  );
  nodes.addEventListener("change", () => update({ node: nodes.value ? Number(nodes.value) : null }));
  watch(["search", "node"], () => {
    search.value = state.search;
    nodes.value = String(state.node ?? "");
  });
  const byKind = groupBy(allEvents, eventKind);
  const counts = [
    { kind: "witness", count: witnessEvents.size },
    ...trace.kinds.map((kind) => ({ kind, count: byKind.get(kind)?.length ?? 0 })),
  ];
  const chips = counts
    .filter(({ count }) => count > 0)
    .map(({ kind, count }) => {
      const chip = button([swatch(kind), `${kind} `, html("span", { class: "note" }, formatNumber(count))], () =>
        update({ kinds: toggled(state.kinds, kind) }),
      );
      watch(["kinds"], () => chip.setAttribute("aria-pressed", String(state.kinds.includes(kind))));
      return chip;
    });
  return [
    html("div", { class: "filters" }, search, nodes),
    html("div", { class: "chips", role: "group", "aria-label": "Kinds" }, chips),
  ];
}

function eventsView() {
  if (!report.timeline) return null;
  const [summary, detail] = [html("p", { class: "note", role: "status" }), html("p", { class: "detail" })];
  const rows = html("div", { class: "rows", role: "list" });
  const box = html("div", { class: "scrolls box", tabindex: 0, style: `--row:${EVENT_ROW}px` }, rows);
  const draw = () => {
    const first = Math.max(0, Math.floor(box.scrollTop / EVENT_ROW) - 8);
    const current = countToCursor(listedEvents) - 1;
    const visible = listedEvents
      .slice(first, first + EVENT_ROWS)
      .map((_, index) => eventRow(first + index, first + index === current));
    fill(rows, visible, listedEvents.length === 0 && note("No event matches."));
  };
  const showCursor = () => {
    const y = (countToCursor(listedEvents) - 1) * EVENT_ROW;
    if (y < box.scrollTop || y + EVENT_ROW > box.scrollTop + box.clientHeight)
      box.scrollTop = y - box.clientHeight * 0.6;
    draw();
  };
  watch(["span", "search", "kinds", "node"], () => {
    listedEvents = filterEvents();
    rows.style.height = `${listedEvents.length * EVENT_ROW}px`;
    const count = `${formatNumber(listedEvents.length)} of ${formatCount(allEvents.length, "event")}`;
    summary.textContent = `${count}${state.span ? ", in the selection" : ""}`;
    showCursor();
  });
  watch(["cursor", "event"], () => {
    const { event } = state;
    fill(detail, event !== null && [html("strong", {}, `Step ${trace.events.step[event]}: `), eventSentence(event)]);
    showCursor();
  });
  box.addEventListener("scroll", draw);
  onWidth(box, showCursor);
  const omitted = trace.omitted > 0 && note(`(${formatNumber(trace.omitted)} more are not in this report)`);
  return section("events", "Events", [summary, omitted], eventFilters(), box, detail);
}
