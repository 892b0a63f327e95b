// What the reader has selected. Views watch it, and the URL's fragment holds whatever differs from the defaults.

/**
 * @typedef {object} State
 * @property {number} finding An index into the report's findings.
 * @property {number} cursor
 * @property {EventIndex | null} event The selected event. If there is one, the cursor is at its time.
 * @property {Span} zoom What the timeline shows.
 * @property {Span | null} span The selection, which filters the views below the timeline.
 * @property {number} rows How many partitions or nodes a list shows.
 * @property {string[]} hide The series that are switched off.
 * @property {string[]} show The details among the series that are switched on.
 * @property {boolean} traffic Whether the diagram has all messages, not only those that led to the witness.
 * @property {string} search
 * @property {string[]} kinds The kinds of events that are listed; all, if it is empty.
 * @property {NodeIndex | null} node The node whose events are listed.
 * @property {string} theme `light`, `dark`, or empty to follow the system.
 * @property {string} view The view that a link scrolls to.
 * @property {string[]} open The cards of the picture that the reader has opened.
 * @property {string[]} picked The node, or the ends of the link, that a fault is offered for.
 * @property {boolean} playing Whether the cursor moves by itself.
 * @property {number} speed Simulated seconds a second.
 * @property {boolean} skips Whether quiet stretches are played fast.
 */

const SHORTEST_ZOOM = 1e-4;

/** The moment of the first measure that was not kept. */
const missedAt = report.measures
  .filter(({ is_met }) => is_met === false)
  .flatMap(({ miss, at }) => miss?.at ?? at ?? [])
  .at(0);

/** The state at a finding's witness. @param {number} index */
function atFinding(index) {
  const finding = report.findings.at(index);
  return { finding: index, cursor: finding?.time ?? missedAt ?? report.duration, event: finding?.event ?? null };
}

/** @param {number} finding @returns {State} */
function defaultState(finding) {
  const filters = { span: null, search: "", kinds: [], node: null };
  const traffic = trace.messages.witness.length === 0;
  // A trial that missed a measure may also have findings, which are allowed.
  const miss = report.verdict === "missed" &&
    finding === 0 &&
    missedAt !== undefined && { cursor: missedAt, event: null };
  const player = { open: [], picked: [], playing: false, speed: 1, skips: true };
  return {
    ...atFinding(finding),
    ...miss,
    ...filters,
    ...player,
    zoom: wholeTrial,
    rows: 8,
    hide: [],
    show: [],
    traffic,
    theme: "",
    view: "",
  };
}

/** Reads a fragment. What is malformed or out of range keeps its default. @param {string} fragment @returns {State} */
function parseState(fragment) {
  const fields = new URLSearchParams(fragment.slice(1));
  /** @param {string} key @param {number} count */
  const index = (key, count) => {
    const text = fields.get(key) ?? "";
    return /^\d+$/.test(text) && Number(text) < count ? Number(text) : null;
  };
  /** @param {string} key */
  const times = (key) =>
    fields
      .getAll(key)
      .flatMap((text) => text.split(","))
      .map(parseFloat)
      .filter(Number.isFinite)
      .map((time) => clamp(time, 0, wholeTrial.to));
  /** @param {string} key */
  const span = (key) => {
    const [from, to] = times(key);
    return from < to ? { from, to } : null;
  };
  const defaults = defaultState(index("finding", report.findings.length) ?? 0);
  const cursor = times("cursor").at(0);
  const event = index("event", eventTimes.length) ?? (cursor === undefined ? defaults.event : null);
  return {
    finding: defaults.finding,
    cursor: event === null ? (cursor ?? defaults.cursor) : eventTimes[event],
    event,
    zoom: fitZoom(span("zoom") ?? wholeTrial),
    span: span("span"),
    rows: index("rows", Infinity) || defaults.rows,
    hide: fields.getAll("hide"),
    show: fields.getAll("show"),
    traffic: fields.has("traffic") || defaults.traffic,
    search: fields.get("search") ?? "",
    kinds: ["witness", ...trace.kinds].filter((kind) => fields.getAll("kinds").includes(kind)),
    node: index("node", trace.nodes.length),
    theme: ["light", "dark"].find((theme) => theme === fields.get("theme")) ?? "",
    view: fields.get("view") ?? "",
    open: fields.getAll("open"),
    picked: [],
    playing: false,
    speed: [0.1, 0.5, 4, 10].find((speed) => String(speed) === fields.get("speed")) ?? defaults.speed,
    skips: fields.get("skips") !== "false",
  };
}

function formatState() {
  const defaults = { ...defaultState(state.finding), finding: 0 };
  const fields = new URLSearchParams();
  for (const key of /** @type {(keyof State)[]} */ (Object.keys(state))) {
    const value = state[key];
    // An event implies the cursor, and a cursor implies that no event is selected.
    const isImplied =
      key === "cursor"
        ? state.event !== null || (defaults.event === null && value === defaults.cursor)
        : JSON.stringify(value) === JSON.stringify(defaults[key]);
    if (isImplied || value === null || key === "playing" || key === "picked") continue;
    if (Array.isArray(value)) value.forEach((item) => fields.append(key, item));
    else fields.set(key, typeof value === "object" ? `${value.from},${value.to}` : String(value));
  }
  return `#${fields.toString().replaceAll("%2C", ",")}`;
}

const state = parseState(location.hash);

/** @type {{ keys: (keyof State)[], draw: () => void }[]} */
const watchers = [];
let fragmentTimer = 0;

/** Calls `draw` now, and whenever one of `keys` changes. @param {(keyof State)[]} keys @param {() => void} draw */
function watch(keys, draw) {
  watchers.push({ keys, draw });
  draw();
}

/** @param {Partial<State>} changes */
function update(changes) {
  const before = { ...state };
  Object.assign(state, changes);
  for (const { keys, draw } of watchers) {
    if (keys.some((key) => before[key] !== state[key])) draw();
  }
  // Browsers limit how often a page may replace its URL.
  if (state.playing && fragmentTimer) return;
  clearTimeout(fragmentTimer);
  fragmentTimer = setTimeout(
    () => {
      fragmentTimer = 0;
      history.replaceState(null, "", formatState());
    },
    state.playing ? 500 : 100,
  );
}

/** Moves a span into the trial, and keeps its length if that is allowed. @param {Span} span @returns {Span} */
function fitZoom({ from, to }) {
  const length = clamp(to - from, SHORTEST_ZOOM, wholeTrial.to);
  if (length === wholeTrial.to) return wholeTrial;
  const start = clamp(from, 0, wholeTrial.to - length);
  return { from: Number(start.toFixed(6)), to: Number((start + length).toFixed(6)) };
}

/** @param {number} factor Below 1 zooms in. @param {number} pivot The time that stays where it is. */
function zoomBy(factor, pivot = clamp(state.cursor, state.zoom.from, state.zoom.to)) {
  const { from, to } = state.zoom;
  const scale = Math.max(factor, SHORTEST_ZOOM / (to - from));
  update({ zoom: fitZoom({ from: pivot - (pivot - from) * scale, to: pivot + (to - pivot) * scale }) });
}

/** @param {number} share Of the visible span. */
function panBy(share) {
  const { from, to } = state.zoom;
  update({ zoom: fitZoom({ from: from + share * (to - from), to: to + share * (to - from) }) });
}

/**
 * Moves the cursor. The timeline follows, and a selection that it leaves is cleared.
 * @param {number} time
 * @param {EventIndex | null} event
 */
function moveCursor(time, event = null) {
  const cursor = clamp(time, 0, wholeTrial.to);
  const moment = { from: cursor, to: cursor };
  const half = (state.zoom.to - state.zoom.from) / 2;
  const zoom = overlaps(moment, state.zoom) ? state.zoom : fitZoom({ from: cursor - half, to: cursor + half });
  update({ cursor, event, zoom, span: overlaps(moment, state.span) ? state.span : null });
}

/** @param {EventIndex} event */
function selectEvent(event) {
  moveCursor(eventTimes[event], event);
}

/** @param {number} index */
function selectFinding(index) {
  const { finding, cursor, event } = atFinding(index);
  update({ finding });
  moveCursor(cursor, event);
}

/** Selects the time between two moments, and moves the cursor into it. @param {number} one @param {number} other */
function selectSpan(one, other) {
  const span = { from: Math.min(one, other), to: Math.max(one, other) };
  const cursor = clamp(state.cursor, span.from, span.to);
  update({ span: span.from < span.to ? span : null, cursor, event: cursor === state.cursor ? state.event : null });
}

/** How many of `events` are at or before the cursor. @param {EventIndex[]} events In order. */
function countToCursor(events) {
  return partitionPoint(events, (event) =>
    state.event === null ? eventTimes[event] <= state.cursor : event <= state.event,
  );
}

/** @param {string[]} list @param {string} item */
function toggled(list, item) {
  return list.includes(item) ? list.filter((other) => other !== item) : [...list, item];
}

/** A time that moves the cursor when it is clicked. @param {number} time @param {EventIndex | null} event */
function timeLink(time, event = null) {
  return button(formatTime(time), () => moveCursor(time, event), { class: "link time" });
}

/** Offers the rest of a list that is cut at `state.rows`. @param {number} count @param {string} noun */
function moreRows(count, noun) {
  const label = `${formatNumber(state.rows)} of ${formatCount(count, noun)}: show more`;
  return count > state.rows && button(label, () => update({ rows: state.rows * 4 }), { class: "link more" });
}
