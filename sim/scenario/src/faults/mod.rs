//! Faults: what can be done to the cluster, to which nodes, and when.
//!
//! Each kind of fault has its own file, which defines its key in a scenario file, how it is parsed, written, validated,
//! described and drawn by the nemesis, and how it is applied and undone. The [`registry`] lists all kinds, and drives
//! parsing, `explain`, the JSON Schema, lint and the nemesis weights. Faults act through a world's [`Primitives`], and
//! see a scenario only through its [`FaultContext`].

pub(crate) mod acl_keys;
pub(crate) mod acl_validation;
mod active_fault;
pub(crate) mod api;
mod draw;
mod ends;
mod exchanges;
mod failing_disk;
mod fault_context;
pub(crate) mod id;
mod kind_keys;
mod layout;
mod messages;
mod new_offset;
mod primitives;
pub(crate) mod quota_keys;
pub mod registry;
mod scope;
mod slowdown;
pub mod target;
pub mod timing;
pub mod trigger;
mod zones;

pub mod add_brokers;
pub mod alter_config;
pub mod bit_rot;
pub mod cancel_reassignment;
pub mod clock;
pub mod create_partitions;
pub mod delete_records;
pub mod delete_topic;
pub mod disk_error;
pub mod disk_full;
pub mod drop;
pub mod elect_leaders;
pub mod hold;
pub mod http_error;
pub mod kill;
pub mod link;
pub mod load_balancer;
pub mod omit_topic;
pub mod one_way;
pub mod partition;
pub mod pause;
pub mod power_loss;
pub mod quota;
pub mod reassign;
pub mod remove_broker;
pub mod reset_offsets;
pub mod restart;
pub mod revoke;
pub mod revoke_acl;
pub mod rolling_restart;
pub mod service_down;
pub mod slow_disk;
pub mod slow_program;
pub mod stall;
pub mod stall_appends;
pub mod stall_fetches;
pub mod stop;
pub mod stop_in_sync;
pub mod stuck_disk;
pub mod stuck_poll;
pub mod throttle_replication;
pub mod wipe;

use core::any::Any;
use core::fmt::{self, Debug};
use core::ops::Deref;
use core::time::Duration;
use std::sync::Arc;

use sim_events::history::Effect;

use crate::toml_file::keys::Key;
use crate::toml_file::reader::Value;
pub use api::APIS;
pub use draw::{Draw, below};
pub use ends::Ends;
pub use exchanges::{Calls, ExchangeFault};
pub use fault_context::{FaultContext, InstanceGroup, TopicSummary, ValidationError, valid_topic_name};
pub use layout::{Assignment, Member, Procedure};
pub(crate) use layout::{BROKER_ID, Planner};
pub use messages::Messages;
pub use new_offset::NewOffset;
pub use primitives::{Degradation, Disposition, Drift, Filter, Node, PassingBytes, PassingMessage, Primitives};
pub use scope::Scope;
pub use target::Target;
pub use timing::FaultTiming;
pub use trigger::Trigger;
pub(crate) use zones::distinct_zones;

/// The registry entry for one kind of fault.
#[derive(Debug)]
pub struct Entry {
    /// The key that selects this fault in a scenario file.
    pub key: Key,
    /// Help text on which anomalies the fault may cause without a violation, and when. Check names are in backticks.
    pub allows: &'static str,
    /// Example values for the key. Together they must use every key of the fault's table.
    pub examples: &'static [&'static str],
    /// Parses the key's value.
    pub read: fn(&Value<'_>) -> Option<Fault>,
    /// The ways in which the nemesis can draw this fault.
    pub drawn: &'static [RandomFault],
}

/// The registry entry of `hold` for held messages, and otherwise that of `drop`.
fn entry_for(disposition: Disposition) -> &'static Entry {
    if disposition == Disposition::Held {
        &hold::ENTRY
    } else {
        &drop::ENTRY
    }
}

/// One way for the nemesis to draw a fault, with its weight.
#[derive(Debug)]
pub struct RandomFault {
    /// The key of the weight, with its default.
    pub weight: Key,
    /// The kind of node that the fault affects.
    pub of: Victims,
    /// Builds the fault from random values. `None` if there is no eligible target.
    pub draw: fn(&Draw<'_>) -> Option<Fault>,
}

/// The kind of node that a random fault affects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Victims {
    /// Brokers and controllers. `max_concurrent` limits how many are affected at once.
    Nodes,
    /// Workers, which do not count as cluster nodes.
    Workers,
    /// Clients of any kind, or topics.
    Others,
}

/// The behaviour of one kind of fault.
pub trait FaultKind: DynEq + Debug + Send + Sync {
    /// The fault's registry entry.
    fn entry(&self) -> &'static Entry;

    /// The fault's target, if the value of its key is just a target.
    fn target(&self) -> Option<&Target> {
        None
    }

    /// The two ends of the link that the fault acts on, if any.
    fn ends(&self) -> Option<&Ends> {
        None
    }

    /// Whether the fault affects only the network between its targets, and not their processes.
    fn is_on_network(&self) -> bool {
        self.ends().is_some()
    }

    /// The value of the fault's key as one line of TOML.
    fn write(&self) -> String {
        let target = self.target().expect("whatever has more than a target writes it");
        target::write(target)
    }

    /// Describes the fault, as in `kill broker 2`. `name` formats a target.
    fn text(&self, name: &dyn Fn(&Target) -> String) -> String;

    /// Every target of the fault, with its key path relative to the fault.
    fn targets(&self) -> Vec<(String, &Target)> {
        let name = self.entry().key.name;
        let one = self.target().map(|target| (name.to_owned(), target));
        let ends = self.ends().map(|ends| ends.targets(name));
        one.into_iter().chain(ends.into_iter().flatten()).collect()
    }

    // ---- validation

    /// Validates the fault for this scenario, except for the existence of its targets. `at` is the start time.
    fn problems(&self, _at: Duration, _scenario: &FaultContext) -> Vec<ValidationError> {
        Vec::new()
    }

    /// Why the fault can never have an effect, or `None` if it can.
    fn never_fires(&self, scenario: &FaultContext) -> Option<String> {
        if self.ends().is_some_and(Ends::is_same_node) {
            return Some("both ends are the same node".to_owned());
        }
        let targets = self.targets();
        targets.iter().find_map(|(_, target)| scenario.too_few_replicas(target))
    }

    /// If the fault cannot be given a duration with `for`, the error message and hint.
    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        None
    }

    /// Whether the fault is instantaneous and changes nothing permanently, so that it cannot harm clients much later.
    fn is_transient(&self) -> bool {
        false
    }

    /// The target that must be running for the fault to have an effect.
    fn needs(&self) -> Option<&Target> {
        None
    }

    /// The target whose process stays down while the fault is active.
    fn keeps_down(&self) -> Option<&Target> {
        None
    }

    /// The number of cluster nodes that the fault affects, and those targets that are known in advance. For a link,
    /// only the first end counts. `node_count` is the number of nodes in the cluster.
    fn affects(&self, node_count: u32) -> (u32, Vec<Target>) {
        match self.targets().first() {
            // Programs do not count as cluster nodes.
            Some((_, Target::Client(_))) | None => (0, Vec::new()),
            Some((_, first)) => target::affected([*first], node_count),
        }
    }

    // ---- execution

    /// The individual faults, if this fault expands to a series of others.
    fn series(&self, _at: Duration, _scenario: &FaultContext) -> Option<Vec<PlannedFault>> {
        None
    }

    /// A precondition. The fault does not begin until it holds.
    fn condition(&self) -> Option<fn(&dyn Primitives) -> bool> {
        None
    }

    /// Whether an instantaneous fault must wait until the cluster is ready for it.
    fn waits(&self, _world: &dyn Primitives) -> bool {
        false
    }

    /// Whether the history records the start and end of the fault itself. If not, the events of the affected processes
    /// show it.
    fn is_in_history(&self) -> bool {
        true
    }

    /// The fault's effect, as reported to the checks.
    fn effect(&self, _world: &dyn Primitives) -> Effect {
        Effect::Disturbance
    }

    /// Injects the fault.
    fn apply(&self, world: &mut dyn Primitives) -> Applied;
}

/// The result of injecting a fault.
pub enum Applied {
    /// No effect, or none yet: the world records the effect of an admin command when the command completes.
    Nothing,
    /// The fault took effect, and there is nothing to undo.
    AtOnce,
    /// The fault stays active until it is undone.
    ActiveFault(Box<dyn ActiveFault>),
}

impl Applied {
    /// The outcome of a fault that leaves nothing to undo.
    fn at_once_if(had_effect: bool) -> Applied {
        if had_effect { Applied::AtOnce } else { Applied::Nothing }
    }
}

/// A fault that is in effect and must be undone later.
pub trait ActiveFault {
    /// Whether the fault currently changes anything. Cutting the links of a dead node, for example, does not.
    fn has_effect(&self, _world: &dyn Primitives) -> bool {
        true
    }

    /// Heals the fault.
    fn undo(self: Box<Self>, world: &mut dyn Primitives);
}

/// A fault of any kind.
#[derive(Clone)]
pub struct Fault(Arc<dyn FaultKind>);

impl Fault {
    /// Downcasts the fault to the kind `K`.
    pub fn of_kind<K: FaultKind + 'static>(&self) -> Option<&K> {
        let kind: &dyn Any = &*self.0;
        kind.downcast_ref()
    }
}

impl<K: FaultKind + 'static> From<K> for Fault {
    fn from(kind: K) -> Fault {
        Fault(Arc::new(kind))
    }
}

impl Deref for Fault {
    type Target = dyn FaultKind;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl PartialEq for Fault {
    fn eq(&self, other: &Fault) -> bool {
        self.0.dyn_eq(&*other.0)
    }
}

impl Debug for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Equality for trait objects.
pub trait DynEq: Any {
    /// Whether `other` has the same type and an equal value.
    fn dyn_eq(&self, other: &dyn Any) -> bool;
}

impl<T: PartialEq + Any> DynEq for T {
    fn dyn_eq(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>().is_some_and(|other| self == other)
    }
}

/// One fault of a plan.
#[derive(Clone, PartialEq, Debug)]
pub struct PlannedFault {
    /// The start time.
    pub at: Duration,
    /// The end time. With `None`, the fault lasts until all faults are healed at the end of the scenario's `duration`.
    pub until: Option<Duration>,
    pub fault: Fault,
    /// The fault's trigger and repetition.
    pub timing: FaultTiming,
}

impl PlannedFault {
    /// Every reason why the fault is invalid in this scenario.
    pub fn validation_errors(&self, scenario: &FaultContext) -> Vec<ValidationError> {
        let targets = self.fault.targets();
        let external = Target::Client(target::EXTERNAL.to_owned());
        let on_external = targets.iter().find(|(_, target)| target.each().contains(&external));
        if let Some((path, _)) = on_external.filter(|_| !self.fault.is_on_network()) {
            let name = self.fault.entry().key.name;
            return vec![ValidationError::new(
                path,
                format!("`{name}` cannot affect `{external}`: Trial controls only its connections"),
                "use `partition`, `one_way`, `link`, `hold` or `drop`, or start the process under `[[programs]]`",
            )];
        }
        let mut found = self.fault.problems(self.at, scenario);
        if let Some(trigger) = &self.timing.when {
            found.extend(ValidationError::of("when", trigger.can_happen(scenario)));
            if self.fault.series(self.at, scenario).is_some() {
                found.push(ValidationError::new(
                    "when",
                    "a series of faults follows its own schedule and cannot wait for a trigger",
                    "write a `[[faults]]` with `when` for each of them",
                ));
            }
        }
        for (path, target) in targets {
            found.extend(ValidationError::of(path, scenario.target_exists(target)));
        }
        found
    }
}

/// All faults of a trial in order of time, decided before the run starts.
pub type FaultPlan = Vec<PlannedFault>;
