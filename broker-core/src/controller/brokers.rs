//! Broker registration, heartbeats, fencing and shutdown (KIP-631).

use alloc::vec;
use alloc::vec::Vec;

use super::elections::{after_unclean_shutdown, for_leaderless, without_broker};
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::config::Quirks;
use crate::protocol::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, Api, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse, ErrorCode, UnregisterBrokerResponse,
};
use crate::types::{BrokerEpoch, DirectoryId, NodeId, Offset, ProducerId};

/// How many producer ids a broker gets at once (Kafka's `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
const PRODUCER_ID_BLOCK: u32 = 1000;

/// Registers a broker. Its broker epoch is `next_offset`, the offset of the registration record. The broker stays
/// fenced until a heartbeat shows that it has caught up.
///
/// If the broker is already registered:
/// - Same incarnation (the first response was lost): returns the existing registration.
/// - New incarnation while the old session is valid: DUPLICATE_BROKER_REGISTRATION. A broker that restarts quickly
///   retries until its old session expires, since Kafka 4 even after a controlled shutdown.
/// - New incarnation otherwise: registers anew, which ends the old registration's leaderships. The broker is no longer
///   eligible to lead, unless its previous epoch proves a clean shutdown (KIP-966).
pub(super) fn register(
    view: &View<'_>,
    quirks: Quirks,
    request: &BrokerRegistrationRequest,
    is_in_session: bool,
    next_offset: Offset,
) -> Decision {
    let respond =
        |records, error, broker_epoch| Decision::new(records, BrokerRegistrationResponse { error, broker_epoch });
    let former = view.image.brokers.get(&request.broker);
    if let Some(registered) = former {
        if registered.incarnation == request.incarnation {
            return respond(Vec::new(), ErrorCode::None, registered.broker_epoch);
        }
        if is_in_session {
            return respond(Vec::new(), ErrorCode::DuplicateBrokerRegistration, BrokerEpoch(-1));
        }
    }
    let broker_epoch = BrokerEpoch(next_offset.0);
    let mut records = vec![MetadataRecord::RegisterBroker {
        broker: request.broker,
        incarnation: request.incarnation,
        broker_epoch,
        listeners: request.listeners.clone(),
    }];
    records.extend(request.rack.clone().map(|rack| MetadataRecord::BrokerRack {
        broker: request.broker,
        rack,
    }));
    let has_same_directory = request.directory == former.map_or(DirectoryId::FIRST, |former| former.directory);
    let was_clean =
        has_same_directory && former.is_some_and(|former| request.previous_broker_epoch == Some(former.broker_epoch));
    records.extend(match was_clean || quirks.last_replica_standing {
        true => without_broker(view, request.broker),
        false => after_unclean_shutdown(view, request.broker),
    });
    if !has_same_directory {
        records.push(MetadataRecord::DirectoryReplaced {
            broker: request.broker,
            directory: request.directory,
        });
    }
    respond(records, ErrorCode::None, broker_epoch)
}

/// Takes a broker out of ISRs and leaderships, and forgets it. If it still runs, its heartbeats are refused until it
/// restarts.
pub(super) fn unregister(view: &View<'_>, broker: NodeId) -> Decision {
    let (mut records, mut error) = (Vec::new(), ErrorCode::BrokerIdNotRegistered);
    if view.image.brokers.contains_key(&broker) {
        (records, error) = (without_broker(view, broker), ErrorCode::None);
        records.push(MetadataRecord::UnregisterBroker { broker });
    }
    Decision::new(records, UnregisterBrokerResponse { error })
}

/// Fences a broker whose session has expired.
pub(super) fn fence(view: &View<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    let mut records: Vec<MetadataRecord> = registration_change(view, broker, true).into_iter().collect();
    records.extend(without_broker(view, broker));
    records
}

/// A broker's state as the controller sees it (Kafka's `BrokerControlState`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BrokerControlState {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

/// Handles a heartbeat, and returns the decision and the broker's next state. `shutdown_end` is the end offset of the
/// records with which this controller moved the broker's leaderships away, if it has done so.
pub(super) fn heartbeat(
    view: &View<'_>,
    request: &BrokerHeartbeatRequest,
    shutdown_end: Option<Offset>,
    lowest_active_end: Option<Offset>,
) -> (Decision, BrokerControlState) {
    use BrokerControlState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
    let broker = request.broker;
    let registered = match view.registration(broker, request.broker_epoch) {
        Ok(registered) => registered,
        Err(error) => return (Decision::new(Vec::new(), request.error_response(error)), Fenced),
    };
    let state = match registered.fenced {
        true => Fenced,
        false if shutdown_end.is_some() => ControlledShutdown,
        false => Unfenced,
    };
    let is_caught_up = request.current_metadata_offset.0 > registered.broker_epoch.0;
    let is_leaving = request.want_shut_down || shutdown_end.is_some();
    let next = next_state(&Heartbeat {
        state,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
        is_caught_up,
        leads: is_leaving && view.image.partitions().any(|(_, state)| state.leader == Some(broker)),
        others_know: shutdown_end.is_some_and(|end| lowest_active_end.is_none_or(|lowest| lowest >= end)),
    });
    let records = match (state, next) {
        (Fenced, Unfenced) => {
            let mut records: Vec<MetadataRecord> = registration_change(view, broker, false).into_iter().collect();
            records.extend(for_leaderless(view, Some(broker)));
            records
        }
        (Unfenced, ControlledShutdown) => {
            let mut records = vec![MetadataRecord::ControlledShutdown { broker }];
            records.extend(without_broker(view, broker));
            records
        }
        (Unfenced | ControlledShutdown, Fenced | ShutdownNow) => fence(view, broker),
        _ => Vec::new(),
    };
    let response = BrokerHeartbeatResponse {
        error: ErrorCode::None,
        is_caught_up,
        is_fenced: matches!(next, Fenced | ShutdownNow),
        should_shut_down: next == ShutdownNow,
    };
    (Decision::new(records, response), next)
}

/// The inputs that determine a broker's next state.
#[derive(Debug)]
struct Heartbeat {
    state: BrokerControlState,
    want_fence: bool,
    want_shut_down: bool,
    /// The broker has applied the metadata up to its own registration.
    is_caught_up: bool,
    /// The broker leads some partition. Only computed for a broker that is shutting down.
    leads: bool,
    /// All active brokers have applied the records that moved this broker's leaderships away.
    others_know: bool,
}

/// Kafka's `BrokerHeartbeatManager.calculateNextBrokerState`.
fn next_state(heartbeat: &Heartbeat) -> BrokerControlState {
    use BrokerControlState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
    match heartbeat.state {
        Fenced if heartbeat.want_shut_down => ShutdownNow,
        Fenced if !heartbeat.want_fence && heartbeat.is_caught_up => Unfenced,
        Fenced => Fenced,
        Unfenced if heartbeat.want_shut_down && heartbeat.leads => ControlledShutdown,
        Unfenced if heartbeat.want_shut_down => ShutdownNow,
        Unfenced if heartbeat.want_fence => Fenced,
        Unfenced => Unfenced,
        ControlledShutdown if !heartbeat.leads && heartbeat.others_know => ShutdownNow,
        ControlledShutdown => ControlledShutdown,
        ShutdownNow => ShutdownNow,
    }
}

fn registration_change(view: &View<'_>, broker: NodeId, fenced: bool) -> Option<MetadataRecord> {
    let registered = view.image.brokers.get(&broker)?;
    Some(MetadataRecord::BrokerRegistrationChange {
        broker,
        broker_epoch: registered.broker_epoch,
        fenced,
    })
}

/// Allocates a block of producer ids to a broker (KIP-730). If the response is lost, the block is never reused.
pub(super) fn allocate_producer_ids(view: &View<'_>, request: &AllocateProducerIdsRequest) -> Decision {
    if let Err(error) = view.registration(request.broker, request.broker_epoch) {
        return Decision::new(Vec::new(), request.error_response(error));
    }
    let start = view.image.next_producer_id;
    let next_producer_id = ProducerId(start.0 + i64::from(PRODUCER_ID_BLOCK));
    let response = AllocateProducerIdsResponse {
        error: ErrorCode::None,
        start,
        len: PRODUCER_ID_BLOCK,
    };
    Decision::new(vec![MetadataRecord::ProducerIds { next_producer_id }], response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standings_follow_the_table() {
        use BrokerControlState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
        // State, want_fence, want_shut_down, caught up, leads, others know; next state.
        for (state, want_fence, want_shut_down, is_caught_up, leads, others_know, next) in [
            (Fenced, false, false, false, false, false, Fenced),
            (Fenced, false, false, true, false, false, Unfenced),
            (Fenced, true, false, true, false, false, Fenced),
            (Fenced, false, true, true, false, false, ShutdownNow),
            (Fenced, true, true, false, false, false, ShutdownNow),
            (Unfenced, false, false, false, true, false, Unfenced),
            (Unfenced, true, false, true, true, false, Fenced),
            (Unfenced, false, true, true, true, false, ControlledShutdown),
            (Unfenced, false, true, true, false, false, ShutdownNow),
            (ControlledShutdown, false, true, true, true, true, ControlledShutdown),
            (ControlledShutdown, false, true, true, false, false, ControlledShutdown),
            (ControlledShutdown, false, true, true, false, true, ShutdownNow),
            // A controlled shutdown cannot be undone.
            (ControlledShutdown, false, false, true, true, true, ControlledShutdown),
        ] {
            let heartbeat = Heartbeat {
                state,
                want_fence,
                want_shut_down,
                is_caught_up,
                leads,
                others_know,
            };
            assert_eq!(next_state(&heartbeat), next, "{heartbeat:?}");
        }
    }
}
