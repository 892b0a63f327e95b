//! What an operator does to a running cluster. A cure is a list of these.

use reports::units::duration;
use serde::{Deserialize, Serialize};

/// The variants are declared in the order in which they are safe to apply.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum Operation {
    /// A change that Kafka's tools cannot make: more brokers, controllers, zones or disks, or a newer Kafka.
    Provision {
        change: String,
    },
    /// It has no moves if the scenario does not say where the replicas are.
    Reassign {
        topic: String,
        /// The replication factor before, and `factor` after.
        from_factor: u32,
        factor: u32,
        moves: Vec<Move>,
    },
    /// After a reassignment, it has `min.insync.replicas` even if that stays as it is.
    AlterTopic {
        topic: String,
        settings: Vec<Setting>,
    },
    AlterQuota {
        user: Option<String>,
        client_id: Option<String>,
        settings: Vec<Setting>,
    },
    /// Each broker's `broker.rack`. It takes a restart in turn.
    SetRacks {
        racks: Vec<(u32, String)>,
    },
    /// Settings of brokers and controllers. It takes a restart in turn, unless all of them are dynamic.
    ConfigureNodes {
        settings: Vec<Setting>,
    },
    EnableFeature {
        name: String,
        level: u16,
    },
    AddPartitions {
        topic: String,
        from: u32,
        to: u32,
    },
    /// `change` has settings in the library's names, or describes a change of code or scale.
    Deploy {
        service: String,
        library: String,
        change: String,
        /// The settings of `change`, if it takes nothing else.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        settings: Vec<Setting>,
        /// How many members the service gets, if that is the change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        members: Option<u32>,
    },
}

/// The settings among the cures that can change for the whole cluster while it runs.
const DYNAMIC: [&str; 5] = [
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "log.retention.ms",
    "log.retention.bytes",
    "log.segment.bytes",
];

pub(crate) fn is_dynamic(setting: &str) -> bool {
    DYNAMIC.contains(&setting)
}

/// A partition's replicas, with the preferred leader first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Move {
    pub partition: u32,
    pub from: Vec<u32>,
    pub to: Vec<u32>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Setting {
    pub name: String,
    pub from: String,
    pub to: String,
}

impl Operation {
    /// Whether it takes a restart of the brokers.
    pub fn restarts(&self) -> bool {
        match self {
            Operation::ConfigureNodes { settings } => !settings.iter().all(|setting| is_dynamic(&setting.name)),
            _ => matches!(self, Operation::SetRacks { .. }),
        }
    }

    /// The topic that it changes.
    pub(crate) fn topic(&self) -> Option<&str> {
        match self {
            Operation::Reassign { topic, .. }
            | Operation::AlterTopic { topic, .. }
            | Operation::AddPartitions { topic, .. } => Some(topic),
            _ => None,
        }
    }

    /// Whether this operation moves each setting of `other` at least as far, and so makes `other` needless.
    pub(crate) fn supersedes(&self, other: &Operation) -> bool {
        let (Some((owner, settings)), Some((other_owner, wanted))) = (self.settings(), other.settings()) else {
            return false;
        };
        let is_reached = |wanted| settings.iter().any(|setting| setting.reaches(wanted));
        (self.stage(), owner) == (other.stage(), other_owner) && !wanted.is_empty() && wanted.iter().all(is_reached)
    }

    /// The topic or service whose settings it changes, and those settings.
    fn settings(&self) -> Option<(&str, &[Setting])> {
        match self {
            Operation::AlterTopic { topic, settings } => Some((topic, settings)),
            Operation::ConfigureNodes { settings } => Some(("", settings)),
            Operation::Deploy { service, settings, .. } => Some((service, settings)),
            _ => None,
        }
    }

    /// No operation is safe before those of a lower stage have finished.
    pub fn stage(&self) -> u8 {
        match self {
            Operation::Provision { .. } => 0,
            Operation::Reassign { .. } => 1,
            Operation::AlterTopic { .. } => 2,
            Operation::AlterQuota { .. } => 3,
            Operation::SetRacks { .. } => 4,
            Operation::ConfigureNodes { .. } => 5,
            Operation::EnableFeature { .. } => 6,
            Operation::AddPartitions { .. } => 7,
            Operation::Deploy { .. } => 8,
        }
    }
}

impl Setting {
    pub(crate) fn new(name: &str, from: impl ToString, to: impl ToString) -> Setting {
        Setting {
            name: name.to_owned(),
            from: from.to_string(),
            to: to.to_string(),
        }
    }

    /// Whether the value that `wanted` asks for lies on the way from this setting's present value to its new one.
    fn reaches(&self, wanted: &Setting) -> bool {
        let amount = |text: &str| text.parse().ok().or_else(|| Some(duration(text).ok()?.as_millis()));
        let amounts = [&self.from, &wanted.to, &self.to].map(|text| amount(text));
        let is_on_the_way = !amounts.contains(&None) && (amounts.is_sorted() || amounts.iter().rev().is_sorted());
        self.name == wanted.name && (self.to == wanted.to || is_on_the_way)
    }
}
