//! Attempts in which a stateful program loses power, is killed between two file operations, or has its disk fail.

use core::cmp::Reverse;
use core::time::Duration;

use sim_runner::observers::observation::Updates;
use sim_scenario::faults::disk_error::DiskError;
use sim_scenario::faults::disk_full::DiskFull;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::slow_disk::SlowDisk;
use sim_scenario::faults::stuck_disk::StuckDisk;
use sim_scenario::faults::trigger::{Trigger, TriggerCounter};
use sim_scenario::faults::{Fault, PlannedFault};
use sim_scenario::scenario::{Database, DatabaseKind, ProgramGroup, Restart, Scenario};

use super::dependencies::RECONNECT;
use super::points::Role;
use super::{BEYOND_MINUTE, BEYOND_RETRIES, BRIEF, Catalog, NOW, SECOND, lasting};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// The maximum number of an update's file changes after which a crash is tried.
const MAX_CHANGES: u32 = 8;
/// The maximum number of rewritten files that are targeted.
const MAX_FILES: usize = 4;
/// The slowdown factor for a slow disk, which makes a default sync take 0.2 s.
const SLOWDOWN: f64 = 100.0;
const OUTSIDE_VOLUMES: &str =
    "the files that it writes are in no volume; if they hold data, add their folder to `volumes`";

impl Catalog<'_> {
    pub(super) fn add_disk(&mut self, subject: &Subject) {
        let group = self.scenario.programs.iter().find(|group| group.name == subject.name);
        let Some(group) = group.filter(|group| group.stub.is_none()) else {
            return;
        };
        let faults = format!("faults of the disk of {}", subject.name);
        let state = subject.client.state;
        let Some((state, wait)) = state.and_then(|state| Some((state, self.wait_for(subject, &state)?))) else {
            let mut writes = subject.client.file_writes.iter();
            if group.image.is_some() && writes.any(|time| subject.time_until(*time).is_some()) {
                self.omit(&faults, OUTSIDE_VOLUMES);
            }
            return;
        };
        if subject.database.is_none() && subject.spared.is_none() {
            self.add_rewrites(subject);
        }
        if let Some(reason) = reason_to_spare(subject, group) {
            return self.omit(&faults, &reason);
        }
        self.add_power_losses(subject, wait);
        for number in 1..=state.changes.min(MAX_CHANGES) {
            let crashes: [Fault; 2] = [Kill(subject.target()).into(), PowerLoss(subject.target()).into()];
            for crash in crashes {
                let variant = format!("{} #{number}", crash.entry().key.name);
                // A kill after the first change always leaves a partial update, whereas a power loss may undo all of
                // it.
                let importance = if number == 1 && crash.of_kind::<Kill>().is_some() {
                    Importance::Primary
                } else {
                    Importance::Secondary
                };
                let fault = after_changes(subject, None, number, NOW, crash);
                self.add(
                    attempt(Kind::CrashInWrite, subject, fault)
                        .variant(variant)
                        .waiting(wait)
                        .at_most(importance),
                );
            }
        }
        let mut add = |kind, length, importance, fault: Fault| {
            let attempt = attempt(kind, subject, lasting(NOW, wait + length, fault));
            self.add(attempt.of_length(length).at_most(importance));
        };
        // Exiting is a correct response to a failing disk, so skip programs that are never restarted.
        if group.restart != Some(Restart::Never) {
            for (length, importance) in [(BEYOND_RETRIES, Importance::Primary), (BRIEF, Importance::Minor)] {
                add(Kind::DiskFull, length, importance, DiskFull(subject.target()).into());
                add(Kind::DiskError, length, importance, DiskError(subject.target()).into());
            }
        }
        if subject.client.syncs {
            for (length, importance) in [
                (BEYOND_RETRIES, Importance::Primary),
                (BEYOND_MINUTE, Importance::Minor),
            ] {
                add(Kind::DiskStuck, length, importance, StuckDisk(subject.target()).into());
            }
            let slow = SlowDisk(subject.target(), SLOWDOWN);
            add(Kind::DiskSlow, BEYOND_RETRIES, Importance::Primary, slow.into());
        }
    }

    /// How long to wait for the next update, or `None` if updates happen only at start-up.
    fn wait_for(&self, subject: &Subject, updates: &Updates) -> Option<Duration> {
        let period = self.subjects.period(subject, &updates.step);
        let period = period.or_else(|| subject.time_until(updates.step.last))?;
        Some(seconds(period.as_secs() + 1))
    }

    /// Adds power losses, including one right after a commit, since losing an unsynced write matters only once its
    /// input is committed.
    fn add_power_losses(&mut self, subject: &Subject, wait: Duration) {
        let loss = lasting(wait, SECOND, PowerLoss(subject.target()));
        let commit = self.kafka_points(subject).into_iter().find_map(|point| {
            let period = point
                .period
                .filter(|_| point.role == Role::Commit && point.is_response)?;
            let attempt = attempt(Kind::PowerLoss, subject, point.then(NOW, loss.clone()));
            Some(attempt.variant("after a commit").waiting(seconds(period.as_secs() + 1)))
        });
        self.add(attempt(Kind::PowerLoss, subject, loss).at_most(Importance::Secondary));
        if let Some(attempt) = commit {
            self.add(attempt);
        }
    }

    /// Adds kills in the middle of a rewrite, when a file has been truncated or removed but not yet written again.
    fn add_rewrites(&mut self, subject: &Subject) {
        let mut files = Vec::from_iter(subject.client.replaced_files.iter().filter_map(|(path, updates)| {
            let can_be_named = path
                .chars()
                .all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
            let wait = self.wait_for(subject, updates)?;
            (can_be_named && updates.changes > 1).then_some((path, updates, wait))
        }));
        files.sort_by_key(|(_, updates, _)| Reverse(updates.step.count));
        for (path, _, wait) in files.into_iter().take(MAX_FILES) {
            for (number, importance) in [(1, Importance::Primary), (2, Importance::Minor)] {
                // Let one update pass before the kill, because the first may only create the file.
                let kill = after_changes(subject, Some(path), number, wait, Kill(subject.target()).into());
                let attempt = attempt(Kind::KillInRewrite, subject, kill).variant(format!("{path} #{number}"));
                self.add(attempt.waiting(wait).at_most(importance));
            }
        }
    }
}

/// If the trial has a power loss, enables ext4's default `auto_da_alloc` for the programs that do not set it.
pub(crate) fn with_ext4(mut scenario: Scenario) -> Scenario {
    if scenario
        .faults
        .iter()
        .any(|planned| planned.fault.of_kind::<PowerLoss>().is_some())
    {
        for group in scenario
            .programs
            .iter_mut()
            .filter(|group| group.stub.is_none() && !group.is_load)
        {
            group.auto_da_alloc.get_or_insert(true);
        }
    }
    scenario
}

fn attempt(kind: Kind, subject: &Subject, fault: PlannedFault) -> Attempt {
    let attempt = Attempt::new(kind, &format!("{}: the disk", subject.name), vec![fault]);
    let reconnect = if subject.is_server { RECONNECT } else { NOW };
    attempt.waiting(reconnect).recovering(subject.session + subject.startup)
}

fn after_changes(subject: &Subject, path: Option<&String>, count: u32, at: Duration, crash: Fault) -> PlannedFault {
    let mut fault = lasting(at, SECOND, crash);
    fault.timing.when = Some(Trigger {
        counter: TriggerCounter::FileChanges(subject.instance.clone(), path.cloned()),
        bound: count.into(),
    });
    fault
}

/// Why the subject's disk must not fail. A store that loses data that it never guaranteed to keep would make a correct
/// service fail.
fn reason_to_spare(subject: &Subject, group: &ProgramGroup) -> Option<String> {
    if let Some(is_durable) = group.durable {
        return (!is_durable).then(|| "it has `durable = false`".to_owned());
    }
    if subject.spared.is_some() {
        return subject.spared.clone();
    }
    let is_service = subject.uses_kafka() || subject.takes_requests || !subject.client.calls.is_empty();
    let reason = match &group.server() {
        Some(database) if syncs_each_commit(database) => return None,
        Some(_) => "it acknowledges writes before it syncs them",
        None if group.stops_with_load => "it is a load",
        None if is_service => return None,
        None => "it may acknowledge writes before it syncs them",
    };
    Some(format!("{reason}; `durable = true` derives them anyway"))
}

fn syncs_each_commit(database: &Database) -> bool {
    let args = database.args.join(" ").to_lowercase().replace('-', "_");
    let words = Vec::from_iter(args.split([' ', '=']));
    let setting = |name: &str| {
        words
            .windows(2)
            .rfind(|pair| pair[0].ends_with(name))
            .map(|pair| pair[1])
    };
    match database.kind {
        DatabaseKind::Postgresql => {
            let is_off = |name| matches!(setting(name), Some("off" | "false" | "no" | "0"));
            !["fsync", "synchronous_commit", "full_page_writes"]
                .into_iter()
                .any(is_off)
                && database.args.iter().all(|arg| arg != "-F")
        }
        DatabaseKind::Mysql => !matches!(setting("innodb_flush_log_at_trx_commit"), Some("0" | "2")),
        DatabaseKind::Redis => setting("appendfsync") == Some("always") && setting("appendonly") != Some("no"),
        _ => false,
    }
}
