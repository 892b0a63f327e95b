//! When which fault held, for the bands of the plots.

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::record::FaultBand;
use sim_events::disks::DiskEvent;
use sim_events::history::{Environment, SimTime};

use super::names::Names;

#[derive(Default)]
pub(super) struct Bands {
    open: SortedMap<(NodeId, Held), SimTime>,
    closed: Vec<FaultBand>,
}

/// What holds a node, or the network and disks around it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Held {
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
    /// All bands of a trial that ended at `end`, in the order in which they began.
    pub fn finish(mut self, end: SimTime, names: &Names) -> Vec<FaultBand> {
        self.release(end, names, |_, _| true);
        self.closed
            .sort_by(|a, b| a.from.total_cmp(&b.from).then_with(|| a.name.cmp(&b.name)));
        self.closed
    }

    pub fn environment(&mut self, time: SimTime, node: NodeId, event: &Environment, names: &Names) {
        match event {
            Environment::Killed => self.hold(time, node, Held::Killed),
            Environment::PowerLost { .. } => self.hold(time, node, Held::PowerLost),
            // A real program's power loss is first recorded as a kill.
            Environment::Disk(event) if matches!(**event, DiskEvent::PowerLost { .. }) => {
                if let Some(since) = self.open.remove(&(node, Held::Killed)) {
                    self.hold(since, node, Held::PowerLost);
                }
            }
            Environment::DiskReplaced { .. } => self.hold(time, node, Held::Wiped),
            Environment::Halted | Environment::DamageFound | Environment::DiskFailed { .. } => {
                self.hold(time, node, Held::Halted)
            }
            Environment::DiskFull { .. } => self.hold(time, node, Held::Full),
            Environment::Panicked { .. } => self.hold(time, node, Held::Panicked),
            Environment::Failed(_) => self.hold(time, node, Held::Failed),
            Environment::Paused => self.hold(time, node, Held::Paused),
            // A program that has done its work is no trouble, nor is damage that nobody has read.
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
            Environment::FaultBegan(what, _) => self.hold(time, node, Held::Fault(what.clone())),
            // Whatever stopped a process, it is over once the process runs; faults around it are not.
            Environment::Started => self.release(time, names, |held_node, held| {
                held_node == node && !matches!(held, Held::Fault(_))
            }),
            Environment::ScaledAway { .. } => {
                // The kill at the end of a grace period is no fault.
                self.open
                    .retain(|(held_node, _), since| (*held_node, *since) != (node, time));
                self.release(time, names, |held_node, _| held_node == node);
            }
            Environment::Resumed => self.release(time, names, |held_node, held| {
                held_node == node && *held == Held::Paused
            }),
            Environment::FaultEnded(what) => {
                let over = Held::Fault(what.clone());
                self.release(time, names, |held_node, held| held_node == node && *held == over);
            }
            Environment::Healed => {
                self.release(time, names, |_, _| true);
            }
        }
    }

    fn hold(&mut self, time: SimTime, node: NodeId, held: Held) {
        // A second event of the same kind changes nothing: the first one still holds.
        self.open.entry((node, held)).or_insert(time);
    }

    fn release(&mut self, time: SimTime, names: &Names, over: impl Fn(NodeId, &Held) -> bool) {
        for ((node, held), from) in self.open.extract_if(|(node, held), _| over(*node, held)) {
            let name = match held {
                Held::Killed => format!("kill {}", names.node(node)),
                Held::PowerLost => format!("power loss {}", names.node(node)),
                Held::Wiped => format!("new disk {}", names.node(node)),
                Held::Halted => format!("{} halted", names.node(node)),
                Held::Full => format!("{} has a full disk", names.node(node)),
                Held::Panicked => format!("{} panicked", names.node(node)),
                Held::Failed => format!("{} failed", names.node(node)),
                Held::Paused => format!("pause {}", names.node(node)),
                Held::Fault(what) => what,
            };
            self.closed.push(FaultBand {
                name,
                from: from.seconds(),
                to: time.seconds(),
            });
        }
    }
}
