//! Expresses a change to a client's config in its library's setting names.

use super::native::{NativeSetting, differences, put, read, remove_redundant, to_native};
use super::pairs::companion;
use super::{refusals, runs_java_client};
use crate::toml_file::settings::KafkaSettings;
use crate::toml_file::writer::changed;

/// A change of a client's config that its library accepts.
#[derive(Clone, PartialEq, Debug)]
pub struct Change<T> {
    /// The resulting config, including values that the library derives from the change.
    pub config: T,
    /// The settings to apply, with the library's names and values.
    pub settings: Vec<NativeSetting>,
}

/// The settings that turn `old` into `target`. `None` if the library lacks one of them, or rejects the result.
pub fn change<T: KafkaSettings + Default>(old: &T, target: &T) -> Option<Change<T>> {
    let (_, library) = old.client()?;
    let mut settings = Vec::new();
    for key in changed(target, old).keys() {
        put(&mut settings, to_native(target, key)?);
    }
    let mut config = target.clone();
    if !runs_java_client(library) {
        let base = T::default();
        let before = differences(old, &base);
        let apply = |settings: &[NativeSetting]| {
            let mut all = before.clone();
            settings.iter().for_each(|setting| put(&mut all, setting.clone()));
            read(old, &base, &all)
        };
        config = apply(&settings);
        remove_redundant(&mut settings, |fewer| changed(&config, &apply(fewer)).is_empty());
        let all = [before.clone(), settings.clone()].concat();
        if let Some(companion) = companion(&config, &all).filter(|_| !settings.is_empty()) {
            put(&mut settings, companion);
            config = apply(&settings);
        }
    }
    refusals(&config).is_empty().then_some(Change { config, settings })
}
