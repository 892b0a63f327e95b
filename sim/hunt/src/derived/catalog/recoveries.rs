//! Attempts in which a second fault hits a program while it recovers from the first. Random overlaps seldom hit such
//! short windows.

use core::time::Duration;

use broker_core::protocol::ApiKey;
use sim_scenario::faults::hold::Hold;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::stall_fetches::StallFetches;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::{Ends, Messages, Target};

use super::points::{Point, Role};
use super::{BEYOND_RETRIES, BRIEF, Catalog, NOW, SECOND, lasting};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// The requests that a member sends between losing its old assignment and first fetching from the new one.
const REBALANCE_STEPS: [ApiKey; 3] = [ApiKey::SyncGroup, ApiKey::JoinGroup, ApiKey::OffsetFetch];
/// Time for a blocked program to fill its buffers and to pause its partitions.
const PAUSE: Duration = seconds(4);

impl Catalog<'_> {
    pub(super) fn add_recoveries(&mut self, subject: &Subject, points: &[Point]) {
        if !subject.is_member() {
            return;
        }
        self.add_faults_in_restore(subject);
        self.add_rebalances_in_failover(subject);
        for api in REBALANCE_STEPS {
            self.add_faults_in_rebalance(subject, api);
        }
        for point in points {
            match (point.role, point.period) {
                _ if point.is_response => {}
                (Role::Output | Role::Call, Some(_)) => self.add_faults_while_paused(subject, point),
                (Role::Commit, Some(period)) => self.add_late_commit(subject, point, period),
                _ => {}
            }
        }
    }

    /// Adds faults during the first fetches after a restart, when a program restores its state or works off its
    /// backlog.
    fn add_faults_in_restore(&mut self, subject: &Subject) {
        let Some([fetch, delivery]) = self.exchange(subject, ApiKey::Fetch) else {
            return;
        };
        let target = format!("{}: its first fetches", subject.name);
        let away = subject.handover();
        let restart = lasting(NOW, away, Stop(subject.target()));
        let kill = delivery.then(NOW, lasting(away, SECOND, Kill(subject.target())));
        let killed = Attempt::new(Kind::KillInRestore, &target, vec![restart.clone(), kill]);
        self.add(killed.waiting(away).recovering(subject.session + subject.startup));

        let stall = lasting(
            away,
            subject.startup + BEYOND_RETRIES,
            StallFetches::new(subject.target()),
        );
        // A join is more important than a leave, since no later rebalance can repair the damage and so hide a bug.
        let join = lasting(away - BRIEF, BRIEF * 2 + PAUSE, Stop(subject.sibling()));
        let leave = fetch.then(BRIEF, lasting(away, BEYOND_RETRIES, Stop(subject.sibling())));
        for (cause, second, importance) in [
            ("a member joins", join, subject.importance_of_state()),
            ("a member leaves", leave, Importance::Minor),
        ] {
            let attempt = Attempt {
                importance,
                ..Attempt::new(
                    Kind::RebalanceInRestore,
                    &target,
                    vec![restart.clone(), stall.clone(), second],
                )
            };
            self.add(attempt.variant(cause).doubling(&subject.name).waiting(PAUSE));
        }
    }

    fn add_faults_in_rebalance(&mut self, subject: &Subject, api: ApiKey) {
        let Some([request, response]) = self.exchange(subject, api) else {
            return;
        };
        let away = subject.handover();
        let attempt = |kind, variant: String, second| {
            let first = lasting(NOW, away, Stop(subject.sibling()));
            Attempt::new(kind, &request.name, vec![first, second])
                .variant(variant)
                .doubling(&subject.name)
                .waiting(away)
        };
        for (cause, at) in [("a member leaves", NOW), ("a member joins", away)] {
            let lost = request.then(NOW, response.lost(at, BRIEF));
            self.add(attempt(Kind::ResetInRebalance, cause.to_owned(), lost));
            for group in &subject.client.groups {
                let coordinator = Target::CoordinatorOf(group.clone());
                let crash = request.then(NOW, lasting(at, self.failover(), Kill(coordinator)));
                self.add(attempt(Kind::FailoverInRebalance, format!("{cause} {group}"), crash));
            }
        }
        let crash = request.then(NOW, lasting(away, SECOND, Kill(subject.sibling())));
        self.add(attempt(Kind::KillInRebalance, String::new(), crash).recovering(subject.session));
    }

    /// Adds attempts in which a member is assigned partitions that have no leader.
    fn add_rebalances_in_failover(&mut self, subject: &Subject) {
        let target = format!("{}: its instances", subject.name);
        for (topic, partition) in &subject.client.reads {
            let leader = Target::LeaderOf(topic.clone(), *partition);
            let faults = vec![
                lasting(NOW, self.failover(), Kill(leader.clone())),
                lasting(NOW, self.failover() + subject.handover(), Stop(subject.sibling())),
            ];
            let attempt = Attempt::new(Kind::RebalanceInFailover, &target, faults).variant(leader.to_string());
            self.add(attempt.doubling(&subject.name).recovering(subject.handover()));
        }
    }

    /// Blocks a program's output so that it pauses its partitions, and meanwhile reassigns them or changes their
    /// leader.
    fn add_faults_while_paused(&mut self, subject: &Subject, output: &Point) {
        let surge = self.surge(subject, NOW);
        let attempt = |kind, second| {
            let blocked = output.lost(NOW, PAUSE + subject.handover() * 2);
            let attempt = Attempt::new(kind, &output.name, vec![blocked, second]).at_most(output.importance);
            surge.into_iter().fold(attempt, Attempt::with_burst)
        };
        let leave = lasting(PAUSE, subject.handover(), Stop(subject.sibling()));
        self.add(attempt(Kind::RebalanceWhilePaused, leave).doubling(&subject.name));
        let coordinators = subject.client.groups.iter().cloned().map(Target::CoordinatorOf);
        let input = subject.client.reads.first().cloned();
        for broker in coordinators.chain(input.map(|(topic, partition)| Target::LeaderOf(topic, partition))) {
            let stop = lasting(PAUSE, BRIEF, Stop(broker.clone()));
            self.add(attempt(Kind::FailoverWhilePaused, stop).variant(broker.to_string()));
        }
    }

    /// Freezes a member while its commit is in flight, and delivers the commit after another member has taken over its
    /// partitions.
    fn add_late_commit(&mut self, subject: &Subject, commit: &Point, period: Duration) {
        let length = seconds(period.as_secs()) + subject.takeover() + subject.handover();
        let pause = commit.then(NOW, lasting(NOW, length + BRIEF, Pause(subject.target())));
        let attempt = Attempt::new(
            Kind::CommitAfterTakeover,
            &commit.name,
            vec![commit.held(NOW, length), pause],
        );
        self.add(
            attempt
                .at_most(commit.importance)
                .doubling(&subject.name)
                .recovering(subject.handover()),
        );
    }

    /// Stops a leader while sends are waiting for a slow follower. The sends fail, although the new leader has their
    /// records.
    pub(super) fn add_failover_in_replication(&mut self, topic: &str, partition: i32) {
        let leader = Target::LeaderOf(topic.to_owned(), partition);
        let fetches = Messages {
            ends: Ends {
                from: Target::AnotherFollowerOf(topic.to_owned(), partition),
                to: leader.clone(),
            },
            api: ApiKey::Fetch,
            response: false,
        };
        let wait = PAUSE * 2;
        let faults = vec![
            lasting(NOW, wait + SECOND, Hold(fetches)),
            lasting(wait, BRIEF, Stop(leader.clone())),
        ];
        let attempt = Attempt::new(Kind::FailoverInReplication, &format!("the leaders of {topic}"), faults);
        self.add(attempt.variant(leader.to_string()).recovering(self.failover()));
    }
}
