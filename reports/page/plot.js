// Tracks over a shared time axis, with the cursor and the selection, and the pointer's gestures on them.

/**
 * A labelled row. `draw` returns what is visible of it, positioned in percent of `zoom`.
 * @typedef {{ label: Child | Child[], kind: "chart" | "chart large" | "lane" | "caption", draw: (zoom: Span, width:
 *   number) => Child[] }} Track
 */

/** Things that are closer than this share of the axis are drawn as one. */
const RESOLUTION = 1 / 500;

/** The event that a click on an element selects. @type {WeakMap<EventTarget, EventIndex>} */
const markedEvents = new WeakMap();

/** @param {number} time @param {Span} zoom */
function shareOf(time, zoom) {
  return (time - zoom.from) / (zoom.to - zoom.from);
}

/** The style that puts an element on the axis. @param {Span} span @param {Span} zoom */
function position(span, zoom) {
  const [left, right] = [span.from, span.to].map((time) => 100 * clamp(shareOf(time, zoom), 0, 1));
  return `left:${left.toFixed(3)}%;width:${(right - left).toFixed(3)}%`;
}

/** @param {string} kind @param {Span | null} span @param {Span} zoom @param {Child[]} children */
function band(kind, span, zoom, ...children) {
  return span && overlaps(span, zoom) && html("div", { class: kind, style: position(span, zoom) }, children);
}

/** @param {string} kind @param {number} time @param {Span} zoom @param {Child[]} children */
function rule(kind, time, zoom, ...children) {
  return band(kind, { from: time, to: time }, zoom, ...children);
}

/**
 * The time under the pointer, with no more digits than a pixel has.
 * @param {MouseEvent} event
 * @param {Element} area
 * @param {Span} zoom
 */
function timeAt(event, area, zoom) {
  const { left, width } = area.getBoundingClientRect();
  const perPixel = (zoom.to - zoom.from) / width;
  const time = zoom.from + clamp(event.clientX - left, 0, width) * perPixel;
  return Math.min(Number(time.toFixed(clamp(Math.ceil(-Math.log10(perPixel)), 0, 9))), wholeTrial.to);
}

/** @param {Span} zoom @param {number} width In pixels. */
function axisTicks(zoom, width, kind = "tick") {
  const step = roundUp(((zoom.to - zoom.from) * 80) / Math.max(width, 160));
  const digits = Math.max(0, -Math.floor(Math.log10(step)));
  const first = Math.ceil(zoom.from / step);
  return Array.from({ length: Math.floor(zoom.to / step) - first + 1 }, (_, index) => (first + index) * step).map(
    (time) => rule(kind, time, zoom, shareOf(time, zoom) < 1 - 50 / width && formatTime(time, digits)),
  );
}

/** The witness, the selection and the cursor. @param {Span} zoom */
function markers(zoom) {
  const finding = report.findings.at(state.finding);
  return [
    band("selection", state.span, zoom),
    finding && rule(`witness ${finding.ruling}`, finding.time, zoom),
    rule("cursor", state.cursor, zoom),
  ];
}

/**
 * A click moves the cursor, a drag selects, a drag with Shift pans, and the wheel zooms with Ctrl.
 * @param {HTMLElement} surface
 * @param {HTMLElement} area The part of it that the axis spans.
 */
function addGestures(surface, area) {
  /** @type {{ x: number, time: number, event: EventIndex | undefined, hasMoved: boolean } | null} */
  let press = null;
  surface.addEventListener("pointerdown", (event) => {
    const { target, clientX } = event;
    if (event.button !== 0 || !(target instanceof Element) || !target.closest(".area") || target.closest("button"))
      return;
    press = { x: clientX, time: timeAt(event, area, state.zoom), event: markedEvents.get(target), hasMoved: false };
    surface.setPointerCapture(event.pointerId);
  });
  surface.addEventListener("pointermove", (event) => {
    if (!press || (!press.hasMoved && Math.abs(event.clientX - press.x) < 4)) return;
    if (event.shiftKey) panBy((press.x - event.clientX) / area.clientWidth);
    else selectSpan(press.time, timeAt(event, area, state.zoom));
    press = { ...press, x: event.clientX, hasMoved: true };
  });
  surface.addEventListener("pointerup", () => {
    if (!press || press.hasMoved) return;
    if (press.event === undefined) moveCursor(press.time);
    else selectEvent(press.event);
  });
  surface.addEventListener("lostpointercapture", () => (press = null));
  surface.addEventListener(
    "wheel",
    (event) => {
      if (event.ctrlKey || event.metaKey)
        zoomBy(Math.exp(clamp(event.deltaY, -40, 40) / 100), timeAt(event, area, state.zoom));
      else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY))
        panBy((event.deltaX || event.deltaY) / area.clientWidth);
      else return;
      event.preventDefault();
    },
    { passive: false },
  );
}

/** @param {(keyof State)[]} keys What the tracks depend on. @param {() => Track[]} makeTracks */
function plot(keys, makeTracks) {
  const [grid, overlay] = [html("div", { class: "layer" }), html("div", { class: "layer overlay" })];
  const rows = html("div", { class: "tracks" });
  const surface = html("div", { class: "plot" }, grid, html("div", { class: "area axis" }), rows, overlay);
  /** @type {{ track: Track, area: HTMLElement }[]} */
  let tracks = [];
  const draw = () => {
    const width = grid.clientWidth;
    fill(grid, axisTicks(state.zoom, width));
    for (const { track, area } of tracks) fill(area, track.draw(state.zoom, width));
  };
  watch(keys, () => {
    tracks = makeTracks().map((track) => ({ track, area: html("div", { class: "area" }) }));
    fill(
      rows,
      tracks.map(({ track, area }) =>
        html("div", { class: `track ${track.kind}` }, html("div", { class: "label" }, track.label), area),
      ),
    );
    draw();
  });
  watch(["zoom"], draw);
  watch(["zoom", "span", "cursor", "finding"], () => fill(overlay, markers(state.zoom)));
  onWidth(grid, draw);
  addGestures(surface, grid);
  return surface;
}

/**
 * Lines over the faults' shading. A null interrupts a line.
 * @param {{ tone: string, points: { time: number, value: number | null }[] }[]} lines
 * @param {(value: number) => number} height From 0 to 1.
 * @param {Span} zoom
 */
function lineChart(lines, height, zoom) {
  const paths = lines.map(({ tone, points }) => {
    const steps = points.map(({ time, value }, index) => {
      if (value === null) return "";
      const point = `${(1000 * shareOf(time, zoom)).toFixed(1)} ${(100 - 100 * height(value)).toFixed(1)}`;
      const [isFirst, isLast] = [index - 1, index + 1].map((other) => (points[other]?.value ?? null) === null);
      return isFirst ? `M${point}${isLast ? "m-3 0h6" : ""}` : `L${point}`;
    });
    return svg("path", { class: tone, d: steps.join("") });
  });
  const shading = report.faults.map((fault) => band("shade", fault, zoom));
  return html(
    "div",
    { class: "lines" },
    shading,
    svg("svg", { viewBox: "0 -3 1000 106", preserveAspectRatio: "none" }, paths),
  );
}

/** The class of one of the colours that tell subjects apart. @param {number} index */
function hue(index) {
  return `hue${Math.abs(index) % 8}`;
}

/** @param {string} tone */
function swatch(tone) {
  return html("span", { class: `swatch ${tone}` });
}
