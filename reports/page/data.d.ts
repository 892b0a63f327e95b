// The data of a report, as `src/trial/data.rs` and `src/timeline.rs` serialise it. Times are simulated seconds.

/** An index into `Timeline.nodes`. */
type NodeIndex = number;
/** An index into `Timeline.partitions`. */
type PartitionIndex = number;
/** An index into the columns of `Timeline.events`. */
type EventIndex = number;
/** An index into `Timeline.strings`. */
type StringIndex = number;

type Verdict = "pass" | "allowed" | "found" | "inconclusive" | "missed" | "violation" | "error";

interface ReportData {
  scenario: string;
  teaches: string;
  /** The text of `scenario.toml`, with all defaults. */
  scenario_text: string | null;
  seed: string;
  /** The version of Trial that ran the trial. */
  version: string;
  digest: string;
  quirks: string[];
  /** What happened to the records, in a few words. */
  outcome: string;
  severity: Severity;
  verdict: Verdict;
  /** The signature as a reader sees it. */
  signature: string | null;
  /** What happened, in a sentence. May be empty. */
  evidence: string;
  duration: number;
  /** When all faults had ended. */
  healed_at: number | null;
  /** When clients had recovered from them. Null if they did not, or had no need to. */
  recovered_at: number | null;
  /** When start-up ended. */
  start_up: number;
  /** The records that were lost, duplicated and so on, worst first. */
  marks: { kind: string; label: string; is_loss: boolean; times: number[] }[];
  /** The records that were given up, and those that remain. They were due in `spans`; in `gaps`, a series has no delay. */
  unfinished: { name: string; records: number; label: string; is_loss: boolean; spans: [from: number, to: number][]; gaps: [from: number, to: number][] }[];
  /** Delivered events, which steps count. */
  steps: number;
  totals: { sent: number; acked: number; failed: number; unknown: number; committed: number; consumed: number };
  /** The first finding of each check and ruling. The one that decides the verdict comes first. */
  findings: Finding[];
  measures: Measure[];
  /** Which outputs of real programs were compared. */
  checked: string | null;
  /** A sentence for each kind of anomaly that records had, worst first. */
  anomalies: string[];
  /** What happened to the records of each topic, and of each group. */
  counts: Table[];
  flow: Hop[];
  /** What was not tested, why requests failed, and notes on the scenario. */
  notes: string[];
  /** What this report lacks, and why. */
  missing: string[];
  commands: Command[];
  links: Link[];
  series: Series[];
  faults: Fault[];
  /** Which program owned which partition. */
  owners: { group: string; partition: string; owner: string; from: number; to: number }[];
  diagnosis: Diagnosis | null;
  /** For a trial on Kafka, the SVG of its curves over the model's band. */
  kafka_plot?: string;
  /** Null for a trial of a release that did not record one. */
  timeline: Timeline | null;
  /** Value `i` is the lag at `(i + 1) * step`. A reader is a group, or the consumers of one name. */
  lags: { reader: string; partition: string; step: number; values: number[] }[];
  /** The anomalies of each kind within one second, from `at` on. */
  tallies: { kind: string; at: number; records: number }[];
  /** Whether the page of `trial play` embeds this one. */
  is_playable: boolean;
}

interface Measure {
  /** `lag(billing)` */
  what: string;
  unit: string;
  text: string;
  is_met: boolean | null;
  is_unbounded: boolean;
  at: number | null;
  miss: Miss | null;
}

/** The values of a measure that was not kept. Its bounds apply between `from` and `until`. */
interface Miss {
  lag_of: string | null;
  below: number | null;
  above: number | null;
  from: number;
  until: number;
  at: number;
  /** What a point is. */
  caption: string;
  points: [time: number, value: number][];
}

interface Finding {
  /** Its id and name: `R3 isr-member-lacks-committed`. */
  check: string;
  /** What a violation of the check means, as a sentence without a capital or a full stop. May be empty. */
  meaning: string;
  ruling: "violation" | "allowed" | "unknown";
  /** The clause that allows it, or why it is undecided. */
  because: string | null;
  /** `3 records` */
  count: string;
  evidence: string;
  time: number;
  step: number;
  /** Its event, of kind `finding`. */
  event: EventIndex | null;
  partition: PartitionIndex | null;
  offset: number | null;
  /** The nodes that it names. */
  nodes: NodeIndex[];
  /** An index into `Timeline.logs`. */
  log: number | null;
  /** The events that show it, oldest first. */
  witness: { time: number | null; step: number | null; text: string; event: EventIndex | null; figure?: Figure }[];
}

/** How a line of a witness is drawn in a sequence diagram. Only findings about real programs have one. */
interface Figure {
  kind: "request" | "response" | "failure" | "output" | "fault" | "note";
  /** Where its mark is, or where its arrow starts. */
  node: NodeIndex | null;
  /** Where its arrow ends. */
  to: NodeIndex | null;
  label: string | null;
}

interface Command {
  purpose: "replay" | "shrink" | "why";
  /** For example `Replay it, from this folder`. */
  label: string;
  command: string;
}

interface Link {
  kind: "index" | "shrunk" | "original" | "file";
  label: string;
  /** Relative, and percent-encoded. */
  href: string;
}

interface Series {
  chart: "throughput" | "delay" | "lag" | "unstable" | "latency" | "disk" | "received" | "sent" | "zones" | "moving" | "uncopied" | "throttle"
    | "inflight" | "redelivered" | "dead" | "timelag" | "members" | "underreplicated" | "offline" | "errors" | "retries"
    | "requests" | "requestlatency";
  name: string;
  /** What it counts, where the name could be misread. */
  meaning: string | null;
  /** Whether it is switched off at first. */
  is_detail: boolean;
  /** How far the axis must reach for a rate. Spikes beyond that may be clipped. */
  axis_end?: number;
  unit: "records/s" | "records" | "ms" | "bytes" | "bytes/s" | "batches/s" | "partitions";
  /** Value `i` is of the time from `i * step` to `(i + 1) * step`. */
  step: number;
  values: (number | null)[];
}

interface Fault {
  text: string;
  from: number;
  to: number;
  /** The nodes that its text names. */
  nodes: NodeIndex[];
}

/** Every list of changes is sorted by time, and each change holds until the next one of the same subject. */
interface Timeline {
  format: number;
  nodes: { name: string; role: "broker" | "controller" | "client" }[];
  /** `orders/0`. Internal topics begin with `__`, and come last. */
  partitions: string[];
  strings: string[];
  /** The values of `events.kind` index this list. */
  kinds: EventKind[];
  events: Events;
  /** How many events the trial had besides these. `ReportData.missing` says which. */
  omitted: number;
  messages: Messages;
  /** When a node was not running. */
  outages: { node: NodeIndex; from: number; to: number; state: "down" | "paused"; cause: string }[];
  /** Partitions as the controller committed them. */
  leaders: PartitionState[];
  /** What each replica took itself for, which may be out of date. A restart forgets it. */
  roles: { time: number; node: NodeIndex; partition: PartitionIndex; role: "leader" | "follower"; epoch: number }[];
  /** Each node's role in the metadata quorum: `Leader`, `Follower`, `Candidate`, `Observer` and so on. */
  quorum: { time: number; node: NodeIndex; role: string; epoch: number; leader: NodeIndex | null }[];
  fencing: { time: number; node: NodeIndex; is_fenced: boolean }[];
  groups: GroupState[];
  /** The logs of the partitions that findings name. */
  logs: PartitionLogs[];
  /** Absent if there were none. */
  transactions?: Transaction[];
  /** Absent in older files. */
  picture?: Picture;
}

/** How bad an outcome is. */
type Severity = "clean" | "disturbed" | "harmed" | "failed";

type Quantity = "start" | "end" | "high-watermark" | "position" | "produced" | "acknowledged" | "copied" | "fetched"
  | "waiting" | "resent" | "failed" | "retried" | "retried-in-place" | "dead-lettered";

/** As `src/picture.rs` describes it. */
interface Picture {
  frames: number[];
  values: [what: Quantity, node: NodeIndex, of: number | null, first: number, changes: number[]][];
  zones: [NodeIndex, string][];
  consumers: NodeIndex[];
  cuts: { link: [NodeIndex, NodeIndex]; from: number; to: number }[];
  marks: PictureMark[];
}

interface PictureMark {
  time: number;
  kind: "lost" | "truncated" | "vanished" | "deleted";
  partition: PartitionIndex;
  node: NodeIndex | null;
  records: number;
}

/** A transaction as its coordinator saw it, or `count` consecutive ones that ended alike. */
interface Transaction {
  id: string;
  from: number;
  to: number;
  outcome: "committed" | "aborted" | "timed out" | "fenced" | "open";
  epoch: number;
  count: number;
}

/** The kinds from `record` on are routine, and are kept only near findings and faults. */
type EventKind =
  | "finding" | "fault" | "error" | "election" | "isr" | "truncation" | "group" | "node" | "metadata" | "program"
  | "record" | "replication" | "message";

/** Columns of equal length, sorted by time. */
interface Events {
  time: number[];
  /** As `trial replay --since` and `--until` take it. */
  step: number[];
  node: (NodeIndex | null)[];
  /** The first one, if the event is about several. */
  partition: (PartitionIndex | null)[];
  kind: number[];
  /** A sentence without its subject, which is the node. */
  text: StringIndex[];
  /** Not a column: the events that show a finding or concern its record, in order. */
  witness: EventIndex[];
}

/** The requests and responses among the events, as columns of equal length, sorted by `sent`. */
interface Messages {
  /** Its arrival, or its departure if it never arrived. The event's text has the details. */
  event: EventIndex[];
  from: NodeIndex[];
  to: NodeIndex[];
  sent: number[];
  received: (number | null)[];
  /** `Fetch request`, `Produce response` */
  label: StringIndex[];
  /** Not a column: the messages that led to the witnesses, as indices into the columns, in order. */
  witness: number[];
}

interface PartitionState {
  time: number;
  partition: PartitionIndex;
  leader: NodeIndex | null;
  epoch: number;
  replicas: NodeIndex[];
  isr: NodeIndex[];
  elr: NodeIndex[];
}

/** A group as its coordinator saw it. Who consumed what is in `ReportData.owners`. */
interface GroupState {
  time: number;
  group: string;
  coordinator: NodeIndex;
  /** `Stable`, `PreparingRebalance` and so on. */
  state: string;
  epoch: number;
  members: { name: string; partitions: PartitionIndex[] }[];
}

interface PartitionLogs {
  partition: PartitionIndex;
  /** The offset that the finding names, or else the end of the longest log at its time. */
  offset: number;
  replicas: ReplicaLog[];
}

interface ReplicaLog {
  node: NodeIndex;
  /** Columns of equal length: exact at each event of the report, and sampled in between. */
  ends: { time: number[]; start: number[]; end: number[]; high_watermark: number[]; flushed: number[] };
  /** The batches that it ever held near the offset. Those that overlap in offsets do not overlap in time. */
  batches: Batch[];
}

interface Batch {
  first: number;
  last: number;
  epoch: number;
  /** What it holds: `uids 3025 to 3027`. */
  label: string;
  appended: number;
  /** When it left the log, and why: `truncated`, `lost in a crash`, `deleted`. */
  removed: number | null;
  cause: string | null;
}

/** `diagnosis.json`, as `reports/src/diagnosis.rs` describes it. */
interface Diagnosis {
  format: number;
  signature: string;
  is_shrunk: boolean;
  shrunk: {
    scenario: string;
    /** Inexact above 2^53. */
    seed: number;
    before: TrialSize;
    after: TrialSize;
    parts: (Part & { is_kept: boolean })[];
    trials: number;
    is_minimal: boolean;
  } | null;
  why: {
    baseline: Chance;
    parts: (Part & { without: Chance; is_needed: boolean })[];
    timeline: Moment[];
    jumps: { from: Moment; to: Moment; events: string[] }[];
  } | null;
}

interface TrialSize { faults: number; records: number; events: number; sim_seconds: number }
interface Part { kind: "fault" | "setting" | "quirk"; text: string }
interface Chance { failed: number; trials: number }
interface Moment { seconds: number; chance: Chance }

/** What one pipeline has compared. */
interface Hop {
  kind: "pipeline" | "aggregate";
  input: string;
  output: string;
  route: { from: string; to: string[]; guarantee: string };
  total: number;
  matched: number;
  dead_letters: number;
  without_id: number;
  repeated: number;
}

interface Table {
  head: string[];
  /** How many columns hold names rather than figures. */
  labels: number;
  rows: { text: string; is_bad: boolean }[][];
}
