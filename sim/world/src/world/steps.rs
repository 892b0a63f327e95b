//! Steps the drivers of built-in clients ([`crate::program::driver`]) from the world's loop.

use sim_events::history::SimTime;

use super::engine::World;
use super::event::{Kind, WorldEvent};

/// More steps than this at one instant count as an infinite loop.
const MAX_STEPS: u32 = 1_000_000;

impl World<'_> {
    /// Handles the expiry of a driver's timer.
    pub(super) fn fire_driver_timer(&mut self, program: usize) {
        if self.drivers.fire_timer(program, SimTime(self.now)) {
            let node = self.programs.endpoints[self.programs.members[program].endpoints.start].id;
            self.count(Kind::SleepEnded, node, |_| {});
        }
    }

    /// Steps the ready drivers until none is left.
    #[inline(always)]
    pub(super) fn run_drivers(&mut self) {
        if self.drivers.has_ready() {
            self.take_steps();
        }
    }

    fn take_steps(&mut self) {
        let now = self.at();
        let mut steps = 0;
        while let Some((program, running)) = self.drivers.next() {
            self.shared.at = now;
            running.is_due = false;
            let former = running.pause.until;
            running.pause = running.driver.step(&mut self.shared);
            if let Some(until) = running.pause.until
                && Some(until) != former
            {
                self.queue.push(until.0.max(self.now), WorldEvent::DriverTimer(program));
            }
            self.serve_clients();
            while let Some(program) = self.shared.ended.pop() {
                self.program_ended(program);
            }
            steps += 1;
            if steps > MAX_STEPS {
                return self.end_as_busy_loop();
            }
        }
    }
}
