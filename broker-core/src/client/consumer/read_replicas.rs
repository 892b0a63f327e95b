//! Fetching from followers (KIP-392; the preferred read replica of Kafka's `SubscriptionState`).
//!
//! The consumer goes back to the leader after `metadata.max.age.ms`, after an error or a lost connection, when the
//! leader changes, and when the metadata says that the follower is offline. It does not notice that a follower has left
//! the ISR.

use crate::config::millis;
use crate::machine::Instant;
use crate::types::NodeId;

use super::Consumer;

impl Consumer {
    /// Sets the read replica that a fetch response named. Naming the same replica again does not extend its expiry.
    pub(super) fn prefer_read_replica(&mut self, now: Instant, index: usize, replica: NodeId) {
        let preferred = &mut self.assigned.at_mut(index).read_replica;
        if self.config.client_rack.is_some() && preferred.is_none_or(|(known, _)| known != replica) {
            *preferred = Some((replica, now + millis(self.config.metadata_max_age_ms)));
        }
    }

    /// Stops reading from a follower whose connection was lost or could not be established.
    pub(super) fn read_replica_lost(&mut self, broker: NodeId) {
        if self.config.client_rack.is_none() || self.quirks.offline_read_replica_kept {
            return;
        }
        for index in 0..self.assigned.len() {
            if self
                .assigned
                .at(index)
                .read_replica
                .is_some_and(|(replica, _)| replica == broker)
            {
                self.assigned.at_mut(index).read_replica = None;
            }
        }
    }

    /// Clears the read replicas that have expired or are offline.
    pub(super) fn expire_read_replicas(&mut self, now: Instant) {
        if self.config.client_rack.is_none() {
            return;
        }
        for index in 0..self.assigned.len() {
            let Some((replica, expires)) = self.assigned.at(index).read_replica else {
                continue;
            };
            let is_offline = !self.metadata.is_online(replica) && !self.quirks.offline_read_replica_kept;
            if is_offline {
                self.metadata.request_update();
            }
            if is_offline || now > expires {
                self.assigned.at_mut(index).read_replica = None;
            }
        }
    }
}
