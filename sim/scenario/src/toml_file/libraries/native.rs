//! Converts a client's config back to native settings: the names and values that its library's users would write.

use toml::{Table, Value};

use super::pairs::companion;
use super::{CLIENT_KEY, runs_java_client};
use crate::toml_file::interpret::{Meaning, interpret};
use crate::toml_file::settings::KafkaSettings;
use crate::toml_file::translation::names::{row_of, rows, text_of};
use crate::toml_file::translation::resolve::{Given, resolved};
use crate::toml_file::writer::changed;

/// A setting's name and value in a library's own terms.
pub(crate) type NativeSetting = (&'static str, Value);

/// Converts the setting with the Java name `key` to the library's name and value. `None` if the library cannot express
/// it.
pub fn to_native<T: KafkaSettings>(config: &T, key: &str) -> Option<NativeSetting> {
    let (kind, library) = config.client()?;
    let table = Table::try_from(config).ok()?;
    if runs_java_client(library) {
        return Some((kind.setting(key)?.key, table.get(key)?.clone()));
    }
    let name = row_of(kind, library, key)?.name?;
    // One native setting may map to several Java settings, with a row for each. Use the last row that can express the
    // config. For example, if a partitioner ignores keys, the row for its hash function is irrelevant.
    let mut same_name = rows(kind, library).iter().rev().filter(|row| row.name == Some(name));
    same_name.find_map(|row| {
        let mut java = table.get(row.key()?)?.clone();
        if let Some(added) = row.plus {
            java = (java.as_integer()? - table.get(added)?.as_integer()?).into();
        }
        let native = row.to_native(&java)?;
        let is_accepted = matches!(
            interpret(kind, library, name, &text_of(&native)),
            Meaning::Sets(_, _, None)
        );
        is_accepted.then_some((name, native))
    })
}

/// The settings that produce `config` when applied to `base` and the library's defaults. Values that the library cannot
/// express keep their Java names.
pub(crate) fn differences<T: KafkaSettings>(config: &T, base: &T) -> Vec<NativeSetting> {
    let mut settings: Vec<NativeSetting> = Vec::new();
    let Some((kind, _)) = config.client() else {
        return settings;
    };
    // Repeat until nothing is added, because one setting may change the defaults of others.
    loop {
        let differing = changed(config, &read(config, base, &settings));
        let count = settings.len();
        for setting in differing.keys().filter_map(|key| to_native(config, key)) {
            put(&mut settings, setting);
        }
        if settings.len() == count {
            for (key, value) in differing {
                let setting = kind.setting(&key).filter(|_| key != CLIENT_KEY);
                if let Some(setting) = setting.filter(|_| to_native(config, &key).is_none()) {
                    put(&mut settings, (setting.key, value));
                }
            }
            break;
        }
    }
    remove_redundant(&mut settings, |fewer| {
        changed(config, &read(config, base, fewer)).is_empty()
    });
    if let Some(companion) = companion(config, &settings) {
        put(&mut settings, companion);
    }
    settings
}

pub(super) fn put(settings: &mut Vec<NativeSetting>, setting: NativeSetting) {
    match settings.iter_mut().find(|(name, _)| *name == setting.0) {
        Some(old) => *old = setting,
        None => settings.push(setting),
    }
}

/// Removes each setting without which the remaining settings still satisfy `is_enough`.
pub(super) fn remove_redundant(settings: &mut Vec<NativeSetting>, is_enough: impl Fn(&[NativeSetting]) -> bool) {
    for index in (0..settings.len()).rev() {
        let setting = settings.remove(index);
        if !is_enough(settings) {
            settings.insert(index, setting);
        }
    }
}

/// Resolves `settings` into a config, for the same library as `like`.
pub(super) fn read<T: KafkaSettings>(like: &T, base: &T, settings: &[NativeSetting]) -> T {
    let (kind, library) = like.client().expect("it is a client's config");
    let given = settings.iter().filter_map(|(name, value)| {
        let (key, value) = match interpret(kind, library, name, &text_of(value)) {
            Meaning::Sets(setting, value, _) => (setting.key, value),
            _ => (kind.setting(name)?.key, value.clone()),
        };
        Some(Given { name, key, value })
    });
    resolved(base, library, &given.collect::<Vec<_>>())
}
