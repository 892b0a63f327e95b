//! Applies a drill's cures to the user's files in memory, and renders the result as a patch. No file is written.
//!
//! The formats have many ways to state a setting, so this module does not try to understand each. `edits` proposes
//! small text changes, and a change is accepted only if importing the files again yields the desired value, with no
//! other setting changed.
//!
//! The patched deployment must still start. So a value is left out if it needs more brokers than the files have, or
//! relies on another value that is left out.

mod diff;
mod edits;
#[cfg(test)]
mod tests;
mod yaml;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::librdkafka::are_synonyms;

use crate::cluster::{ROLES, is_read_by};
use crate::formats;
use crate::message::Message;
use crate::source::{Home, Options, Settings, Source, normal};

pub use self::diff::Patch;

/// The setting name for a topic's replication factor in a [`DesiredValue`].
pub const REPLICAS: &str = "replication_factor";
/// The setting name for a topic's partition count in a [`DesiredValue`].
pub const PARTITIONS: &str = "partitions";

/// The nodes, topic or client that a setting belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Owner {
    /// All brokers and controllers.
    Nodes,
    /// The topic with this name.
    Topic(String),
    /// A producer or a consumer, identified by the `at` field of its origin.
    Client(Kind, String),
}

/// A value that the files should have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DesiredValue {
    pub owner: Owner,
    /// The setting's name in Kafka or in the client's library.
    pub name: String,
    /// The value in the syntax of a properties file.
    pub value: String,
    /// Whether the owner inherits this value, and so needs a change only if it overrides it.
    pub is_inherited: bool,
}

impl DesiredValue {
    /// The value as a number, if this is a topic's replication factor or a broker's default for one.
    fn factor(&self) -> Option<usize> {
        let is_factor = self.name == REPLICAS || self.name.ends_with(".replication.factor");
        self.value.parse().ok().filter(|_| is_factor)
    }

    /// Whether a broker or a client may refuse to start or to write if it gets this value without `other`.
    fn relies_on(&self, other: &DesiredValue) -> bool {
        let has_same_owner = self.owner == other.owner;
        let is_timer = |name: &str| name.ends_with("session.timeout.ms") || name.ends_with("heartbeat.interval.ms");
        if matches!(self.owner, Owner::Client(..)) {
            has_same_owner
        } else if self.name == "min.insync.replicas" || self.name.ends_with(".min.isr") {
            other.factor().is_some() && (has_same_owner || self.owner == Owner::Nodes || other.owner == Owner::Nodes)
        } else {
            has_same_owner && is_timer(&self.name) && is_timer(&other.name)
        }
    }
}

/// File contents by normalized path.
type Texts = BTreeMap<PathBuf, String>;
/// Setting values by (index of the owner, setting name).
type Values = BTreeMap<(usize, String), String>;

/// The files of an import, with the changes so far.
pub struct Files<'a> {
    arguments: &'a [String],
    profiles: &'a [String],
    read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// The contents of the files that a patch can change. UTF-16 files are excluded.
    texts: RefCell<Texts>,
    settings: Vec<Settings>,
    /// The values that could not be applied, in this patch or an earlier one.
    unapplied: Vec<DesiredValue>,
}

impl<'a> Files<'a> {
    /// Loads the files of an import. `arguments` and `profiles` come from the scenario's `described.imported`.
    pub fn open(
        arguments: &'a [String],
        profiles: &'a [String],
        read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    ) -> Result<Files<'a>, Message> {
        let mut files = Files {
            arguments,
            profiles,
            read,
            texts: RefCell::default(),
            settings: Vec::new(),
            unapplied: Vec::new(),
        };
        files.settings = files.load(None)?;
        Ok(files)
    }

    /// Applies `desired` to a deployment with the given number of `brokers`. Returns the patch, and the indices of the
    /// values that it could not apply.
    pub fn change(&mut self, desired: &[DesiredValue], brokers: usize) -> (Patch, Vec<usize>) {
        let desired = &Vec::from_iter(desired.iter().map(|one| self.as_stated(one)));
        let (before, settings) = (self.texts.borrow().clone(), self.settings.clone());
        let oversized = desired.iter().filter(|desired| desired.factor() > Some(brokers));
        self.unapplied.extend(oversized.cloned());
        loop {
            let is_unapplied =
                |one: &DesiredValue| self.unapplied.iter().any(|other| one == other || one.relies_on(other));
            let targets = desired
                .iter()
                .map(|one| self.targets(one).filter(|_| !is_unapplied(one)));
            let targets = Vec::from_iter(targets);
            let failed = self.set_all(desired, &targets);
            if failed.is_empty() {
                let missing = (0..desired.len()).filter(|index| targets[*index].is_none());
                return (Patch::between(&before, &self.texts.borrow()), missing.collect());
            }
            // Roll back and retry without the failed values: they may have reached only some nodes, and other values
            // may rely on them.
            self.unapplied.extend(failed);
            self.texts.replace(before.clone());
            self.settings.clone_from(&settings);
        }
    }

    /// Renames the setting to the synonym that the client's file uses. If the file had two of librdkafka's names for
    /// it, their order would decide which wins.
    fn as_stated(&self, desired: &DesiredValue) -> DesiredValue {
        let mut stated = desired.clone();
        if let Owner::Client(kind, _) = desired.owner {
            let owners = self.targets(desired).into_iter().flatten();
            let mut properties = owners.flat_map(|owner| &self.settings[owner].properties);
            if let Some(property) = properties.rfind(|property| are_synonyms(kind, &property.name, &desired.name)) {
                stated.name.clone_from(&property.name);
            }
        }
        stated
    }

    /// Applies each value to its targets. Returns the values that failed for at least one target.
    fn set_all(&mut self, desired: &[DesiredValue], targets: &[Option<Vec<usize>>]) -> Vec<DesiredValue> {
        let mut goal = Values::new();
        for (desired, owners) in desired.iter().zip(targets) {
            for owner in owners.iter().flatten() {
                goal.insert((*owner, desired.name.clone()), desired.value.clone());
            }
        }
        let mut failed = Vec::new();
        for (desired, owners) in desired.iter().zip(targets) {
            if !owners.iter().flatten().all(|owner| self.set(*owner, desired, &goal)) {
                failed.push(desired.clone());
            }
        }
        failed
    }

    /// The indices in `self.settings` that must get the value. `None` if no file describes the value's owner.
    fn targets(&self, desired: &DesiredValue) -> Option<Vec<usize>> {
        let mut owners = Vec::from_iter(self.settings.iter().enumerate());
        owners.retain(|(_, settings)| match &desired.owner {
            Owner::Nodes => settings.kinds == [Kind::Broker] && settings.home.is_some(),
            Owner::Topic(name) => settings.kinds == [Kind::Topic] && settings.name == *name,
            Owner::Client(kind, title) => settings.kinds.contains(kind) && settings.title == *title,
        });
        if owners.is_empty() && !desired.is_inherited {
            return None;
        }
        owners.retain(|(_, settings)| {
            // Spring's producer is idempotent unless another setting prevents it. Do not add `enable.idempotence`
            // explicitly, since a currently inactive profile with such a setting would then fail to start.
            let is_default = matches!(settings.home, Some(Home::SpringFile(_))) && desired.name == "enable.idempotence";
            let is_needed = !desired.is_inherited && !is_default && is_read_by(settings.text(ROLES), &desired.name);
            is_needed || value(settings, &desired.name).is_some()
        });
        Some(owners.into_iter().map(|(index, _)| index).collect())
    }

    /// Tries edits until `owner` has the value, and returns whether one worked. An edit may change other settings only
    /// to their value in `goal`.
    fn set(&mut self, owner: usize, desired: &DesiredValue, goal: &Values) -> bool {
        let has_value = |all: &[Settings]| value(&all[owner], &desired.name).as_ref() == Some(&desired.value);
        if has_value(&self.settings) {
            return true;
        }
        let before = values(&self.settings);
        let candidates = edits::candidates(&self.settings[owner], desired, &self.texts.borrow());
        for edit in candidates {
            let Some(text) = edit.applied(&self.texts.borrow()) else {
                continue;
            };
            let Ok(settings) = self.load(Some((&edit.path, &text))) else {
                continue;
            };
            let after = values(&settings);
            let is_as_intended = |key| {
                before.get(key) == after.get(key) || after.get(key).is_some_and(|value| goal.get(key) == Some(value))
            };
            if settings.len() == self.settings.len()
                && has_value(&settings)
                && before.keys().chain(after.keys()).all(is_as_intended)
            {
                self.texts.borrow_mut().insert(edit.path, text);
                self.settings = settings;
                return true;
            }
        }
        false
    }

    /// Reads the files as an import does. `changed` substitutes a candidate text for one of them.
    fn load(&self, changed: Option<(&Path, &str)>) -> Result<Vec<Settings>, Message> {
        let read = &|path: &Path| {
            let key = normal(path);
            if let Some((_, text)) = changed.filter(|(path, _)| *path == key) {
                return Ok(text.into());
            }
            if let Some(text) = self.texts.borrow().get(&key) {
                return Ok(text.as_bytes().to_vec());
            }
            let bytes = (self.read)(path)?;
            if !bytes.contains(&0) {
                let text = String::from_utf8_lossy(&bytes).into_owned();
                self.texts.borrow_mut().insert(key, text);
            }
            Ok(bytes)
        };
        let mut sources = Vec::new();
        for argument in self.arguments {
            let (kind, path) = Source::split(argument);
            let failed = |error| Message::new(path, format!("failed to read it: {error}"), "import your files again");
            sources.push(Source {
                path: path.to_owned(),
                kind,
                bytes: read(Path::new(path)).map_err(failed)?,
                is_from_folder: false,
            });
        }
        let options = Options {
            client: None,
            profiles: self.profiles,
            read,
        };
        formats::read_editable(&sources, options)
    }
}

fn value(settings: &Settings, name: &str) -> Option<String> {
    match name {
        REPLICAS => settings.size.replicas.map(|count| count.to_string()),
        PARTITIONS => settings.size.partitions.map(|count| count.to_string()),
        _ => settings.text(name).map(str::to_owned),
    }
}

fn values(all: &[Settings]) -> Values {
    let mut values = Values::new();
    for (index, settings) in all.iter().enumerate() {
        let is_setting = |name: &str| settings.kinds.iter().any(|kind| kind.has(name));
        for property in settings.properties.iter().filter(|property| is_setting(&property.name)) {
            values.insert((index, property.name.clone()), property.value.clone());
        }
        for name in [REPLICAS, PARTITIONS] {
            values.extend(value(settings, name).map(|value| ((index, name.to_owned()), value)));
        }
        let instances = format!("{:?}", settings.size.instances);
        values.insert((index, "instances".to_owned()), instances);
    }
    values
}
