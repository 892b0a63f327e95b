// The timeline: charts of the trial's series over the lanes.

/** @type {[Series["chart"], string][]} */
const CHARTS = [
  ["throughput", "Throughput"],
  ["delay", "Delay"],
  ["lag", "Lag"],
  ["timelag", "Lag in time"],
  ["members", "Members"],
  ["requests", "HTTP requests"],
  ["requestlatency", "HTTP latency"],
  ["errors", "Produce errors"],
  ["retries", "Produce retries"],
  ["underreplicated", "Under-replicated"],
  ["offline", "Offline"],
  ["unstable", "Beyond the LSO"],
  ["latency", "Latency"],
  ["disk", "Disk"],
  ["received", "Bytes in"],
  ["sent", "Bytes out"],
  ["zones", "Across zones"],
  ["moving", "Being reassigned"],
  ["uncopied", "Left to copy"],
  ["throttle", "Throttle time"],
  ["inflight", "In flight"],
  ["redelivered", "Redeliveries"],
  ["dead", "Dead letters"],
];

/** How many series a legend or a tooltip names. */
const NAMED_SERIES = 9;

/** @param {Series} series */
function seriesKey(series) {
  return `${series.chart} ${series.name}`;
}

/** The points in `zoom`, and one on either side. @param {Series} series @param {Span} zoom */
function visiblePoints({ chart, step, values }, zoom) {
  const offset = offsetInInterval(chart);
  const first = Math.max(0, Math.floor(zoom.from / step - offset));
  return values
    .slice(first, Math.ceil(zoom.to / step + 0.5))
    .map((value, index) => ({ time: (first + index + offset) * step, value }));
}

/** Lag is read at the end of an interval, which is the time that a verdict names. @param {Series["chart"]} chart */
function offsetInInterval(chart) {
  return ["lag", "timelag"].includes(chart) ? 1 : 0.5;
}

/** @param {{ series: Series, tone: string }[]} lines @param {number} time */
function valuesAt(lines, time) {
  const values = lines.flatMap(({ series, tone }) => {
    const value =
      series.values.at(Math.max(0, Math.round(time / series.step - offsetInInterval(series.chart)))) ?? null;
    return value === null ? [] : { series, tone, value };
  });
  return values
    .sort((one, other) => other.value - one.value)
    .slice(0, NAMED_SERIES)
    .map(({ series, tone, value }) => [
      swatch(tone),
      `${series.name}: `,
      html("strong", {}, formatValue(value, series.unit)),
    ]);
}

/** @typedef {{ ticks: number[], height: (value: number) => number }} Scale */

/** @param {number[]} values @param {number} steps At most. @returns {Scale} */
function linearScale(values, steps) {
  const peak = values.reduce((one, other) => Math.max(one, other), 0) || 1;
  const step = Math.max(roundUp(peak / steps), values.every(Number.isInteger) ? 1 : 0);
  const count = Math.ceil(peak / step);
  return {
    ticks: Array.from({ length: count + 1 }, (_, index) => index * step),
    height: (value) => value / (count * step),
  };
}

/** @param {number[]} values @param {number} steps At most. @returns {Scale} */
function logScale(values, steps) {
  const powers = Float64Array.from(
    values.filter((value) => value > 0),
    Math.log10,
  ).sort();
  const low = Math.floor(powers.at(0) ?? 0);
  const decades = Math.max(1, Math.ceil(powers.at(-1) ?? 0) - low);
  const step = Math.ceil(decades / steps);
  const ticks = Array.from({ length: Math.floor(decades / step) + 1 }, (_, index) => 10 ** (low + index * step));
  return { ticks, height: (value) => Math.max(0, Math.log10(value) - low) / decades };
}

/**
 * The value axis, with the bounds of missed measures.
 * @param {Scale} scale
 * @param {string} unit
 * @param {Miss[]} misses
 * @param {Span} zoom
 */
function levels({ ticks, height }, unit, misses, zoom) {
  /** @param {number} value */
  const label = (value) => (["ms", "bytes", "bytes/s"].includes(unit) ? formatValue(value, unit) : formatNumber(value));
  /** @param {string} kind @param {number} value @param {string} text */
  const level = (kind, value, text, style = "") =>
    html("div", { class: kind, style: `bottom:${100 * height(value)}%;${style}` }, html("span", {}, text));
  const bounds = misses.flatMap((miss) => {
    const span = { from: miss.from, to: miss.until };
    return overlaps(span, zoom)
      ? boundsOf(miss).map((bound) => level("bound", bound, `bound: ${label(bound)}`, position(span, zoom)))
      : [];
  });
  return html(
    "div",
    { class: "levels" },
    ticks.map((tick) => level("level", tick, label(tick))),
    bounds,
  );
}

/** Ticks of time carry their own units. @param {string} unit */
function axisName(unit) {
  return unit === "ms" ? "time" : unit;
}

/** @param {Miss} miss */
function boundsOf({ below, above }) {
  return [below, above].flatMap((bound) => bound ?? []);
}

/**
 * The time axis of a large chart, and the moments of misses and of recovery.
 * @param {Miss[]} misses
 * @param {Span} zoom
 * @param {number} width
 */
function moments(misses, zoom, width) {
  /**
   * @param {string} what
   * @param {number} time
   * @param {number} limit Beyond so many pixels, the label is on the left.
   */
  const moment = (what, time, limit) =>
    rule(
      `moment ${what}${shareOf(time, zoom) * width > limit ? " late" : ""}`,
      time,
      zoom,
      html("span", {}, `${what} at ${Number(time.toFixed(3))} s`),
    );
  const room = Math.min(150, width / 2);
  const recovered = report.recovered_at !== null && moment("recovered", report.recovered_at, width - room);
  const marks = [...misses.map(({ at }) => moment("missed", at, room)), recovered];
  const startUp = report.start_up > 0 && band("start-up", { from: 0, to: report.start_up }, zoom, "start-up");
  return [
    html("div", { class: "levels" }, startUp, marks),
    html("div", { class: "times" }, axisTicks(zoom, width, "")),
  ];
}

/**
 * A text beside a time, on the side that has room.
 * @param {string} kind
 * @param {number} time
 * @param {Span} zoom
 * @param {string} text
 */
function flag(kind, time, zoom, text) {
  return rule(`flag ${kind}${shareOf(time, zoom) > 0.7 ? " late" : ""}`, time, zoom, html("span", {}, text));
}

/**
 * The value of the highest point, if the axis cuts it off.
 * @param {{ points: { time: number, value: number | null }[] }[]} lines
 * @param {Scale} scale
 * @param {Span} zoom
 */
function spike(lines, { height }, zoom) {
  const visible = lines.flatMap((line) => line.points).filter(({ time }) => zoom.from <= time && time <= zoom.to);
  const { time, value } = visible.reduce((one, other) => ((other.value ?? 0) > (one.value ?? 0) ? other : one), {
    time: 0,
    value: null,
  });
  return (
    value !== null &&
    height(value) > 1.001 &&
    html("div", { class: "levels" }, flag("spike", time, zoom, `▲ up to ${formatNumber(value)}/s`))
  );
}

/** A row of dots for each kind of anomaly. @param {Span} zoom */
function recordMarks(zoom) {
  return html(
    "div",
    { class: "levels record-marks" },
    report.marks.map(({ label, is_loss, times }) => {
      const visible = times.filter((time) => zoom.from <= time && time <= zoom.to);
      return (
        visible.length > 0 &&
        html(
          "div",
          { class: is_loss ? "loss" : "disturbed" },
          visible.map((time) => rule("record-dot", time, zoom)),
          flag("count", visible[0], zoom, label),
        )
      );
    }),
  );
}

/** Records that were given up or remain have no delay, so they stand below its chart. */
function unfinishedLanes() {
  return report.unfinished.map(({ name, label, is_loss, spans }) =>
    lane(
      label,
      spans.map(([from, to]) => ({
        from,
        to,
        text: name,
        tone: is_loss ? "violation" : "unknown",
        detail: `${label} in the whole trial`,
      })),
    ),
  );
}

/** @param {Series} series */
function isShown(series) {
  return series.is_detail ? state.show.includes(seriesKey(series)) : !state.hide.includes(seriesKey(series));
}

/** @param {Series} series */
function toggleSeries(series) {
  const key = seriesKey(series);
  update(series.is_detail ? { show: toggled(state.show, key) } : { hide: toggled(state.hide, key) });
}

/** @param {Series["chart"]} chart @param {string} title @returns {Track[]} */
function chartTracks(chart, title) {
  const all = report.series
    .filter((series) => series.chart === chart)
    .sort((one, other) => Number(one.is_detail) - Number(other.is_detail))
    .map((series, index) => ({ series, tone: hue(index) }));
  if (all.length === 0) return [];
  const { unit } = all[0].series;
  const shown = all.filter(({ series }) => isShown(series));
  const legend = all.slice(0, NAMED_SERIES).map(({ series, tone }) =>
    button([swatch(tone), series.name, series.meaning && ` (${series.meaning})`], () => toggleSeries(series), {
      class: "legend",
      "aria-pressed": String(isShown(series)),
    }),
  );
  const isLarge = ["throughput", "delay", "lag"].includes(chart);
  const isLogarithmic = chart === "latency" || chart === "delay";
  const misses = report.measures.flatMap(({ miss }) => (chart === "lag" && miss?.lag_of ? miss : []));
  /** @param {Span} zoom @param {number} width */
  const draw = (zoom, width) => {
    const lines = shown.map(({ series, tone }) => ({
      tone,
      end: series.axis_end ?? Infinity,
      points: visiblePoints(series, zoom),
    }));
    const values = [
      ...lines.flatMap((line) => line.points.map((point) => Math.min(point.value ?? 0, line.end))),
      ...misses.flatMap(boundsOf),
    ];
    const scale = (isLogarithmic ? logScale : linearScale)(values, isLarge ? 7 : 3);
    const element = lineChart(lines, scale.height, zoom);
    return [
      levels(scale, unit, misses, zoom),
      withTip(element, (event) => {
        const time = timeAt(event, element, zoom);
        return [note(formatTime(time)), ...valuesAt(shown, time)];
      }),
      ...(isLarge ? [...moments(misses, zoom, width), spike(lines, scale, zoom)] : []),
      chart === "throughput" && recordMarks(zoom),
    ];
  };
  const unnamed = all.length > NAMED_SERIES && `and ${all.length - NAMED_SERIES} more`;
  const [lanes, caption] =
    chart === "delay" ? [unfinishedLanes(), "the longest, by the time at which records were due"] : [[], null];
  return laneGroup(
    title,
    [{ label: isLogarithmic ? "log scale" : axisName(unit), kind: isLarge ? "chart large" : "chart", draw }, ...lanes],
    ...legend,
    unnamed,
    caption && html("span", {}, caption),
  );
}

/** The chart of a missed measure, unless the lag chart shows it. @param {Measure} measure @returns {Track[]} */
function missTracks({ what, unit, miss }) {
  if (!miss || miss.lag_of) return [];
  // Waits and latencies have no value between their points.
  const longestGap = 2 * report.series[0].step;
  const points = miss.points.flatMap(([time, value], index) =>
    index > 0 && time - miss.points[index - 1][0] > longestGap
      ? [
          { time, value: null },
          { time, value },
        ]
      : [{ time, value }],
  );
  const scale = linearScale([...miss.points.map(([, value]) => value), ...boundsOf(miss)], 7);
  /** @param {Span} zoom @param {number} width */
  const draw = (zoom, width) => [
    levels(scale, unit, [miss], zoom),
    lineChart([{ tone: hue(0), points }], scale.height, zoom),
    ...moments([miss], zoom, width),
  ];
  return laneGroup(
    "Missed measure",
    [{ label: axisName(unit), kind: "chart large", draw }],
    legendItem(hue(0), `${what} (drawn: ${miss.caption})`),
  );
}

function zoomToSelection() {
  if (state.span) update({ zoom: fitZoom(state.span) });
}

function timelineView() {
  const toSelection = button("Zoom to selection", zoomToSelection);
  const reset = button("Whole trial", () => update({ zoom: wholeTrial }));
  watch(["span", "zoom"], () => {
    toSelection.disabled = !state.span;
    reset.disabled = state.zoom === wholeTrial;
  });
  const tools = html(
    "div",
    { class: "tools" },
    button("+", () => zoomBy(0.5), { "aria-label": "Zoom in" }),
    button("−", () => zoomBy(2), { "aria-label": "Zoom out" }),
    toSelection,
    reset,
  );
  const tracks = () => [
    ...report.measures.flatMap(missTracks),
    ...CHARTS.flatMap(([chart, title]) => chartTracks(chart, title)),
    ...faultLanes(),
    ...nodeLanes(),
    ...partitionLanes(),
    ...transactionLanes(),
    ...groupLanes(),
    ...ownerLanes(),
  ];
  return section(
    "timeline",
    "Timeline",
    [note("Click to move the cursor, drag to select, Ctrl + wheel to zoom."), tools],
    plot(["hide", "show", "rows"], tracks),
    !report.timeline && report.missing.map((text) => note(text)),
  );
}
