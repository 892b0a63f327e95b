//! Settings that a file names and that Trial does not model.

use std::collections::BTreeSet;

use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::groups;
use crate::toml_file::kafka_keys::libraries::UNMODELLED;
use crate::toml_file::reader::Spans;
use crate::toml_file::setting_note::SettingNote;

/// One note for all settings that have no effect. It has no location, since the quoted lines might hold passwords.
pub(super) fn without_effect(marks: &Spans) -> Option<Problem> {
    let names: BTreeSet<String> = SettingNote::NoEffect
        .all(marks)
        .map(|it| format!("`{}`", it.name))
        .collect();
    let names = Vec::from_iter(names).join(", ");
    let problem = Problem::new(0..0, format!("without effect in a trial: {names}"));
    (!names.is_empty()).then(|| problem.hint("`trial explain` with a setting's name says why"))
}

/// One note for each unmodelled setting that would have an effect on real Kafka.
pub(super) fn with_effect(marks: &Spans) -> Vec<Problem> {
    let warnings = SettingNote::NotModelled.all(marks).map(|setting| {
        let problem = Problem::new(setting.span, format!("`{}` is not modelled", setting.name));
        problem.hint(groups::of(setting.name).map_or(UNMODELLED, |group| group.reason))
    });
    warnings.collect()
}
