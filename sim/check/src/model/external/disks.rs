//! The damage that faults have done to the files of programs.

use core::cmp::Reverse;
use core::time::Duration;

use broker_core::sorted::{SortedMap, sort_by_key};
use broker_core::types::NodeId;
use reports::numbers::counted;
use sim_events::disks::{ChangeKind, DiskEvent, FileChange, Undone};
use sim_events::history::{At, Environment, SimTime};

use crate::model::Model;

/// The maximum number of files named in the description of a power loss.
const NAMED_FILES: usize = 2;
/// How long damage to a program's files may explain its failures to start.
const DAMAGE_WINDOW: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Disks {
    /// Oldest first.
    pub damage: Vec<DiskDamage>,
    writers: SortedMap<NodeId, Writer>,
}

/// A write that was undone, refused or left unfinished.
pub struct DiskDamage {
    pub node: NodeId,
    pub at: At,
    /// When the last of several refusals in a row happened, or else `at`.
    pub until: At,
    /// The phrase that follows the program's name, such as "lost power".
    pub event: &'static str,
    /// The rest of the sentence, after `event`.
    detail: String,
}

#[derive(Default)]
struct Writer {
    last_change: Option<(SimTime, FileChange)>,
    /// The length of the last changed file before it was truncated. Cleared once the file is that long again.
    truncated_from: Option<u64>,
    /// The index of the `damage` entry that further refused writes extend. Cleared when a fault ends.
    refusals: Option<usize>,
}

impl Disks {
    pub(super) fn environment_changed(&mut self, at: At, node: NodeId, event: &Environment) {
        match event {
            Environment::Killed => {
                let writer = self.writers.remove(&node);
                if let Some(detail) = writer.and_then(|writer| writer.interrupted(at.time)) {
                    self.add(at, node, "was killed", detail);
                }
            }
            Environment::FaultEnded(_) => self.writers.values_mut().for_each(|writer| writer.refusals = None),
            Environment::Disk(event) => match &**event {
                DiskEvent::Changed(change) => self.writers.entry(node).or_default().changed(at.time, change),
                // A synced change is complete, not an interrupted rewrite: some stores commit by truncating and syncing
                // a journal.
                DiskEvent::Synced { .. } => self.writers.entry(node).or_default().last_change = None,
                DiskEvent::Refused { change, is_full } => {
                    let event = if *is_full { "got ENOSPC" } else { "got EIO" };
                    self.refused(at, node, event, format!(" for {change}"));
                }
                DiskEvent::SyncFailed { path } => {
                    self.refused(at, node, "got EIO", format!(" for a sync of `{}`", path.escape_debug()));
                }
                DiskEvent::PowerLost { undone, .. } if !undone.is_empty() => {
                    self.add(at, node, "lost power", describe(undone));
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn refused(&mut self, at: At, node: NodeId, event: &'static str, detail: String) {
        let refusals = &mut self.writers.entry(node).or_default().refusals;
        let index = *refusals.get_or_insert(self.damage.len());
        match self.damage.get_mut(index) {
            Some(damage) => damage.until = at,
            None => self.add(at, node, event, detail),
        }
    }

    fn add(&mut self, at: At, node: NodeId, event: &'static str, detail: String) {
        self.damage.push(DiskDamage {
            node,
            at,
            until: at,
            event,
            detail,
        });
    }
}

impl Writer {
    fn changed(&mut self, time: SimTime, change: &FileChange) {
        let is_same_file = self
            .last_change
            .as_ref()
            .is_some_and(|(_, last)| last.path == change.path);
        self.truncated_from = match change.kind {
            ChangeKind::Resize { from, to } if to < from => Some(from),
            ChangeKind::Write { offset, length } if is_same_file => {
                self.truncated_from.filter(|from| offset + length < *from)
            }
            _ => None,
        };
        self.last_change = Some((time, change.clone()));
    }

    /// Describes the file rewrite that a kill at `now` interrupts, if any.
    fn interrupted(self, now: SimTime) -> Option<String> {
        let (time, change) = self.last_change?;
        let path = change.path.escape_debug();
        let is_recent = now.since(time) < Duration::from_millis(1);
        let rewritten = match change.kind {
            ChangeKind::Remove if is_recent => return Some(format!(", right after it had removed `{path}`")),
            ChangeKind::Write { offset, length } if is_recent => format!("only {}", offset + length),
            ChangeKind::Resize { .. } => "nothing".to_owned(),
            _ => return None,
        };
        let old_length = counted(self.truncated_from?, "byte");
        Some(format!(
            ", when it had truncated `{path}` from {old_length} and written {rewritten} back"
        ))
    }
}

/// Describes the writes that a power loss undid, naming the files that lost the most bytes.
fn describe(undone: &[Undone]) -> String {
    let mut files = Vec::from_iter(undone);
    sort_by_key(&mut files, |file| Reverse(file.bytes));
    let mut parts = Vec::from_iter(files.iter().take(NAMED_FILES).map(|file| {
        let later = match file.calls {
            0 | 1 => String::new(),
            calls => format!(" and {} to that file", counted(calls - 1, "later change")),
        };
        format!("{} (made at {}, never synced){later}", file.first, SimTime(file.time))
    }));
    if files.len() > NAMED_FILES {
        parts.push(format!(
            "changes to {}",
            counted((files.len() - NAMED_FILES) as u64, "other file")
        ));
    }
    format!(", which undid {}", parts.join(", and "))
}

impl DiskDamage {
    /// A sentence about `program`, without the time.
    pub fn text(&self, program: &str) -> String {
        format!("{program} {}{}", self.event, self.detail)
    }
}

impl Model {
    /// Describes the first damage that may have affected data stored from `since` on, without a final period.
    pub fn disk_damage(&self, since: At) -> Option<String> {
        let damage = self.external.disks.damage.iter().find(|damage| damage.until >= since)?;
        self.timed_text(damage)
    }

    /// Describes the latest damage to a program's files, if it is recent enough to explain a failure at `now`.
    pub fn recent_disk_damage(&self, node: NodeId, now: At) -> Option<String> {
        let last = self.external.disks.damage.iter().rfind(|damage| damage.node == node);
        self.timed_text(last.filter(|damage| now.time.since(damage.until.time) < DAMAGE_WINDOW)?)
    }

    fn timed_text(&self, damage: &DiskDamage) -> Option<String> {
        let program = self.contract.names.get(&damage.node)?;
        Some(format!(
            "{program} {} at {}{}",
            damage.event, damage.at.time, damage.detail
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(kind: ChangeKind) -> FileChange {
        FileChange::new("ids".to_owned(), kind)
    }

    fn damage_at_kill(events: &[&DiskEvent]) -> Vec<String> {
        let mut disks = Disks::default();
        let events = events.iter().map(|event| Environment::Disk(Box::new((*event).clone())));
        for event in events.chain([Environment::Killed]) {
            disks.environment_changed(At::default(), NodeId(1), &event);
        }
        disks.damage.iter().map(|damage| damage.text("sink/1")).collect()
    }

    #[test]
    fn a_kill_is_damage_only_within_a_rewrite() {
        let truncate = DiskEvent::Changed(change(ChangeKind::Resize { from: 20, to: 0 }));
        let write = |offset| DiskEvent::Changed(change(ChangeKind::Write { offset, length: 10 }));
        let sync = DiskEvent::Synced { path: "ids".to_owned() };
        assert_eq!(
            damage_at_kill(&[&truncate, &write(0)]),
            ["sink/1 was killed, when it had truncated `ids` from 20 bytes and written only 10 back"]
        );
        assert!(damage_at_kill(&[&truncate, &write(0), &write(10)]).is_empty());
        assert!(damage_at_kill(&[&truncate, &sync]).is_empty());
        assert!(damage_at_kill(&[&write(20)]).is_empty());
    }

    #[test]
    fn refusals_in_a_row_are_named_once() {
        let refusal = DiskEvent::Refused {
            change: change(ChangeKind::Create),
            is_full: true,
        };
        assert_eq!(
            damage_at_kill(&[&refusal, &refusal]),
            ["sink/1 got ENOSPC for the creation of `ids`"]
        );
    }
}
