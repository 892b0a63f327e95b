// What the picture shows at a moment. It reads what the trial recorded, and simulates nothing.

/**
 * The clients of one entry of the scenario, or the members of one group.
 * @typedef {{ name: string, reads: boolean, groups: string[], programs: string[] }} Team
 * @typedef {{ start: number, end: number, highWatermark: number }} ReplicaOffsets
 * @typedef {{ kind: Quantity, from: string, to: string, records: number, rate: number }} Flow
 */

/** @type {Picture} */
const film = trace.picture ?? { frames: [], values: [], zones: [], consumers: [], cuts: [], marks: [] };
const recorded = film.values.map(([what, node, of, first, changes]) => ({ what, node, of, first, changes }));

const zones = new Map(film.zones);
const brokers = [...trace.nodes.keys()].filter((node) => trace.nodes[node].role === "broker");
const controllers = [...trace.nodes.keys()].filter((node) => trace.nodes[node].role === "controller");
/** The nodes that ever took part in an election of the metadata quorum. */
const voters = [...quorumStates].flatMap(([node, changes]) =>
  changes.some(({ role }) => ["Leader", "Follower", "Candidate"].includes(role)) ? node : [],
);
const nodesByName = new Map(trace.nodes.map(({ name }, node) => [name, node]));
/** The partitions that clients write to, in the order of their names. */
const shownPartitions = [...partitionStates.keys()]
  .filter((partition) => !trace.partitions[partition]?.startsWith("__"))
  .sort((one, other) => one - other);
const partitionMarks = groupBy(film.marks, (mark) => mark.partition);
const partitionPositions = groupBy(
  recorded.filter(({ what }) => what === "position"),
  ({ of }) => of,
);
const readerLags = groupBy(report.lags, (lag) => lag.reader);

/** Each recorded number in every frame. A recreated topic has several for one key, of which only one is not 0. */
const filmValues = new Map(
  [...groupBy(recorded, ({ what, node, of }) => `${what} ${node} ${of}`)].map(([key, parts]) => {
    const values = film.frames.map(() => 0);
    for (const { first, changes } of parts) {
      let value = 0;
      for (let frame = first; frame < values.length; frame++) values[frame] += value += changes[frame - first] ?? 0;
    }
    return [key, values];
  }),
);

/** The longest log that each topic ever has, which is the scale of its bars. @type {Map<string, number>} */
const longestLogs = new Map();
for (const { what, node, of } of recorded) {
  if (what !== "end" || of === null) continue;
  const ends = filmValues.get(`end ${node} ${of}`) ?? [];
  longestLogs.set(
    topicOf(of),
    ends.reduce((one, other) => Math.max(one, other), longestLogs.get(topicOf(of)) ?? 1),
  );
}

/** The nodes of each program. A worker's producer is one of its own. */
const programNodes = groupBy(
  [...trace.nodes.keys()].filter((node) => trace.nodes[node].role === "client"),
  programOf,
);
const teams = findTeams();

/** Cards, lines and the narration all ask for the flows of the same frame. @type {{ frame: number, flows: Flow[] }} */
let lastFlows = { frame: -1, flows: [] };

/** @param {PartitionIndex} partition */
function topicOf(partition) {
  return (trace.partitions[partition] ?? "").replace(/\/\d+$/, "");
}

/** The name of a server, or of the program that a client belongs to. @param {NodeIndex} node */
function programOf(node) {
  const { name = "", role = "" } = trace.nodes[node] ?? {};
  return role === "client" ? name.replace(/(?<=\/\d+) .*/s, "") : name;
}

/** @returns {Team[]} */
function findTeams() {
  /** @type {Map<string, Set<string>>} */
  const groupsOf = new Map();
  for (const { group, members } of trace.groups) {
    for (const { name } of members) groupsOf.set(name, (groupsOf.get(name) ?? new Set()).add(group));
  }
  const active = new Set(recorded.flatMap(({ what, node, of }) => (what === "fetched" ? of : node)));
  const readers = new Set([...film.consumers, ...recorded.flatMap(({ what, of }) => (what === "fetched" ? of : []))]);
  // Trial's own probes and administrators have no number.
  const programs = [...programNodes.keys()].filter(
    (name) => name.includes("/") || (name === "external" && active.has(nodesByName.get(name) ?? null)),
  );
  return [...groupBy(programs, (name) => name.replace(/\/\d+$/, ""))].map(([name, programs]) => {
    const groups = [...new Set(programs.flatMap((program) => [...(groupsOf.get(program) ?? [])]))];
    const reads =
      groups.length > 0 ||
      readerLags.has(name) ||
      programs.some((program) => readers.has(nodesByName.get(program) ?? null));
    return { name, reads, groups, programs };
  });
}

/** The last frame that was taken by `time`, or -1. @param {number} time */
function frameAt(time) {
  return partitionPoint(film.frames, (taken) => taken <= time) - 1;
}

/** @param {Quantity} what @param {NodeIndex} node @param {number | null} of @param {number} frame */
function valueIn(what, node, of, frame) {
  return filmValues.get(`${what} ${node} ${of}`)?.[frame] ?? 0;
}

/** @param {NodeIndex} node @param {PartitionIndex} partition @param {number} frame @returns {ReplicaOffsets} */
function offsetsIn(node, partition, frame) {
  const [start, end, highWatermark] = /** @type {const} */ (["start", "end", "high-watermark"]).map((what) =>
    valueIn(what, node, partition, frame),
  );
  return { start, end, highWatermark };
}

/** A count of all a program's clients. @param {Quantity} what @param {string} program @param {number} frame */
function countIn(what, program, frame) {
  return (programNodes.get(program) ?? []).reduce((sum, node) => sum + valueIn(what, node, null, frame), 0);
}

/** How far each reader has come in a partition. @param {PartitionIndex} partition @param {number} frame */
function positionsIn(partition, frame) {
  return [...new Set(partitionPositions.get(partition)?.map(({ node }) => node))].map((node) => {
    const program = programOf(node);
    const group = teams.find(({ programs }) => programs.includes(program))?.groups.at(0);
    return { reader: group ? `group ${group}` : program, offset: valueIn("position", node, partition, frame) };
  });
}

/** The sends that wait in some programs. @param {string[]} programs @param {number} frame */
function waitingIn(programs, frame) {
  return programs.reduce((sum, program) => sum + countIn("waiting", program, frame), 0);
}

/**
 * The same, or 0 if they are only the sends that are on their way: no more than the programs send in a second.
 * @param {string[]} programs
 * @param {number} frame
 */
function backlogIn(programs, frame) {
  const waiting = waitingIn(programs, frame);
  if (waiting === 0 || film.frames[frame] - film.frames[lastEmpty(programs, frame)] < 1) return 0;
  const sent = flowsIn(frame).filter(({ kind, from }) => kind === "produced" && programs.includes(from));
  return waiting > sent.reduce((sum, { rate }) => sum + rate, 0) ? waiting : 0;
}

/** The last frame, up to this one, in which no send waited. @param {string[]} programs @param {number} frame */
function lastEmpty(programs, frame) {
  while (frame > 0 && waitingIn(programs, frame) > 0) frame--;
  return frame;
}

/**
 * The last frame in which the programs got an ack, or waited for none.
 * @param {string[]} programs
 * @param {number} frame
 */
function lastProgress(programs, frame) {
  const acks = recorded.filter(
    ({ what, of }) => what === "acknowledged" && of !== null && programs.includes(programOf(of)),
  );
  /** @param {number} index */
  const total = (index) => acks.reduce((sum, { node, of }) => sum + valueIn("acknowledged", node, of, index), 0);
  const [empty, now] = [lastEmpty(programs, frame), total(frame)];
  while (frame > empty && total(frame - 1) === now) frame--;
  return frame;
}

/** The frame from which rates are measured. It never lies before a fault's start or end. @param {number} frame */
function frameBefore(frame) {
  const time = film.frames[frame];
  const edges = report.faults.flatMap(({ from, to }) => [from, to]).filter((edge) => edge <= time);
  return Math.min(frame, Math.max(0, frameAt(edges.reduce((one, other) => Math.max(one, other), time - 1))));
}

/** The records that moved in about the second before a frame. @param {number} frame @returns {Flow[]} */
function flowsIn(frame) {
  if (lastFlows.frame !== frame) lastFlows = { frame, flows: frame < 1 ? [] : measureFlows(frame) };
  return lastFlows.flows;
}

/** @param {number} frame @returns {Flow[]} */
function measureFlows(frame) {
  const before = Math.min(frameBefore(frame), frame - 1);
  const seconds = film.frames[frame] - film.frames[before];
  return recorded.flatMap(({ what, node, of }) => {
    if (of === null || !["produced", "acknowledged", "copied", "fetched"].includes(what)) return [];
    const records = valueIn(what, node, of, frame) - valueIn(what, node, of, before);
    return records > 0
      ? { kind: what, from: programOf(node), to: programOf(of), records, rate: records / seconds }
      : [];
  });
}

/** The partitions that exist, as the controller has them. @param {number} time */
function partitionsAt(time) {
  return shownPartitions.flatMap((partition) => {
    const current = latest(partitionStates.get(partition), time);
    const isDeleted =
      current && marksBy(partition, time).some((mark) => mark.kind === "deleted" && mark.time > current.time);
    return current && !isDeleted ? current : [];
  });
}

/** @param {PartitionIndex} partition @param {number} time */
function marksBy(partition, time) {
  const marks = partitionMarks.get(partition) ?? [];
  return marks.slice(
    0,
    partitionPoint(marks, (mark) => mark.time <= time),
  );
}

/** @param {{ records: number }[]} marks */
function recordsOf(marks) {
  return marks.reduce((sum, mark) => sum + mark.records, 0);
}

/** A reader's last measured lag in each partition. @param {string} reader @param {number} time */
function lagsAt(reader, time) {
  return new Map(
    (readerLags.get(reader) ?? []).map(({ partition, step, values }) => [partition, sampleAt(values, step, time) ?? 0]),
  );
}

/** A tally sums up a second, so it counts only once that has passed. @param {number} at */
function countedAt(at) {
  return Math.min(Math.floor(at) + 1, report.duration);
}

/** @param {"dead" | "redelivered"} chart @param {string} group */
function shareSeries(chart, group) {
  return report.series.find((series) => series.chart === chart && series.name === `group ${group}`);
}

/**
 * The records that brokers have redelivered to a team's share groups, or dead-lettered.
 * @param {"dead" | "redelivered"} chart
 * @param {Team} team
 * @param {number} time
 */
function shareCountAt(chart, { groups }, time) {
  const series = groups.flatMap((group) => shareSeries(chart, group) ?? []);
  return series.reduce((sum, { step, values }) => sum + (sampleAt(values, step, time) ?? 0), 0);
}

/** How many pods a team has, if it has an autoscaler. @param {Team} team @param {number} time */
function podsAt({ groups }, time) {
  const series = report.series.find(({ chart, name }) => chart === "members" && groups.includes(name));
  return series && (sampleAt(series.values, series.step, Math.max(time, series.step)) ?? 0);
}

/**
 * The last of some values that were read at the end of each `step`.
 * @template T
 * @param {T[]} values
 * @param {number} step
 * @param {number} time
 * @returns {T | undefined}
 */
function sampleAt(values, step, time) {
  return values[Math.min(Math.floor(time / step + 1e-9), values.length) - 1];
}

/** The names under which a team's lag is kept. @param {Team} team */
function readersOf(team) {
  return (team.groups.length > 0 ? team.groups : [team.name]).filter((reader) => readerLags.has(reader));
}

/**
 * The partitions that the coordinators have assigned to a program.
 * @param {Team} team
 * @param {string} program
 * @param {number} time
 */
function assignmentAt(team, program, time) {
  return team.groups.flatMap((group) => {
    const members = latest(groupStates.get(group), time)?.members.filter((member) => member.name === program) ?? [];
    return [...new Set(members.flatMap((member) => member.partitions))].map((partition) => ({
      group,
      name: trace.partitions[partition],
    }));
  });
}

/** @param {string} program @param {number} time */
function programOutageAt(program, time) {
  const node = nodesByName.get(program);
  return node === undefined ? undefined : outageAt(node, time);
}

/** The node that leads the metadata quorum in the highest epoch, unless it has crashed. @param {number} time */
function activeControllerAt(time) {
  const roles = [...quorumStates.values()].flatMap((changes) => latest(changes, time) ?? []);
  const newest = roles
    .filter((role) => role.role === "Leader")
    .sort((one, other) => other.epoch - one.epoch)
    .at(0);
  return newest && isRemembered(newest, time) ? newest.node : null;
}

/** The links that are cut, each as its sender and its receiver. @param {number} time */
function cutsAt(time) {
  return film.cuts.filter((cut) => holdsAt(cut, time)).map(({ link }) => link.map(programOf));
}

/** For each server and program, the others that it has a cut link with. @param {string[][]} cuts */
function cutPeers(cuts) {
  const ends = cuts.flatMap(([from, to]) => [
    [from, to],
    [to, from],
  ]);
  return new Map(
    [...groupBy(ends, ([own]) => own)].map(([name, links]) => [name, [...new Set(links.map(([, peer]) => peer))]]),
  );
}
