//! The operations that an operator applies to a running cluster. A cure is a list of them.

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
    /// A partition reassignment. `moves` is empty if the scenario does not say where the replicas are.
    Reassign {
        topic: String,
        /// The replication factor before the move. `factor` is the one after it.
        from_factor: u32,
        factor: u32,
        moves: Vec<Move>,
    },
    /// Changes topic configs. After a reassignment, it includes `min.insync.replicas` even if that is unchanged.
    AlterTopic {
        topic: String,
        settings: Vec<Setting>,
    },
    AlterQuota {
        user: Option<String>,
        client_id: Option<String>,
        settings: Vec<Setting>,
    },
    /// Sets each broker's `broker.rack`, which needs a rolling restart.
    SetRacks {
        racks: Vec<(u32, String)>,
    },
    /// Changes settings of brokers and controllers. This needs a rolling restart, unless all of the settings are
    /// dynamic.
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
    /// Redeploys a client. `change` lists settings under the library's names, or describes a change of code or scale.
    Deploy {
        service: String,
        library: String,
        change: String,
        /// The settings in `change`. Empty if the change needs more than settings.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        settings: Vec<Setting>,
        /// The service's new member count, if that is the change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        members: Option<u32>,
    },
}

/// The settings used by cures that can be changed cluster-wide without a restart.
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

/// A partition's old and new replicas, each with the preferred leader first.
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
    /// Whether the operation needs a restart of the brokers.
    pub fn restarts(&self) -> bool {
        match self {
            Operation::ConfigureNodes { settings } => !settings.iter().all(|setting| is_dynamic(&setting.name)),
            _ => matches!(self, Operation::SetRacks { .. }),
        }
    }

    /// The topic that the operation changes, if any.
    pub(crate) fn topic(&self) -> Option<&str> {
        match self {
            Operation::Reassign { topic, .. }
            | Operation::AlterTopic { topic, .. }
            | Operation::AddPartitions { topic, .. } => Some(topic),
            _ => None,
        }
    }

    /// Whether this operation moves each setting of `other` at least as far, which makes `other` redundant.
    pub(crate) fn supersedes(&self, other: &Operation) -> bool {
        let (Some((owner, settings)), Some((other_owner, requested))) = (self.settings(), other.settings()) else {
            return false;
        };
        let is_reached = |requested| settings.iter().any(|setting| setting.reaches(requested));
        (self.phase(), owner) == (other.phase(), other_owner)
            && !requested.is_empty()
            && requested.iter().all(is_reached)
    }

    /// The name of the topic or service whose settings the operation changes, and those settings.
    fn settings(&self) -> Option<(&str, &[Setting])> {
        match self {
            Operation::AlterTopic { topic, settings } => Some((topic, settings)),
            Operation::ConfigureNodes { settings } => Some(("", settings)),
            Operation::Deploy { service, settings, .. } => Some((service, settings)),
            _ => None,
        }
    }

    /// The operation's position in the safe order: all operations of a lower phase must finish first.
    pub fn phase(&self) -> u8 {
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

    /// Whether the new value of `requested` lies between this setting's current value and its new one.
    fn reaches(&self, requested: &Setting) -> bool {
        let amount = |text: &str| text.parse().ok().or_else(|| Some(duration(text).ok()?.as_millis()));
        let amounts = [&self.from, &requested.to, &self.to].map(|text| amount(text));
        let is_on_the_way = !amounts.contains(&None) && (amounts.is_sorted() || amounts.iter().rev().is_sorted());
        self.name == requested.name && (self.to == requested.to || is_on_the_way)
    }
}
