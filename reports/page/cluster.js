// The cluster at the cursor: nodes, partitions and groups.

/** @param {NodeIndex} node @param {number} time */
function nodeStatus(node, time) {
  const outage = outageAt(node, time);
  const isFenced = latest(fencingStates.get(node), time)?.is_fenced;
  return [
    outage ? badge(outage.state, outage.state === "down" ? "bad" : "warn") : badge("up", "good"),
    " ",
    isFenced && badge("fenced", "warn"),
  ];
}

/** @param {number} time */
function nodeTable(time) {
  const nodes = [...trace.nodes.keys()].filter((node) => trace.nodes[node].role !== "client" || outageAt(node, time));
  return table(
    ["Node", "State", "Metadata quorum"],
    nodes.map((node) => {
      const quorum = latest(quorumStates.get(node), time);
      const role =
        quorum &&
        isRemembered(quorum, time) &&
        html(quorum.role === "Leader" ? "strong" : "span", {}, `${quorum.role}, epoch ${quorum.epoch}`);
      return [nodeName(node), nodeStatus(node, time), role];
    }),
  );
}

/**
 * Replicas that act as leader although the controller has decided otherwise.
 * @param {PartitionState} partition
 * @param {number} time
 */
function staleLeaders({ partition, replicas, leader, epoch }, time) {
  return replicas.flatMap((node) => {
    const role = roleAt(node, partition, time);
    const isStale = role?.role === "leader" && node !== leader && role.epoch < epoch;
    return isStale ? html("div", {}, badge(`${nodeName(node)} still leads in epoch ${role.epoch}`, "warn")) : [];
  });
}

/** @param {number} time */
function partitionTable(time) {
  const partitions = rankedPartitions.flatMap((partition) => latest(partitionStates.get(partition), time) ?? []);
  const rows = partitions.slice(0, state.rows).map((current) => {
    const { partition, leader, epoch, isr, replicas, elr } = current;
    const inSync = isr.length < replicas.length ? badge(brokerIds(isr) || "empty", "warn") : brokerIds(isr);
    return [
      trace.partitions[partition],
      [nodeName(leader) || badge("none", "bad"), ...staleLeaders(current, time)],
      String(epoch),
      inSync,
      brokerIds(replicas),
      brokerIds(elr),
    ];
  });
  if (rows.length === 0) return note("No partition exists yet.");
  return [
    table(["Partition", "Leader", "Epoch", "ISR", "Replicas", "ELR"], rows),
    moreRows(partitions.length, "partition"),
  ];
}

/** @param {GroupState} group */
function groupTable({ group, state: phase, epoch, coordinator, members }) {
  const rows = members
    .slice(0, state.rows)
    .map(({ name, partitions }) => [
      name,
      partitions.map((partition) => trace.partitions[partition]).join(", ") || "nothing",
    ]);
  return html(
    "div",
    {},
    html(
      "h3",
      {},
      `Group ${group} `,
      badge(phase, phase === "Stable" ? "good" : "warn"),
      ` epoch ${epoch}, coordinator ${nodeName(coordinator)}`,
    ),
    rows.length > 0 && table(["Member", "Assigned"], rows),
    moreRows(members.length, "member"),
  );
}

/** The cursor's time, for the heading of a view that follows it. */
function cursorNote() {
  const element = note();
  watch(["cursor"], () => (element.textContent = `at ${formatTime(state.cursor)}`));
  return element;
}

function clusterView() {
  if (!report.timeline) return null;
  const body = html("div", { class: "columns" });
  watch(["cursor", "rows"], () => {
    const time = state.cursor;
    const faults = report.faults.filter((fault) => holdsAt(fault, time) || fault.from === time);
    const groups = [...groupStates.values()].flatMap((changes) => latest(changes, time) ?? []);
    fill(
      body,
      html(
        "div",
        {},
        nodeTable(time),
        faults.map((fault) => html("p", {}, badge("fault", "warn"), ` ${fault.text}, since `, timeLink(fault.from))),
        groups.slice(0, state.rows).map(groupTable),
        moreRows(groups.length, "group"),
      ),
      html("div", {}, partitionTable(time)),
    );
  });
  return section("cluster", "Cluster", [cursorNote()], body);
}
