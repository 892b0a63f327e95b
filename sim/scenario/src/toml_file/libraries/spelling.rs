//! From a client's config back to the settings that its library's users would write.

use toml::{Table, Value};

use super::pairs::companion;
use super::{CLIENT_KEY, runs_java_client};
use crate::toml_file::interpret::{Meaning, interpret};
use crate::toml_file::settings::KafkaSettings;
use crate::toml_file::translation::names::{row_of, rows, text_of};
use crate::toml_file::translation::resolve::{Given, resolved};
use crate::toml_file::writer::changed;

/// A setting under a library's name for it.
pub(crate) type Spelled = (&'static str, Value);

/// The library's name and value for the setting of `config` with Java's `key`. `None` if the library cannot express it.
pub fn spell<T: KafkaSettings>(config: &T, key: &str) -> Option<Spelled> {
    let (kind, library) = config.client()?;
    let table = Table::try_from(config).ok()?;
    if runs_java_client(library) {
        return Some((kind.setting(key)?.key, table.get(key)?.clone()));
    }
    let name = row_of(kind, library, key)?.name?;
    // Of two rows with one name, the later one prevails wherever it applies: a partitioner that ignores keys has no hash.
    let mut namesakes = rows(kind, library).iter().rev().filter(|row| row.name == Some(name));
    namesakes.find_map(|row| {
        let mut java = table.get(row.key()?)?.clone();
        if let Some(added) = row.plus {
            java = (java.as_integer()? - table.get(added)?.as_integer()?).into();
        }
        let own = row.spell(&java)?;
        let is_accepted = matches!(
            interpret(kind, library, name, &text_of(&own)),
            Meaning::Sets(_, _, None)
        );
        is_accepted.then_some((name, own))
    })
}

/// The settings that give `config` when they are read over `base` with its library's defaults. Values that the library cannot
/// express stand under Java's keys.
pub(crate) fn differences<T: KafkaSettings>(config: &T, base: &T) -> Vec<Spelled> {
    let mut settings: Vec<Spelled> = Vec::new();
    let Some((kind, _)) = config.client() else {
        return settings;
    };
    // A setting may change the defaults of others, which then differ in turn.
    loop {
        let differing = changed(config, &read(config, base, &settings));
        let count = settings.len();
        for spelled in differing.keys().filter_map(|key| spell(config, key)) {
            put(&mut settings, spelled);
        }
        if settings.len() == count {
            for (key, value) in differing {
                let setting = kind.setting(&key).filter(|_| key != CLIENT_KEY);
                if let Some(setting) = setting.filter(|_| spell(config, &key).is_none()) {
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

pub(super) fn put(settings: &mut Vec<Spelled>, setting: Spelled) {
    match settings.iter_mut().find(|(name, _)| *name == setting.0) {
        Some(old) => *old = setting,
        None => settings.push(setting),
    }
}

/// Removes each setting without which the rest `is_enough`.
pub(super) fn remove_redundant(settings: &mut Vec<Spelled>, is_enough: impl Fn(&[Spelled]) -> bool) {
    for index in (0..settings.len()).rev() {
        let setting = settings.remove(index);
        if !is_enough(settings) {
            settings.insert(index, setting);
        }
    }
}

/// A client of the same library as `like`, with these settings.
pub(super) fn read<T: KafkaSettings>(like: &T, base: &T, settings: &[Spelled]) -> T {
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
