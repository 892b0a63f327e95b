//! Notes on how a valid scenario was interpreted, where that may surprise its author.
//!
//! Unlike a warning from [`super::lint`], a note does not suggest that the design under test is wrong. It points out
//! where Trial made a choice for the user, or allows what Kafka does not.

mod refused;
mod unmodelled;

use core::fmt;
use std::collections::BTreeSet;

use broker_core::config::{Library, ShareGroupConfig};

use super::reading::USER_PROGRAMS;
use super::sample::Sample;
use super::validate::position;
use super::{CommitMode, Scenario};
use crate::toml_file::draws::DrawnKey;
use crate::toml_file::error::Problem;
use crate::toml_file::reader::Spans;

/// A note on how a scenario was interpreted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Note {
    pub level: Level,
    /// The message, and its location in the file.
    pub problem: Problem,
}

/// How much a note matters, most important first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Level {
    /// The result is easily misread without this note.
    Important,
    /// A setting would have an effect on Kafka, and has none in a trial.
    NotModelled,
    /// Kafka would refuse a setting.
    Refused,
    /// Settings have no effect in a trial.
    Ignored,
    /// Applies to most scenarios: values drawn per seed, and defaults that differ from Kafka's.
    Background,
}

impl Level {
    /// Whether a note of this level is a warning of `trial lint`.
    pub fn is_warning(self) -> bool {
        self <= Level::Refused
    }
}

impl Note {
    /// The setting that the note is about, if it makes the trial's result unrepresentative of Kafka.
    pub fn doubtful_setting(&self) -> Option<&str> {
        matches!(self.level, Level::NotModelled | Level::Refused).then(|| setting(&self.problem))
    }
}

/// The setting that a message is about, which is always its first name in backticks.
fn setting(problem: &Problem) -> &str {
    problem.message.split('`').nth(1).unwrap_or_default()
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problem.message)?;
        self.problem.hint.iter().try_for_each(|hint| write!(f, "; {hint}"))
    }
}

/// The notes on a scenario, the most important first.
pub fn notes(scenario: &Scenario, marks: &Spans) -> Vec<Note> {
    notes_of(&Sample::of(scenario, marks), scenario, marks)
}

/// Like [`notes`], but samples fewer seeds of a swarm, so that a run starts quickly.
pub fn quick_notes(scenario: &Scenario, marks: &Spans) -> Vec<Note> {
    notes_of(&Sample::quick(scenario, marks), scenario, marks)
}

fn notes_of(sample: &Sample, scenario: &Scenario, marks: &Spans) -> Vec<Note> {
    let mut notes = Vec::new();
    let mut add = |level, problems: Vec<Problem>| {
        notes.extend(problems.into_iter().map(|problem| Note { level, problem }));
    };
    // A list given to a single-valued key means a random choice. Assume that the author knows this if the file draws
    // many values, or also uses another form of draw.
    let is_deliberate = sample.is_swarm() || sample.drawn.iter().any(|key| !key.is_bare_list);
    let is_in_doubt = |key: &&DrawnKey| key.is_bare_list && (!is_deliberate || key.path.ends_with(".topic"));
    add(
        Level::Important,
        sample.drawn.iter().filter(is_in_doubt).map(list).collect(),
    );
    add(Level::Important, sample.invalid.iter().map(redrawn).collect());
    add(Level::Important, sample.problems_of_any_seed(offsets_topic));
    add(Level::Important, sample.problems_of_any_seed(transaction_topic));
    add(Level::Important, sample.problems_of_any_seed(share_state_topic));
    add(Level::Important, sample.problems_of_any_seed(inferred_broker_ids));
    add(Level::Important, assumptions(scenario, marks));
    add(Level::Important, degraded(scenario, marks).into_iter().collect());
    add(Level::NotModelled, unmodelled::with_effect(marks));
    let refused = sample.problems_of_any_seed(refused::settings);
    let (refused, on_purpose) = match scenario.deployable {
        true => (refused, None),
        false => (Vec::new(), not_deployable(&refused, marks)),
    };
    add(Level::Refused, refused);
    add(Level::Ignored, unmodelled::without_effect(marks).into_iter().collect());
    add(Level::Background, on_purpose.into_iter().collect());
    add(Level::Background, draws(&sample.drawn).into_iter().collect());
    add(Level::Background, defaults(scenario, marks).into_iter().collect());
    notes
}

fn assumptions(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let note = |(index, sentence)| {
        Problem::new(
            position(marks, &format!("assumed.{index}")),
            format!("{}{sentence}", reports::details::ASSUMED),
        )
    };
    scenario.assumed.iter().enumerate().map(note).collect()
}

fn degraded(scenario: &Scenario, marks: &Spans) -> Option<Problem> {
    let message = "the cluster was degraded when it was described, but every trial starts from a healthy one";
    let problem =
        Problem::new(position(marks, "described"), message).hint("only `trial drill` judges the described state");
    scenario.described.is_degraded().then_some(problem)
}

fn redrawn(invalid: &Problem) -> Problem {
    let message = format!("some seeds draw an invalid value, and draw again: {}", invalid.message);
    Problem::new(invalid.span.clone(), message).hint("`trial lint` shows where")
}

/// The note for a list given to a key that takes one value.
fn list(drawn: &DrawnKey) -> Problem {
    let section = drawn.path.split('.').next().unwrap_or_default();
    let key = drawn.path.rsplit('.').next().unwrap_or_default();
    let all = match (section, key) {
        ("producers", "topic") => "to send to all of them, write `topics = [...]`",
        ("consumers", "topic") => {
            "to read all of them, use `[[workers]]` with `topics = [...]`, or one `[[consumers]]` table per topic"
        }
        ("faults", _) => "to inject all of them, write one `[[faults]]` table for each",
        _ => "to run all of them, write one scenario for each and share the rest with `include`",
    };
    let message = format!(
        "`{}` takes one value, so this list is a choice: each seed draws one of its items",
        drawn.path
    );
    Problem::new(drawn.span.clone(), message).hint(format!("{all}; if a choice is meant, write `{{ choose = [...] }}`"))
}

fn draws(drawn: &[DrawnKey]) -> Option<Problem> {
    const NAMED: usize = 5;
    let first = drawn.first()?;
    let keys: Vec<String> = drawn.iter().take(NAMED).map(|key| format!("`{}`", key.path)).collect();
    let more = match drawn.len().saturating_sub(NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let problem = Problem::new(first.span.clone(), format!("drawn per seed: {}{more}", keys.join(", ")));
    Some(problem.hint("each stored trial has its values in `scenario.toml`"))
}

/// A single note that replaces the warnings about values that Kafka rejects.
fn not_deployable(refused: &[Problem], marks: &Spans) -> Option<Problem> {
    let keys: BTreeSet<&str> = refused.iter().map(setting).collect();
    let keys = Vec::from_iter(keys).join("`, `");
    let message = format!("not deployable: Kafka refuses this scenario's `{keys}`");
    (!refused.is_empty()).then(|| Problem::new(position(marks, "deployable"), message))
}

/// Notes that `broker_ids` was inferred from the reassignment plans, if the file does not state it.
fn inferred_broker_ids(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let ids = &scenario.cluster.broker_ids;
    if ids.is_empty() || marks.contains_key("cluster.broker_ids.0") {
        return Vec::new();
    }
    let plan = marks.iter().find(|(path, _)| path.ends_with(".reassign.file"));
    let span = plan.map(|(_, span)| span.clone()).unwrap_or_default();
    let message = format!(
        "the plan's broker ids do not count from 1, so Trial reads {ids:?} as brokers 1 to {}",
        ids.len()
    );
    let hint = format!("to confirm or change that, write `broker_ids = {ids:?}` in `[cluster]`");
    vec![Problem::new(span, message).hint(hint)]
}

/// Notes that `__consumer_offsets` cannot be created, if its replication factor exceeds the number of brokers.
fn offsets_topic(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    const KEY: &str = "offsets.topic.replication.factor";
    let brokers = scenario.cluster.brokers;
    let replicas = scenario.cluster.config.offsets_topic_replication_factor;
    // A scenario without clients provides a cluster for external programs, which may use groups.
    let may_use_groups = scenario.has_groups()
        || scenario.admits_real_clients()
        || marks.contains_key(USER_PROGRAMS)
        || scenario.consumers.is_empty() && scenario.producers.is_empty();
    if u32::from(replicas) <= brokers || !may_use_groups {
        return Vec::new();
    }
    let message = format!(
        "no group gets a coordinator (COORDINATOR_NOT_AVAILABLE): `__consumer_offsets` cannot be created, because `{KEY}` \
         is {replicas} and `brokers` is {brokers}"
    );
    let hint =
        format!("set `\"{KEY}\" = {brokers}` in `[cluster.config]` and on your brokers, or use {replicas} brokers");
    let given = marks.get(&format!("cluster.config.{KEY}")).cloned();
    vec![Problem::new(given.unwrap_or_else(|| position(marks, "cluster.brokers")), message).hint(hint)]
}

/// Notes that `__transaction_state` cannot be created, if its replication factor exceeds the number of brokers.
fn transaction_topic(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    const KEY: &str = "transaction.state.log.replication.factor";
    let brokers = scenario.cluster.brokers;
    let replicas = scenario.cluster.config.transaction_state_log_replication_factor;
    if u32::from(replicas) <= brokers || !scenario.has_transactions() {
        return Vec::new();
    }
    let message = format!(
        "no transaction can begin (COORDINATOR_NOT_AVAILABLE): `__transaction_state` cannot be created, because `{KEY}` is \
         {replicas} and `brokers` is {brokers}"
    );
    let hint = format!("set `\"{KEY}\" = {brokers}` in `[cluster.config]`, or use {replicas} brokers");
    let given = marks.get(&format!("cluster.config.{KEY}")).cloned();
    vec![Problem::new(given.unwrap_or_else(|| position(marks, "cluster.brokers")), message).hint(hint)]
}

/// Notes that `__share_group_state` cannot be created, if its replication factor exceeds the number of brokers. Members
/// then get no error, but no partitions either.
fn share_state_topic(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    const KEY: &str = "share.coordinator.state.topic.replication.factor";
    let brokers = scenario.cluster.brokers;
    let replicas = scenario.cluster.config.share_coordinator_state_topic_replication_factor;
    let mut group_configs = scenario.groups.iter().flat_map(|group| &group.config);
    let has_share_groups = scenario.workers.iter().any(|workers| workers.is_share())
        || group_configs.any(|(key, _)| ShareGroupConfig::KEYS.contains(&key.as_str()));
    if u32::from(replicas) <= brokers || !has_share_groups {
        return Vec::new();
    }
    let message = format!(
        "no share group gets records: `__share_group_state` cannot be created, because `{KEY}` is {replicas} and \
         `brokers` is {brokers}"
    );
    let hint = format!("set `\"{KEY}\" = {brokers}` in `[cluster.config]`, or use {replicas} brokers");
    let given = marks.get(&format!("cluster.config.{KEY}")).cloned();
    vec![Problem::new(given.unwrap_or_else(|| position(marks, "cluster.brokers")), message).hint(hint)]
}

/// Lists the defaults that differ from Kafka's, if the scenario leaves them unset and they can change its result.
fn defaults(scenario: &Scenario, marks: &Spans) -> Option<Problem> {
    let is_unset = |path: String| !marks.contains_key(&path);
    let has_faults = !scenario.faults.is_empty() || scenario.nemesis.is_some();
    let mut differences = Vec::new();

    let mut topics = scenario.topics.iter().enumerate();
    let replicated = topics
        .find(|(index, topic)| topic.replication_factor > 1 && is_unset(format!("topics.{index}.replication_factor")));
    if let Some((_, topic)) = replicated.filter(|_| is_unset("cluster.config.default.replication.factor".to_owned())) {
        differences.push(format!(
            "`replication_factor` is {} (Kafka: 1)",
            topic.replication_factor
        ));
    }

    let mut committing = (0..scenario.workers.len()).filter(|index| {
        let workers = &scenario.workers[*index];
        let is_stated = !is_unset(format!("workers.{index}.consumer.enable.auto.commit"));
        !workers.is_share()
            && workers.consumer.trial_client == Library::Java
            && workers.commit == CommitMode::After
            && !is_stated
    });
    if has_faults && committing.any(|index| is_unset(format!("workers.{index}.commit"))) {
        differences.push("workers commit after processing (Kafka: `enable.auto.commit`)".to_owned());
    }

    let message = format!("defaults that differ from Kafka's: {}", differences.join(", "));
    (!differences.is_empty()).then(|| Problem::new(0..0, message))
}
