//! The lines of a [`script`](super::script) about the consumer: its program's calls, and changes of its position.

use broker_core::protocol::OffsetSpec;
use broker_core::trace::{self, Event, ResetCause};
use broker_core::types::LeaderEpoch;
use sim_events::history::{Paused, SeekInvoked, SeekToInvoked, What};

use super::interpreter::{CONSUMER, Interpreter, ORDERS, number, offset, option};

impl Interpreter {
    pub(super) fn reader(&mut self, action: &str, words: &[&str]) {
        let partition = ORDERS;
        let entry = match (action, words) {
            ("reset", _) => return self.reset_position(words),
            ("seek", ["end"]) => {
                let spec = OffsetSpec::Latest;
                What::SeekToInvoked(SeekToInvoked { partition, spec })
            }
            ("seek", _) => {
                let to = offset(words[0]);
                What::SeekInvoked(SeekInvoked { partition, to })
            }
            _ => {
                let is_paused = action == "pause";
                What::Paused(Paused { partition, is_paused })
            }
        };
        self.entry(CONSUMER, entry);
    }

    fn reset_position(&mut self, words: &[&str]) {
        let stored = option(words, "stored").map(|epoch| LeaderEpoch(number(epoch) as i32));
        let (from, cause) = match words[0] {
            "-" if stored.is_some() => (None, ResetCause::Committed),
            "-" => (None, ResetCause::NoPosition),
            from if words.contains(&"cut") => (Some(offset(from)), ResetCause::Truncated),
            from => (Some(offset(from)), ResetCause::Seek),
        };
        let reset = Event::PositionReset(trace::PositionReset {
            partition: ORDERS,
            from,
            to: offset(words[1]),
            cause,
            leader_epoch: stored,
        });
        self.event(CONSUMER, reset);
    }
}
