// The lines between the cards. A line has dots only while records travel along it.

/**
 * `acks` counts the batches whose acks came back along it.
 * @typedef {{ from: string, to: string, kind: string, records: number, rate: number, acks: number, isCut: boolean }}
 *   Line
 */

/** With more lines between clients and brokers than this, a team has one to each broker. */
const MOST_LINES = 40;

/**
 * The lines between many brokers would hide all others, so only those of a chosen broker are drawn.
 * @param {string} name
 */
function showsCopies(name) {
  return brokers.length <= FEW.brokers || state.open.includes(name) || state.picked.includes(name);
}

/** The flows and the cuts, by the cards that they connect. @param {Scene} scene */
function linesOf({ time, frame, cuts, peers }) {
  const isStopped = (/** @type {string} */ name) => programOutageAt(name, time) !== undefined;
  const isServer = (/** @type {string} */ name) => !programNodes.has(name);
  // A frame can be older than the cursor, and what has stopped since sends and receives nothing.
  const flows = flowsIn(frame).filter(({ from, to }) => !isStopped(from) && !isStopped(to));
  const isDense = brokers.length * teams.reduce((sum, team) => sum + team.programs.length, 0) > MOST_LINES;
  /** @param {string} name */
  const anchorOf = (name) => (isDense && anchors.get(name)?.closest(".card")) || anchors.get(name);
  /** @type {Map<string, Line & { ends: Element[] }>} */
  const lines = new Map();
  /** @param {string} from @param {string} to */
  const lineOf = (from, to) => {
    const [start, end] = [anchorOf(from), anchorOf(to)];
    if (!start || !end || start === end) return undefined;
    const key = [start, end]
      .map((anchor) => anchor.getAttribute("data-node") ?? anchor.getAttribute("data-team"))
      .join("\n");
    const kind = !isServer(from) ? "produced" : isServer(to) ? "copied" : "fetched";
    return (
      lines.get(key) ??
      lines.set(key, { from, to, kind, records: 0, rate: 0, acks: 0, isCut: false, ends: [start, end] }).get(key)
    );
  };
  const isCut = new Set(cuts.map((link) => link.join("\n")));
  for (const { kind, from, to, records, rate } of flows) {
    if (isCut.has(`${from}\n${to}`) || (kind === "copied" && !showsCopies(from) && !showsCopies(to))) continue;
    if (kind === "acknowledged") {
      const line = !isCut.has(`${to}\n${from}`) && lineOf(to, from);
      if (line) line.acks += records;
    } else {
      const line = lineOf(from, to);
      if (line) Object.assign(line, { records: line.records + records, rate: line.rate + rate });
    }
  }
  // A link that is cut in both directions is drawn once. Only badges tell of cuts whose lines would hide the cards.
  const hasLines = (/** @type {string} */ name) =>
    (peers.get(name)?.length ?? 0) <= FEW.cuts &&
    !anchors.get(name)?.closest(".quorum") &&
    (isServer(name) || !isStopped(name));
  for (const [from, to] of cuts.filter((link) => link.every(hasLines))) {
    const line = !(isCut.has(`${to}\n${from}`) && to < from) && lineOf(from, to);
    if (line && line.records === 0) line.isCut = true;
  }
  return lines;
}

/**
 * A line ends at the edge of a card, at the height of its anchor. That of a whole team ends at the team's title, since
 * the middle of the card is beside one of its members.
 * @param {Element} anchor
 */
function boxOf(anchor) {
  const row = anchor.matches("[data-team], .member") ? anchor.querySelector(".title") : null;
  const [own, card] = [row ?? anchor, anchor.closest(".card") ?? anchor].map((element) =>
    element.getBoundingClientRect(),
  );
  return new DOMRect(card.x, own.y, card.width, own.height);
}

/**
 * A curve between two cards, and its middle.
 * @param {DOMRect} start
 * @param {DOMRect} end
 * @param {string} kind
 * @param {DOMRect} stage
 */
function curve(start, end, kind, stage) {
  const isBeside = start.right < end.left || end.right < start.left;
  const isRightward = start.left < end.left;
  // Within a column, lines bulge out: producers' to the left, and the others' to the right.
  const side = kind === "produced" ? "left" : "right";
  const [x1, x2] = (
    isBeside ? [isRightward ? start.right : start.left, isRightward ? end.left : end.right] : [start[side], end[side]]
  ).map((x) => x - stage.left);
  const direction = Math.sign(end.top - start.top);
  /** @param {DOMRect} box @param {number} shift */
  const height = (box, shift) => box.top + box.height / 2 + (shift * Math.min(box.height, 60)) / 3 - stage.top;
  const shift = kind === "copied" ? direction : kind === "produced" && isBeside && !isRightward ? 0.6 : 0;
  const [y1, y2] = [height(start, shift), height(end, kind === "copied" ? -shift : shift)];
  const room = side === "left" ? Math.min(x1, x2) : stage.width - Math.max(x1, x2);
  const bulge = (side === "left" ? -1 : 1) * Math.min(1.25 * room, 16 + Math.abs(y2 - y1) / 6, 56);
  const [c1, c2] = isBeside ? [(x1 + x2) / 2, (x1 + x2) / 2] : [x1 + bulge, x2 + bulge];
  return {
    d: `M${x1} ${y1}C${c1} ${y1} ${c2} ${y2} ${x2} ${y2}`,
    middle: [(x1 + x2 + 3 * (c1 + c2)) / 8, (y1 + y2) / 2],
  };
}

/** @param {SVGElement} path @param {number} count */
function setDots(path, count) {
  path.classList.toggle("empty", count === 0);
  path.style.setProperty("--gap", String(120 / Math.max(count, 1)));
}

/**
 * The layer over the cards. Its lines stay in the document, so that their dots move smoothly.
 * @param {HTMLElement} stage
 */
function linkLayer(stage) {
  const element = svg("svg", { class: "wires", "aria-hidden": "true" });
  /** @type {Map<string, { group: SVGElement, paths: SVGElement[], cross: SVGElement, line: Line }>} */
  const drawn = new Map();
  /** @param {Line} line */
  const create = (line) => {
    const paths = ["reach", "wire", "dots", "dots acks"].map((kind) => svg("path", { class: kind, pathLength: 120 }));
    const cross = svg("text", {}, "✕");
    const wire = { group: element.appendChild(svg("g", {}, paths, cross)), paths, cross, line };
    if (report.is_playable)
      wire.group.addEventListener("click", () => update({ picked: [wire.line.from, wire.line.to] }));
    withTip(wire.group, () => {
      const { rate, acks, isCut } = wire.line;
      const flow = `${formatNumber(rate)} records/s${acks > 0 ? `, and ${formatCount(acks, "ack")} back` : ""}`;
      return [`${wire.group.dataset.link?.replace("\n", " → ")}: ${isCut ? "cut" : flow}`];
    });
    return wire;
  };
  /** @param {Scene} scene */
  const draw = (scene) => {
    const lines = linesOf(scene);
    const box = stage.getBoundingClientRect();
    const curves = [...lines.values()].map(({ ends, kind }) => curve(boxOf(ends[0]), boxOf(ends[1]), kind, box));
    for (const [key, { group }] of drawn) {
      if (!lines.has(key) && drawn.delete(key)) group.remove();
    }
    [...lines].forEach(([key, line], index) => {
      const wire = drawn.get(key) ?? create(line);
      const { d, middle } = curves[index];
      const dots = Math.min(line.records, clamp(Math.round(Math.log(line.rate) / Math.log(5)), 1, 5));
      drawn.set(key, Object.assign(wire, { line }));
      wire.group.setAttribute("class", line.isCut ? "severed" : line.kind);
      wire.group.dataset.link = key;
      for (const path of wire.paths) path.setAttribute("d", d);
      setDots(wire.paths[2], dots);
      setDots(wire.paths[3], Math.min(line.acks, 2));
      build(wire.cross, { x: middle[0], y: middle[1] }, [line.isCut && "✕"]);
    });
  };
  return { element, draw };
}
