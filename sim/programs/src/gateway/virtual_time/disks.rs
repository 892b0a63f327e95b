//! Converts between the world's disk types and the supervisor's.

use std::path::Path;

use sim_events::disks::{ChangeKind, DiskEvent, FileChange, Undone};
use sim_supervisor as supervisor;
use sim_supervisor::{DiskSettings, HostId, Supervisor};
use sim_world::world::external::{Arrival, DiskCommand};

#[derive(Default)]
pub(super) struct Disks {
    /// The number of bytes that the latest power loss discarded.
    pub lost_bytes: u64,
}

impl Disks {
    /// Executes a disk order. For a power loss, returns an arrival that describes what was lost.
    pub fn execute(&mut self, client: usize, order: DiskCommand, supervisor: &mut Supervisor) -> Option<Arrival> {
        match order {
            DiskCommand::Set(state) => {
                let settings = DiskSettings {
                    sync_time: state.sync_time.as_nanos() as u64,
                    is_stuck: state.is_stuck,
                    is_full: state.is_full,
                    is_failing: state.is_failing,
                    is_watched: state.is_watched,
                    may_lose_power: state.may_lose_power,
                    loses_names: state.loses_names,
                    auto_da_alloc: state.auto_da_alloc,
                };
                supervisor.set_disk(HostId(client), settings);
                None
            }
            DiskCommand::LosePower { seed } => {
                let loss = supervisor.lose_power(HostId(client), seed);
                self.lost_bytes = loss.undone.iter().map(|file| file.bytes).sum();
                let undone =
                    |file: &supervisor::Undone| Undone::new(change(&file.first), file.time, file.calls, file.bytes);
                let event = Box::new(DiskEvent::PowerLost {
                    undone: loss.undone.iter().map(undone).collect(),
                    unchecked: loss.unchecked.iter().map(|path| text(path)).collect(),
                });
                Some(Arrival::Disk { client, event })
            }
        }
    }
}

pub(super) fn arrival((HostId(client), event): (HostId, supervisor::DiskEvent)) -> Arrival {
    let event = Box::new(match &event {
        supervisor::DiskEvent::Changed(made) => DiskEvent::Changed(change(made)),
        supervisor::DiskEvent::Full(refused) | supervisor::DiskEvent::Failed(refused) => DiskEvent::Refused {
            change: change(refused),
            is_full: matches!(event, supervisor::DiskEvent::Full(_)),
        },
        supervisor::DiskEvent::Synced(path) => DiskEvent::Synced { path: text(path) },
        supervisor::DiskEvent::SyncFailed(path) => DiskEvent::SyncFailed { path: text(path) },
    });
    Arrival::Disk { client, event }
}

fn change(change: &supervisor::FileChange) -> FileChange {
    let kind = match change.kind {
        supervisor::ChangeKind::Write { offset, length } => ChangeKind::Write { offset, length },
        supervisor::ChangeKind::Resize { from, to } => ChangeKind::Resize { from, to },
        supervisor::ChangeKind::Create => ChangeKind::Create,
        supervisor::ChangeKind::Remove => ChangeKind::Remove,
        supervisor::ChangeKind::Rename { ref to } => ChangeKind::Rename { to: text(to) },
    };
    FileChange::new(text(&change.path), kind)
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
