//! Tracks the gaps between a partition's writes, because a send may later turn out to have waited through one.
//!
//! After a failover, the first write may be a fresh send that hardly waited. The outage shows only later, when the
//! sends of other producers, which waited throughout, complete.

use sim_events::history::SimTime;

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Gaps {
    last_write: Option<SimTime>,
    /// The gaps that are longer than every later one, oldest first.
    longest: Vec<Gap>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct Gap {
    from: SimTime,
    until: SimTime,
    /// The earliest time from which a send is known to have waited in this gap.
    awaited: SimTime,
}

impl Gaps {
    /// Records a successful send. Returns the result of [`Gaps::reveal`].
    pub fn written(&mut self, sent: SimTime, now: SimTime) -> u64 {
        let revealed = self.reveal(sent);
        if let Some(from) = self.last_write.replace(now) {
            while self
                .longest
                .last()
                .is_some_and(|gap| gap.until.0 - gap.from.0 <= now.0 - from.0)
            {
                self.longest.pop();
            }
            self.longest.push(Gap {
                from,
                until: now,
                awaited: sent.max(from),
            });
        }
        revealed
    }

    /// Records the end of a send that began at `sent`. Returns its longest wait in an earlier gap, in nanoseconds, if
    /// no other send has already shown that wait, and otherwise 0.
    pub fn reveal(&mut self, sent: SimTime) -> u64 {
        let mut longest = 0;
        for gap in self.longest.iter_mut().rev().take_while(|gap| gap.until > sent) {
            if sent.max(gap.from) < gap.awaited {
                gap.awaited = sent.max(gap.from);
                longest = longest.max(gap.until.0 - gap.awaited.0);
            }
        }
        longest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_that_another_send_ended_shows_once() {
        let mut gaps = Gaps::default();
        let sends = [(1, 2), (20, 20), (10, 21), (12, 21), (1, 22)];
        let revealed = sends.map(|(sent, now)| gaps.written(SimTime(sent), SimTime(now)));
        assert_eq!(revealed, [0, 0, 10, 0, 18]);
    }
}
