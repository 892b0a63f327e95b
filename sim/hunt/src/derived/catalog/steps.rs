//! The attempts that inject a fault at one of a program's requests or responses.
//!
//! A fault on Kafka requests or responses lasts 2, 40, 130 or 330 s. If the program's requests state a timeout, the
//! fault can also last a little longer than that timeout. A fault on calls to a dependency lasts 2, 12, 65 or 330 s.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_scenario::faults::PlannedFault;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::stop::Stop;

use super::points::{Point, Role};
use super::{
    BEYOND_DELIVERY, BEYOND_MINUTE, BEYOND_REQUEST, BEYOND_RETRIES, BRIEF, Catalog, LONGEST, NOW, SECOND, lasting,
};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// The number of consecutive commits after which a kill is tried, since a program may commit in several places, such as
/// its loop and a timer.
const COMMITS: u32 = 5;
/// How many times a program passes a point after a burst before it is surely working on that burst. The first few times
/// may still be for earlier records.
const STEPS_INTO_BATCH: u32 = 5;
/// Time for a request to arrive.
const TRANSIT: Duration = Duration::from_millis(5);

/// The injection point that the attempts target, with its subject.
struct Injection<'a> {
    subject: &'a Subject,
    point: &'a Point,
    /// How long the program may take to reach the point.
    wait: Duration,
    /// The highest importance of any attempt on this subject.
    importance: Importance,
}

impl Injection<'_> {
    fn attempt(&self, kind: Kind, mut faults: Vec<PlannedFault>) -> Attempt {
        if self.point.period.is_none() {
            // The point occurs only at start-up, rebalance or shutdown, so restart the program to reach it again.
            faults.insert(0, self.stop(NOW));
        }
        Attempt::new(kind, &self.point.name, faults).at_most(self.point.importance.min(self.importance))
    }

    fn kill(&self, at: Duration) -> PlannedFault {
        lasting(at, SECOND, Kill(self.subject.target()))
    }

    fn stop(&self, at: Duration) -> PlannedFault {
        lasting(at, SECOND, Stop(self.subject.target()))
    }

    /// How long a killed program takes to work again.
    fn rejoin(&self) -> Duration {
        self.subject.session + self.subject.startup
    }
}

impl Catalog<'_> {
    pub(super) fn add_steps(&mut self, subject: &Subject, points: &[Point]) {
        let is_load = subject.is_command() && self.subjects.command.is_some_and(|command| command.is_load);
        for point in points {
            let injection = Injection {
                subject,
                point,
                wait: point
                    .period
                    .map_or(subject.startup + seconds(4), |period| seconds(period.as_secs() + 1)),
                importance: if is_load {
                    Importance::Minor
                } else {
                    Importance::Primary
                },
            };
            let first = self.attempts.len();
            // The command runs once, and Trial controls only its connections.
            if point.period.is_some() || !subject.is_command() {
                self.add_message_faults(&injection);
            }
            if !subject.is_command() {
                self.add_process_faults(&injection);
                self.add_overlaps(&injection);
            }
            let mut added = self.attempts.split_off(first);
            added.retain(|attempt| !point.effect.makes_redundant(attempt.kind.action(), point.is_response));
            self.attempts.append(&mut added);
        }
        if subject.is_command() && !is_load {
            self.omit(
                "killing, stopping and pausing the command",
                "it is not one of the `[[programs]]`",
            );
        }
    }

    /// Adds attempts in which the message at the point is lost or delayed.
    fn add_message_faults(&mut self, injection: &Injection<'_>) {
        let Injection {
            subject, point, wait, ..
        } = *injection;
        let lengths = match point.role {
            Role::Call => vec![LONGEST, BEYOND_MINUTE, BEYOND_RETRIES, BRIEF],
            _ => kafka_lengths(subject),
        };
        let beyond_timeouts = lengths.iter().copied().find(|length| *length < BEYOND_DELIVERY);
        for length in lengths {
            let lost = match (point.role, point.is_response) {
                (Role::Call, false) if length == BRIEF => Kind::CallFails,
                (Role::Call, true) if length == BRIEF => Kind::ReplyLost,
                (Role::Call, _) => Kind::CallTimesOut,
                _ if length == BRIEF => Kind::MessageLost,
                (Role::Output, false) if length >= BEYOND_DELIVERY => Kind::OutputFails,
                (Role::Output, false) => Kind::OutputTimesOut,
                (Role::Output, true) => Kind::AckLost,
                (Role::Commit, _) => Kind::CommitTimesOut,
                (Role::Fetch | Role::Other, _) => Kind::MessageTimesOut,
            };
            let late = match (point.role, point.is_response) {
                (Role::Call, false) => Kind::CallLate,
                (Role::Call, true) => Kind::ReplyLate,
                _ => Kind::MessageLate,
            };
            for (kind, fault) in [
                (lost, point.lost(NOW, wait + length)),
                (late, point.held(NOW, wait + length)),
            ] {
                let is_best_length = match kind {
                    Kind::CallFails | Kind::ReplyLost | Kind::MessageLost => true,
                    Kind::OutputFails => length >= LONGEST,
                    _ => Some(length) == beyond_timeouts,
                };
                let importance = if kind == Kind::MessageLost && point.role != Role::Fetch {
                    // Rank lost writes below lost fetches: one may end the program, leaving nothing for later faults to
                    // hit.
                    Importance::Secondary
                } else if is_best_length {
                    Importance::Primary
                } else {
                    Importance::Minor
                };
                let attempt = injection
                    .attempt(kind, vec![fault])
                    .of_length(length)
                    .at_most(importance);
                self.add(attempt.recovering(if length > subject.session { subject.startup } else { NOW }));
            }
        }
    }

    /// Adds attempts in which the program is killed, stopped or paused at the point.
    fn add_process_faults(&mut self, injection: &Injection<'_>) {
        let Injection {
            subject, point, wait, ..
        } = *injection;
        let step = (point.role, point.is_response);
        let triggered = |kind, fault| injection.attempt(kind, vec![point.then(NOW, fault)]).waiting(wait);
        let kind = match step {
            (Role::Fetch, true) => Kind::KillAfterDelivery,
            (Role::Call, false) => Kind::KillAfterCall,
            _ => Kind::KillAtStep,
        };
        self.add(triggered(kind, injection.kill(NOW)).recovering(injection.rejoin()));
        self.add(triggered(Kind::StopAtStep, injection.stop(NOW)).recovering(subject.startup));

        if step == (Role::Commit, false) && point.period.is_some() {
            for number in 1..=COMMITS {
                let mut kill = injection.attempt(
                    Kind::KillAfterCommit,
                    vec![point.after(number, TRANSIT, injection.kill(NOW))],
                );
                // Add a burst, so that there is unfinished work that the commit could wrongly cover.
                if let Some(batch) = self.batch(subject, NOW) {
                    kill = kill.with_burst(batch);
                }
                self.add(
                    kill.variant(format!("#{number}"))
                        .waiting(wait * number)
                        .recovering(injection.rejoin()),
                );
            }
        }

        // A zombie: another instance takes over, and then this one resumes and acts on what it had read.
        let pause = lasting(NOW, subject.takeover() + subject.handover(), Pause(subject.target()));
        let has_read = point.is_read && point.is_response && point.period.is_some();
        let kind = if has_read { Kind::ZombieAfterRead } else { Kind::Zombie };
        let mut zombie = triggered(kind, pause).recovering(subject.startup);
        if !matches!(step, (Role::Fetch | Role::Call, true)) {
            zombie = zombie.at_most(Importance::Secondary);
        }
        if subject.is_member() && !self.options.single_instance.contains_key(&subject.name) {
            zombie = zombie.doubling(&subject.name);
        }
        self.add(zombie);

        if matches!(step, (Role::Fetch, true) | (Role::Output, false)) {
            let first = Attempt::new(
                Kind::KillAtFirstRecord,
                &point.name,
                vec![point.then(NOW, injection.kill(NOW))],
            );
            self.add(first.recovering(injection.rejoin()));
        }
        // Hand over to another instance when there is almost no state or committed offset to resume from.
        if step == (Role::Output, false) && subject.is_member() {
            let stop = lasting(NOW, subject.handover() * 2, Stop(subject.target()));
            let mut first = Attempt::new(Kind::StopAtFirstRecord, &point.name, vec![point.then(NOW, stop)]);
            first.importance = subject.importance_of_state();
            self.add(first.doubling(&subject.name).recovering(subject.handover()));
        }
    }

    /// Adds attempts in which the program ends or loses partitions while a request is stuck, or in the middle of a
    /// batch.
    fn add_overlaps(&mut self, injection: &Injection<'_>) {
        let Injection {
            subject, point, wait, ..
        } = *injection;
        if point.is_response {
            return;
        }
        // Let the program run for longer than a commit interval while the request is blocked.
        let commit_period = [ApiKey::OffsetCommit, ApiKey::ShareAcknowledge]
            .iter()
            .filter_map(|api| self.subjects.period(subject, subject.client.steps.get(api)?))
            .max()
            .unwrap_or_default();
        let beyond_commit = seconds(commit_period.as_secs_f64().round() as u64 + 1);
        let (kind, delay) = match point.role {
            Role::Output => (Kind::KillBeforeOutput, beyond_commit),
            Role::Call => (Kind::KillBeforeCall, beyond_commit),
            Role::Commit => (Kind::KillBeforeCommit, SECOND),
            Role::Fetch | Role::Other => (Kind::KillBeforeRequest, SECOND),
        };
        let faults = vec![
            point.lost(NOW, wait + delay + SECOND),
            point.then(delay, injection.kill(NOW)),
        ];
        self.add(injection.attempt(kind, faults).recovering(injection.rejoin()));

        if point.period.is_none() || matches!(point.role, Role::Fetch | Role::Other) {
            return;
        }
        if point.role != Role::Commit && subject.is_member() {
            // Block only one connection, so that the program's other workers go on and may commit an offset past the
            // blocked worker's unfinished record.
            let blocked = wait + delay + SECOND;
            let round = |at| {
                [
                    point.lost_on_one_connection(at, blocked),
                    point.then(delay, injection.kill(at)),
                ]
            };
            // By chance all workers may end up on the blocked connection, so there is a second round.
            let faults = [round(NOW), round(blocked + injection.rejoin() + BRIEF)].concat();
            let mut overtaken = injection
                .attempt(Kind::KillWhenOvertaken, faults)
                .with_cores(&subject.name);
            if point.importance < Importance::Primary {
                overtaken = overtaken.at_most(Importance::Minor);
            }
            self.add(overtaken.recovering(injection.rejoin()));
        }
        // A stuck commit matters less, since no work is unfinished at that point.
        let importance = if point.role == Role::Commit {
            Importance::Secondary
        } else {
            Importance::Primary
        };
        let faults = vec![
            point.lost(NOW, wait + BEYOND_RETRIES),
            point.then(SECOND, injection.stop(NOW)),
        ];
        self.add(
            injection
                .attempt(Kind::StopWhileBlocked, faults)
                .at_most(importance)
                .recovering(subject.startup),
        );
        if subject.is_member() {
            let alone = subject.handover();
            let faults = vec![
                lasting(NOW, alone + wait, Stop(subject.sibling())),
                point.lost(alone, wait + subject.startup + BEYOND_RETRIES),
            ];
            self.add(
                injection
                    .attempt(Kind::RebalanceWhileBlocked, faults)
                    .at_most(importance)
                    .doubling(&subject.name),
            );
        }
        if let Some(batch) = self.batch(subject, NOW) {
            let in_batch = |kind, fault| injection.attempt(kind, vec![fault]).with_burst(batch).waiting(wait);
            let kill = in_batch(Kind::KillInBatch, point.then(TRANSIT, injection.kill(batch.length)));
            self.add(kill.recovering(injection.rejoin()));
            let is_frequent = point.period.is_some_and(|period| period * STEPS_INTO_BATCH <= wait);
            let steps = if is_frequent { STEPS_INTO_BATCH } else { 1 };
            let stop = in_batch(Kind::StopInBatch, point.after(steps, NOW, injection.stop(batch.length)));
            self.add(stop.at_most(importance).recovering(subject.startup));
        }
    }
}

/// The fault lengths to try: just beyond each timeout, longest first, and then a brief one. A length close to a longer
/// one is dropped.
fn kafka_lengths(subject: &Subject) -> Vec<Duration> {
    let stated = subject
        .client
        .timeouts
        .iter()
        .chain([&subject.session, &subject.lock])
        .filter(|timeout| **timeout < LONGEST);
    let beyond_stated = stated.map(|timeout| seconds(timeout.as_secs() + 3));
    let beyond: BTreeSet<Duration> = beyond_stated
        .chain([BEYOND_REQUEST, BEYOND_DELIVERY, LONGEST])
        .collect();
    let mut lengths: Vec<Duration> = beyond.into_iter().rev().collect();
    lengths.dedup_by(|shorter, longer| *shorter * 3 > *longer * 2);
    lengths.retain(|length| *length > BRIEF * 2);
    lengths.push(BRIEF);
    lengths
}
