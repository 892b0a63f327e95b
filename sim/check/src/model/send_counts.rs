//! How the sends of one client ended.

use broker_core::protocol::ErrorCode;
use sim_events::history::At;

/// The sends of one client, without those that close a trial.
#[derive(Clone, Copy, Default)]
pub(crate) struct SendCounts {
    pub ok: u64,
    pub failed: u64,
    /// Those of a process that died apart.
    pub unknown: u64,
    pub bad: Option<Bad>,
}

/// The sends of one client that did not end well.
#[derive(Clone, Copy)]
pub(crate) struct Bad {
    /// When the first of them ended.
    pub first: At,
    /// When the last did.
    pub last: At,
    /// When the oldest of those that ended at `first` was sent. A batch expires as a whole, by the age of its first record.
    pub first_sent: At,
    /// The same for `last`.
    pub last_sent: At,
    /// How the last did.
    pub error: ErrorCode,
    /// The place of the topic that they went to; none if there are several.
    pub topic: Option<u32>,
}

impl SendCounts {
    /// Adds those of another run of the same client.
    pub fn add(&mut self, other: &SendCounts) {
        self.ok += other.ok;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.bad = match (self.bad, other.bad) {
            (Some(one), Some(other)) => Some(one.and(other)),
            (one, other) => one.or(other),
        };
    }

    pub fn ended_badly(&mut self, sent: At, at: At, error: ErrorCode, topic: u32) {
        let one = Bad {
            first: at,
            last: at,
            first_sent: sent,
            last_sent: sent,
            error,
            topic: Some(topic),
        };
        self.bad = Some(self.bad.map_or(one, |bad| bad.and(one)));
    }
}

impl Bad {
    fn and(self, other: Bad) -> Bad {
        let last = if other.last >= self.last { other } else { self };
        let (first, first_sent) = (self.first, self.first_sent).min((other.first, other.first_sent));
        Bad {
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
