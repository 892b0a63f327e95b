//! Settings and clients that a file names and that Trial does not model.

use std::collections::BTreeSet;

use broker_core::config::{Library, ProducerConfig};

use crate::scenario::Scenario;
use crate::scenario::validate::place;
use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::groups;
use crate::toml_file::libraries::{runs_java_client, title};
use crate::toml_file::reader::Marks;
use crate::toml_file::remark::Remark;

/// One note for all settings without effect. It points at no line, since those may hold passwords.
pub(super) fn without_effect(marks: &Marks) -> Option<Problem> {
    let names: BTreeSet<String> = Remark::NoEffect.all(marks).map(|it| format!("`{}`", it.name)).collect();
    let names = Vec::from_iter(names).join(", ");
    let problem = Problem::new(0..0, format!("without effect in a trial: {names}"));
    (!names.is_empty()).then(|| problem.hint("`trial explain` with a setting's name says why"))
}

/// The settings that would have an effect.
pub(super) fn with_effect(marks: &Marks) -> Vec<Problem> {
    let warnings = Remark::NotModelled.all(marks).filter_map(|setting| {
        let problem = Problem::new(setting.span, format!("`{}` is not modelled", setting.name));
        Some(problem.hint(groups::of(setting.name)?.reason))
    });
    warnings.collect()
}

/// What a library does differently from its model, in the scenarios in which that matters.
pub(super) fn of_libraries(scenario: &Scenario, marks: &Marks) -> Vec<Problem> {
    let producers = scenario.producers.iter().enumerate();
    let producers = producers.map(|(index, group)| (format!("producers.{index}.config"), &group.config));
    let workers = scenario.workers.iter().enumerate();
    let workers = workers.map(|(index, group)| (format!("workers.{index}.producer"), &group.producer));
    let mut warnings = Vec::new();
    for (path, config) in producers.chain(workers) {
        let library = config.trial_client;
        if config.transactional_id.is_some() && !runs_java_client(library) {
            let message = format!(
                "a transactional {} producer is simulated with the error handling of Java's",
                title(library)
            );
            let hint = "`trial run --exec` tests the real client; see `library-models` in docs/kafka.md";
            warnings.push(Problem::new(place(marks, &path), message).hint(hint));
        }
        let has_short_timeout = config.delivery_timeout_ms < ProducerConfig::default().delivery_timeout_ms;
        if library == Library::KafkaPython && config.enable_idempotence && has_short_timeout {
            let message = "after a batch expires, an idempotent kafka-python producer can fail all later sends, and its model recovers";
            let hint = "forbid `failed`, or keep the default `delivery_timeout_ms`";
            warnings.push(Problem::new(place(marks, &format!("{path}.delivery.timeout.ms")), message).hint(hint));
        }
    }
    warnings
}
