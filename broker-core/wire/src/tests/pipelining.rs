//! The order of responses to pipelined requests, including requests that have no response.

use broker_core::protocol::Request as CoreRequest;
use broker_core::types::NodeId;

use super::requests::batch;
use super::*;
use crate::{Action, Session};

fn produce(names: &Names, acks: i16) -> Bytes {
    frame(9, &names.produce(9, acks, batch(&[b"x"]).bytes().clone()))
}

/// The base offset in each Produce response, or `None` if the request had no response.
fn base_offsets(outcomes: &[Outcome]) -> Vec<Option<i64>> {
    let base_offset = |outcome: &Outcome| match outcome {
        Outcome::Response(frame) => {
            let response: kafka::ProduceResponse = decode(9, frame.clone());
            Some(response.responses[0].partition_responses[0].base_offset)
        }
        Outcome::NoResponse => None,
        other => panic!("{other:?}"),
    };
    outcomes.iter().map(base_offset).collect()
}

#[test]
fn responses_come_in_the_order_of_their_requests() {
    let (mut host, names) = Host::populated();
    // The fetch waits for records that do not come, and FindCoordinator takes two requests to the core.
    let mut fetch = names.fetch(12);
    fetch.topics[0].partitions[0].partition = 1;
    let others = [ApiKey::FindCoordinator, ApiKey::Produce, ApiKey::Metadata].map(|api| names.sample(api, 4).frame);
    let requests = [produce(&names, -1), produce(&names, 1), frame(12, &fetch)]
        .into_iter()
        .chain(others);
    let numbered = requests
        .zip(0_i32..)
        .map(|(frame, id)| [&frame[..4], &id.to_be_bytes(), &frame[8..]].concat().into());
    let outcomes = host.pipeline(&numbered.collect::<Vec<_>>());
    let ids = outcomes.iter().map(|outcome| match outcome {
        Outcome::Response(frame) => frame.slice(4..).get_i32(),
        other => panic!("{other:?}"),
    });
    assert_eq!(ids.collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn only_produce_requests_are_in_flight_together() {
    let (host, names) = Host::populated();
    let mut session = Session::new(NodeId(1), 0);
    let metadata = names.sample(ApiKey::Metadata, 9).frame;
    for frame in [produce(&names, -1), produce(&names, -1), metadata, produce(&names, -1)] {
        session.on_frame(host.context(), frame);
    }
    let sent: Vec<Action> = std::iter::from_fn(|| session.poll()).collect();
    assert!(
        matches!(
            sent[..],
            [
                Action::Request(_, CoreRequest::Produce(_)),
                Action::Request(_, CoreRequest::Produce(_)),
                Action::Request(_, CoreRequest::Metadata(_))
            ]
        ),
        "{sent:?}"
    );
    assert!(!session.is_flushed());
    assert_eq!(session.client_id(), Some(&"app".into()));
}

#[test]
fn a_topic_is_resolved_after_the_request_that_creates_it() {
    let (mut host, mut names) = Host::populated();
    names.topic = names.new_topic.clone();
    let outcomes = host.pipeline(&[frame(7, &names.create_topics()), produce(&names, 1)]);
    assert_eq!(base_offsets(&outcomes[1..]), [Some(0)]);
}

#[test]
fn acks_0_is_appended_in_its_turn_and_has_no_response() {
    let (mut host, names) = Host::populated();
    let outcomes = host.pipeline(&[0, -1, 1, 0, 0, -1, 0].map(|acks| produce(&names, acks)));
    assert_eq!(
        base_offsets(&outcomes),
        [None, Some(3), Some(4), None, None, Some(7), None]
    );
    assert_eq!(
        host.call(12, &names.fetch(12)).responses[0].partitions[0].high_watermark,
        9
    );
}

#[test]
fn a_failure_at_acks_0_closes_the_connection() {
    let (mut host, names) = Host::populated();
    let outcomes = host.pipeline(&[produce(&Names::unknown(), 0), produce(&names, 1)]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::ProduceFailed)]);
    host.call(1, &names.alter_config("max.message.bytes", "10"));
    assert_eq!(host.exchange(produce(&names, 0)), Outcome::HungUp);
    assert_eq!(
        host.call(12, &names.fetch(12)).responses[0].partitions[0].high_watermark,
        2
    );
}

#[test]
fn a_refused_frame_closes_the_connection_after_the_responses_before_it() {
    let (mut host, names) = Host::populated();
    let garbage = Bytes::from_static(b"?");
    let outcomes = host.pipeline(&[produce(&names, -1), produce(&names, 1), garbage, produce(&names, 1)]);
    assert_eq!(base_offsets(&outcomes[..2]), [Some(2), Some(3)]);
    assert_eq!(outcomes[2..], [Outcome::Refused(Refusal::Malformed)]);
}
