//! Behaviour of real client libraries that their models lack. A limit that depends on it counts as not checked.

use broker_core::config::{Library, ProducerConfig};
use reports::record_counts::{Cause, Count};
use reports::requirements::{Kind, Requirement};
use sim_scenario::scenario::{Scenario, WorkerGroup};
use sim_scenario::toml_file::libraries::{runs_java_client, title};

use super::Trial;
use crate::trial::outcome::Limited;

/// An unchecked requirement for each option that a library's model ignores, since all of a trial's results depend on
/// that model.
pub fn unmodelled_options(scenario: &Scenario) -> impl Iterator<Item = Requirement> {
    let reason = "the library's model ignores it; remove it, or test the real client with `trial run --exec`";
    let options = scenario.unmodelled_options.iter();
    options.map(move |option| Requirement::open(Kind::Option, option).unknown(reason))
}

/// Why the real library might have exceeded a limit that its model stayed within, if there is a reason.
pub(super) fn why_unmodelled(trial: &Trial<'_>, on: Limited) -> Option<String> {
    let (scenario, account, faults) = (trial.scenario, &trial.outcome.details.account, trial.faults);
    if let Some(option) = scenario.unmodelled_options.first() {
        return Some(format!(
            "with this `{option}`, the library does not behave as its model; remove it"
        ));
    }
    let has_fault = !faults.is_empty();
    // The models handle the errors from these faults like the Java client, but some real libraries stop permanently.
    let of_faults = |library: Library, is_consumer: bool| {
        let gap = faults.iter().find_map(|fault| match fault.kind {
            "delete_topic" | "omit_topic" => Some("handles a missing topic in its own way"),
            "revoke" => Some("handles a failed login in its own way"),
            "revoke_acl" if is_consumer => Some("handles a denied request in its own way"),
            _ => None,
        });
        gap.filter(|_| !runs_java_client(library)).map(|gap| (library, gap))
    };
    let is_on = |counts: &[Count]| matches!(on, Limited::Count(count) if counts.contains(&count));
    let is_measure = matches!(on, Limited::Measure(_));
    let has_failed = account.sum(Count::Failed).records > 0;
    let has_cause = |count, expected: &[Cause]| {
        let mut causes = account.topics.values().flat_map(|topic| topic.causes.of(count));
        causes.any(|(cause, _)| expected.contains(&cause))
    };
    let of_producer = |config: &ProducerConfig| {
        let library = config.trial_client;
        let mut topics = scenario.topics.iter();
        let has_small_batches = topics.any(|topic| topic.config.max_message_bytes < config.batch_size);
        let gap = if config.transactional_id.is_some() && !runs_java_client(library) {
            let depends = is_measure || is_on(&[Count::Failed, Count::NotSent, Count::Aborted, Count::Repeated]);
            (depends && (trial.activity.has_transaction_errors || has_failed))
                .then_some("handles the errors of transactions in its own way")
        } else if matches!(library, Library::KafkaPython | Library::Aiokafka) && config.enable_idempotence {
            (is_on(&[Count::Failed]) && has_failed).then_some("can fail all sends after one that has failed")
        } else if library == Library::Librdkafka && !config.enable_idempotence {
            (is_on(&[Count::Duplicated]) && has_cause(Count::Failed, &[Cause::SendTimeout]))
                .then_some("sends the rest of a batch again when its first record times out")
        } else if library == Library::KafkaJs {
            (is_on(&[Count::Duplicated]) && (has_fault || account.sum(Count::Duplicated).records > 0))
                .then_some("can repeat many more sends after a timeout")
        } else if library == Library::Sarama && has_fault && has_small_batches && is_on(&[Count::Failed]) {
            Some("puts more records into a batch after an outage, which may exceed `max.message.bytes`")
        } else {
            (library == Library::Sarama && is_on(&[Count::Failed]) && has_cause(Count::Failed, &[Cause::NoLeader]))
                .then_some("has a circuit breaker, which fails sends for up to 10 s longer")
        };
        gap.map(|gap| (library, gap)).or_else(|| of_faults(library, false))
    };
    let of_consumer = |library: Library| {
        let finds_truncation = !matches!(
            library,
            Library::Sarama | Library::KafkaGo | Library::KafkaJs | Library::KafkaPython2 | Library::Aiokafka
        );
        let is_truncated = has_cause(
            Count::Lost,
            &[Cause::UncleanElection, Cause::ForcedElection, Cause::LostDisk],
        );
        (!finds_truncation && is_truncated && is_on(&[Count::Skipped, Count::Repeated, Count::Remaining]))
            .then_some((library, "does not find where a log was truncated"))
            .or_else(|| of_faults(library, true))
    };
    let of_workers = |workers: &WorkerGroup| {
        let library = workers.consumer.trial_client;
        let may_rejoin = match library {
            Library::KafkaJs => has_fault,
            Library::Sarama => faults.iter().any(|fault| fault.kind == "pause"),
            _ => false,
        };
        (may_rejoin && is_on(&[Count::Repeated])).then_some((
            library,
            "joins its group again after more errors, which can repeat records",
        ))
    };
    let producers = scenario.producers.iter().map(|producers| &producers.config);
    let mut producers = producers.chain(scenario.workers.iter().map(|workers| &workers.producer));
    let consumers = scenario.consumers.iter().map(|consumers| &consumers.config);
    let consumers = consumers.chain(scenario.workers.iter().map(|workers| &workers.consumer));
    let (library, gap) = producers
        .find_map(of_producer)
        .or_else(|| scenario.workers.iter().find_map(of_workers))
        .or_else(|| consumers.map(|config| config.trial_client).find_map(of_consumer))?;
    Some(format!(
        "unlike its model, {} {gap}; `trial run --exec` tests the real client",
        title(library)
    ))
}
