//! Broker sessions, which the active controller tracks from heartbeats and keeps only in memory (Kafka's
//! `BrokerHeartbeatManager`).

use core::time::Duration;

use super::brokers::{self, BrokerControlState};
use super::image::ClusterImage;
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::machine::Instant;
use crate::protocol::BrokerHeartbeatRequest;
use crate::sorted::SortedMap;
use crate::types::{NodeId, Offset};

/// The sessions of the registered brokers. Every heartbeat starts or renews a session, even from a fenced broker, so a
/// session outlasts a controlled shutdown.
pub(super) struct Sessions {
    timeout: Duration,
    sessions: SortedMap<NodeId, Session>,
}

struct Session {
    last_contact: Instant,
    /// The end offset of the metadata that the broker has applied.
    metadata_end: Offset,
    /// During a controlled shutdown, the end offset of the records that moved the broker's leaderships away.
    shutdown_end: Option<Offset>,
}

impl Sessions {
    /// A new active controller gives every unfenced broker a fresh session.
    pub fn new(now: Instant, timeout: Duration, image: &ClusterImage) -> Sessions {
        let fresh = || Session {
            last_contact: now,
            metadata_end: Offset::ZERO,
            shutdown_end: None,
        };
        let unfenced = image.brokers.iter().filter(|(_, broker)| !broker.fenced);
        let sessions = unfenced.map(|(id, _)| (*id, fresh())).collect();
        Sessions { timeout, sessions }
    }

    /// A session expires strictly after its timeout.
    pub fn is_valid(&self, broker: NodeId, now: Instant) -> bool {
        let session = self.sessions.get(&broker);
        session.is_some_and(|session| now.since(session.last_contact) <= self.timeout)
    }

    /// When the first session expires, unless it is renewed.
    pub fn next_expiry(&self) -> Instant {
        let oldest = self.sessions.values().map(|session| session.last_contact).min();
        oldest.map_or(Instant::NEVER, |contact| {
            contact + self.timeout + Duration::from_nanos(1)
        })
    }

    /// Ends one session that has expired, and returns its broker.
    pub fn remove_expired(&mut self, now: Instant) -> Option<NodeId> {
        let broker = self.sessions.keys().copied().find(|id| !self.is_valid(*id, now))?;
        self.sessions.remove(&broker);
        Some(broker)
    }

    /// Drops a broker's session when its registration is replaced or removed.
    pub fn replay(&mut self, record: &MetadataRecord) {
        if let MetadataRecord::RegisterBroker { broker, .. } | MetadataRecord::UnregisterBroker { broker } = record {
            self.sessions.remove(broker);
        }
    }

    /// Renews the broker's session and determines its next state. The decision's records will start at `next_offset`.
    pub fn heartbeat(
        &mut self,
        now: Instant,
        view: &View<'_>,
        request: &BrokerHeartbeatRequest,
        next_offset: Offset,
    ) -> Decision {
        let shutdown_end = self
            .sessions
            .get(&request.broker)
            .and_then(|session| session.shutdown_end);
        let active = self.sessions.iter().filter(|(id, _)| view.is_active(**id));
        let lowest_active_end = active.map(|(_, session)| session.metadata_end).min();
        let (decision, next) = brokers::heartbeat(view, request, shutdown_end, lowest_active_end);
        if view.registration(request.broker, request.broker_epoch).is_ok() {
            let end = shutdown_end.unwrap_or(next_offset.plus(decision.records.len() as i64));
            let session = Session {
                last_contact: now,
                metadata_end: request.current_metadata_offset,
                shutdown_end: (next == BrokerControlState::ControlledShutdown).then_some(end),
            };
            self.sessions.insert(request.broker, session);
        }
        decision
    }
}
