//! Producer ids for clients.

use super::*;
use crate::protocol::InitProducerIdRequest;
use crate::types::{ProducerEpoch, ProducerId};

/// Just over the allocation timeout of five seconds. An election takes less time.
const REFUSED: Duration = Duration::from_secs(6);

/// Every request gets a fresh id, even if it claims an existing one: bumping that id's epoch would fence its real
/// owner.
#[test]
fn nobody_gets_the_next_epoch_of_an_id_that_it_claims_to_have() {
    let mut cluster = Cluster::new(Quirks::default());
    let mut given = SortedSet::new();
    let mut current = None;
    for through in [1, 1, 2, 1] {
        let body = loop {
            let Response::InitProducerId(body) = cluster.request(
                through,
                InitProducerIdRequest {
                    current,
                    ..InitProducerIdRequest::default()
                },
            ) else {
                panic!("another answer")
            };
            // The broker has no block of ids until it has registered.
            if body.error != ErrorCode::CoordinatorLoadInProgress {
                break body;
            }
            cluster.pass(Duration::from_millis(100));
        };
        assert_eq!((body.error, body.producer_epoch), (ErrorCode::None, ProducerEpoch(0)));
        assert!(given.insert(body.producer_id), "{} was given before", body.producer_id);
        current = Some((body.producer_id, ProducerEpoch(3)));
    }
    assert!(!given.contains(&ProducerId::NONE));
}

/// A request that would have to wait for the controller is rejected, so that it does not block the client's other
/// requests on that connection.
#[test]
fn without_a_controller_nobody_waits_for_an_id() {
    let mut cluster = Cluster::new(Quirks::default());
    for id in [2, 3] {
        cluster.kill(id);
    }
    let id = cluster.send(1, InitProducerIdRequest::default());
    let Some(Response::InitProducerId(body)) = cluster.wait(id, REFUSED) else {
        panic!("no answer")
    };
    assert_eq!(
        (body.error, body.producer_id),
        (ErrorCode::CoordinatorLoadInProgress, ProducerId::NONE)
    );
}
