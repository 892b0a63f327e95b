//! Changes the user's files so that they have a drill's cures, and renders that as a patch. It writes no file.
//!
//! The formats have many ways to state one setting, so this does not rely on understanding each. `edits` proposes small
//! changes of the text, and one is taken only if the files then read as wanted, with no other setting changed.
//!
//! The patched files must start on their own. So a value is left out if it needs more brokers than they have, or relies on
//! another that is left out.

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

/// The name of a topic's replication factor in a [`Wanted`].
pub const REPLICAS: &str = "replication_factor";
/// The same for its number of partitions.
pub const PARTITIONS: &str = "partitions";

/// Whose setting it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Owner {
    /// All brokers and controllers.
    Nodes,
    /// By its name.
    Topic(String),
    /// A producer or a consumer, by the `at` of its origin.
    Client(Kind, String),
}

/// A value that the files should have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Who should have it.
    pub owner: Owner,
    /// As Kafka or the client's library calls it.
    pub name: String,
    /// As a properties file has it.
    pub value: String,
    /// Whether the owner inherits this value, and so needs a change only if it states another.
    pub is_inherited: bool,
}

impl Wanted {
    /// Its value, if it is the replication factor of a topic, or the one that the brokers give to topics.
    fn factor(&self) -> Option<usize> {
        let is_factor = self.name == REPLICAS || self.name.ends_with(".replication.factor");
        self.value.parse().ok().filter(|_| is_factor)
    }

    /// Whether a broker or a client may refuse to start or to write, if it gets this value without the other.
    fn relies_on(&self, other: &Wanted) -> bool {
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

/// The text of each file, by its normal path.
type Texts = BTreeMap<PathBuf, String>;
/// The value of each setting, by the index of its owner and its name.
type Values = BTreeMap<(usize, String), String>;

/// The files of an import, with the changes so far.
pub struct Files<'a> {
    arguments: &'a [String],
    profiles: &'a [String],
    read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// Those that a patch can change, which excludes UTF-16.
    texts: RefCell<Texts>,
    settings: Vec<Settings>,
    /// The values that the files needed and did not get, in any patch so far.
    lacking: Vec<Wanted>,
}

impl<'a> Files<'a> {
    /// `arguments` and `profiles` are those of `described.imported`.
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
            lacking: Vec::new(),
        };
        files.settings = files.load(None)?;
        Ok(files)
    }

    /// Makes the changes in a deployment with so many `brokers`. Returns their patch, and the indexes of those that it
    /// did not make.
    pub fn change(&mut self, wanted: &[Wanted], brokers: usize) -> (Patch, Vec<usize>) {
        let wanted = &Vec::from_iter(wanted.iter().map(|one| self.as_stated(one)));
        let (before, settings) = (self.texts.borrow().clone(), self.settings.clone());
        let oversized = wanted.iter().filter(|wanted| wanted.factor() > Some(brokers));
        self.lacking.extend(oversized.cloned());
        loop {
            let is_lacking = |one: &Wanted| self.lacking.iter().any(|other| one == other || one.relies_on(other));
            let targets = wanted.iter().map(|one| self.targets(one).filter(|_| !is_lacking(one)));
            let targets = Vec::from_iter(targets);
            let failed = self.set_all(wanted, &targets);
            if failed.is_empty() {
                let missing = (0..wanted.len()).filter(|index| targets[*index].is_none());
                return (Patch::between(&before, &self.texts.borrow()), missing.collect());
            }
            // Some nodes may have a value that others did not get, and some values may rely on it.
            self.lacking.extend(failed);
            self.texts.replace(before.clone());
            self.settings.clone_from(&settings);
        }
    }

    /// The value under the name that its client's file uses. With two of librdkafka's names, their order would decide.
    fn as_stated(&self, wanted: &Wanted) -> Wanted {
        let mut stated = wanted.clone();
        if let Owner::Client(kind, _) = wanted.owner {
            let owners = self.targets(wanted).into_iter().flatten();
            let mut properties = owners.flat_map(|owner| &self.settings[owner].properties);
            if let Some(property) = properties.rfind(|property| are_synonyms(kind, &property.name, &wanted.name)) {
                stated.name.clone_from(&property.name);
            }
        }
        stated
    }

    /// Gives each value to its targets. Returns those that some target did not get.
    fn set_all(&mut self, wanted: &[Wanted], targets: &[Option<Vec<usize>>]) -> Vec<Wanted> {
        let mut goal = Values::new();
        for (wanted, owners) in wanted.iter().zip(targets) {
            for owner in owners.iter().flatten() {
                goal.insert((*owner, wanted.name.clone()), wanted.value.clone());
            }
        }
        let mut failed = Vec::new();
        for (wanted, owners) in wanted.iter().zip(targets) {
            if !owners.iter().flatten().all(|owner| self.set(*owner, wanted, &goal)) {
                failed.push(wanted.clone());
            }
        }
        failed
    }

    /// The indexes of the settings that must have the value. `None` if no file has its owner.
    fn targets(&self, wanted: &Wanted) -> Option<Vec<usize>> {
        let mut owners = Vec::from_iter(self.settings.iter().enumerate());
        owners.retain(|(_, settings)| match &wanted.owner {
            Owner::Nodes => settings.kinds == [Kind::Broker] && settings.home.is_some(),
            Owner::Topic(name) => settings.kinds == [Kind::Topic] && settings.name == *name,
            Owner::Client(kind, title) => settings.kinds.contains(kind) && settings.title == *title,
        });
        if owners.is_empty() && !wanted.is_inherited {
            return None;
        }
        owners.retain(|(_, settings)| {
            // Spring's producer is idempotent unless a setting prevents it. If a file demands that, an inactive profile
            // with such a setting no longer starts.
            let is_default = matches!(settings.home, Some(Home::SpringFile(_))) && wanted.name == "enable.idempotence";
            let is_needed = !wanted.is_inherited && !is_default && is_read_by(settings.text(ROLES), &wanted.name);
            is_needed || value(settings, &wanted.name).is_some()
        });
        Some(owners.into_iter().map(|(index, _)| index).collect())
    }

    /// Whether the owner has the value afterwards. An edit may also bring other settings to their `goal`.
    fn set(&mut self, owner: usize, wanted: &Wanted, goal: &Values) -> bool {
        let has_it = |all: &[Settings]| value(&all[owner], &wanted.name).as_ref() == Some(&wanted.value);
        if has_it(&self.settings) {
            return true;
        }
        let before = values(&self.settings);
        let candidates = edits::candidates(&self.settings[owner], wanted, &self.texts.borrow());
        for edit in candidates {
            let Some(text) = edit.applied(&self.texts.borrow()) else {
                continue;
            };
            let Ok(settings) = self.load(Some((&edit.path, &text))) else {
                continue;
            };
            let after = values(&settings);
            let is_as_meant = |key| {
                before.get(key) == after.get(key) || after.get(key).is_some_and(|value| goal.get(key) == Some(value))
            };
            if settings.len() == self.settings.len()
                && has_it(&settings)
                && before.keys().chain(after.keys()).all(is_as_meant)
            {
                self.texts.borrow_mut().insert(edit.path, text);
                self.settings = settings;
                return true;
            }
        }
        false
    }

    /// Reads the files as an import does. One of them may have another text.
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
