// The timeline: charts of the trial's series over the lanes.

/** @type {[Series["chart"], string][]} */
const CHARTS = [["throughput", "Throughput"], ["lag", "Lag"], ["unstable", "Beyond the LSO"], ["latency", "Latency"], ["disk", "Disk"],
  ["received", "Bytes in"], ["sent", "Bytes out"], ["zones", "Across zones"],
  ["moving", "Being reassigned"], ["uncopied", "Left to copy"], ["throttle", "Throttle time"],
  ["inflight", "In flight"], ["redelivered", "Redeliveries"], ["dead", "Dead letters"]];

/** How many series a legend or a tooltip names. */
const NAMED_SERIES = 9;

/** @param {Series} series */
function seriesKey(series) {
  return `${series.chart} ${series.name}`;
}

/** The points in `zoom`, and one on either side. @param {Series} series @param {Span} zoom */
function visiblePoints({ step, values }, zoom) {
  const first = Math.max(0, Math.floor(zoom.from / step - 0.5));
  return values.slice(first, Math.ceil(zoom.to / step + 0.5)).map((value, index) => ({ time: (first + index + 0.5) * step, value }));
}

/** @param {{ series: Series, tone: string }[]} lines @param {number} time */
function valuesAt(lines, time) {
  const values = lines.flatMap(({ series, tone }) => {
    const value = series.values.at(Math.floor(time / series.step)) ?? null;
    return value === null ? [] : { series, tone, value };
  });
  return values.sort((one, other) => other.value - one.value).slice(0, NAMED_SERIES)
    .map(({ series, tone, value }) => [swatch(tone), `${series.name}: `, html("strong", {}, formatValue(value, series.unit))]);
}

/** A linear scale, unless a spike would flatten everything else. @param {number[]} values */
function chartScale(values) {
  const sorted = Float64Array.from(values.filter((value) => value > 0)).sort();
  const [ceiling, median] = [sorted.at(-1) ?? 1, sorted.at(sorted.length / 2) ?? 1];
  const isLogarithmic = ceiling > 10 * median;
  const curve = (/** @type {number} */ value) => (isLogarithmic ? Math.log1p((4 * value) / median) : value);
  return { ceiling, isLogarithmic, height: (/** @type {number} */ value) => curve(value) / curve(ceiling) };
}

/** @param {Series["chart"]} chart @param {string} title @returns {Track[]} */
function chartTracks(chart, title) {
  const all = report.series.filter((series) => series.chart === chart).map((series, index) => ({ series, tone: hue(index) }));
  if (all.length === 0) return [];
  const shown = all.filter(({ series }) => !state.hide.includes(seriesKey(series)));
  const legend = all.slice(0, NAMED_SERIES).map(({ series, tone }) =>
    button([swatch(tone), series.name], () => update({ hide: toggled(state.hide, seriesKey(series)) }),
      { class: "legend", "aria-pressed": String(!state.hide.includes(seriesKey(series))) }));
  const scale = html("div", { class: "scale" });
  /** @param {Span} zoom */
  const draw = (zoom) => {
    const lines = shown.map(({ series, tone }) => ({ tone, points: visiblePoints(series, zoom) }));
    const { ceiling, isLogarithmic, height } = chartScale(lines.flatMap((line) => line.points.map((point) => point.value ?? 0)));
    fill(scale, html("span", {}, formatValue(ceiling, all[0].series.unit)), isLogarithmic && html("em", {}, "log scale"), html("span", {}, "0"));
    const element = lineChart(lines, height, zoom);
    return [withTip(element, (event) => {
      const time = timeAt(event, element, zoom);
      return [note(formatTime(time)), ...valuesAt(shown, time)];
    })];
  };
  const unnamed = all.length > NAMED_SERIES && `and ${all.length - NAMED_SERIES} more`;
  return laneGroup(title, [{ label: scale, kind: "chart", draw }], ...legend, unnamed);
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
  const tools = html("div", { class: "tools" }, button("+", () => zoomBy(0.5), { "aria-label": "Zoom in" }),
    button("−", () => zoomBy(2), { "aria-label": "Zoom out" }), toSelection, reset);
  const tracks = () => [...CHARTS.flatMap(([chart, title]) => chartTracks(chart, title)),
    ...faultLanes(), ...nodeLanes(), ...partitionLanes(), ...transactionLanes(), ...groupLanes(), ...ownerLanes()];
  return section("timeline", "Timeline", [note("Click to move the cursor, drag to select, Ctrl + wheel to zoom."), tools],
    plot(["hide", "rows"], tracks), !report.timeline && report.missing.map((text) => note(text)));
}
