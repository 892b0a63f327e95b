//! Triggers, which make a fault wait until a counter reaches a bound.

use core::fmt;

use broker_core::protocol::ApiKey;
use broker_core::trace::TransactionPhase;

use super::fault_context::HintedError;
use super::id::Phrase;
use super::{Calls, FaultContext, api};
use crate::nearest::did_you_mean;
use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;

/// A condition on a counter, such as `elections(orders/0) >= 1`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trigger {
    pub counter: TriggerCounter,
    /// The value that the counter must reach, at least 1.
    pub bound: u64,
}

/// The counters that triggers can use. Except for the high watermark and the lag, they count from the fault's start
/// time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TriggerCounter {
    /// Records below the high watermark of a partition.
    HighWatermark(String, i32),
    /// Leader elections that have completed in a partition.
    Elections(String, i32),
    /// ISR changes that a partition's leader has applied.
    IsrChanges(String, i32),
    /// Segments that a partition's leader has rolled.
    Segments(String, i32),
    /// Log truncations on any replica of a partition.
    Truncations(String, i32),
    /// Segments of a partition that the cleaner has replaced, at any replica.
    Cleanings(String, i32),
    /// Rebalances of a group that have begun.
    Rebalances(String),
    /// A group's lag: the records between its committed offsets and the high watermarks.
    Lag(String),
    /// Votes granted in the metadata quorum.
    Votes,
    /// Elections of a new active controller.
    Controllers,
    /// Requests of an API that any node has sent, whether or not they arrive.
    Requests(ApiKey),
    /// Times that a coordinator has written this state for any transactional id.
    Transactions(TransactionPhase),
    /// Transaction markers that the leader of a partition has appended.
    Markers(String, i32),
    /// Requests of an API that one client has sent.
    RequestsOf(ApiKey, String),
    /// Responses of an API that one client has received.
    ResponsesTo(ApiKey, String),
    /// Requests that one program has sent to another.
    Calls(Calls),
    /// Replies that one program has received from another.
    Replies(Calls),
    /// System calls by which a program has changed its files, or only the file at this path under `TRIAL_STATE`.
    FileChanges(String, Option<String>),
}

const PHASES: [TransactionPhase; 6] = [
    TransactionPhase::Empty,
    TransactionPhase::Ongoing,
    TransactionPhase::PrepareCommit,
    TransactionPhase::PrepareAbort,
    TransactionPhase::CompleteCommit,
    TransactionPhase::CompleteAbort,
];

/// Help text: an example of each trigger, and its meaning.
pub const TRIGGERS: [(&str, &str); 18] = [
    (
        "high_watermark(orders/0) >= 500",
        "this many records of a partition are committed",
    ),
    (
        "elections(orders/0) >= 1",
        "a new leader has taken over a partition this many times since the fault's `at`",
    ),
    (
        "isr_changes(orders/0) >= 1",
        "the ISR of a partition has changed this many times since then",
    ),
    (
        "segments(orders/0) >= 1",
        "the leader of a partition has rolled this many segments since then",
    ),
    (
        "truncations(orders/0) >= 1",
        "replicas of a partition have truncated their logs this many times since then",
    ),
    (
        "cleanings(orders/0) >= 1",
        "the cleaners have replaced this many segments of a partition since then",
    ),
    (
        "rebalances(billing) >= 1",
        "this many rebalances of a group have begun since then",
    ),
    (
        "lag(billing) >= 100",
        "a group's committed positions are this many records behind the high watermarks",
    ),
    (
        "controllers() >= 1",
        "this many nodes have become the active controller since then",
    ),
    (
        "votes() >= 1",
        "this many votes for a quorum leader were granted since then",
    ),
    (
        "requests(JoinGroup) >= 3",
        "nodes and clients together have sent this many requests of an API since then; the fault begins while the last \
         one is in flight",
    ),
    (
        "requests(Produce, billing/1) >= 1",
        "one client has sent this many requests of an API since then",
    ),
    (
        "responses(Fetch, billing/1) >= 1",
        "a client has received this many responses of an API since then",
    ),
    (
        "transactions(PrepareCommit) >= 1",
        "coordinators have written this state this many times since then: `Empty`, `Ongoing` (for each addition of \
         partitions), `PrepareCommit`, `PrepareAbort`, `CompleteCommit` or `CompleteAbort`. The fault begins before \
         the last of these writes is replicated",
    ),
    (
        "markers(orders/0) >= 1",
        "the leader of a partition has appended this many transaction markers since then",
    ),
    (
        "calls(invoicing/1, mailer) >= 1",
        "a real program has sent this many requests to another since then, and the last one is in flight. Name either \
         by its group (`mailer`) or as an instance (`invoicing/1`)",
    ),
    (
        "replies(invoicing/1, mailer, POST /mail) >= 1",
        "a real program has received this many replies from another. Here and in `calls`, an optional label such as \
         `POST /mail` selects the requests",
    ),
    (
        "file_changes(invoicing/1) >= 1",
        "a real program has written, resized, created, renamed or removed files in `TRIAL_STATE` this many times since \
         then; the fault begins before its next call. `file_changes(invoicing/1, out/totals.json)` counts one file",
    ),
];

/// The syntax of a trigger, for help and the JSON Schema.
pub const FORM: Form = Form {
    words: "what happened before, such as `elections(orders/0) >= 1`",
    pattern: r"^\s*((high_watermark|elections|isr_changes|segments|truncations|cleanings|markers)\(\s*\S+/\+?[0-9]+\s*\)|file_changes\(\s*[^\s(),]+\s*(,\s*[^\s/$].*)?\)|(rebalances|lag)\(\s*\S.*\)|transactions\(\s*(Empty|Ongoing|(Prepare|Complete)(Commit|Abort))\s*\)|requests\(\s*[A-Za-z]+\s*\)|(requests|responses)\(\s*[A-Za-z]+\s*,\s*\S+\s*\)|(calls|replies)\(\s*[^\s(),]+\s*,\s*[^\s(),]+\s*(,\s*\S.*)?\)|(votes|controllers)\(\s*\))\s*>=\s*\+?0*[1-9][0-9]*\s*$",
};

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.counter {
            TriggerCounter::HighWatermark(topic, partition) => write!(f, "high_watermark({topic}/{partition})")?,
            TriggerCounter::Elections(topic, partition) => write!(f, "elections({topic}/{partition})")?,
            TriggerCounter::IsrChanges(topic, partition) => write!(f, "isr_changes({topic}/{partition})")?,
            TriggerCounter::Segments(topic, partition) => write!(f, "segments({topic}/{partition})")?,
            TriggerCounter::Truncations(topic, partition) => write!(f, "truncations({topic}/{partition})")?,
            TriggerCounter::Cleanings(topic, partition) => write!(f, "cleanings({topic}/{partition})")?,
            TriggerCounter::Rebalances(group) => write!(f, "rebalances({})", Phrase::Call.write(group))?,
            TriggerCounter::Lag(group) => write!(f, "lag({})", Phrase::Call.write(group))?,
            TriggerCounter::Controllers => f.write_str("controllers()")?,
            TriggerCounter::Votes => f.write_str("votes()")?,
            TriggerCounter::Requests(api) => write!(f, "requests({api:?})")?,
            TriggerCounter::RequestsOf(api, client) => write!(f, "requests({api:?}, {client})")?,
            TriggerCounter::ResponsesTo(api, client) => write!(f, "responses({api:?}, {client})")?,
            TriggerCounter::Calls(calls) => write!(f, "calls({calls})")?,
            TriggerCounter::Replies(calls) => write!(f, "replies({calls})")?,
            TriggerCounter::FileChanges(program, None) => write!(f, "file_changes({program})")?,
            TriggerCounter::FileChanges(program, Some(path)) => write!(f, "file_changes({program}, {path})")?,
            TriggerCounter::Transactions(phase) => write!(f, "transactions({phase:?})")?,
            TriggerCounter::Markers(topic, partition) => write!(f, "markers({topic}/{partition})")?,
        }
        write!(f, " >= {}", self.bound)
    }
}

impl Trigger {
    /// Parses the `Display` form of a trigger.
    pub fn parse(text: &str) -> Option<Trigger> {
        let (call, bound) = text.rsplit_once(">=")?;
        let (name, of) = call.trim().strip_suffix(')')?.split_once('(')?;
        let of = of.trim();
        let partition = || {
            let (topic, partition) = of.rsplit_once('/')?;
            let partition: u16 = partition.parse().ok()?;
            let is_name = !topic.is_empty() && !topic.contains(char::is_whitespace);
            is_name.then(|| (topic.to_owned(), i32::from(partition)))
        };
        let group = || (!of.is_empty()).then(|| Phrase::Call.read(of));
        let program = || (!of.is_empty() && !of.contains(['(', ')', ' ', '\t'])).then(|| of.to_owned());
        let of_client = || {
            let (api, client) = of.split_once(',').map(|(api, client)| (api.trim(), client.trim()))?;
            let is_name = !client.is_empty() && !client.contains(char::is_whitespace);
            Some((api::named(api).filter(|_| is_name)?, client.to_owned()))
        };
        let of_file = || {
            let (program, path) = of.split_once(',').map(|(name, path)| (name.trim(), path.trim()))?;
            let is_name = !program.is_empty() && !program.contains(['(', ')', ' ', '\t']);
            let is_relative = !path.is_empty() && !path.starts_with(['/', '$']);
            (is_name && is_relative).then(|| TriggerCounter::FileChanges(program.to_owned(), Some(path.to_owned())))
        };
        let counter = match name {
            "high_watermark" => partition().map(|(topic, partition)| TriggerCounter::HighWatermark(topic, partition)),
            "elections" => partition().map(|(topic, partition)| TriggerCounter::Elections(topic, partition)),
            "isr_changes" => partition().map(|(topic, partition)| TriggerCounter::IsrChanges(topic, partition)),
            "segments" => partition().map(|(topic, partition)| TriggerCounter::Segments(topic, partition)),
            "truncations" => partition().map(|(topic, partition)| TriggerCounter::Truncations(topic, partition)),
            "cleanings" => partition().map(|(topic, partition)| TriggerCounter::Cleanings(topic, partition)),
            "rebalances" => group().map(TriggerCounter::Rebalances),
            "lag" => group().map(TriggerCounter::Lag),
            "controllers" if of.is_empty() => Some(TriggerCounter::Controllers),
            "votes" if of.is_empty() => Some(TriggerCounter::Votes),
            "requests" if of.contains(',') => of_client().map(|(api, client)| TriggerCounter::RequestsOf(api, client)),
            "responses" => of_client().map(|(api, client)| TriggerCounter::ResponsesTo(api, client)),
            "requests" => api::named(of).map(TriggerCounter::Requests),
            "calls" => Calls::parse(of).map(TriggerCounter::Calls),
            "replies" => Calls::parse(of).map(TriggerCounter::Replies),
            "file_changes" if of.contains(',') => of_file(),
            "file_changes" => program().map(|program| TriggerCounter::FileChanges(program, None)),
            "transactions" => PHASES
                .into_iter()
                .find(|phase| format!("{phase:?}") == of)
                .map(TriggerCounter::Transactions),
            "markers" => partition().map(|(topic, partition)| TriggerCounter::Markers(topic, partition)),
            _ => None,
        };
        let bound = bound.trim().parse().ok().filter(|bound| *bound > 0)?;
        Some(Trigger {
            counter: counter?,
            bound,
        })
    }

    /// Reads a trigger from TOML, and reports an error if it is invalid.
    pub(crate) fn read(value: &Value<'_>) -> Option<Trigger> {
        let text = value.text()?;
        let trigger = Trigger::parse(text);
        if trigger.is_none() {
            let examples = TRIGGERS.map(|(example, _)| format!("`{example}`"));
            let hint = format!("write one of {}", examples.join(", "));
            value.problem(format!("a fault cannot wait for `{text}`"), hint);
        }
        trigger
    }

    /// Checks that the partition, group or program that the trigger refers to exists.
    pub fn can_happen(&self, scenario: &FaultContext) -> Result<(), HintedError> {
        match &self.counter {
            TriggerCounter::HighWatermark(topic, partition)
            | TriggerCounter::Elections(topic, partition)
            | TriggerCounter::IsrChanges(topic, partition)
            | TriggerCounter::Segments(topic, partition)
            | TriggerCounter::Truncations(topic, partition)
            | TriggerCounter::Cleanings(topic, partition) => scenario.partition_exists(topic, *partition),
            TriggerCounter::Markers(topic, partition) => scenario
                .transactions_exist()
                .and(scenario.partition_exists(topic, *partition)),
            TriggerCounter::Transactions(_) => scenario.transactions_exist(),
            TriggerCounter::Rebalances(group) | TriggerCounter::Lag(group) => scenario.group_exists(group),
            TriggerCounter::RequestsOf(_, client) | TriggerCounter::ResponsesTo(_, client) => {
                scenario.client_exists(client)
            }
            TriggerCounter::Calls(calls) | TriggerCounter::Replies(calls) => calls.can_happen(scenario),
            TriggerCounter::FileChanges(program, _) => has_files(scenario, program),
            TriggerCounter::Controllers | TriggerCounter::Votes | TriggerCounter::Requests(_) => Ok(()),
        }
    }
}

/// Checks that Trial can observe the files of `name`, which is a program instance or its group.
fn has_files(scenario: &FaultContext, name: &str) -> Result<(), HintedError> {
    let group = name.split_once('/').map_or(name, |(group, _)| group);
    let groups = || scenario.programs.iter().map(|group| &*group.name);
    if !groups().any(|known| known == group) {
        return Err((
            format!("`{name}` is not one of the `[[programs]]`"),
            did_you_mean(group, groups(), "only real programs have files"),
        ));
    }
    if !scenario.has_virtual_time {
        return Err((
            "in real time, Trial does not see what programs do to files".to_owned(),
            "set `time = \"virtual\"`".to_owned(),
        ));
    }
    if name == group {
        return Ok(());
    }
    scenario.client_exists(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_trigger_is_read_as_it_is_written() {
        for (text, _) in TRIGGERS {
            let trigger = Trigger::parse(text).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(trigger.to_string(), text);
        }
    }

    #[test]
    fn what_is_no_trigger_is_none() {
        for text in [
            "",
            "elections(orders/0)",
            "elections(orders) >= 1",
            "elections(orders/0) > 1",
            "elections(orders/0) >= 0",
            "elections(/0) >= 1",
            "votes(orders/0) >= 1",
            "lag() >= 1",
            "file_changes() >= 1",
            "file_changes(billing/1, /data/ids) >= 1",
            "requests() >= 1",
            "requests(Join) >= 1",
            "requests(Fetch, ) >= 1",
            "responses(Fetch) >= 1",
            "calls(billing/1) >= 1",
            "replies(billing/1, db, ) >= 1",
            "transactions(Committed) >= 1",
            "leaders(orders/0) >= 1",
        ] {
            assert_eq!(Trigger::parse(text), None, "{text}");
        }
    }
}
