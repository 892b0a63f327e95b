//! Merges the operations of several cures, so that each topic moves once and each setting gets one value.

use std::collections::{BTreeMap, BTreeSet};

use reports::escape::markdown_code;

use super::text::references;
use crate::operation::{Move, Operation, Setting};
pub(super) use crate::origins::MIN_ISR;

pub(super) const RACK: &str = "broker.rack";

/// The numbers of the weaknesses that a change cures.
pub(super) type Cures = BTreeSet<usize>;

#[derive(Default)]
pub(super) struct Changes {
    pub provisions: BTreeMap<String, Cures>,
    /// Replica placements, keyed by topic.
    pub placements: BTreeMap<String, Placement>,
    /// Setting changes, keyed by owner and then by setting name.
    pub settings: BTreeMap<Owner, BTreeMap<String, Change>>,
    /// Client changes, keyed by service and then by library and description.
    pub deployments: BTreeMap<String, BTreeMap<(String, String), Cures>>,
    /// The deployments that need more than a change of settings, as (service, change).
    pub programs: BTreeSet<(String, String)>,
    /// One sentence for each requested value that was overridden by another cure.
    pub conflicts: BTreeSet<String>,
}

/// The entity that a setting belongs to. Partition counts and feature levels are treated as settings too.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    Topic(String),
    Quota {
        user: Option<String>,
        client_id: Option<String>,
    },
    Broker(u32),
    Nodes,
    Features,
    Partitions(String),
    /// A client's settings are used only for the patch. The client's step is built from `deployments`.
    Client(String),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    pub cures: Cures,
    /// The current value, or an empty string if the setting is unset.
    pub from: String,
    pub to: String,
}

pub(super) struct Placement {
    pub cures: Cures,
    pub from_factor: u32,
    pub factor: u32,
    /// The topic's `min.insync.replicas`, if that must be lowered for the move.
    pub excessive_minimum: Option<u32>,
    /// The moves, keyed by partition. Empty if the scenario does not say where the replicas are.
    pub moves: BTreeMap<u32, Move>,
}

impl Changes {
    /// Merges in an operation. If cures conflict, the first one added wins, so add the worst weakness first.
    pub fn add(&mut self, weakness: usize, operation: &Operation) {
        match operation {
            Operation::Provision { change } => {
                self.provisions.entry(change.clone()).or_default().insert(weakness);
            }
            Operation::Reassign {
                topic,
                factor,
                from_factor,
                moves,
            } => {
                let placement = self.placements.entry(topic.clone()).or_insert(Placement {
                    cures: Cures::new(),
                    from_factor: *from_factor,
                    factor: *factor,
                    excessive_minimum: None,
                    moves: BTreeMap::new(),
                });
                placement.cures.insert(weakness);
                placement.factor = placement.factor.max(*factor);
                for requested in moves {
                    let planned = placement.moves.entry(requested.partition).or_insert(requested.clone());
                    if requested.to.len() > planned.to.len() {
                        planned.clone_from(requested);
                    } else if requested.to.len() == planned.to.len() && !has_same_brokers(requested, planned) {
                        self.conflicts.insert(format!(
                            "The cure of [{weakness}] was verified with other replicas of {} than the plans have.",
                            markdown_code(topic)
                        ));
                    }
                }
            }
            Operation::AlterTopic { topic, settings } => self.set_all(weakness, &Owner::Topic(topic.clone()), settings),
            Operation::AlterQuota {
                user,
                client_id,
                settings,
            } => {
                let (user, client_id) = (user.clone(), client_id.clone());
                self.set_all(weakness, &Owner::Quota { user, client_id }, settings);
            }
            Operation::SetRacks { racks } => {
                for (broker, rack) in racks {
                    self.set(weakness, Owner::Broker(*broker), RACK, "", rack);
                }
            }
            Operation::ConfigureNodes { settings } => self.set_all(weakness, &Owner::Nodes, settings),
            Operation::EnableFeature { name, level } => {
                self.set(weakness, Owner::Features, name, "0", &level.to_string());
            }
            Operation::AddPartitions { topic, from, to } => {
                let owner = Owner::Partitions(topic.clone());
                self.set(weakness, owner, "partitions", &from.to_string(), &to.to_string());
            }
            Operation::Deploy {
                service,
                library,
                change,
                settings,
                ..
            } => {
                self.set_all(weakness, &Owner::Client(service.clone()), settings);
                if settings.is_empty() {
                    self.programs.insert((service.clone(), change.clone()));
                }
                let changes = self.deployments.entry(service.clone()).or_default();
                let cures = changes.entry((library.clone(), change.clone())).or_default();
                cures.insert(weakness);
            }
        }
    }

    fn set_all(&mut self, weakness: usize, owner: &Owner, settings: &[Setting]) {
        for setting in settings {
            self.set(weakness, owner.clone(), &setting.name, &setting.from, &setting.to);
        }
    }

    fn set(&mut self, weakness: usize, owner: Owner, name: &str, from: &str, to: &str) {
        let title = owner.title();
        let is_count = matches!(owner, Owner::Partitions(_) | Owner::Quota { .. });
        let settings = self.settings.entry(owner).or_default();
        let change = settings.entry(name.to_owned()).or_insert(Change {
            cures: Cures::new(),
            from: from.to_owned(),
            to: to.to_owned(),
        });
        if from == to {
            // The operation only records the current value.
            return;
        } else if is_count {
            // The larger partition count or quota satisfies both cures.
            if to.parse::<u64>().ok() > change.to.parse().ok() {
                to.clone_into(&mut change.to);
            }
        } else if change.cures.is_empty() {
            to.clone_into(&mut change.to);
        } else if change.to != to {
            self.conflicts.insert(format!(
                "The cure of [{weakness}] asks for {} on {title}, but the steps set {} for {}.",
                markdown_code(&format!("{name}={to}")),
                markdown_code(&change.to),
                references(&change.cures)
            ));
            return;
        }
        change.cures.insert(weakness);
    }

    /// Rebases these changes on the state after `earlier`, dropping whatever `earlier` already does.
    pub fn rebase_on(&mut self, earlier: &Changes) {
        self.provisions
            .retain(|change, _| !earlier.provisions.contains_key(change));
        self.placements.retain(|topic, placement| {
            let Some(done) = earlier.placements.get(topic) else {
                return true;
            };
            placement.from_factor = done.factor;
            for (partition, planned) in &mut placement.moves {
                if let Some(moved) = done.moves.get(partition) {
                    planned.from.clone_from(&moved.to);
                }
            }
            placement.factor > done.factor
        });
        for (owner, settings) in &mut self.settings {
            for (name, done) in earlier.settings.get(owner).into_iter().flatten() {
                if let Some(change) = settings.get_mut(name) {
                    if change.from == change.to {
                        change.to.clone_from(&done.to);
                    }
                    change.from.clone_from(&done.to);
                }
            }
        }
        for (service, changes) in &mut self.deployments {
            if let Some(done) = earlier.deployments.get(service) {
                changes.retain(|change, _| !done.contains_key(change));
            }
        }
        self.deployments.retain(|_, changes| !changes.is_empty());
        self.programs.retain(|program| !earlier.programs.contains(program));
    }

    /// Finds where `min.insync.replicas` must be lowered for a move, and drops changes that have no effect.
    pub fn complete(&mut self) {
        for (topic, placement) in &mut self.placements {
            let settings = self.settings.get_mut(&Owner::Topic(topic.clone()));
            // Kafka caps `min.insync.replicas` at the replica count. New replicas raise that cap before they catch up.
            if let Some(change) = settings.and_then(|settings| settings.get_mut(MIN_ISR))
                && let Ok(minimum) = change.from.parse()
                && placement.from_factor < placement.factor.min(minimum)
            {
                placement.excessive_minimum = Some(minimum);
                change.cures.extend(&placement.cures);
                change.from = placement.from_factor.to_string();
            }
        }
        for settings in self.settings.values_mut() {
            settings.retain(|_, change| change.from != change.to);
        }
        self.settings.retain(|_, settings| !settings.is_empty());
    }
}

impl Owner {
    /// The owner's name for use in a Markdown sentence.
    pub fn title(&self) -> String {
        match self {
            Owner::Topic(name) | Owner::Partitions(name) | Owner::Client(name) => markdown_code(name),
            Owner::Quota { user, client_id } => {
                let user = user.iter().map(|name| format!("user {}", markdown_code(name)));
                let client = client_id.iter().map(|id| format!("client id {}", markdown_code(id)));
                Vec::from_iter(user.chain(client)).join(" with ")
            }
            Owner::Broker(id) => format!("broker {id}"),
            Owner::Nodes => "all nodes".to_owned(),
            Owner::Features => "the cluster".to_owned(),
        }
    }
}

fn has_same_brokers(one: &Move, other: &Move) -> bool {
    BTreeSet::from_iter(&one.to) == BTreeSet::from_iter(&other.to)
}
