//! Tracks which parts of its schedule a load did not send. This state survives restarts of the load's process.
//!
//! Nothing here draws a random number or affects the trial. Times are in nanoseconds.

use reports::record_counts::Cause;

/// A load that ends less than this far behind its schedule has no shortfall. It was merely between two ticks or two
/// transactions.
const ORDINARY_DELAY: u64 = 1_000_000_000;

#[derive(Default)]
pub(crate) struct Shortfall {
    /// Oldest first. Each period lasts until the next one starts.
    periods: Vec<Period>,
    /// When the next record is due, while the load is sending.
    due: Option<u64>,
    /// When the load's schedule ends. `None` until the load has begun.
    stop: Option<u64>,
    /// What the load is waiting for, and since when.
    waiting: Option<(Wait, u64)>,
    /// The time spent on each kind of [`Wait`] since the load was last on schedule.
    waited: [u64; 2],
}

/// A period of the schedule, starting at `from`, in which a load skipped the fraction `share` of its records.
#[derive(Clone, Copy)]
pub(crate) struct Period {
    pub from: u64,
    pub share: f64,
    pub cause: Cause,
    /// Whether the skipped records include one that was due exactly at `from`.
    pub begins_with_record: bool,
}

/// What keeps a load from sending the records that are due.
#[derive(Clone, Copy)]
pub(crate) enum Wait {
    Buffer,
    Transaction,
}

impl Shortfall {
    /// Records that an incarnation of the load starts sending. It would have started at `earliest`, had its process
    /// been running.
    pub fn begin(&mut self, now: u64, earliest: u64, due: u64, stop: u64) {
        if self.periods.is_empty() && now.saturating_sub(earliest) >= ORDINARY_DELAY {
            self.leave_out(earliest, 1.0, Cause::SlowProducer);
        }
        self.stop = Some(stop);
        self.sent(now, 1.0, due);
        self.caught_up();
    }

    /// Records that the record due at `time` was sent. The next one is `due`, at the rate divided by `slowed`.
    #[inline]
    pub fn sent(&mut self, time: u64, slowed: f64, due: u64) {
        self.due = Some(due);
        if slowed > 1.0 || !self.periods.is_empty() {
            self.leave_out(time, 1.0 - 1.0 / slowed, Cause::Backpressure);
        }
    }

    /// Records that the load has sent everything that is due.
    pub fn caught_up(&mut self) {
        self.waited = [0; 2];
    }

    pub fn wait(&mut self, now: u64, wait: Wait) {
        self.waiting = Some((wait, now));
    }

    pub fn resume(&mut self, now: u64) {
        if let Some((wait, since)) = self.waiting.take() {
            self.waited[wait as usize] += now - since;
        }
    }

    /// Records that the load stops sending, even if it is behind its schedule.
    pub fn end(&mut self, now: u64) {
        self.resume(now);
        let (Some(due), Some(stop)) = (self.due.take(), self.stop) else {
            return;
        };
        let behind = now.min(stop).saturating_sub(due);
        if behind < ORDINARY_DELAY {
            return;
        }
        let [for_buffer, for_transaction] = self.waited;
        let cause = if for_buffer + for_transaction < behind / 2 {
            Cause::SlowProducer
        } else if for_buffer >= for_transaction {
            Cause::BufferFull
        } else {
            Cause::TransactionWait
        };
        self.drop_backlog(due, cause);
    }

    /// Records that the load's process has ended. A restarted process does not make up for the downtime.
    pub fn die(&mut self, now: u64) {
        self.waiting = None;
        match self.due.take() {
            Some(due) if due <= now => self.drop_backlog(due, Cause::ProducerDown),
            _ if self.stop.is_some() => self.leave_out(now, 1.0, Cause::ProducerDown),
            _ => self.leave_out(0, 1.0, Cause::ProducerDown),
        }
    }

    /// The periods in which the load skipped records, each with its end time.
    pub fn periods(&self) -> impl Iterator<Item = (Period, u64)> {
        let ends = self.periods.iter().skip(1).map(|next| next.from).chain([u64::MAX]);
        let periods = self.periods.iter().copied().zip(ends);
        periods.filter(|(period, _)| period.share > 0.0)
    }

    fn leave_out(&mut self, from: u64, share: f64, cause: Cause) {
        let is_unchanged = |last: &Period| (last.share.to_bits(), last.cause) == (share.to_bits(), cause);
        if !self.periods.last().is_some_and(is_unchanged) {
            self.periods.push(Period {
                from,
                share,
                cause,
                begins_with_record: false,
            });
        }
    }

    fn drop_backlog(&mut self, due: u64, cause: Cause) {
        self.periods.push(Period {
            from: due,
            share: 1.0,
            cause,
            begins_with_record: true,
        });
    }
}
