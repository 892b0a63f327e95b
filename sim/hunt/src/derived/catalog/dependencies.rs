//! Attempts in which a database or an API is down, restarted, slow or unreachable.

use core::time::Duration;

use sim_scenario::faults::http_error::HttpError;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::{Ends, PlannedFault, Target};
use sim_scenario::scenario::DatabaseKind;

use super::{BEYOND_MINUTE, BEYOND_RETRIES, BRIEF, Catalog, LONGEST, NOW, SECOND, bad_link, lasting};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// Time for a server to recover, and for its clients to reconnect.
pub(super) const RECONNECT: Duration = seconds(4);
/// The latency that a slow dependency adds in each direction.
const LATENCIES: [(Duration, Importance); 2] = [
    (Duration::from_millis(600), Importance::Primary),
    (seconds(3), Importance::Secondary),
];
/// An expired token, a rate limit, a bug and an overload. All are transient, so the caller must not drop its record.
const STATUSES: [u16; 4] = [401, 429, 500, 503];

impl Catalog<'_> {
    pub(super) fn add_dependency(&mut self, server: &Subject) {
        // A program with no observed traffic may still serve others in a way that Trial cannot see.
        let is_unseen = !server.is_server && !server.uses_kafka() && server.client.calls.is_empty();
        if is_unseen {
            let reason = "none was seen: Trial carries only TCP, and only in virtual time";
            self.omit(&format!("faults on calls to {}", server.name), reason);
        } else if !server.is_server || server.is_command() {
            return;
        }
        let target = format!("{}: the server", server.name);
        let attempt = |kind, faults| Attempt::new(kind, &target, faults).waiting(RECONNECT);
        self.add(attempt(Kind::DependencyRestarts, down(server, SECOND)));
        for (length, importance) in [
            (BEYOND_RETRIES, Importance::Primary),
            (BEYOND_MINUTE, Importance::Minor),
        ] {
            let pauses = server.targets().map(|instance| lasting(NOW, length, Pause(instance)));
            for (kind, faults) in [
                (Kind::DependencyDown, down(server, length)),
                (Kind::DependencyFrozen, pauses.collect()),
            ] {
                self.add(attempt(kind, faults).of_length(length).at_most(importance));
            }
        }
        for caller in &self.subjects.all {
            if caller.name != server.name
                && caller
                    .client
                    .calls
                    .keys()
                    .any(|call| server.instances.contains(&call.server))
            {
                self.add_outages(caller, server);
            }
        }
    }

    /// Adds attempts in which a server responds to a program's HTTP requests with errors for a while.
    pub(super) fn add_rejections(&mut self, caller: &Subject) {
        if caller.is_command() {
            return;
        }
        for (call, step) in &caller.client.calls {
            let label = call.label.as_deref().filter(|label| HttpError::applies_to(label));
            let Some((label, period)) = label.zip(self.subjects.period(caller, step)) else {
                continue;
            };
            let target = format!("{}: {} {label} request", caller.name, call.server);
            let rejection = |at, length, status| {
                let ends = Ends {
                    from: caller.target(),
                    to: Target::Client(call.server.clone()),
                };
                lasting(at, length, HttpError::new(ends, Some(label.to_owned()), status))
            };
            let wait = seconds(period.as_secs());
            let round = wait + BRIEF * 2;
            let each = (0..)
                .zip(STATUSES)
                .map(|(index, status)| rejection(round * index, round, status));
            self.add(Attempt::new(Kind::CallRejected, &target, each.collect()).variant("each status in turn"));
            for status in STATUSES {
                let long = Attempt::new(
                    Kind::CallRejected,
                    &target,
                    vec![rejection(NOW, wait + BEYOND_MINUTE, status)],
                );
                self.add(
                    long.variant(format!("{status} for a minute"))
                        .at_most(Importance::Minor),
                );
            }
        }
    }

    fn add_outages(&mut self, caller: &Subject, server: &Subject) {
        let target = format!("{}: calls to {}", caller.name, server.name);
        let is_service = caller.uses_kafka() || caller.is_server;
        let importance = if is_service {
            Importance::Primary
        } else {
            Importance::Minor
        };
        let attempt = |kind, faults| {
            Attempt::new(kind, &target, faults)
                .waiting(RECONNECT)
                .at_most(importance)
        };
        let links = |length, drop, delay| {
            let fault = |to| lasting(NOW, length, bad_link(caller.target(), to, drop, delay));
            Vec::from_iter(server.targets().map(fault))
        };
        let outage = |length| {
            if server.spared.is_some() {
                links(length, 1.0, Duration::ZERO)
            } else {
                down(server, length)
            }
        };

        // Drop only half of the packets. If all were lost, a client would see one error and then hang in its handshake.
        self.add(attempt(Kind::DependencyResets, links(seconds(20), 0.5, Duration::ZERO)));
        self.add(attempt(Kind::LongOutage, outage(LONGEST)));
        for (latency, importance) in LATENCIES {
            let slow = attempt(Kind::DependencySlow, links(seconds(30), 0.0, latency));
            self.add(slow.variant(format!("{} ms", latency.as_millis())).at_most(importance));
        }
        for (length, importance) in [(LONGEST, Importance::Primary), (BEYOND_MINUTE, Importance::Secondary)] {
            let cut = lasting(
                NOW,
                length,
                Partition(vec![vec![caller.target()], server.targets().collect()]),
            );
            self.add(
                attempt(Kind::DependencyUnreachable, vec![cut])
                    .of_length(length)
                    .at_most(importance),
            );
        }
        let mut restart = outage(BEYOND_RETRIES + caller.startup);
        restart.push(lasting(SECOND * 2, SECOND, Stop(caller.target())));
        self.add(attempt(Kind::StartInOutage, restart).recovering(caller.handover()));
        if let Some(backlog) = self.affordable_backlog(caller) {
            self.add(attempt(Kind::BacklogInOutage, outage(BEYOND_RETRIES)).with_burst(backlog));
        }
    }
}

/// Takes a server down. Most are killed, because on SIGTERM some wait for their clients to disconnect. MongoDB and
/// Redis are stopped gracefully, since by default they can acknowledge a write before it is in their journal.
fn down(server: &Subject, length: Duration) -> Vec<PlannedFault> {
    let fault = |instance| match server.database {
        Some(DatabaseKind::Mongodb | DatabaseKind::Redis) => lasting(NOW, length, Stop(instance)),
        _ => lasting(NOW, length, Kill(instance)),
    };
    server.targets().map(fault).collect()
}
