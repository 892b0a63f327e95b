//! A record that waits for space in its producer's buffer (`max.block.ms`).

use broker_core::client::producer::{ProducerRecord, SendId, SendRefused};
use broker_core::config::millis;
use sim_events::history::SimTime;

use super::WaitFor;
use crate::program::shared_state::SharedState;

/// A blocked record, and the time at which its wait expires.
pub(super) struct Blocked {
    record: ProducerRecord,
    until: SimTime,
    is_watched: bool,
}

impl Blocked {
    /// Blocks `record` for at most `max_block_ms` from now. If `is_watched`, the result of its send is kept for the
    /// caller.
    pub(super) fn new(record: ProducerRecord, shared: &SharedState, max_block_ms: u64, is_watched: bool) -> Blocked {
        Blocked {
            record,
            until: shared.at.time + millis(max_block_ms),
            is_watched,
        }
    }

    /// Offers the record again. Returns `Ok(None)` if it was refused, and `Err` if it must keep waiting.
    pub(super) fn try_again(&self, shared: &mut SharedState, client: usize) -> Result<Option<SendId>, WaitFor> {
        match shared.offer(client, &self.record) {
            Ok(taken) => Ok(Some(shared.sent(client, taken, self.record.clone(), self.is_watched))),
            Err(SendRefused::BufferFull) if shared.at.time < self.until => Err(WaitFor {
                until: Some(self.until),
                on_event: true,
            }),
            Err(SendRefused::BufferFull) => {
                shared.refuse(client, self.record.clone(), SendRefused::BufferFull);
                Ok(None)
            }
            Err(_) => Ok(None),
        }
    }
}
