//! The disks of real programs and of real Kafka nodes. The gateway has their files, and the world their faults.

use core::time::Duration;

use broker_core::disk::DiskError;
use broker_core::random::Random;
use sim_events::disks::DiskEvent;
use sim_events::history::Environment;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::trigger::TriggerCounter;

use super::{DiskCommand, DiskState, Emission, World};

impl World<'_> {
    /// Sends the state of a node's disk to the gateway, if the node has a real process.
    pub(in crate::world) fn update_real_disk(&mut self, index: usize) {
        let (Some(client @ 1..), Some(external)) = (self.process_on(index), &self.external) else {
            return;
        };
        let node = &self.nodes[index];
        let slowness: f64 = node.disk_slowness.iter().product();
        let sync_time = self.scenario.cluster.hardware.fsync.as_nanos() as f64 * slowness;
        let mut plan = self.faults.plan[..external.planned].iter();
        let is_loss_planned = plan.any(|planned| planned.fault.of_kind::<PowerLoss>().is_some());
        let group = self.real_client(index).and_then(|client| self.group_of(client));
        let state = DiskState {
            sync_time: Duration::from_nanos(sync_time as u64),
            is_stuck: node.stuck_disks > 0,
            is_full: node.disk_errors.contains(&DiskError::NoSpace),
            is_failing: node.disk_errors.contains(&DiskError::Io),
            is_watched: self.watch.awaits(|counted| counts_changes_of(counted, &node.name)),
            // If the trial runs a user's command, that command can inject a power loss that was not planned.
            may_lose_power: is_loss_planned || !external.location.ends_with_duration,
            loses_names: group.is_some_and(|group| group.loses_names),
            auto_da_alloc: group.is_some_and(|group| group.auto_da_alloc == Some(true)),
        };
        let command = DiskCommand::Set(state);
        self.emit(Emission::Disk { client, command });
    }

    /// Starts watching the disks whose file changes a fault's trigger counts.
    pub(in crate::world) fn watch_real_disks(&mut self, counted: &TriggerCounter) {
        for index in self.roles.len()..self.nodes.len() {
            if counts_changes_of(counted, &self.nodes[index].name) {
                self.update_real_disk(index);
            }
        }
    }

    /// Makes the gateway discard a real process's unsynced changes. Returns the bytes that a Kafka node lost, or `None`
    /// if the node has no real process.
    pub(in crate::world) fn cut_real_power(&mut self, index: usize, random: &mut Random) -> Option<u64> {
        let client = self.process_on(index)?;
        let command = DiskCommand::LosePower {
            seed: random.next_u64(),
        };
        self.emit(Emission::Disk { client, command });
        Some(self.external.as_ref()?.gateway.lost_bytes())
    }

    pub(super) fn on_disk_event(&mut self, client: usize, event: Box<DiskEvent>) {
        let Some(index) = self.group_of(client).and_then(|_| self.node_of(client)) else {
            return;
        };
        let name = &self.nodes[index].name;
        let due = self.watch.count(|counted| match (counted, &*event) {
            (TriggerCounter::FileChanges(_, path), DiskEvent::Changed(change)) => {
                counts_changes_of(counted, name) && path.as_ref().is_none_or(|path| *path == change.path)
            }
            _ => false,
        });
        self.note(index, Environment::Disk(event));
        for fault in due {
            self.update_real_disk(index);
            self.trigger(fault);
        }
    }
}

/// Whether a trigger counts the file changes of `node`, by the name of its instance or of its group.
fn counts_changes_of(counted: &TriggerCounter, node: &str) -> bool {
    let TriggerCounter::FileChanges(program, _) = counted else {
        return false;
    };
    let rest = node.strip_prefix("client ").and_then(|name| name.strip_prefix(program));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
