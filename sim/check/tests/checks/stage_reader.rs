//! What the program of the consumer wants of it, and where its position goes, as scripts say it.

use broker_core::protocol::OffsetSpec;
use broker_core::trace::{self, Event, ResetCause};
use broker_core::types::LeaderEpoch;
use sim_events::history::{Paused, Sought, SoughtTo, What};

use super::stage::{CONSUMER, ORDERS, Stage, number, offset, option};

impl Stage {
    pub(super) fn reader(&mut self, verb: &str, words: &[&str]) {
        let partition = ORDERS;
        let entry = match (verb, words) {
            ("reset", _) => return self.position_goes(words),
            ("seek", ["end"]) => {
                let spec = OffsetSpec::Latest;
                What::SoughtTo(SoughtTo { partition, spec })
            }
            ("seek", _) => {
                let to = offset(words[0]);
                What::Sought(Sought { partition, to })
            }
            _ => {
                let is_paused = verb == "pause";
                What::Paused(Paused { partition, is_paused })
            }
        };
        self.entry(CONSUMER, entry);
    }

    fn position_goes(&mut self, words: &[&str]) {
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
        self.fact(CONSUMER, reset);
    }
}
