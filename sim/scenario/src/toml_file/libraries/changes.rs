//! Changes of a client's config, in its library's own names.

use super::pairs::companion;
use super::spelling::{Spelled, differences, put, read, remove_redundant, spell};
use super::{refusals, runs_java_client};
use crate::toml_file::settings::KafkaSettings;
use crate::toml_file::writer::changed;

/// A change of a client's config that its library accepts.
#[derive(Clone, PartialEq, Debug)]
pub struct Change<T> {
    /// The config afterwards, with what the library derives from the change.
    pub config: T,
    /// What to set, in the library's names and values.
    pub settings: Vec<Spelled>,
}

/// The settings that turn `old` into `wanted`. `None` if the library lacks one of them, or refuses the result.
pub fn change<T: KafkaSettings + Default>(old: &T, wanted: &T) -> Option<Change<T>> {
    let (_, library) = old.client()?;
    let mut settings = Vec::new();
    for key in changed(wanted, old).keys() {
        put(&mut settings, spell(wanted, key)?);
    }
    let mut config = wanted.clone();
    if !runs_java_client(library) {
        let base = T::default();
        let before = differences(old, &base);
        let apply = |settings: &[Spelled]| {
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
