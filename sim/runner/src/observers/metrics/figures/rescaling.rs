//! Finds which of an autoscaler's changes a fault caused. Each change can stall the group.

use core::ops::Range;

use sim_events::history::SimTime;

use crate::observers::metrics::steps::Steps;

/// The member count of an autoscaled group, over time.
#[derive(Clone, Copy)]
pub(super) struct Members<'a>(pub &'a Steps);

impl Members<'_> {
    /// The times of a scale-out that began while records were `late`, and of every later change until the member count
    /// was back at its earlier level.
    pub fn changes_caused_by(self, late: Range<SimTime>) -> Vec<SimTime> {
        let before = self.0.at(late.start);
        let mut changes = self.0.cursor(late.start).skip_while(|(_, count)| *count <= before);
        let Some((first, _)) = changes.next().filter(|(time, _)| *time <= late.end) else {
            return Vec::new();
        };
        let mut times = vec![first];
        for (time, count) in changes {
            times.push(time);
            if count <= before {
                break;
            }
        }
        times
    }

    /// Whether members were removed in a period, other than those that had been added since `fault`.
    pub fn has_shrunk(self, period: Range<SimTime>, fault: SimTime) -> bool {
        let mut previous = self.0.at(period.start);
        for (time, count) in self.0.cursor(period.start).take_while(|(time, _)| *time < period.end) {
            if count < previous && (time <= fault || count < self.0.at(fault)) {
                return true;
            }
            previous = count;
        }
        false
    }
}
