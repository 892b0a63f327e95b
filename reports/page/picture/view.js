// The picture of the cluster at the cursor: producers, brokers in their zones, and readers.

/**
 * So that the picture fits a small window, `trial play` draws more replicas than these smaller, and without numbers.
 */
const DENSITIES = { crowded: 6, packed: 18 };

/**
 * Asks the page of `trial play`, which embeds this one, for a fault at the cursor.
 * @param {string} action
 * @param {string[]} names
 * @param {string} seconds
 */
function askForFault(action, names, seconds) {
  const targets = names.map((name) => (programNodes.has(name) ? `client ${name}` : name));
  parent.postMessage(
    { kind: "add-fault", action, targets, at: state.cursor, seconds: Number(seconds) || null },
    location.origin,
  );
}

/** The faults that the picked node or link can get. */
function faultBar() {
  const element = html("div", { class: "fault-bar", role: "group", "aria-label": "Faults" });
  const length = html(
    "select",
    { "aria-label": "For how long" },
    [2, 5, 15, 30].map((seconds) => html("option", { value: seconds }, `for ${seconds} s`)),
    html("option", { value: "" }, "until the end"),
  );
  length.value = "15";
  watch(["picked"], () => {
    const { picked } = state;
    /** @param {string} label @param {string} action */
    const offer = (label, action) =>
      button(label, () => askForFault(action, picked, length.value), { class: "primary" });
    const peers = html(
      "select",
      { "aria-label": "One link" },
      html("option", { value: "" }, "or one link…"),
      [...brokers, ...controllers]
        .map(nodeName)
        .filter((name) => name !== picked[0])
        .map((name) => html("option", {}, name)),
    );
    peers.addEventListener("change", () => update({ picked: [picked[0], peers.value] }));
    if (picked.length === 0) fill(element, note("Click a broker, a client or a link to break it at the cursor."));
    else if (picked.length === 1)
      fill(
        element,
        html("strong", {}, picked[0]),
        offer("Crash", "crash"),
        offer("Freeze", "freeze"),
        offer("Cut off", "cut"),
        length,
        peers,
      );
    else fill(element, html("strong", {}, picked.join(" ↔ ")), offer("Cut the link", "cut"), length);
    if (picked.length > 0) update({ playing: false });
    element.querySelector("button")?.focus({ preventScroll: true });
  });
  return element;
}

/** What has become of the records so far. @param {number} time */
function tallies(time) {
  const isOver = time >= report.duration;
  const past = report.tallies.filter(({ kind, at }) => countedAt(at) <= time && !(kind === "lost" && trace.picture));
  const lost = film.marks.filter((mark) => mark.kind === "lost" && mark.time <= time);
  return [...groupBy([...lost, ...past], (mark) => mark.kind)].map(([kind, marks]) => {
    // These are marked when they are sent or acknowledged, which is before their fate is known.
    const isForetold = !isOver && (kind === "skipped" || (kind === "lost" && !trace.picture));
    return badge(
      `${formatNumber(recordsOf(marks))} ${isForetold ? "will be " : ""}${kind.replaceAll("_", " ")}`,
      ["lost", "skipped"].includes(kind) ? "bad" : "warn",
    );
  });
}

function pictureLegend() {
  const asOf = html("span", { class: "as-of" });
  watch(
    ["cursor"],
    () =>
      (asOf.textContent =
        frameAt(state.cursor) < 0 ? "" : `offsets as of ${formatTime(film.frames[frameAt(state.cursor)])}`),
  );
  if (!trace.picture)
    return note("This trial was stored without offsets and traffic. Replay it with --out to see those too.");
  /** @param {string} kind @param {string} text */
  const item = (kind, text) => html("span", {}, html("i", { class: kind }), text);
  const copies = item("copied dot", "replicate");
  watch(["open", "picked"], () => (copies.hidden = !brokers.map(nodeName).some(showsCopies)));
  return html(
    "div",
    { class: "key" },
    item("produced dot", "produce"),
    recorded.some(({ what }) => what === "acknowledged") && item("acks dot", "ack"),
    copies,
    item("fetched dot", "fetch"),
    item("committed", "below the high watermark (HW)"),
    item("uncommitted", "above it"),
    partitionPositions.size > 0 && item("position", "a reader's offset"),
    asOf,
  );
}

/** The most replicas that the brokers have at once, if all partitions have their most together. */
function mostReplicas() {
  const factors = shownPartitions.map((partition) =>
    (partitionStates.get(partition) ?? []).reduce((most, { replicas }) => Math.max(most, replicas.length), 0),
  );
  return factors.reduce((sum, factor) => sum + factor, 0);
}

function pictureView() {
  if (brokers.length === 0) return null;
  const [writers, readers] = [false, true].map((reads) => teams.filter((team) => team.reads === reads).map(teamCard));
  const [ofControllers, ofBrokers] = [controllers.map(controllerCard), brokers.map(brokerCard)];
  const byZone = [...groupBy([...ofBrokers.keys()], (index) => zones.get(brokers[index]))].map(([zone, indices]) =>
    html(
      "div",
      { class: zone === undefined ? "stack" : "stack zone" },
      zone !== undefined && html("h3", {}, `zone ${zone}`),
      indices.map((index) => ofBrokers[index].element),
    ),
  );
  /** @param {Card[]} cards */
  const elements = (cards) => cards.map((card) => card.element);
  /** @param {string} title @param {(Child | Child[])[]} children */
  const column = (title, ...children) => html("div", { class: "stack" }, html("h3", {}, title), ...children);
  const stage = html(
    "div",
    { class: `stage${report.is_playable ? " playable" : ""}` },
    column(writers.length > 0 ? "Producers" : "", elements(writers)),
    column("Brokers", ofControllers.length > 0 && html("div", { class: "quorum" }, elements(ofControllers)), byZone),
    column(readers.length > 0 ? "Consumers" : "", elements(readers)),
  );
  const replicas = mostReplicas();
  for (const [density, most] of Object.entries(DENSITIES)) stage.classList.toggle(density, replicas > most);
  const links = linkLayer(stage);
  stage.append(links.element);
  const [clock, told, counts] = [
    html("strong", { class: "time" }),
    html("span", { class: "told", role: "status" }),
    html("span", { class: "totals" }),
  ];
  const draw = () => {
    const time = state.cursor;
    const cuts = cutsAt(time);
    const scene = {
      time,
      frame: frameAt(time),
      partitions: partitionsAt(time),
      controller: activeControllerAt(time),
      cuts,
      peers: cutPeers(cuts),
    };
    for (const card of [...writers, ...ofControllers, ...ofBrokers, ...readers]) card.draw(scene);
    clock.textContent = formatTime(time, state.playing ? 1 : 3);
    told.setAttribute("aria-live", state.playing ? "off" : "polite");
    told.textContent = narrate(time);
    fill(counts, tallies(time));
    stage.classList.toggle("playing", state.playing);
    if (stage.isConnected) links.draw(scene);
  };
  watch(["cursor", "open", "picked", "playing"], draw);
  onWidth(stage, draw);
  return section(
    "picture",
    "Picture",
    [report.is_playable && faultBar(), playerTools()],
    !report.is_playable && scrubber(),
    html("p", { class: "narration" }, clock, told, counts),
    stage,
    pictureLegend(),
  );
}
