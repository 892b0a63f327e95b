//! Attempts in which a program's threads are stalled in the middle of their work, as on a busy host.

use core::time::Duration;

use sim_scenario::faults::stall::Stall;
use sim_scenario::faults::stop::Stop;

use super::{Catalog, NOW, SECOND, lasting};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// Long enough for a timer of a few seconds to fire several times.
const STEADY: Duration = seconds(15);
/// The number of stalls that must fit in one session timeout. One heartbeat takes several system calls, each of which
/// may stall.
const STALLS_PER_SESSION: u32 = 30;

impl Catalog<'_> {
    pub(super) fn add_stalls(&mut self, subject: &Subject) {
        let is_application = subject.uses_kafka() || subject.takes_requests;
        if subject.is_command() || !is_application || !self.fault_context.has_virtual_time {
            return;
        }
        let longest = if subject.is_member() {
            let share = (subject.session / STALLS_PER_SESSION).as_millis().max(1);
            Stall::LONGEST.min(Duration::from_millis(share as u64))
        } else {
            Stall::LONGEST
        };
        let stall = |length| lasting(NOW, length, Stall::new(subject.target(), longest));
        let target = format!("{}: its threads", subject.name);
        let attempt = |faults| Attempt::new(Kind::ThreadsStall, &target, faults).with_cores(&subject.name);
        let variant = |name, faults| attempt(faults).variant(name).at_most(Importance::Minor);

        self.add(attempt(vec![stall(STEADY)]));
        if let Some(surge) = self.surge(subject, NOW) {
            self.add(variant("under load", vec![stall(surge.length + SECOND)]).with_burst(surge));
        }
        let handover = subject.handover();
        let stop = lasting(SECOND, SECOND, Stop(subject.target()));
        self.add(variant("in a restart", vec![stall(handover), stop]).recovering(subject.startup));
        if subject.is_member() {
            let leave = lasting(NOW, handover, Stop(subject.sibling()));
            self.add(variant("in a rebalance", vec![stall(handover * 2), leave]).doubling(&subject.name));
        }
    }
}
