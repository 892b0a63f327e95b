// The replicas' logs side by side, around the finding's offset, as they were at the cursor.

/** How many rows are shown on either side of the offset. */
const LOG_CONTEXT = 40;

/** @typedef {{ first: number, last: number }} Offsets */

/**
 * Ranges of offsets in which no batch of any replica begins or ends.
 * @param {PartitionLogs} logs
 * @returns {Offsets[]}
 */
function offsetRanges({ replicas, offset }) {
  const cuts = replicas.flatMap((replica) => replica.batches.flatMap((batch) => [batch.first, batch.last + 1]));
  const starts = [...new Set([...cuts, offset, offset + 1])].sort((one, other) => one - other);
  const index = starts.indexOf(offset);
  const near = starts.slice(Math.max(0, index - LOG_CONTEXT), index + LOG_CONTEXT + 2);
  return near.slice(1).map((next, row) => ({ first: near[row], last: next - 1 }));
}

/** @param {ReplicaLog} replica @param {number} time */
function logEnds({ ends }, time) {
  const index = partitionPoint(ends.time, (changed) => changed <= time) - 1;
  if (index < 0) return [];
  return Object.entries({
    start: ends.start[index],
    "high watermark": ends.high_watermark[index],
    flushed: ends.flushed[index],
    end: ends.end[index],
  });
}

/**
 * The last batch that a replica had appended at an offset by `time`.
 * @param {ReplicaLog} replica
 * @param {number} offset
 * @param {number} time
 */
function batchAt({ batches }, offset, time) {
  const batch = batches
    .filter(({ first, last, appended }) => first <= offset && offset <= last && appended <= time)
    .sort((one, other) => one.appended - other.appended)
    .at(-1);
  return batch && { ...batch, isGone: batch.removed !== null && batch.removed <= time };
}

/** @param {ReturnType<typeof batchAt>} batch @param {string[]} ends The ends of the log that follow this cell. */
function logCell(batch, ends) {
  const content =
    batch &&
    withTip(
      html(
        "div",
        { class: `batch ${batch.isGone ? "gone" : hue(batch.epoch)}` },
        html("span", {}, batch.label),
        html("span", { class: "note" }, batch.isGone ? batch.cause : `epoch ${batch.epoch}`),
      ),
      () => [
        html("strong", {}, batch.label),
        `offsets ${batch.first} to ${batch.last}, leader epoch ${batch.epoch}`,
        `appended at ${formatTime(batch.appended)}`,
        batch.removed !== null && `${batch.cause} at ${formatTime(batch.removed)}`,
      ],
    );
  return html("td", {}, content, ends.length > 0 && html("div", { class: "ends" }, `↑ ${ends.join(", ")}`));
}

/** @param {PartitionLogs} logs @param {number} time */
function logTable(logs, time) {
  const ends = logs.replicas.map((replica) => logEnds(replica, time));
  const heads = logs.replicas.map(({ node }, column) => {
    const role = roleAt(node, logs.partition, time);
    const outage = outageAt(node, time);
    return html(
      "th",
      { scope: "col" },
      html("strong", {}, nodeName(node)),
      " ",
      outage && badge(outage.state, "bad"),
      " ",
      role && badge(`${role.role}, epoch ${role.epoch}`, role.role === "leader" ? "allowed" : "plain"),
      html("div", {}, ends[column].map(([name, offset]) => `${name} ${offset}`).join(" · ") || "no log yet"),
    );
  });
  const rows = offsetRanges(logs).map(({ first, last }) => {
    const batches = logs.replicas.map((replica) => batchAt(replica, first, time));
    const isEmpty = batches.every((batch) => !batch);
    if (isEmpty && first !== logs.offset) return null;
    const contents = new Set(
      batches.flatMap((batch) => (batch && !batch.isGone ? `${batch.epoch} ${batch.label}` : [])),
    );
    const cells = batches.map((batch, column) =>
      logCell(
        batch,
        ends[column]
          .filter(([name, offset]) => name !== "start" && first < offset && offset <= last + 1)
          .map(([name]) => name),
      ),
    );
    const offsets = html(
      "th",
      { scope: "row" },
      first === last ? String(first) : `${first}–${last}`,
      " ",
      contents.size > 1 && badge("differ", "bad"),
    );
    return html(
      "tr",
      { class: first === logs.offset ? "named" : undefined },
      offsets,
      isEmpty ? html("td", { colspan: cells.length }, "No replica has this offset at the cursor.") : cells,
    );
  });
  return html(
    "table",
    { style: `min-width:${130 + 190 * heads.length}px` },
    html("thead", {}, html("tr", {}, html("th", { scope: "col" }, "Offset"), heads)),
    html("tbody", {}, rows),
  );
}

/** Scrolls a box so that a child is in its middle. @param {HTMLElement} box @param {Element | null} child */
function centre(box, child) {
  if (child)
    box.scrollTop += child.getBoundingClientRect().top - box.getBoundingClientRect().top - box.clientHeight / 2;
}

function logsView() {
  if (trace.logs.length === 0) return null;
  const selected = () => trace.logs[report.findings.at(state.finding)?.log ?? 0];
  const [subject, box] = [note(), html("div", { class: "scrolls box", tabindex: 0 })];
  const showOffset = () => centre(box, box.querySelector(".named"));
  watch(["cursor", "finding"], () => {
    fill(box, logTable(selected(), state.cursor));
    subject.textContent = `${trace.partitions[selected().partition]} around offset ${selected().offset}`;
    showOffset();
  });
  onWidth(box, showOffset);
  return section("logs", "Logs", [subject, cursorNote()], box);
}
