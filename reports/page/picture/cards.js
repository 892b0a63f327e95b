// The cards of brokers and clients. Each keeps its buttons while time passes, so that they can be clicked and focused.

/** @typedef {{ element: HTMLElement, draw: (scene: Scene) => void }} Card */
/**
 * @typedef {{ time: number, frame: number, partitions: PartitionState[], controller: NodeIndex | null,
 *   cuts: string[][], peers: Map<string, string[]> }} Scene
 */

/**
 * Beyond so many brokers, replicas on one broker, or programs in a team, a card is a summary until it is opened. Many
 * cuts get no lines.
 */
const FEW = { brokers: 6, replicas: 12, programs: 8, cuts: 3 };
/** An open card lists at most so many replicas or programs. */
const MANY = 200;

/** Where the links of each server and program end. @type {Map<string, HTMLElement>} */
const anchors = new Map();

/** The name of a node, which offers faults under `trial play`. @param {string} name */
function nodeLabel(name) {
  if (!report.is_playable) return html("strong", {}, name);
  const element = button(name, () => update({ picked: [name] }), { class: "pick", title: "Crash, freeze or cut it" });
  watch(["picked"], () => element.setAttribute("aria-pressed", String(state.picked.includes(name))));
  return element;
}

/** @param {string} name */
function detailsButton(name) {
  const element = button("", () => update({ open: toggled(state.open, name) }), {
    class: "opener",
    "aria-label": `Details of ${name}`,
  });
  watch(["open"], () => element.setAttribute("aria-expanded", String(state.open.includes(name))));
  return element;
}

/** A click anywhere on a summary opens it. @param {HTMLElement} card @param {string} name */
function openOnClick(card, name) {
  card.addEventListener("pointerup", ({ target }) => {
    if (target instanceof Element && !target.closest("button") && !state.open.includes(name))
      update({ open: toggled(state.open, name) });
  });
}

/** @param {string} name @param {Scene} scene */
function troubles(name, { time, peers }) {
  const outage = programOutageAt(name, time);
  const own = peers.get(name) ?? [];
  // A node that is cut off from many others has the badge, and not each of those.
  const isAffected = own.some((peer) => (peers.get(peer)?.length ?? 0) <= own.length);
  const cut = isAffected && badge(own.length > 1 ? `${own.length} links cut` : "link cut", "bad");
  if (cut) cut.title = someOf(own, 12);
  return [outage && (outage.state === "down" ? badge("down", "bad") : badge("frozen", "warn")), cut];
}

/** @param {NodeIndex} node @param {Scene} scene */
function serverBadges(node, scene) {
  const fencing = latest(fencingStates.get(node), scene.time);
  const isAbsent = trace.nodes[node].role === "broker" && !fencing && trace.fencing.length > 0;
  return [
    ...troubles(nodeName(node), scene),
    isAbsent && badge("not registered"),
    fencing?.is_fenced && badge("fenced", "warn"),
    scene.controller === node && badge(controllers.includes(node) ? "active" : "controller", "allowed"),
  ];
}

/** @param {NodeIndex} node @returns {Card} */
function controllerCard(node) {
  const badges = html("span");
  const element = html(
    "div",
    { class: "card small", "data-node": nodeName(node) },
    html("div", { class: "title" }, nodeLabel(nodeName(node)), badges),
  );
  anchors.set(nodeName(node), element);
  return {
    element,
    draw: (scene) => {
      element.classList.toggle("stopped", outageAt(node, scene.time) !== undefined);
      fill(badges, serverBadges(node, scene));
    },
  };
}

/** @param {NodeIndex} node @returns {Card} */
function brokerCard(node) {
  const name = nodeName(node);
  const mostReplicas = shownPartitions.filter((partition) =>
    partitionStates.get(partition)?.some(({ replicas }) => replicas.includes(node)),
  ).length;
  const isSmall =
    brokers.length <= FEW.brokers && mostReplicas <= FEW.replicas && shownPartitions.length <= FEW.replicas;
  const [badges, summary, body] = [
    html("span"),
    html("span", { class: "summary" }),
    html("div", { class: "replicas" }),
  ];
  const title = html("div", { class: "title" }, !isSmall && detailsButton(name), nodeLabel(name), badges, summary);
  const element = html("div", { class: "card", "data-node": name }, title, body);
  anchors.set(name, element);
  if (!isSmall) openOnClick(element, name);
  return {
    element,
    draw: (scene) => {
      const own = scene.partitions.filter(({ replicas }) => replicas.includes(node));
      const isShown = isSmall || state.open.includes(name);
      element.classList.toggle("stopped", outageAt(node, scene.time) !== undefined);
      element.classList.toggle("small", !isShown);
      fill(badges, serverBadges(node, scene));
      fill(summary, !isShown && replicaSummary(node, own, scene));
      fill(
        body,
        isShown && own.slice(0, MANY).map((partition) => replicaCell(node, partition, scene)),
        isShown && own.length > MANY && note(`and ${own.length - MANY} more`),
      );
    },
  };
}

/** @param {NodeIndex} node @param {PartitionState[]} own @param {Scene} scene */
function replicaSummary(node, own, { time }) {
  const led = own.filter(({ leader }) => leader === node);
  const behind = own.filter(({ isr }) => !isr.includes(node)).length;
  const lost = recordsOf(
    led.flatMap(({ partition }) => marksBy(partition, time)).filter((mark) => mark.kind === "lost"),
  );
  const squares =
    own.length <= 24 &&
    own.map(({ leader, isr }) =>
      html("i", { class: leader === node ? "leads" : isr.includes(node) ? "follows" : "behind" }),
    );
  return [
    lost > 0 && badge(`${formatNumber(lost)} lost`, "bad"),
    behind > 0 && badge(`${behind} out of sync`, "warn"),
    squares && html("span", { class: "squares" }, squares),
    own.length > 0 ? `leads ${led.length} of ${own.length}` : "no replicas",
  ];
}

/** @param {NodeIndex} node @param {PartitionState} current @param {Scene} scene */
function replicaCell(node, { partition, leader, isr, epoch }, { time, frame }) {
  const believed = roleAt(node, partition, time);
  const isStale = believed?.role === "leader" && node !== leader && believed.epoch < epoch;
  const role =
    node === leader
      ? "leader"
      : isStale
        ? "stale leader"
        : leader === null
          ? "no leader"
          : isr.includes(node)
            ? "in sync"
            : "out of sync";
  const marks = marksBy(partition, time);
  // A recreated topic has the names of the deleted one, and none of its records.
  const created = marks.filter((mark) => mark.kind === "deleted").at(-1)?.time ?? -1;
  /** @param {PictureMark["kind"]} kind */
  const own = (kind) =>
    recordsOf(marks.filter((mark) => mark.kind === kind && mark.node === node && mark.time > created));
  // Lost records belong to the partition, so its leader shows them, or else its last one.
  const lastLeader =
    leader ??
    (partitionStates.get(partition) ?? []).filter((one) => one.time <= time && one.leader !== null).at(-1)?.leader;
  const losses = marks.filter((mark) => mark.kind === "lost" && node === lastLeader);
  const [lost, lostBefore] = [true, false].map((isNew) =>
    recordsOf(losses.filter((mark) => mark.time > created === isNew)),
  );
  const offsets = offsetsIn(node, partition, frame);
  return html(
    "div",
    {
      class: `replica ${node === leader ? "leads" : role === "in sync" ? "follows" : "behind"}`,
      "data-partition": trace.partitions[partition],
      title:
        trace.picture &&
        `${trace.partitions[partition]}: end ${formatNumber(offsets.end)}, HW ${formatNumber(offsets.highWatermark)}`,
    },
    html(
      "div",
      { class: "line" },
      html("span", { class: "partition" }, trace.partitions[partition]),
      html("span", { class: "role" }, role),
    ),
    trace.picture &&
      logBar(
        offsets,
        longestLogs.get(topicOf(partition)) ?? 1,
        node === lastLeader ? positionsIn(partition, frame) : [],
      ),
    trace.picture &&
      html(
        "div",
        { class: "line offsets" },
        html("span", { title: "Log end offset" }, `end ${formatNumber(offsets.end)}`),
        html("span", { title: "High watermark" }, `HW ${formatNumber(offsets.highWatermark)}`),
      ),
    offsets.start > 0 && html("div", { class: "offsets" }, `deleted below ${formatNumber(offsets.start)}`),
    lost > 0 && html("div", { class: "harm" }, `✕ ${formatNumber(lost)} lost`),
    lostBefore > 0 && html("div", { class: "harm" }, `✕ ${formatNumber(lostBefore)} lost in the deleted topic`),
    own("truncated") > 0 && html("div", { class: "harm mild" }, `${formatNumber(own("truncated"))} truncated`),
    own("vanished") > 0 && html("div", { class: "harm mild" }, `${formatNumber(own("vanished"))} gone from disk`),
  );
}

/** @param {ReplicaOffsets} offsets @param {number} longest @param {ReturnType<typeof positionsIn>} positions */
function logBar({ start, end, highWatermark }, longest, positions) {
  const percent = (/** @type {number} */ records) => `${((100 * records) / longest).toFixed(2)}%`;
  const committed = clamp(highWatermark, start, end);
  /** @param {string} kind @param {number} records */
  const part = (kind, records) => records > 0 && html("i", { class: kind, style: `width:${percent(records)}` });
  return html(
    "div",
    { class: "log" },
    part("deleted", start),
    part("committed", committed - start),
    part("uncommitted", end - committed),
    positions.map(({ reader, offset }) =>
      html("b", {
        class: "position",
        style: `left:${percent(Math.min(offset, longest))}`,
        title: `${reader} is at offset ${formatNumber(offset)}`,
      }),
    ),
  );
}

/** @param {Team} team @returns {Card} */
function teamCard(team) {
  const isSmall = team.programs.length <= FEW.programs && teams.length <= FEW.programs;
  const [badges, summary, lags] = [html("span"), html("span", { class: "summary" }), html("div")];
  const rows = team.programs.slice(0, MANY).map((program) => ({ program, badges: html("span"), body: html("div") }));
  const members = rows.map(({ program, badges, body }) =>
    html(
      "div",
      { class: "member", "data-node": program },
      html("div", { class: "title" }, nodeLabel(program), badges),
      body,
    ),
  );
  const [list, totals] = [html("div", {}, members), html("div", { class: "totals" })];
  const element = html(
    "div",
    { class: "card", "data-team": team.name },
    html(
      "div",
      { class: "title" },
      !isSmall && detailsButton(team.name),
      html("strong", {}, team.name),
      badges,
      summary,
    ),
    totals,
    list,
    lags,
  );
  const peak = Math.max(
    1,
    ...readersOf(team)
      .flatMap((reader) => readerLags.get(reader) ?? [])
      .map(({ values }) => values.reduce((one, other) => Math.max(one, other), 0)),
  );
  if (!isSmall) openOnClick(element, team.name);
  return {
    element,
    draw: (scene) => {
      const { time } = scene;
      const isShown = isSmall || state.open.includes(team.name);
      const lagsByReader = new Map(readersOf(team).map((reader) => [reader, lagsAt(reader, time)]));
      const all = [...lagsByReader.values()].flatMap((ofReader) => [...ofReader]);
      const phases = team.groups.flatMap((group) => latest(groupStates.get(group), time)?.state ?? []);
      const stopped = isShown ? 0 : team.programs.filter((program) => programOutageAt(program, time)).length;
      list.hidden = !isShown;
      const pods = podsAt(team, time);
      // The workers with the highest numbers are the last to start and the first to stop.
      members.forEach((member, index) => {
        member.hidden = index >= (pods ?? Infinity) && assignmentAt(team, rows[index].program, time).length === 0;
      });
      team.programs.forEach((program, index) =>
        anchors.set(program, (isShown && !members[index]?.hidden && members[index]) || element),
      );
      fill(
        badges,
        pods !== undefined && badge(pods > 0 ? formatCount(pods, "member") : "scaled to zero", "allowed"),
        phases.some((phase) => !["Stable", "Empty", "Dead"].includes(phase)) && badge("rebalancing", "warn"),
        stopped > 0 && badge(`${stopped} stopped`, "bad"),
      );
      fill(
        summary,
        all.length > 0
          ? `lag ${formatNumber(all.reduce((sum, [, lag]) => sum + lag, 0))}`
          : !isShown && formatCount(team.programs.length, "client"),
      );
      const [redelivered, dead] = /** @type {const} */ (["redelivered", "dead"]).map((chart) =>
        shareCountAt(chart, team, time),
      );
      fill(
        totals,
        !isShown && clientCounts(team.programs, scene),
        redelivered > 0 && badge(`${formatNumber(redelivered)} redelivered`, "warn"),
        dead > 0 && badge(`${formatNumber(dead)} dead-lettered`, "bad"),
      );
      const owned = new Set();
      for (const [index, { program, badges, body }] of (isShown ? rows : []).entries()) {
        const assignment = assignmentAt(team, program, time);
        for (const { name } of assignment) owned.add(name);
        members[index].classList.toggle("stopped", programOutageAt(program, time) !== undefined);
        fill(badges, troubles(program, scene), clientCounts([program], scene));
        fill(
          body,
          lagLines(
            assignment.map(({ group, name }) => [name, lagsByReader.get(group)?.get(name)]),
            peak,
          ),
        );
      }
      const rest = isShown
        ? all.filter(([name, lag]) => !owned.has(name) && (team.groups.length === 0 || lag > 0))
        : [];
      fill(
        lags,
        rest.length > 0 && team.groups.length > 0 && html("div", { class: "offsets" }, "not assigned here"),
        lagLines(rest, peak),
      );
    },
  };
}

/**
 * A few partitions with their lag, or the worst of many.
 * @param {[string, number | undefined][]} partitions
 * @param {number} peak
 */
function lagLines(partitions, peak) {
  const shown =
    partitions.length > FEW.replicas
      ? [...partitions].sort(([, one = 0], [, other = 0]) => other - one).slice(0, 2)
      : partitions;
  const lines = shown.map(([name, lag]) =>
    html(
      "div",
      { class: "lag", "data-partition": name },
      html("span", { class: "partition", title: name }, name),
      lag !== undefined && [
        html(
          "span",
          { class: "log" },
          lag > 0 && html("i", { style: `width:${((100 * lag) / Math.max(peak, 100)).toFixed(2)}%` }),
        ),
        html("span", {}, formatNumber(lag)),
      ],
    ),
  );
  return [
    ...lines,
    shown.length < partitions.length &&
      html(
        "div",
        { class: "offsets", title: partitions.map(([name]) => name).join(", ") },
        `and ${partitions.length - shown.length} more`,
      ),
  ];
}

/** @param {string[]} programs @param {Scene} scene */
function clientCounts(programs, { frame }) {
  /** @type {[Quantity, string, string][]} */
  const kinds = [
    ["resent", "resent", "warn"],
    ["failed", "failed", "bad"],
    ["retried", "retried", "warn"],
    ["retried-in-place", "retries in place", "warn"],
    ["dead-lettered", "dead-lettered", "bad"],
  ];
  const counts = kinds.map(([what, word, tone]) => {
    const count = programs.reduce((sum, program) => sum + countIn(what, program, frame), 0);
    return count > 0 && badge(`${formatNumber(count)} ${word}`, tone);
  });
  const backlog = backlogIn(programs, frame);
  return [backlog > 0 && badge(`${formatNumber(backlog)} waiting`, "warn waiting"), ...counts];
}
