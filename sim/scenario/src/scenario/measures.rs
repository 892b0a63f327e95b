//! Measures: metrics of a trial that must stay within bounds, such as
//! `that = "lag(billing)", below = 100, from = "90s"`.

use core::fmt::{self, Write as _};
use core::time::Duration;

use reports::units::show_duration;

use crate::faults::id::Phrase;
use crate::nearest::nearest;
use crate::toml_file::keys::{Default, Rule, Section, Type, key};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::writer::{Written, quoted};

/// `[[measures]]`
pub const MEASURE: Section = Section {
    name: "measures",
    meaning: "metrics to report, or to keep within bounds: `measures = [{ that = \"lag(billing)\", below = 100, from = \
        \"50s\" }]`",
    rules: &[
        Rule::Excludes("at", &["from", "until"]),
        Rule::Excludes("for", &["at", "aggregate"]),
        Rule::Excludes("within", &["at", "for", "aggregate"]),
    ],
    keys: &[
        key(
            "that",
            Type::Measured,
            Default::Required,
            "the metric, with a group, clients, topic or broker in parentheses: `lag(billing)`. Empty parentheses \
             mean all of them: `failed()`",
        ),
        key(
            "below",
            Type::Either(&[Type::Number(0.0, f64::MAX), Type::PositiveDuration]),
            Default::Words("none: no upper bound"),
            "the metric must be less than this; give a duration for a latency",
        ),
        key(
            "above",
            Type::Either(&[Type::Number(0.0, f64::MAX), Type::PositiveDuration]),
            Default::Words("none: no lower bound"),
            "the metric must be more than this; give a duration for a latency. For `on_time`, this is the minimum \
             percentage of records that are on time",
        ),
        key(
            "within",
            Type::PositiveDuration,
            Default::Words("none; `on_time` needs it"),
            "for `on_time`: a record is on time if it is done within this long of when it was due to be sent",
        ),
        key(
            "from",
            Type::Duration,
            Default::Value("\"0s\""),
            "the start of the measured period, in simulated time; at most `duration`",
        ),
        key(
            "until",
            Type::Duration,
            Default::Words("`duration`; for counts and times, the end of the trial"),
            "the end of the measured period",
        ),
        key(
            "at",
            Type::Duration,
            Default::Words("none"),
            "measure only at this time, instead of between `from` and `until`",
        ),
        key(
            "for",
            Type::PositiveDuration,
            Default::Words("none: one value is enough"),
            "as in a Prometheus alert: a rate, or a value such as lag, misses its bound only if it stays beyond the \
             bound for this long",
        ),
        key(
            "aggregate",
            Type::Word(&AGGREGATES),
            Default::Words("none: each value must keep within the bounds"),
            "how the period's values are combined; `that = \"lag(billing).max\"` is a short form. Values such as lag \
             are weighted by time, and a rate has one value for each 0.5 s",
        ),
    ],
};

/// A metric and its bounds.
#[derive(Clone, PartialEq, Debug)]
pub struct Measure {
    pub quantity: Quantity,
    /// The consumer group, programs, topic or broker to measure. `None` means all of them.
    pub of: Option<String>,
    /// The upper bound, exclusive.
    pub below: Option<f64>,
    /// The lower bound, which the value must exceed.
    pub above: Option<f64>,
    /// The start of the measured period, in simulated time.
    pub from: Duration,
    /// The end of the measured period. [`Measure::end`] gives the default.
    pub until: Option<Duration>,
    /// How the period's values are combined. With `None`, every value must stay within the bounds. Counts have no
    /// aggregate.
    pub aggregate: Option<Aggregate>,
    /// The key `for`: the measure is missed only if values stay beyond a bound for this long. For [`Quantity::OnTime`],
    /// the key `within`.
    pub sustained: Option<Duration>,
}

/// The metrics that can be measured.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Quantity {
    Lag,
    Sent,
    Acked,
    Committed,
    Consumed,
    Processed,
    Failed,
    Unknown,
    Retried,
    DeadLettered,
    Rebalances,
    Stored,
    PublishLatency,
    EndToEndLatency,
    ProcessedLatency,
    Gap,
    Pause,
    Unowned,
    BytesIn,
    BytesOut,
    ThrottleTime,
    Reassigning,
    LeftToCopy,
    CrossZone,
    InFlight,
    Redelivered,
    TimeLag,
    Recovery,
    UnderReplicated,
    Offline,
    ProduceErrors,
    ProduceRetries,
    OffsetLag,
    OnTime,
    Members,
    MemberSeconds,
}

/// How a quantity's values arise over time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MetricKind {
    /// A gauge, which has a value at every moment.
    Level,
    /// A rate per second, sampled every half second.
    Rate,
    /// A total over the whole period.
    Count,
    /// One duration per occurrence, in milliseconds.
    Time,
}

/// The kind of subject that a quantity is measured for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubjectKind {
    /// A consumer group or a `[[consumers]]` table. The measure must give its name.
    Readers,
    /// A named group of programs.
    Programs,
    /// A group of programs, or a topic.
    ProgramsOrTopic,
    Topic,
    Group,
    Broker,
}

/// A statistic that combines a period's values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Aggregate {
    Max,
    Min,
    Mean,
    Last,
    P50,
    P95,
    P99,
    P999,
}

impl Quantity {
    /// Every quantity, with its name, subject kind, metric kind, unit and description.
    pub const ALL: &'static [(
        Quantity,
        &'static str,
        SubjectKind,
        MetricKind,
        &'static str,
        &'static str,
    )] = &[
        (
            Quantity::Lag,
            "lag",
            SubjectKind::Readers,
            MetricKind::Level,
            "records",
            "records between a group's committed offsets and the high watermarks, those that a share group has not \
             finished, or committed records that plain consumers have not received",
        ),
        (
            Quantity::Sent,
            "sent",
            SubjectKind::Programs,
            MetricKind::Rate,
            "records/s",
            "records that programs hand to their producers",
        ),
        (
            Quantity::Acked,
            "acked",
            SubjectKind::Programs,
            MetricKind::Rate,
            "records/s",
            "sends that are acknowledged",
        ),
        (
            Quantity::Committed,
            "committed",
            SubjectKind::Topic,
            MetricKind::Rate,
            "records/s",
            "records that become committed as the high watermarks advance",
        ),
        (
            Quantity::Consumed,
            "consumed",
            SubjectKind::Programs,
            MetricKind::Rate,
            "records/s",
            "records that polls return",
        ),
        (
            Quantity::Processed,
            "processed",
            SubjectKind::Group,
            MetricKind::Rate,
            "records/s",
            "records that the programs of a consumer group process",
        ),
        (
            Quantity::Failed,
            "failed",
            SubjectKind::Programs,
            MetricKind::Count,
            "sends",
            "sends that failed for certain",
        ),
        (
            Quantity::Unknown,
            "unknown",
            SubjectKind::Programs,
            MetricKind::Count,
            "sends",
            "sends that ended with an unknown outcome",
        ),
        (
            Quantity::Retried,
            "retried",
            SubjectKind::Group,
            MetricKind::Count,
            "records",
            "records handed to a retry topic",
        ),
        (
            Quantity::DeadLettered,
            "dead_lettered",
            SubjectKind::Group,
            MetricKind::Count,
            "records",
            "records handed to a dead-letter topic, or skipped over",
        ),
        (
            Quantity::Rebalances,
            "rebalances",
            SubjectKind::Group,
            MetricKind::Count,
            "rebalances",
            "new generations or epochs of a consumer group",
        ),
        (
            Quantity::Stored,
            "stored",
            SubjectKind::Broker,
            MetricKind::Level,
            "MB",
            "millions of bytes that a broker has on its disk",
        ),
        (
            Quantity::PublishLatency,
            "publish_latency",
            SubjectKind::ProgramsOrTopic,
            MetricKind::Time,
            "ms",
            "from the send of a record to its acknowledgement",
        ),
        (
            Quantity::EndToEndLatency,
            "end_to_end_latency",
            SubjectKind::ProgramsOrTopic,
            MetricKind::Time,
            "ms",
            "from when a record was due to be sent to each poll that returns it or one of its retries",
        ),
        (
            Quantity::ProcessedLatency,
            "processed_latency",
            SubjectKind::ProgramsOrTopic,
            MetricKind::Time,
            "ms",
            "from when a record was due to be sent to the end of its processing, across retries",
        ),
        (
            Quantity::Gap,
            "gap",
            SubjectKind::Topic,
            MetricKind::Time,
            "ms",
            "the longest time in which a partition acknowledged or committed no record though one was waiting",
        ),
        (
            Quantity::Pause,
            "pause",
            SubjectKind::ProgramsOrTopic,
            MetricKind::Time,
            "ms",
            "the longest time in which workers finished no record of a partition though one was waiting",
        ),
        (
            Quantity::Unowned,
            "unowned",
            SubjectKind::Group,
            MetricKind::Time,
            "ms",
            "the longest time in which a partition had no owner in a consumer group that had owned it",
        ),
        (
            Quantity::BytesIn,
            "bytes_in",
            SubjectKind::Broker,
            MetricKind::Rate,
            "MB/s",
            "millions of bytes that a broker receives, from clients and by replication",
        ),
        (
            Quantity::BytesOut,
            "bytes_out",
            SubjectKind::Broker,
            MetricKind::Rate,
            "MB/s",
            "millions of bytes that a broker sends, to clients and by replication",
        ),
        (
            Quantity::ThrottleTime,
            "throttle_time",
            SubjectKind::Programs,
            MetricKind::Level,
            "ms",
            "the longest time for which a quota makes programs wait, in milliseconds; 0 while none does",
        ),
        (
            Quantity::Reassigning,
            "reassigning",
            SubjectKind::Topic,
            MetricKind::Level,
            "partitions",
            "partitions with a reassignment in progress",
        ),
        (
            Quantity::LeftToCopy,
            "left_to_copy",
            SubjectKind::Topic,
            MetricKind::Level,
            "records",
            "committed records that the new replicas of a reassignment have yet to copy",
        ),
        (
            Quantity::CrossZone,
            "cross_zone",
            SubjectKind::Programs,
            MetricKind::Rate,
            "MB/s",
            "millions of bytes that these programs send to and receive from other zones; that of all includes replication",
        ),
        (
            Quantity::InFlight,
            "in_flight",
            SubjectKind::Group,
            MetricKind::Level,
            "records",
            "records between a share group's start offsets and the last ones that it was delivered",
        ),
        (
            Quantity::Redelivered,
            "redelivered",
            SubjectKind::Group,
            MetricKind::Count,
            "records",
            "deliveries of records that a share group had been delivered before",
        ),
        (
            Quantity::TimeLag,
            "time_lag",
            SubjectKind::Readers,
            MetricKind::Level,
            "ms",
            "how long ago the oldest record that counts as lag became committed",
        ),
        (
            Quantity::Recovery,
            "recovery",
            SubjectKind::Readers,
            MetricKind::Time,
            "ms",
            "from the start of a fault until this group's records are on time again",
        ),
        (
            Quantity::UnderReplicated,
            "under_replicated",
            SubjectKind::Topic,
            MetricKind::Level,
            "partitions",
            "partitions with a replica that is not in the ISR",
        ),
        (
            Quantity::Offline,
            "offline",
            SubjectKind::Topic,
            MetricKind::Level,
            "partitions",
            "partitions without a leader",
        ),
        (
            Quantity::ProduceErrors,
            "produce_errors",
            SubjectKind::Programs,
            MetricKind::Count,
            "batches",
            "batches that brokers answered with an error, retriable or not",
        ),
        (
            Quantity::ProduceRetries,
            "produce_retries",
            SubjectKind::Programs,
            MetricKind::Count,
            "records",
            "records that producers sent again, once for each retry",
        ),
        (
            Quantity::OffsetLag,
            "offset_lag",
            SubjectKind::Readers,
            MetricKind::Level,
            "offsets",
            "`lag` with transaction markers and aborted records, as Kafka's tools count it",
        ),
        (
            Quantity::OnTime,
            "on_time",
            SubjectKind::Readers,
            MetricKind::Count,
            "%",
            "the share of offered records that a group finished `within` some time of when they were due; a record that \
             was given up is late",
        ),
        (
            Quantity::Members,
            "members",
            SubjectKind::Group,
            MetricKind::Level,
            "members",
            "a group's simulated workers, also while they start, stop or are down",
        ),
        (
            Quantity::MemberSeconds,
            "member_seconds",
            SubjectKind::Group,
            MetricKind::Count,
            "member-seconds",
            "`members` times seconds, until `duration`",
        ),
    ];

    fn row(
        self,
    ) -> &'static (
        Quantity,
        &'static str,
        SubjectKind,
        MetricKind,
        &'static str,
        &'static str,
    ) {
        let row = Quantity::ALL.iter().find(|(quantity, ..)| *quantity == self);
        row.expect("`ALL` has every quantity")
    }

    /// The quantity's name in a scenario file.
    pub fn name(self) -> &'static str {
        self.row().1
    }

    pub fn subject_kind(self) -> SubjectKind {
        self.row().2
    }

    pub fn metric_kind(self) -> MetricKind {
        self.row().3
    }

    /// Whether the quantity is the longest of several waits, or 0 if there was none.
    pub fn is_wait(self) -> bool {
        matches!(
            self,
            Quantity::Gap | Quantity::Pause | Quantity::Unowned | Quantity::Recovery
        )
    }

    /// Whether the quantity's bounds are written as durations.
    pub fn is_duration(self) -> bool {
        self.metric_kind() == MetricKind::Time || self == Quantity::TimeLag
    }

    pub fn unit(self) -> &'static str {
        self.row().4
    }
}

/// The names of [`Aggregate`]s in a scenario file.
pub const AGGREGATES: [&str; 8] = ["max", "min", "mean", "last", "p50", "p95", "p99", "p99.9"];

impl Aggregate {
    const ALL: [Aggregate; AGGREGATES.len()] = [
        Aggregate::Max,
        Aggregate::Min,
        Aggregate::Mean,
        Aggregate::Last,
        Aggregate::P50,
        Aggregate::P95,
        Aggregate::P99,
        Aggregate::P999,
    ];

    /// The aggregate's name in a scenario file.
    pub fn name(self) -> &'static str {
        AGGREGATES[self as usize]
    }

    fn from_name(name: &str) -> Option<Aggregate> {
        Aggregate::ALL.into_iter().find(|aggregate| aggregate.name() == name)
    }
}

impl Measure {
    /// The end of the measured period. By default, levels and rates are measured until the scenario's `duration`, and
    /// counts and times until the trial ends.
    pub fn end(&self, duration: Duration) -> Duration {
        let end = match self.quantity.metric_kind() {
            // `MemberSeconds` is the cost of the workers, which must not depend on the time taken to settle.
            _ if self.quantity == Quantity::MemberSeconds => duration,
            // Work that faults hold up completes only after they are healed.
            MetricKind::Count | MetricKind::Time => Duration::MAX,
            MetricKind::Level | MetricKind::Rate => duration,
        };
        self.until.unwrap_or(end)
    }

    /// The value of `within`, if the quantity is [`Quantity::OnTime`].
    pub fn within(&self) -> Option<Duration> {
        self.sustained.filter(|_| self.quantity == Quantity::OnTime)
    }

    /// Whether the measure has a bound. Without one, it is only reported.
    pub fn is_bounded(&self) -> bool {
        self.below.is_some() || self.above.is_some()
    }

    /// The bounds as text, such as `below 100` or `below 20 ms`.
    pub fn bounds(&self) -> String {
        let shown = if self.quantity.is_duration() {
            reports::numbers::time_in_largest_unit
        } else {
            reports::numbers::decimal
        };
        let (above, unit) = if self.quantity == Quantity::OnTime {
            ("at least", " %")
        } else {
            ("above", "")
        };
        let bound = |name: &str, bound: Option<f64>| Some(format!("{name} {}{unit}", shown(bound?)));
        let bounds = [bound(above, self.above), bound("below", self.below)];
        bounds.into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }

    /// The period as text, such as `from 90s until 2m`. Empty for the whole trial.
    pub fn window(&self) -> String {
        let mut text = String::new();
        if self.until == Some(self.from) {
            return format!("at {}", show_duration(self.from));
        }
        if !self.from.is_zero() {
            let _ = write!(text, "from {}", show_duration(self.from));
        }
        if let Some(until) = self.until {
            let space = if text.is_empty() { "" } else { " " };
            let _ = write!(text, "{space}until {}", show_duration(until));
        }
        if let Some(sustained) = self.sustained.filter(|_| self.within().is_none()) {
            let space = if text.is_empty() { "" } else { " " };
            let _ = write!(text, "{space}except for less than {}", show_duration(sustained));
        }
        text
    }

    /// The metric and its subject as text, such as `lag(billing)`.
    pub fn that(&self) -> String {
        format!("{}({})", self.quantity.name(), self.of.as_deref().unwrap_or_default())
    }
}

impl fmt::Display for Measure {
    /// `lag(billing)`, `mean of sent(app)`, `on_time(billing) within 5s`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(aggregate) = self.aggregate {
            write!(f, "{} of ", aggregate.name())?;
        }
        f.write_str(&self.that())?;
        match self.within() {
            Some(within) => write!(f, " within {}", show_duration(within)),
            None => Ok(()),
        }
    }
}

/// Reads an entry of `measures`.
pub(super) fn read(table: &Table<'_>) -> Option<Measure> {
    let that = table.required("that").and_then(|value| quantity(&value));
    let get = |name: &str| table.get(name);
    let is_time = that.as_ref().is_some_and(|(quantity, ..)| quantity.is_duration());
    let number = |name: &str| {
        get(name).and_then(|value| match is_time {
            true => value.duration().map(|bound| bound.as_secs_f64() * 1e3),
            false => value.number(),
        })
    };
    let (below, above) = (number("below"), number("above"));
    if let (Some(below), Some(above), Some(value)) = (below, above, get("above"))
        && above >= below
    {
        value.problem(
            "no figure is above this and below that",
            "`above` must be less than `below`",
        );
    }
    let time = |name: &str| get(name).and_then(|value| value.duration());
    let (at, from, until) = (time("at"), time("from"), time("until"));
    if let ([(first, _), ..], Some(value)) = (&table.given(&["from", "until"])[..], get("at")) {
        value.problem(
            format!("`at` is one moment, and excludes `{first}`"),
            "write `at` alone, or `from` and `until`",
        );
    }
    if let (Some(from), Some(until), Some(value)) = (from, until, get("until"))
        && until < from
    {
        value.problem("it ends before it begins", "`until` must not be before `from`");
    }
    let aggregate = get("aggregate").and_then(|value| value.word());
    let aggregate = aggregate.and_then(Aggregate::from_name);
    let (quantity, of, figure) = that?;
    let sustained = time(if quantity == Quantity::OnTime { "within" } else { "for" });
    check_objective(table, quantity, above);
    if let Some(value) = get("for") {
        if table.given(&["below", "above"]).is_empty() {
            value.problem("`for` needs a bound", "add `below` or `above`, or remove `for`");
        } else if matches!(quantity.metric_kind(), MetricKind::Count | MetricKind::Time) {
            let message = format!("`for` needs a level or a rate, and `{}` is neither", quantity.name());
            value.problem(message, "remove `for`, or measure a level such as `time_lag`");
        } else if at.is_some() || aggregate.or(figure).is_some() {
            value.problem(
                "`for` excludes `at` and an aggregate, which give a single value",
                "remove one of the two",
            );
        }
    }
    if let (Some(value), MetricKind::Count) = (get("aggregate"), quantity.metric_kind()) {
        let message = format!("`{}` is one count of the whole time", quantity.name());
        value.problem(message, "remove `aggregate`");
    }
    if let (Some(value), Some(figure)) = (get("aggregate"), figure) {
        let message = format!("`that` has a figure already: `.{}`", figure.name());
        value.problem(message, "remove one of the two");
    }
    Some(Measure {
        quantity,
        of,
        below,
        above,
        from: at.or(from).unwrap_or_default(),
        until: at.or(until),
        aggregate: aggregate.or(figure),
        sustained,
    })
}

/// Checks the keys of `on_time`: only it takes `within`, and its bound is a percentage.
fn check_objective(table: &Table<'_>, quantity: Quantity, above: Option<f64>) {
    let example = "write `{ that = \"on_time(billing)\", within = \"5s\", above = 99.9 }` for 99.9 % within 5 s";
    let problem = |key: &str, message: &str| {
        if let Some(value) = table.get(key) {
            value.problem(message, example);
        }
    };
    if quantity != Quantity::OnTime {
        return problem("within", "only `on_time` has `within`");
    }
    if table.given(&["within"]).is_empty() {
        problem("that", "`on_time` needs `within`");
    }
    problem("at", "`on_time` needs a period, and `at` is one moment");
    // Reject a fraction such as 0.999, which almost any trial would meet as a percentage.
    if above.is_some_and(|above| above <= 1.0 || above > 100.0) {
        problem(
            "above",
            "the bound of `on_time` is in per cent: more than 1, and at most 100",
        );
    }
}

/// Parses the quantity, subject and aggregate from a text such as `publish_latency(orders).p99`.
fn quantity(value: &Value<'_>) -> Option<(Quantity, Option<String>, Option<Aggregate>)> {
    let text = value.text_such_as("what is measured, and of what: `\"lag(billing)\"`")?;
    let known = || Quantity::ALL.iter().map(|(_, name, ..)| *name);
    let parts = text.trim().split_once('(');
    let parts = parts.and_then(|(name, rest)| {
        let (of, figure) = rest.rsplit_once(')')?;
        Some((name.trim(), of.trim(), figure.trim()))
    });
    let Some((name, of, figure)) = parts else {
        let name = text
            .split(|c: char| !(c.is_alphanumeric() || c == '_'))
            .next()
            .unwrap_or_default();
        let like = nearest(name, known()).unwrap_or("lag");
        return value.reject(
            format!("`that` cannot be `{text}`"),
            format!("write a name and whose it is in parentheses: `{like}(billing)`"),
        );
    };
    let row = Quantity::ALL.iter().find(|(_, known, ..)| *known == name);
    let Some((quantity, _, subject_kind, ..)) = row else {
        let hint = match nearest(name, known()) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!(
                "what can be measured: {}; `trial explain measures` says more",
                known().collect::<Vec<_>>().join(", ")
            ),
        };
        return value.reject(format!("nothing to measure is called `{name}`"), hint);
    };
    if of.is_empty() && *subject_kind == SubjectKind::Readers {
        return value.reject(
            format!("`{name}` of what?"),
            format!("name a consumer group, or plain consumers: `{name}(billing)`"),
        );
    }
    let aggregate = figure.strip_prefix('.').and_then(Aggregate::from_name);
    if !figure.is_empty() && (aggregate.is_none() || quantity.metric_kind() == MetricKind::Count) {
        let hint = match quantity.metric_kind() {
            MetricKind::Count => format!("`{name}` is one count of the whole time"),
            _ => format!("one of .{}", AGGREGATES.join(", .")),
        };
        return value.reject(format!("`{name}` has no figure `{figure}`"), hint);
    }
    Some((
        *quantity,
        Some(Phrase::Call.read(of)).filter(|of| !of.is_empty()),
        aggregate,
    ))
}

/// A regular expression (ECMA-262) for the texts that [`quantity`] accepts.
pub(super) fn that_pattern() -> String {
    let of = |readers: bool| {
        let rows = Quantity::ALL.iter();
        let names = rows.filter(|(_, _, subject_kind, ..)| (*subject_kind == SubjectKind::Readers) == readers);
        names.map(|(_, name, ..)| *name).collect::<Vec<_>>().join("|")
    };
    let figures = AGGREGATES.join("|").replace('.', r"\.");
    format!(
        r"^\s*(({})\s*\(\s*\S.*|({})\s*\(.*)\)\s*(\.({figures}))?\s*$",
        of(true),
        of(false)
    )
}

/// Writes one entry of `measures`.
pub(super) fn write(measure: &Measure) -> Written {
    let time = |name, time: Duration| (name, quoted(&show_duration(time)));
    let number = |name, bound: Option<f64>| {
        let bound = bound?;
        Some(if measure.quantity.is_duration() {
            time(name, Duration::from_secs_f64(bound / 1e3))
        } else {
            (name, format!("{bound:?}"))
        })
    };
    let of = Phrase::Call.write(measure.of.as_deref().unwrap_or_default());
    let mut keys = vec![("that", quoted(&format!("{}({of})", measure.quantity.name())))];
    keys.extend(number("above", measure.above));
    keys.extend(number("below", measure.below));
    if measure.until == Some(measure.from) {
        keys.push(time("at", measure.from));
    } else {
        keys.push(time("from", measure.from));
        keys.extend(measure.until.map(|until| time("until", until)));
    }
    let key = if measure.within().is_some() { "within" } else { "for" };
    keys.extend(measure.sustained.map(|sustained| time(key, sustained)));
    let aggregate = measure
        .aggregate
        .map(|aggregate| ("aggregate", quoted(aggregate.name())));
    keys.extend(aggregate);
    let mut written = Written::of(&MEASURE);
    keys.into_iter().for_each(|(name, value)| written.put(name, value));
    written
}
