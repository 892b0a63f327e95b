//! What a fault may wait for: something that is counted reaches a bound.

use core::fmt;

use broker_core::protocol::ApiKey;
use broker_core::trace::TransactionPhase;

use super::id::Phrase;
use super::surroundings::Wrong;
use super::{Calls, Surroundings, api};
use crate::nearest::did_you_mean;
use crate::toml_file::keys::Form;
use crate::toml_file::reader::Value;

/// A bound of something that is counted: `elections(orders/0) >= 1`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trigger {
    /// What is counted.
    pub counted: Counted,
    /// How far it must have come, at least 1.
    pub bound: u64,
}

/// What can be counted. All but the high watermark and the lag is counted from the fault's time on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Counted {
    /// Records below the high watermark of a partition.
    HighWatermark(String, i32),
    /// Leaders of a partition that have begun to lead.
    Elections(String, i32),
    /// Changes of the ISR that the leader of a partition has taken over.
    IsrChanges(String, i32),
    /// Segments that the leader of a partition has begun.
    Segments(String, i32),
    /// Cuts of the logs of a partition, at any replica.
    Truncations(String, i32),
    /// Segments of a partition that the cleaner has replaced, at any replica.
    Cleanings(String, i32),
    /// Rebalances of a group that have begun.
    Rebalances(String),
    /// Records between the committed positions of a group and the high watermarks.
    Lag(String),
    /// Votes that nodes of the quorum have given each other.
    Votes,
    /// Nodes that have begun to lead the quorum.
    Controllers,
    /// Requests of an API that anybody has sent, whether they arrive or not.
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
    /// Replies that it has received.
    Replies(Calls),
    /// Calls with which a program has changed its files, or the one with this path below `TRIAL_STATE`.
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

/// Every trigger with an example.
pub const TRIGGERS: [(&str, &str); 18] = [
    (
        "high_watermark(orders/0) >= 500",
        "this many records of a partition are committed",
    ),
    (
        "elections(orders/0) >= 1",
        "this many leaders of a partition have taken over since the fault's `at`",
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
        "any nodes or clients have sent this many requests of an API since then; the fault begins while the last one \
         is in flight",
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
         partitions), `PrepareCommit`, `PrepareAbort`, `CompleteCommit` or `CompleteAbort`; the last is not yet replicated",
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

/// How a trigger is written.
pub const FORM: Form = Form {
    words: "what happened before, such as `elections(orders/0) >= 1`",
    pattern: r"^\s*((high_watermark|elections|isr_changes|segments|truncations|cleanings|markers)\(\s*\S+/\+?[0-9]+\s*\)|file_changes\(\s*[^\s(),]+\s*(,\s*[^\s/$].*)?\)|(rebalances|lag)\(\s*\S.*\)|transactions\(\s*(Empty|Ongoing|(Prepare|Complete)(Commit|Abort))\s*\)|requests\(\s*[A-Za-z]+\s*\)|(requests|responses)\(\s*[A-Za-z]+\s*,\s*\S+\s*\)|(calls|replies)\(\s*[^\s(),]+\s*,\s*[^\s(),]+\s*(,\s*\S.*)?\)|(votes|controllers)\(\s*\))\s*>=\s*\+?0*[1-9][0-9]*\s*$",
};

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.counted {
            Counted::HighWatermark(topic, partition) => write!(f, "high_watermark({topic}/{partition})")?,
            Counted::Elections(topic, partition) => write!(f, "elections({topic}/{partition})")?,
            Counted::IsrChanges(topic, partition) => write!(f, "isr_changes({topic}/{partition})")?,
            Counted::Segments(topic, partition) => write!(f, "segments({topic}/{partition})")?,
            Counted::Truncations(topic, partition) => write!(f, "truncations({topic}/{partition})")?,
            Counted::Cleanings(topic, partition) => write!(f, "cleanings({topic}/{partition})")?,
            Counted::Rebalances(group) => write!(f, "rebalances({})", Phrase::Call.write(group))?,
            Counted::Lag(group) => write!(f, "lag({})", Phrase::Call.write(group))?,
            Counted::Controllers => f.write_str("controllers()")?,
            Counted::Votes => f.write_str("votes()")?,
            Counted::Requests(api) => write!(f, "requests({api:?})")?,
            Counted::RequestsOf(api, client) => write!(f, "requests({api:?}, {client})")?,
            Counted::ResponsesTo(api, client) => write!(f, "responses({api:?}, {client})")?,
            Counted::Calls(calls) => write!(f, "calls({calls})")?,
            Counted::Replies(calls) => write!(f, "replies({calls})")?,
            Counted::FileChanges(program, None) => write!(f, "file_changes({program})")?,
            Counted::FileChanges(program, Some(path)) => write!(f, "file_changes({program}, {path})")?,
            Counted::Transactions(phase) => write!(f, "transactions({phase:?})")?,
            Counted::Markers(topic, partition) => write!(f, "markers({topic}/{partition})")?,
        }
        write!(f, " >= {}", self.bound)
    }
}

impl Trigger {
    /// Reads a trigger as its `Display` writes it.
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
            (is_name && is_relative).then(|| Counted::FileChanges(program.to_owned(), Some(path.to_owned())))
        };
        let counted = match name {
            "high_watermark" => partition().map(|(topic, partition)| Counted::HighWatermark(topic, partition)),
            "elections" => partition().map(|(topic, partition)| Counted::Elections(topic, partition)),
            "isr_changes" => partition().map(|(topic, partition)| Counted::IsrChanges(topic, partition)),
            "segments" => partition().map(|(topic, partition)| Counted::Segments(topic, partition)),
            "truncations" => partition().map(|(topic, partition)| Counted::Truncations(topic, partition)),
            "cleanings" => partition().map(|(topic, partition)| Counted::Cleanings(topic, partition)),
            "rebalances" => group().map(Counted::Rebalances),
            "lag" => group().map(Counted::Lag),
            "controllers" if of.is_empty() => Some(Counted::Controllers),
            "votes" if of.is_empty() => Some(Counted::Votes),
            "requests" if of.contains(',') => of_client().map(|(api, client)| Counted::RequestsOf(api, client)),
            "responses" => of_client().map(|(api, client)| Counted::ResponsesTo(api, client)),
            "requests" => api::named(of).map(Counted::Requests),
            "calls" => Calls::parse(of).map(Counted::Calls),
            "replies" => Calls::parse(of).map(Counted::Replies),
            "file_changes" if of.contains(',') => of_file(),
            "file_changes" => program().map(|program| Counted::FileChanges(program, None)),
            "transactions" => PHASES
                .into_iter()
                .find(|phase| format!("{phase:?}") == of)
                .map(Counted::Transactions),
            "markers" => partition().map(|(topic, partition)| Counted::Markers(topic, partition)),
            _ => None,
        };
        let bound = bound.trim().parse().ok().filter(|bound| *bound > 0)?;
        Some(Trigger {
            counted: counted?,
            bound,
        })
    }

    /// Reads a trigger.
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

    /// Whether there is what is counted.
    pub fn can_happen(&self, scenario: &Surroundings) -> Result<(), Wrong> {
        match &self.counted {
            Counted::HighWatermark(topic, partition)
            | Counted::Elections(topic, partition)
            | Counted::IsrChanges(topic, partition)
            | Counted::Segments(topic, partition)
            | Counted::Truncations(topic, partition)
            | Counted::Cleanings(topic, partition) => scenario.partition_exists(topic, *partition),
            Counted::Markers(topic, partition) => scenario
                .transactions_exist()
                .and(scenario.partition_exists(topic, *partition)),
            Counted::Transactions(_) => scenario.transactions_exist(),
            Counted::Rebalances(group) | Counted::Lag(group) => scenario.group_exists(group),
            Counted::RequestsOf(_, client) | Counted::ResponsesTo(_, client) => scenario.client_exists(client),
            Counted::Calls(calls) | Counted::Replies(calls) => calls.can_happen(scenario),
            Counted::FileChanges(program, _) => has_files(scenario, program),
            Counted::Controllers | Counted::Votes | Counted::Requests(_) => Ok(()),
        }
    }
}

/// `name` is an instance or its group.
fn has_files(scenario: &Surroundings, name: &str) -> Result<(), Wrong> {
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
