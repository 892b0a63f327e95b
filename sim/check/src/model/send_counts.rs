//! Counts the outcomes of one client's sends.

use broker_core::protocol::ErrorCode;
use sim_events::history::At;

/// The send counts of one client, excluding the probes at the end of a trial.
#[derive(Clone, Copy, Default)]
pub(crate) struct SendCounts {
    pub ok: u64,
    pub failed: u64,
    /// Sends with an unknown outcome, excluding those whose process died.
    pub unknown: u64,
    pub failures: Option<SendFailures>,
}

/// A summary of one client's sends that failed or had an unknown outcome.
#[derive(Clone, Copy)]
pub(crate) struct SendFailures {
    /// When the first of these sends ended.
    pub first: At,
    /// When the last of these sends ended.
    pub last: At,
    /// The send time of the oldest send that ended at `first`. A batch expires as a whole, by the age of its first
    /// record.
    pub first_sent: At,
    /// The send time of the oldest send that ended at `last`.
    pub last_sent: At,
    /// The error of the last of these sends.
    pub error: ErrorCode,
    /// The index of the topic that these sends went to. `None` if there are several.
    pub topic: Option<u32>,
}

impl SendCounts {
    /// Adds the counts from another run of the same client.
    pub fn add(&mut self, other: &SendCounts) {
        self.ok += other.ok;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.failures = match (self.failures, other.failures) {
            (Some(one), Some(other)) => Some(one.and(other)),
            (one, other) => one.or(other),
        };
    }

    pub fn add_failure(&mut self, sent: At, at: At, error: ErrorCode, topic: u32) {
        let one = SendFailures {
            first: at,
            last: at,
            first_sent: sent,
            last_sent: sent,
            error,
            topic: Some(topic),
        };
        self.failures = Some(self.failures.map_or(one, |failures| failures.and(one)));
    }
}

impl SendFailures {
    fn and(self, other: SendFailures) -> SendFailures {
        let last = if other.last >= self.last { other } else { self };
        let (first, first_sent) = (self.first, self.first_sent).min((other.first, other.first_sent));
        SendFailures {
            first,
            first_sent,
            last_sent: match self.last == other.last {
                true => self.last_sent.min(other.last_sent),
                false => last.last_sent,
            },
            topic: self.topic.filter(|topic| other.topic == Some(*topic)),
            ..last
        }
    }
}
