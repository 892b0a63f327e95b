//! What clients have asked for that the cluster does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use broker_core::config::{Difference, KafkaVersion};
use bytes::Bytes;

#[cfg(feature = "apis")]
use crate::apis::need;
use crate::need::{Absent, Need};

/// The most absences, and the most clients, that are remembered. Peers choose their names.
const MAX_ABSENCES: usize = 16;
const MAX_CLIENTS: usize = 4096;

/// Watches the request frames of all clients.
#[derive(Default)]
pub struct Absences {
    version: KafkaVersion,
    found: BTreeSet<Absent>,
    /// By program and `client.id`.
    clients: BTreeMap<(usize, Vec<u8>), Client>,
}

#[derive(Default)]
struct Client {
    /// The last group whose coordinator it has looked up.
    group: Option<String>,
    is_served: bool,
}

/// A warning about something that a client asked for in vain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Absence {
    absent: Absent,
    version: KafkaVersion,
}

impl Absences {
    /// For a cluster of this version.
    pub fn new(version: KafkaVersion) -> Absences {
        Absences {
            version,
            ..Absences::default()
        }
    }

    /// Takes a request frame, without its size, from the program with this number.
    pub fn observe(&mut self, program: usize, frame: &Bytes) {
        let Some((client_id, need)) = need(self.version, frame.clone()) else {
            return;
        };
        let key = (program, client_id);
        match need {
            Need::Absent(absent) => {
                if self.found.len() < MAX_ABSENCES {
                    self.found.insert(absent);
                }
            }
            _ if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&key) => {}
            Need::Coordinator(group) => self.clients.entry(key).or_default().group = Some(group),
            Need::Met => self.clients.entry(key).or_default().is_served = true,
        }
    }

    /// What was missing, as of the end of a trial.
    pub fn list(&self, has_coordinators: bool) -> Vec<Absence> {
        let groups = |is_served: bool| -> BTreeSet<&String> {
            let clients = self.clients.values().filter(|client| client.is_served == is_served);
            clients.filter_map(|client| client.group.as_ref()).collect()
        };
        let mut found = self.found.clone();
        // A client that finds no coordinator is silent for that reason.
        if has_coordinators {
            let silent = &groups(false) - &groups(true);
            found.extend(silent.into_iter().cloned().map(Absent::GroupProtocol));
        }
        let version = self.version;
        found
            .into_iter()
            .take(MAX_ABSENCES)
            .map(|absent| Absence { absent, version })
            .collect()
    }
}

#[cfg(not(feature = "apis"))]
fn need(_: KafkaVersion, _: Bytes) -> Option<(Vec<u8>, Need)> {
    None
}

impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LACKING: &str = "which Trial does not have";
        let select = |version: KafkaVersion| {
            format!("`version = \"{version}\"` in `[cluster]`, or `trial serve --kafka-version {version}`")
        };
        let upgrade = select(KafkaVersion::LATEST);
        match &self.absent {
            Absent::ShareGroups => write!(f, "a client asked for share groups, which need {upgrade}"),
            Absent::StreamsGroups => write!(
                f,
                "a client asked for streams groups, {LACKING}; use `group.protocol=classic`"
            ),
            Absent::TieredStorage => write!(f, "a client asked for tiered storage, {LACKING}"),
            Absent::Setting(key) => write!(f, "a client set `{key}`, which needs {upgrade}"),
            Absent::Api(name) => write!(f, "a client asked for {name}, {LACKING}"),
            Absent::ApiVersion(name, version) => write!(f, "a client asked for version {version} of {name}, {LACKING}"),
            Absent::ConsumerProtocol => {
                write!(f, "a client asked for `group.protocol=consumer`, which needs {upgrade}")
            }
            Absent::NewerVersion(name, version) => write!(
                f,
                "a client asked for version {version} of {name}, which needs {upgrade}"
            ),
            Absent::RemovedVersion(name, version) => write!(
                f,
                "a client asked for version {version} of {name}, which Kafka 4 has removed; it needs {}",
                select(KafkaVersion::V3_9)
            ),
            Absent::RecordFormat(name, version) => write!(
                f,
                "a client asked for version {version} of {name} and so for a record format before v2, {LACKING}; \
                 configure it for Kafka 0.11 or later"
            ),
            Absent::GroupProtocol(group) => {
                write!(
                    f,
                    "a client looked up the coordinator of group {group}, but neither used it nor fetched; it may want "
                )?;
                if !self.version.has(Difference::ConsumerProtocol) {
                    write!(f, "the consumer protocol or ")?;
                }
                if !self.version.has(Difference::ShareGroups) {
                    write!(f, "share groups (use {upgrade}) or ")?;
                }
                write!(f, "streams groups, {LACKING}")
            }
        }
    }
}
