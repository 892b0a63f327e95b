//! Detects Kafka features that clients request but the simulated cluster lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use broker_core::config::{Difference, KafkaVersion};
use bytes::Bytes;

#[cfg(feature = "apis")]
use crate::apis::need;
use crate::need::{MissingFeature, Need};

/// Limits on how many missing features and clients are remembered, since peers can send any number of distinct names.
const MAX_MISSING: usize = 16;
const MAX_CLIENTS: usize = 4096;

/// Collects missing features from the request frames of all clients.
#[derive(Default)]
pub struct MissingFeatures {
    version: KafkaVersion,
    found: BTreeSet<MissingFeature>,
    /// Keyed by program number and `client.id`.
    clients: BTreeMap<(usize, Vec<u8>), Client>,
}

#[derive(Default)]
struct Client {
    /// The last group whose coordinator the client looked up.
    group: Option<String>,
    is_served: bool,
}

/// A warning that a client requested a feature that the cluster lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MissingFeatureWarning {
    feature: MissingFeature,
    version: KafkaVersion,
}

impl MissingFeatures {
    pub fn new(version: KafkaVersion) -> MissingFeatures {
        MissingFeatures {
            version,
            ..MissingFeatures::default()
        }
    }

    /// Inspects a request frame (without the size prefix) sent by the given program.
    pub fn observe(&mut self, program: usize, frame: &Bytes) {
        let Some((client_id, need)) = need(self.version, frame.clone()) else {
            return;
        };
        let key = (program, client_id);
        match need {
            Need::MissingFeature(feature) => {
                if self.found.len() < MAX_MISSING {
                    self.found.insert(feature);
                }
            }
            _ if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&key) => {}
            Need::Coordinator(group) => self.clients.entry(key).or_default().group = Some(group),
            Need::Met => self.clients.entry(key).or_default().is_served = true,
        }
    }

    /// The features that were missing. Call this at the end of a trial.
    pub fn list(&self, has_coordinators: bool) -> Vec<MissingFeatureWarning> {
        let groups = |is_served: bool| -> BTreeSet<&String> {
            let clients = self.clients.values().filter(|client| client.is_served == is_served);
            clients.filter_map(|client| client.group.as_ref()).collect()
        };
        let mut found = self.found.clone();
        // A client that looked up a group and then went silent lacks its protocol, unless there was no coordinator.
        if has_coordinators {
            let silent = &groups(false) - &groups(true);
            found.extend(silent.into_iter().cloned().map(MissingFeature::GroupProtocol));
        }
        let version = self.version;
        found
            .into_iter()
            .take(MAX_MISSING)
            .map(|feature| MissingFeatureWarning { feature, version })
            .collect()
    }
}

#[cfg(not(feature = "apis"))]
fn need(_: KafkaVersion, _: Bytes) -> Option<(Vec<u8>, Need)> {
    None
}

impl fmt::Display for MissingFeatureWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LACKING: &str = "which Trial does not have";
        let select = |version: KafkaVersion| {
            format!("`version = \"{version}\"` in `[cluster]`, or `trial serve --kafka-version {version}`")
        };
        let upgrade = select(KafkaVersion::LATEST);
        match &self.feature {
            MissingFeature::ShareGroups => write!(f, "a client asked for share groups, which need {upgrade}"),
            MissingFeature::StreamsGroups => write!(
                f,
                "a client asked for streams groups, {LACKING}; use `group.protocol=classic`"
            ),
            MissingFeature::TieredStorage => write!(f, "a client asked for tiered storage, {LACKING}"),
            MissingFeature::Setting(key) => write!(f, "a client set `{key}`, which needs {upgrade}"),
            MissingFeature::Api(name) => write!(f, "a client asked for {name}, {LACKING}"),
            MissingFeature::ApiVersion(name, version) => {
                write!(f, "a client asked for version {version} of {name}, {LACKING}")
            }
            MissingFeature::ConsumerProtocol => {
                write!(f, "a client asked for `group.protocol=consumer`, which needs {upgrade}")
            }
            MissingFeature::NewerVersion(name, version) => write!(
                f,
                "a client asked for version {version} of {name}, which needs {upgrade}"
            ),
            MissingFeature::RemovedVersion(name, version) => write!(
                f,
                "a client asked for version {version} of {name}, which Kafka 4 has removed; it needs {}",
                select(KafkaVersion::V3_9)
            ),
            MissingFeature::RecordFormat(name, version) => write!(
                f,
                "a client asked for version {version} of {name} and so for a record format before v2, {LACKING}; \
                 configure it for Kafka 0.11 or later"
            ),
            MissingFeature::GroupProtocol(group) => {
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
