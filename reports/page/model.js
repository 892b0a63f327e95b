// The trial's data, and queries of it.

/** @type {ReportData} */
const report = JSON.parse(document.getElementById("data")?.textContent ?? "");

/** @type {Timeline} */
const trace = report.timeline ?? {
  format: 0,
  nodes: [],
  partitions: [],
  strings: [],
  kinds: [],
  omitted: 0,
  events: { time: [], step: [], node: [], partition: [], kind: [], text: [], witness: [] },
  messages: { event: [], from: [], to: [], sent: [], received: [], label: [], witness: [] },
  outages: [],
  leaders: [],
  roles: [],
  quorum: [],
  fencing: [],
  groups: [],
  logs: [],
};

const eventTimes = trace.events.time;
const allEvents = eventTimes.map((_, index) => index);
const witnessEvents = new Set(trace.events.witness);

/** @type {Span} */
const wholeTrial = {
  from: 0,
  to: Math.max(report.duration, eventTimes.at(-1) ?? 0, ...report.findings.map((finding) => finding.time)) || 1,
};

const partitionStates = groupBy(trace.leaders, (change) => change.partition);
const quorumStates = groupBy(trace.quorum, (change) => change.node);
const fencingStates = groupBy(trace.fencing, (change) => change.node);
const groupStates = groupBy(trace.groups, (change) => change.group);
const replicaRoles = groupBy(trace.roles, (change) => `${change.node} ${change.partition}`);
const nodeOutages = groupBy(trace.outages, (outage) => outage.node);

/** The partitions that ever existed. Those that findings name come first. */
const rankedPartitions = [
  ...new Set([...report.findings.flatMap((finding) => finding.partition ?? []), ...trace.partitions.keys()]),
].filter((partition) => partitionStates.has(partition));

/**
 * @template T, K
 * @param {T[]} items
 * @param {(item: T) => K} keyOf
 */
function groupBy(items, keyOf) {
  /** @type {Map<K, T[]>} */
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.get(key)?.push(item)) groups.set(key, [item]);
  }
  return groups;
}

/**
 * How many items satisfy `isBefore`, in a list in which those come first.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => boolean} isBefore
 */
function partitionPoint(items, isBefore) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(items[middle])) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * The change that holds at `time`.
 * @template {{ time: number }} T
 * @param {T[] | undefined} changes
 * @param {number} time
 * @returns {T | undefined}
 */
function latest(changes, time) {
  return changes?.[partitionPoint(changes, (change) => change.time <= time) - 1];
}

/**
 * Each change with the span in which it held.
 * @template {{ time: number }} T
 * @param {T[]} changes
 */
function withSpans(changes = []) {
  return changes.map((change, index) => ({
    ...change,
    from: change.time,
    to: changes[index + 1]?.time ?? wholeTrial.to,
  }));
}

/**
 * Whether `time` is in the span. What lasts until the trial ends still holds then.
 * @param {Span} span
 * @param {number} time
 */
function holdsAt({ from, to }, time) {
  return from <= time && (time < to || to >= report.duration);
}

/** @param {Span} span @param {Span | null} other Null stands for the whole trial. */
function overlaps(span, other) {
  return !other || (span.from <= other.to && other.from <= span.to);
}

/** @param {EventIndex[]} events In order. @param {Span | null} span */
function eventsWithin(events, span) {
  if (!span) return events;
  const first = partitionPoint(events, (event) => eventTimes[event] < span.from);
  return events.slice(
    first,
    partitionPoint(events, (event) => eventTimes[event] <= span.to),
  );
}

/** @param {NodeIndex | null} node */
function nodeName(node) {
  return node === null ? "" : trace.nodes[node].name;
}

/** The ids of brokers, as Kafka's tools list them. @param {NodeIndex[]} nodes */
function brokerIds(nodes) {
  return nodes.map((node) => nodeName(node).replace(/^broker /, "")).join(", ");
}

/** @param {EventIndex} event */
function eventKind(event) {
  return trace.kinds[trace.events.kind[event]];
}

/** @param {EventIndex} event */
function eventText(event) {
  return trace.strings[trace.events.text[event]];
}

/** @param {EventIndex} event */
function eventSentence(event) {
  return `${nodeName(trace.events.node[event])} ${eventText(event)}`.trimStart();
}

/** @param {NodeIndex} node @param {number} time */
function outageAt(node, time) {
  return nodeOutages.get(node)?.find((outage) => holdsAt(outage, time));
}

/**
 * Whether a node has not crashed since it took up a role.
 * @param {{ node: NodeIndex, time: number }} role
 * @param {number} time
 */
function isRemembered(role, time) {
  return !nodeOutages.get(role.node)?.some(({ state, from }) => state === "down" && role.time <= from && from <= time);
}

/** What a replica takes itself for. @param {NodeIndex} node @param {PartitionIndex} partition @param {number} time */
function roleAt(node, partition, time) {
  const role = latest(replicaRoles.get(`${node} ${partition}`), time);
  return role && isRemembered(role, time) ? role : undefined;
}
