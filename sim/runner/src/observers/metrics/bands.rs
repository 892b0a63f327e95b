//! Tracks when each fault was active, for the shaded bands in plots.

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::record::FaultBand;
use sim_events::disks::DiskEvent;
use sim_events::history::{Environment, SimTime};

use super::names::Names;

#[derive(Default)]
pub(super) struct Bands {
    open: SortedMap<(NodeId, ActiveFault), SimTime>,
    closed: Vec<FaultBand>,
}

/// A fault that is active on a node, or on its network or disks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum ActiveFault {
    Killed,
    PowerLost,
    Wiped,
    Halted,
    Full,
    Panicked,
    Failed,
    Paused,
    Fault(String),
}

impl Bands {
    /// Returns all bands of a trial that ended at `end`, ordered by start time.
    pub fn finish(mut self, end: SimTime, names: &Names) -> Vec<FaultBand> {
        self.end_matching(end, names, |_, _| true);
        self.closed
            .sort_by(|a, b| a.from.total_cmp(&b.from).then_with(|| a.name.cmp(&b.name)));
        self.closed
    }

    pub fn environment(&mut self, time: SimTime, node: NodeId, event: &Environment, names: &Names) {
        match event {
            Environment::Killed => self.begin(time, node, ActiveFault::Killed),
            Environment::PowerLost { .. } => self.begin(time, node, ActiveFault::PowerLost),
            // A real program's power loss is first recorded as a kill, so relabel that band.
            Environment::Disk(event) if matches!(**event, DiskEvent::PowerLost { .. }) => {
                if let Some(since) = self.open.remove(&(node, ActiveFault::Killed)) {
                    self.begin(since, node, ActiveFault::PowerLost);
                }
            }
            Environment::DiskReplaced { .. } => self.begin(time, node, ActiveFault::Wiped),
            Environment::Halted | Environment::DamageFound | Environment::DiskFailed { .. } => {
                self.begin(time, node, ActiveFault::Halted)
            }
            Environment::DiskFull { .. } => self.begin(time, node, ActiveFault::Full),
            Environment::Panicked { .. } => self.begin(time, node, ActiveFault::Panicked),
            Environment::Failed(_) => self.begin(time, node, ActiveFault::Failed),
            Environment::Paused => self.begin(time, node, ActiveFault::Paused),
            // A program's normal exit is not a fault, and neither is damage that nobody has read.
            Environment::Ended | Environment::BatchDamaged { .. } => {}
            Environment::FaultTargets(_)
            | Environment::ClockChanged(_)
            | Environment::HostLagged(_)
            | Environment::ThreadStalled(_)
            | Environment::InvariantChecked { .. }
            | Environment::Listed(_)
            | Environment::StoreListed { .. }
            | Environment::Disk(_)
            | Environment::RequestEnded(_)
            | Environment::Left
            | Environment::Scaled(_)
            | Environment::Stopping
            | Environment::SchemaRegistered(_) => {}
            Environment::FaultBegan(what, _) => self.begin(time, node, ActiveFault::Fault(what.clone())),
            // A start ends whatever had stopped the process, but not the network and disk faults around it.
            Environment::Started => self.end_matching(time, names, |fault_node, fault| {
                fault_node == node && !matches!(fault, ActiveFault::Fault(_))
            }),
            Environment::ScaledAway { .. } => {
                // The kill at the end of a scale-down's grace period is not a fault.
                self.open
                    .retain(|(fault_node, _), since| (*fault_node, *since) != (node, time));
                self.end_matching(time, names, |fault_node, _| fault_node == node);
            }
            Environment::Resumed => self.end_matching(time, names, |fault_node, fault| {
                fault_node == node && *fault == ActiveFault::Paused
            }),
            Environment::FaultEnded(what) => {
                let over = ActiveFault::Fault(what.clone());
                self.end_matching(time, names, |fault_node, fault| fault_node == node && *fault == over);
            }
            Environment::Healed => {
                self.end_matching(time, names, |_, _| true);
            }
        }
    }

    fn begin(&mut self, time: SimTime, node: NodeId, fault: ActiveFault) {
        // If a band of this kind is already open, keep its start time.
        self.open.entry((node, fault)).or_insert(time);
    }

    fn end_matching(&mut self, time: SimTime, names: &Names, over: impl Fn(NodeId, &ActiveFault) -> bool) {
        for ((node, fault), from) in self.open.extract_if(|(node, fault), _| over(*node, fault)) {
            let name = match fault {
                ActiveFault::Killed => format!("kill {}", names.node(node)),
                ActiveFault::PowerLost => format!("power loss {}", names.node(node)),
                ActiveFault::Wiped => format!("new disk {}", names.node(node)),
                ActiveFault::Halted => format!("{} halted", names.node(node)),
                ActiveFault::Full => format!("{} has a full disk", names.node(node)),
                ActiveFault::Panicked => format!("{} panicked", names.node(node)),
                ActiveFault::Failed => format!("{} failed", names.node(node)),
                ActiveFault::Paused => format!("pause {}", names.node(node)),
                ActiveFault::Fault(what) => what,
            };
            self.closed.push(FaultBand {
                name,
                from: from.seconds(),
                to: time.seconds(),
            });
        }
    }
}
