//! Settings and clients that a file names and that Trial does not model.

use std::collections::BTreeSet;

use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::{Kind, groups};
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

/// What librdkafka does differently whatever its settings are.
pub(super) fn librdkafka(marks: &Marks) -> Vec<Problem> {
    const PRODUCER: &str = "it waits for room in a full queue instead of failing at once, and keeps records without a \
                            key on one partition for a whole `batch.size`";
    const CONSUMER: &str = "it auto-commits only in `poll`, whereas librdkafka commits in the background and can lose \
                            the record in progress unless `enable.auto.offset.store` is off";
    let warnings = [(Kind::Producer, PRODUCER), (Kind::Consumer, CONSUMER)].map(|(kind, difference)| {
        let table = Remark::Librdkafka.all(marks).find(|table| table.name == kind.name())?;
        let message = format!(
            "a librdkafka {} is simulated by Java's with librdkafka's settings and defaults: {difference}",
            kind.name()
        );
        Some(Problem::new(table.span, message).hint("`trial run --exec` tests the real client"))
    });
    warnings.into_iter().flatten().collect()
}
