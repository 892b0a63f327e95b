//! Tracks the clients whose library a drill had to assume, and what they would lose with the defaults of other
//! libraries.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use broker_core::config::{Library, ProducerConfig};
use reports::numbers::counted;
use reports::requirements::{self, Requirement};
use sim_scenario::scenario::{ProducerGroup, Scenario};
use sim_scenario::toml_file::libraries;

use crate::clients;
use crate::failure::Failure;
use crate::kind::Kind;
use crate::results::{AssumedClients, Cause, Harm, Row, Subject, WeakerDefaults};
use crate::scope::Flows;

/// The most common libraries that default to `acks=1` and to `acks=0`.
pub(crate) const WEAKEST: [Library; 2] = [Library::Sarama, Library::KafkaGo];

/// The failures in which `acks` decides whether records are lost, the most common first.
const TESTING_ACKS: [Kind; 6] = [
    Kind::BrokerCrash,
    Kind::ZoneCrash,
    Kind::DiskLoss,
    Kind::BrokerCut,
    Kind::ZoneCut,
    Kind::BrokerFreeze,
];

pub(crate) fn clients(scenario: &Scenario) -> AssumedClients {
    let mut assumed = AssumedClients::default();
    for producers in &scenario.producers {
        if has_unknown_library(producers) {
            assumed.producers.insert(producers.name.clone());
        } else if has_unknown_acks(producers) {
            let library = libraries::title(producers.config.trial_client);
            assumed.producer_defaults.insert(library.to_owned());
        }
    }
    for workers in &scenario.workers {
        if workers.assumed_library && workers.consumer.trial_client == Library::Java {
            assumed.groups.insert(workers.group.clone());
        }
    }
    assumed
}

/// A copy of the scenario in which the unknown producers use the defaults of `library`. `None` if that changes nothing.
pub(crate) fn with_producers_of(scenario: &Scenario, library: Library) -> Option<Scenario> {
    let mut weaker = scenario.clone();
    for producers in weaker.producers.iter_mut().filter(|producers| is_unknown(producers)) {
        producers.config = libraries::with_defaults(&ProducerConfig::default(), library);
    }
    (weaker != *scenario).then_some(weaker)
}

/// Ranks how well a failure tests the `acks` of the unknown producers; higher is better. `None` if it hits no leader of
/// their topics.
pub(crate) fn acks_test_rank(scenario: &Scenario, failure: &Failure) -> Option<(Reverse<usize>, usize)> {
    let rank = TESTING_ACKS.iter().position(|kind| *kind == failure.kind)?;
    let names = topics(scenario);
    let topics = scenario.topics.iter().filter(|topic| names.contains(&topic.name));
    let leaders = topics
        .flat_map(|topic| &topic.replicas)
        .filter_map(|replicas| replicas.first());
    let failed = leaders.filter(|leader| failure.domain.brokers.contains(leader)).count();
    (failed > 0).then_some((Reverse(rank), failed))
}

/// The number of records that the unknown producers' topics lost in this row of results.
pub(crate) fn lost(scenario: &Scenario, row: &Row) -> u64 {
    let topics = topics(scenario);
    let is_theirs = |subject: &Subject| matches!(subject, Subject::Topic(topic) if topics.contains(topic));
    let cells = row.cells.iter().filter(|cell| is_theirs(&cell.subject));
    cells.map(|cell| cell.figures.lost.records).sum()
}

/// An unchecked requirement, if the user's `file` has producers of an unknown library, and a rerun of the row with
/// another library's defaults lost records or had no verdict.
pub(crate) fn doubt(file: &Scenario, row: &Row) -> Option<Requirement> {
    let may_lose = row.weaker_defaults.iter().any(|rerun| rerun.lost != Some(0));
    let losses = losses(row).filter(|_| may_lose && file.producers.iter().any(is_unknown))?;
    let way_out = "name your library with `trial init --client`, or replace each `assumed_library` with it";
    let requirement = Requirement::open(requirements::Kind::Failure, "with the real producers");
    Some(requirement.unknown(format!("Java's are assumed, but {losses}; {way_out}")))
}

/// Describes the reruns' losses: `when broker 1 crashes, producers with sarama's defaults lose 17 records, and …`
pub(crate) fn losses(row: &Row) -> Option<String> {
    let each = row
        .weaker_defaults
        .iter()
        .map(|WeakerDefaults { library, lost, .. }| match lost {
            Some(lost) => format!("with {library}'s defaults lose {}", counted(*lost, "record")),
            None => format!("with {library}'s defaults had no verdict"),
        });
    let all = each.reduce(|one, other| format!("{one}, and {other}"))?;
    Some(format!("when {}, producers {all}", row.title()))
}

/// Sets `is_assumed` on the cells whose harm only comes from a client or load that Trial made up.
pub(crate) fn flag_assumed_harms(scenario: &Scenario, row: &mut Row) {
    let flows = Flows::of(scenario);
    let has_assumed_load = |topic: &str| flows.producers(topic).iter().all(|producers| producers.assumed_rate);
    for cell in row.cells.iter_mut().filter(|cell| cell.harm().is_some()) {
        cell.is_assumed = match &cell.subject {
            Subject::Topic(topic) if row.kind.tests_capacity() => has_assumed_load(topic),
            Subject::Topic(topic) => {
                let is_of_guessed = |cause: &Cause| {
                    let owner = cause.setting.rsplit_once(": ").map(|(owner, _)| owner);
                    let mut guessed = flows.producers(topic).iter().filter(|producers| is_unknown(producers));
                    guessed.any(|producers| Some(producers.name.as_str()) == owner)
                };
                !cell.causes.is_empty() && cell.causes.iter().all(is_of_guessed)
            }
            Subject::Group(group) => flows.members(group).iter().any(|workers| match row.kind {
                kind if kind.tests_capacity() => workers.topics.iter().all(|topic| has_assumed_load(topic)),
                kind => kind.hits_consumers() && workers.assumed_library && !cell.has(Harm::NoStandby),
            }),
            _ => false,
        };
    }
}

fn topics(scenario: &Scenario) -> BTreeSet<&String> {
    let unknown = scenario.producers.iter().filter(|producers| is_unknown(producers));
    unknown.flat_map(|producers| &producers.topics).collect()
}

fn is_unknown(producers: &ProducerGroup) -> bool {
    has_unknown_library(producers) && has_unknown_acks(producers) && producers.transactions.is_none()
}

/// Whether the library is only assumed. Any library other than Java must have been chosen by the user, for example with
/// `--set`.
fn has_unknown_library(producers: &ProducerGroup) -> bool {
    producers.assumed_library && producers.config.trial_client == Library::Java
}

fn has_unknown_acks(producers: &ProducerGroup) -> bool {
    producers.assumed_settings && producers.config.acks == clients::defaults(&producers.config).acks
}
