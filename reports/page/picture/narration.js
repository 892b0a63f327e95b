// The important moments of a trial, and one sentence on what is happening at any time.

/** @typedef {{ time: number, text: string, priority: number }} KeyMoment */

/** Of the moments that are recent together, that with the highest priority is told. */
const PRIORITY = {
  /** A client retries or gives up, or retention deletes records. */
  routine: 1,
  /** A fault ends. */
  recovery: 2,
  /** An ISR or a group's assignment changes. */
  membership: 3,
  /** Records are duplicated, repeated or reordered. */
  anomaly: 4,
  /** A fault begins, or a leader changes. */
  disruption: 5,
  /** A partition has no leader, or records leave a replica. */
  damage: 6,
  violation: 7,
  loss: 8,
};

/** For how many seconds a moment is told. */
const RECENT = 2.5;
/** A lag of so many records is told even if it is steady. */
const LARGE_LAG = 300;

/** When the first records flowed. What the cluster does before is its start-up. */
const loadStart =
  film.frames[
    Math.max(
      0,
      recorded.reduce((first, value) => (value.what === "produced" ? Math.min(first, value.first) : first), Infinity) -
        1,
    )
  ] ?? report.start_up;

const keyMoments = [
  ...faultMoments(),
  ...leaderMoments(),
  ...markMoments(),
  ...groupMoments(),
  ...clientMoments(),
  ...anomalyMoments(),
  ...findingMoments(),
].sort((one, other) => one.time - other.time);

/** Only a server's name gets a capital, since users chose the others. @param {string} text */
function sentence(text) {
  return `${text.replace(/^(broker|controller)(?= \d)/, (word) => word[0].toUpperCase() + word.slice(1))}.`;
}

/** `a, b and 3 more` @param {string[]} names */
function someOf(names, most = 3) {
  const unique = [...new Set(names)];
  const last = unique.length > most ? `${unique.length - most + 1} more` : unique.at(-1);
  const first = unique.slice(0, Math.min(unique.length, most) - 1);
  return first.length > 0 ? `${first.join(", ")} and ${last}` : (last ?? "");
}

/**
 * Changes that follow each other closely are one moment, at the last of them.
 * @template {{ time: number }} T
 * @param {T[]} changes In order.
 */
function bursts(changes) {
  /** @type {T[][]} */
  const all = [];
  for (const change of changes) {
    const burst = all.at(-1);
    if (burst && change.time - burst[0].time < 0.3) burst.push(change);
    else all.push([change]);
  }
  return all.map((burst) => ({ time: burst[burst.length - 1].time, burst }));
}

/** @returns {KeyMoment[]} */
function faultMoments() {
  const outages = trace.outages.filter(({ node }) => programOf(node) === nodeName(node));
  const ended = outages
    .filter(({ to }) => to < report.duration)
    .map((outage) => ({ ...outage, time: outage.to }))
    .sort((one, other) => one.time - other.time);
  const others = report.faults.filter((fault) => !outages.some(({ from }) => Math.abs(from - fault.from) < 1e-5));
  /** @param {{ node: NodeIndex }[]} burst */
  const names = (burst) => someOf(burst.map(({ node }) => nodeName(node)));
  return [
    ...[...groupBy(outages, ({ from, cause }) => `${from} ${cause}`).values()].map((same) => ({
      time: same[0].from,
      text: same.length > 1 ? `Each of ${names(same)} ${same[0].cause}` : `${names(same)} ${same[0].cause}`,
      priority: PRIORITY.disruption,
    })),
    ...bursts(ended.filter(({ node, time }) => !outageAt(node, time))).map(({ time, burst }) => ({
      time,
      text: `${names(burst)} ${burst.length > 1 ? "run" : "runs"} again`,
      priority: PRIORITY.recovery,
    })),
    // A fault's band is rounded, and its events are not.
    ...others.map(({ from, text }) => ({
      time: from + 1e-6,
      text: `A fault begins: ${text}`,
      priority: PRIORITY.disruption,
    })),
    ...others
      .filter(({ from, to }) => from < to && to < (report.healed_at ?? report.duration))
      .map(({ to, text }) => ({ time: to + 1e-6, text: `The fault “${text}” ends`, priority: PRIORITY.recovery })),
  ];
}

/** @returns {KeyMoment[]} */
function leaderMoments() {
  const changes = shownPartitions
    .flatMap((partition) => {
      const states = partitionStates.get(partition) ?? [];
      return states
        .slice(1)
        .map((after, index) => ({ time: after.time, name: trace.partitions[partition], before: states[index], after }));
    })
    .filter(({ time }) => time > loadStart)
    .sort((one, other) => one.time - other.time);
  return bursts(changes).flatMap(({ time, burst }) => {
    /** @param {typeof burst} some */
    const partitions = (some) => someOf(some.map(({ name }) => name));
    const moved = burst.filter(({ before, after }) => before.leader !== after.leader);
    const offline = moved.filter(({ after }) => after.leader === null);
    const leaders = new Set(moved.map(({ after }) => nodeName(after.leader)));
    const left = burst.flatMap(({ before, after }) =>
      before.isr.filter((node) => !after.isr.includes(node) && after.replicas.includes(node)),
    );
    const joined = burst.flatMap(({ before, after }) => after.isr.filter((node) => !before.isr.includes(node)));
    const added = burst.filter(({ before, after }) => after.replicas.some((node) => !before.replicas.includes(node)));
    if (offline.length > 0)
      return { time, text: `No leader is left for ${partitions(offline)}`, priority: PRIORITY.damage };
    if (leaders.size === 1)
      return { time, text: `${someOf([...leaders])} leads ${partitions(moved)} now`, priority: PRIORITY.disruption };
    if (leaders.size > 1) return { time, text: `${partitions(moved)} have new leaders`, priority: PRIORITY.disruption };
    if (added.length > 0)
      return { time, text: `New replicas begin to copy ${partitions(added)}`, priority: PRIORITY.membership };
    if (left.length > 0)
      return {
        time,
        text: `The ISR of ${partitions(burst)} drops ${someOf(left.map(nodeName))}`,
        priority: PRIORITY.membership,
      };
    if (joined.length > 0)
      return {
        time,
        text: `The ISR of ${partitions(burst)} gains ${someOf(joined.map(nodeName))}`,
        priority: PRIORITY.membership,
      };
    return [];
  });
}

/** @returns {KeyMoment[]} */
function markMoments() {
  return [...groupBy(film.marks, (mark) => mark.kind)].flatMap(([kind, marks]) =>
    bursts(marks).map(({ time, burst }) => {
      const partitions = someOf(burst.map((mark) => trace.partitions[mark.partition]));
      const nodes = someOf(burst.flatMap((mark) => (mark.node === null ? [] : nodeName(mark.node))));
      const count = recordsOf(burst);
      const hasOneLeader = new Set(burst.map((mark) => mark.node)).size === 1 && nodes;
      const acknowledged = formatCount(count, "acknowledged record");
      switch (kind) {
        case "lost":
          return {
            time,
            priority: PRIORITY.loss,
            text: hasOneLeader
              ? `${nodes} leads ${partitions} now, and lacks ${acknowledged}`
              : `${partitions}: ${acknowledged} lost`,
          };
        case "truncated":
          return {
            time,
            priority: PRIORITY.damage,
            text: `${nodes} truncated ${formatCount(count, "record")} of ${partitions}`,
          };
        case "vanished":
          return {
            time,
            priority: PRIORITY.damage,
            text: `${formatCount(count, "record")} of ${partitions} vanished from the disk of ${nodes}`,
          };
        default:
          return {
            time,
            priority: PRIORITY.damage,
            text: `The topic ${someOf(burst.map((mark) => topicOf(mark.partition)))} is deleted`,
          };
      }
    }),
  );
}

/** @returns {KeyMoment[]} */
function groupMoments() {
  return [...groupStates].flatMap(([group, states]) => {
    const changes = states
      .slice(1)
      .map((after, index) => {
        const before = new Map(states[index].members.map(({ name, partitions }) => [name, partitions]));
        const gone = [...before.keys()].filter((name) => !after.members.some((member) => member.name === name));
        const taken = after.members.flatMap(({ name, partitions }) =>
          partitions.filter((one) => !before.get(name)?.includes(one)).map((one) => ({ name, one })),
        );
        return { time: after.time, gone, taken };
      })
      .filter(
        ({ time, gone, taken }) =>
          time > loadStart && time < (report.healed_at ?? Infinity) && gone.length + taken.length > 0,
      );
    return bursts(changes).map(({ time, burst }) => {
      const taken = burst.flatMap((change) => change.taken);
      const partitions = someOf(taken.map(({ one }) => trace.partitions[one]));
      const text =
        taken.length > 0
          ? `Group ${group} assigns ${partitions} to ${someOf(taken.map(({ name }) => name))}`
          : `Group ${group} removes ${someOf(burst.flatMap((change) => change.gone))}`;
      return { time, text, priority: PRIORITY.membership };
    });
  });
}

/** When a count begins to rise, at first and after each pause. @returns {KeyMoment[]} */
function clientMoments() {
  /** @type {[Quantity, string][]} */
  const kinds = [
    ["resent", "sends records again that got no ack"],
    ["failed", "gives up on sends"],
    ["retried", "fails at a record, and hands it to a retry topic"],
    ["retried-in-place", "fails at a record, and tries it again"],
    ["dead-lettered", "gives up on a record, and writes a dead letter"],
  ];
  /** @param {number[]} counts In each frame. @param {string} text @param {number} pause */
  const onsets = (counts, text, pause) => {
    const rises = film.frames.filter((_, frame) => counts[frame] > (counts[frame - 1] ?? 0));
    return rises
      .filter((time, index) => index === 0 || time - rises[index - 1] > pause)
      .map((time) => ({ time, text, priority: PRIORITY.routine }));
  };
  const ofClients = teams.flatMap(({ name, programs }) =>
    kinds.flatMap(([what, text]) =>
      onsets(
        film.frames.map((_, frame) => programs.reduce((sum, program) => sum + countIn(what, program, frame), 0)),
        `${name} ${text}`,
        10,
      ),
    ),
  );
  const starts = recorded.filter(({ what }) => what === "start");
  const deleted = film.frames.map((_, frame) =>
    starts.reduce((sum, { node, of }) => sum + valueIn("start", node, of, frame), 0),
  );
  return [...ofClients, ...onsets(deleted, "The oldest records are deleted from the logs", 10)];
}

/** When anomalies begin, at first and after each pause. @returns {KeyMoment[]} */
function anomalyMoments() {
  const texts = new Map([
    ["duplicated", "written to the log again"],
    ["reordered", "written out of order"],
    ["repeated", "processed again"],
    ["out_of_order", "processed out of the order of its key"],
    ["not_sent", "held back by its producer"],
  ]);
  const ofRecords = [...groupBy(report.tallies, (tally) => tally.kind)].flatMap(([kind, tallies]) => {
    const firsts = tallies.filter(
      ({ at }, index) => texts.has(kind) && (index === 0 || at - tallies[index - 1].at > 10),
    );
    return firsts.map(({ at, records }) => {
      const text =
        records === 1
          ? `A record was ${texts.get(kind)}`
          : `${formatNumber(records)} records were ${texts.get(kind)?.replace("its", "their")}`;
      return { time: countedAt(at), text, priority: PRIORITY.anomaly };
    });
  });
  const ofShareGroups = [...groupStates.keys()].flatMap((group) => {
    const { step = 0, values = [] } = shareSeries("dead", group) ?? {};
    const first = values.findIndex((records) => records);
    return first < 0
      ? []
      : {
          time: (first + 1) * step,
          text: `Group ${group} gives up on a record, and a broker writes a dead letter`,
          priority: PRIORITY.routine,
        };
  });
  return [...ofRecords, ...ofShareGroups];
}

/** @returns {KeyMoment[]} */
function findingMoments() {
  return report.findings
    .filter(({ ruling }) => ruling === "violation")
    .map(({ time, check, meaning }) => ({
      time,
      text: `A check fails: ${meaning || check}`,
      priority: PRIORITY.violation,
    }));
}

/**
 * A few seconds before the fault or the event with which a finding began.
 * @param {{ time: number, witness?: Finding["witness"] }} finding
 */
function beforeCause({ time, witness = [] }) {
  const first = Math.min(time, ...witness.map((line) => line.time ?? time));
  const faults = report.faults
    .map((fault) => fault.from)
    .filter((from) => from <= time)
    .sort((one, other) => one - other);
  return Math.max(0, (faults.find((from) => from >= first) ?? faults.at(-1) ?? first) - 3);
}

/** What has just happened, or else what goes on. @param {number} time */
function narrate(time) {
  const past = keyMoments.slice(
    0,
    partitionPoint(keyMoments, (moment) => moment.time <= time),
  );
  const newest = past.at(-1);
  if (!newest || time - newest.time > RECENT) {
    const [cause, waits] = [disruption(time), waitingSends(time)];
    const told = cause || waits ? [cause, waits] : [lagTrend(time) ?? traffic(time)];
    return told.flatMap((text) => (text ? sentence(text) : [])).join(" ");
  }
  const together = past.filter((moment) => moment.time > newest.time - 0.3);
  return sentence(together.reduce((told, moment) => (moment.priority >= told.priority ? moment : told)).text);
}

/** What keeps the cluster or a group from its normal work, if anything does. @param {number} time */
function disruption(time) {
  const partitions = partitionsAt(time);
  /** @param {PartitionState[]} some */
  const names = (some) => someOf(some.map(({ partition }) => trace.partitions[partition]));
  const offline = partitions.filter(({ leader }) => leader === null);
  if (time <= loadStart) return "The cluster starts, and creates its topics";
  if (offline.length > 0) return `Nothing can be written to ${names(offline)}, or read from there, without a leader`;
  const noController = missingController(time);
  for (const node of brokers) {
    const outage = outageAt(node, time);
    const led = outage ? partitions.filter(({ leader }) => leader === node) : [];
    const holdsBack = outage ? partitions.filter(({ isr }) => isr.includes(node)) : [];
    const state = `${nodeName(node)} is ${outage?.state === "down" ? "down" : "frozen"}`;
    if (led.length > 0 && noController) return `${noController}, so ${names(led)} cannot get another leader`;
    if (led.length > 0) return `${state}, and the controller has not yet chosen another leader for ${names(led)}`;
    if (holdsBack.length > 0)
      return `${state} but still in the ISR of ${names(holdsBack)}, so the high watermark waits`;
  }
  for (const team of teams) {
    for (const program of team.programs.filter((name) => programOutageAt(name, time))) {
      const held = assignmentAt(team, program, time).map(({ name }) => name);
      if (held.length > 0) return `${program} does not run, but its group still assigns it ${someOf(held)}`;
    }
  }
  const fault = report.faults
    .filter(
      (one) =>
        holdsAt(one, time) && one.from < one.to && !trace.outages.some(({ from }) => Math.abs(from - one.from) < 1e-5),
    )
    .at(-1);
  return fault ? `A fault goes on: ${fault.text}` : noController;
}

/** Why no controller can decide anything, if none can. @param {number} time */
function missingController(time) {
  const stopped = voters.flatMap((node) => outageAt(node, time) ?? []);
  if (stopped.length > 0 && 2 * stopped.length >= voters.length) {
    const states = [...new Set(stopped.map(({ state }) => (state === "down" ? "down" : "frozen")))].join(" or ");
    const share = `${stopped.length} of ${formatCount(voters.length, "voter")} ${stopped.length > 1 ? "are" : "is"}`;
    return `There is no controller, since ${share} ${states}`;
  }
  return stopped.length > 0 && activeControllerAt(time) === null ? "No controller has been elected yet" : undefined;
}

/** The producers that hold the most sends, if they have a backlog. @param {number} time */
function waitingSends(time) {
  const frame = frameAt(time);
  const backlogs = teams.map(({ name, programs }) => ({ name, programs, sends: backlogIn(programs, frame) }));
  const { name, programs, sends } = backlogs.sort((one, other) => other.sends - one.sends).at(0) ?? {};
  if (!programs || !sends) return undefined;
  const seconds = Math.round(time - film.frames[lastProgress(programs, frame)]);
  const since = seconds >= 2 ? `, with no ack for ${formatNumber(seconds)} s` : "";
  return `In ${name}, ${formatCount(sends, "send")} ${sends > 1 ? "wait" : "waits"}${since}`;
}

/** The reader whose lag has changed most of late, or else is large. @param {number} time */
function lagTrend(time) {
  // A reader that keeps up still lags by the records that are on their way to it.
  const inFlight = rateOf("produced", time) / 4;
  const trends = [...readerLags.keys()]
    .map((reader) => {
      const [now, middle, before] = [0, 3, 6].map((ago) =>
        [...lagsAt(reader, time - ago).values()].reduce((one, other) => one + other, 0),
      );
      const worst = [...lagsAt(reader, time)].reduce((one, other) => (other[1] > one[1] ? other : one));
      const isSteady =
        Math.sign(now - middle) === Math.sign(middle - before) &&
        Math.min(Math.abs(now - middle), Math.abs(middle - before)) >= 10 &&
        time > report.start_up + 3;
      return { reader, now, worst, change: isSteady && Math.max(now, before) > inFlight ? now - before : 0 };
    })
    .sort((one, other) => Math.abs(other.change) - Math.abs(one.change));
  const trend =
    trends.find(({ change }) => change !== 0) ??
    trends.sort((one, other) => other.now - one.now).find(({ now }) => now >= LARGE_LAG);
  if (!trend) return undefined;
  const { reader, now, worst, change } = trend;
  const where =
    worst[1] > now * 0.6 && (readerLags.get(reader)?.length ?? 0) > 1
      ? `, ${worst[1] === now ? "all" : formatNumber(worst[1])} of them in ${worst[0]}`
      : "";
  if (change === 0) return `${reader} is ${formatCount(now, "record")} behind${where}`;
  const course = change > 0 ? `${reader} falls behind: its lag grows` : `The lag of ${reader} shrinks`;
  return `${course} to ${formatCount(now, "record")}${where}`;
}

/** Records a second, over all links. @param {string} kind @param {number} time */
function rateOf(kind, time) {
  const flows = trace.picture ? flowsIn(frameAt(time)) : [];
  return flows.filter((flow) => flow.kind === kind).reduce((sum, flow) => sum + flow.rate, 0);
}

/** @param {number} time */
function traffic(time) {
  if (time >= wholeTrial.to) return "The trial has ended";
  if (time > (report.healed_at ?? Infinity)) return "The load has ended, and the clients finish what is left";
  if (!trace.picture) return "No leader or assignment has changed lately";
  const [produced, fetched] = [rateOf("produced", time), rateOf("fetched", time)];
  if (produced + fetched === 0) return "No records move";
  const [sent, read] = [produced, fetched].map(Math.round);
  return `Clients send ${formatCount(sent, "record")} a second, and fetch ${formatNumber(read)}`;
}
