//! Scheduled actions of plain consumers: seek, pause, resume.

use core::time::Duration;

use crate::toml_file::keys::{Default::*, Form, Rule, Section, Type, key, optional};
use crate::toml_file::reader::{self, Table};
use crate::toml_file::writer::{Written, duration, list, text};

const BACK: Form = Form {
    words: "`back 100`",
    pattern: r"^back \+?[0-9]+$",
};

const PARTITION: Form = Form {
    words: "partition such as `orders/0`",
    pattern: r"^.+/\+?[0-9]+$",
};

/// The keys of one step in a consumer's `schedule`.
pub const SCHEDULE: Section = Section {
    name: "consumers.schedule",
    meaning: "something that consumers do at a time: exactly one of `seek`, `pause`, `resume`",
    rules: &[
        Rule::ExactlyOne(&["seek", "pause", "resume"]),
        Rule::Excludes("partition", &["pause", "resume"]),
    ],
    keys: &[
        key(
            "at",
            Type::Duration,
            Required,
            "when it happens; a consumer first finishes the records in progress",
        ),
        key(
            "seek",
            Type::Either(&[
                Type::Word(&["beginning", "end"]),
                Type::Form(&BACK),
                Type::Whole(0, u32::MAX as u64),
            ]),
            Words("none"),
            "where positions move to: `beginning`, `end`, an offset, or a number of records back: `back 100`",
        ),
        key(
            "partition",
            Type::Form(&PARTITION),
            Words("all that a consumer reads"),
            "the partition to seek in: `orders/0`",
        ),
        optional(
            "pause",
            Type::Either(&[Type::Word(&["all"]), Type::Form(&PARTITION)]),
            "the partition to pause: `orders/0`, or `all`",
        ),
        optional(
            "resume",
            Type::Either(&[Type::Word(&["all"]), Type::Form(&PARTITION)]),
            "the partition to resume: `orders/0`, or `all`",
        ),
    ],
};

/// A consumer action and its time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScheduledStep {
    /// The time of the action. A consumer first finishes the records that it is processing.
    pub at: Duration,
    pub step: ConsumerStep,
    /// The partition to act on. `None` means all partitions of the topic.
    pub partition: Option<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConsumerStep {
    /// Move the position.
    Seek(SeekTarget),
    /// Stop fetching.
    Pause,
    /// Resume fetching.
    Resume,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SeekTarget {
    /// The log start offset.
    Beginning,
    /// The end of the log.
    End,
    /// An absolute offset.
    Offset(u32),
    /// This many offsets back, but not before the log start offset.
    Back(u32),
}

const TARGETS: &str = "write `\"beginning\"`, `\"end\"`, `\"back 100\"`, or an offset: `500`";

/// Reads `schedule` of the consumers of `topic`.
pub(super) fn read(value: &reader::Value<'_>, topic: &str) -> Vec<ScheduledStep> {
    let mut steps: Vec<ScheduledStep> = value.tables().iter().filter_map(|table| step(table, topic)).collect();
    steps.sort_by_key(|step| step.at);
    steps
}

fn step(table: &Table<'_>, topic: &str) -> Option<ScheduledStep> {
    let at = table.required("at").and_then(|value| value.duration());
    let given = table.given(&["seek", "pause", "resume"]);
    let [(what, _)] = given[..] else {
        let (message, hint) = match given.is_empty() {
            true => (
                "a step of a schedule says what to do",
                "add `seek`, `pause` or `resume`",
            ),
            false => ("a step of a schedule does one thing", "make a step of each"),
        };
        return table.reject(message, hint);
    };
    let value = table.get(what)?;
    let named = table.get("partition");
    let (step, partition) = match what {
        "seek" => {
            let partition = named.map_or(Some(None), |named| partition_of(&named, topic).map(Some))?;
            (ConsumerStep::Seek(seek_target(&value)?), partition)
        }
        _ => {
            if let Some(named) = named {
                named.problem(
                    format!("`partition` belongs to `seek`, not to `{what}`"),
                    format!("name it there: `{what} = \"{topic}/0\"`"),
                );
            }
            let step = match what {
                "pause" => ConsumerStep::Pause,
                _ => ConsumerStep::Resume,
            };
            let partition = match value.text()? {
                "all" => None,
                _ => Some(partition_of(&value, topic)?),
            };
            (step, partition)
        }
    };
    Some(ScheduledStep {
        at: at?,
        step,
        partition,
    })
}

fn seek_target(value: &reader::Value<'_>) -> Option<SeekTarget> {
    if !value.is_text() {
        return value.count().map(SeekTarget::Offset);
    }
    let text = value.text()?;
    let back = text.strip_prefix("back ").and_then(|count| count.parse().ok());
    match (text, back) {
        ("beginning", _) => Some(SeekTarget::Beginning),
        ("end", _) => Some(SeekTarget::End),
        (_, Some(count)) => Some(SeekTarget::Back(count)),
        _ => value.reject(format!("consumers cannot seek to `{text}`"), TARGETS),
    }
}

fn partition_of(value: &reader::Value<'_>, topic: &str) -> Option<u32> {
    let text = value.text()?;
    let index = text
        .rsplit_once('/')
        .filter(|(name, _)| *name == topic)
        .and_then(|(_, index)| index.parse().ok());
    if index.is_none() {
        value.problem(
            format!("`{text}` is no partition of what these consumers read"),
            format!("write `\"{topic}/0\"`"),
        );
    }
    index
}

/// The TOML value of `schedule`.
pub(super) fn write(steps: &[ScheduledStep], topic: &str) -> String {
    list(steps.iter().map(|step| write_step(step, topic).inline()))
}

fn write_step(step: &ScheduledStep, topic: &str) -> Written {
    let partition = step.partition.map(|index| text(&format!("{topic}/{index}")));
    let mut written = Written::of(&SCHEDULE);
    written.put("at", duration(step.at));
    match step.step {
        ConsumerStep::Pause => written.put("pause", partition.unwrap_or_else(|| text("all"))),
        ConsumerStep::Resume => written.put("resume", partition.unwrap_or_else(|| text("all"))),
        ConsumerStep::Seek(target) => {
            let target = match target {
                SeekTarget::Beginning => text("beginning"),
                SeekTarget::End => text("end"),
                SeekTarget::Offset(offset) => offset.to_string(),
                SeekTarget::Back(count) => text(&format!("back {count}")),
            };
            written.put("seek", target);
            written.put_some("partition", partition);
        }
    }
    written
}

/// The index of the first pause that is never resumed, so that its partition is never read to the end.
pub(super) fn endless_pause(steps: &[ScheduledStep]) -> Option<usize> {
    let ends = |pause: &ScheduledStep, later: &ScheduledStep| {
        later.step == ConsumerStep::Resume && (later.partition.is_none() || later.partition == pause.partition)
    };
    let is_endless = |(index, pause): (usize, &ScheduledStep)| {
        let mut later = steps[index + 1..].iter();
        (pause.step == ConsumerStep::Pause && !later.any(|later| ends(pause, later))).then_some(index)
    };
    steps.iter().enumerate().find_map(is_endless)
}
