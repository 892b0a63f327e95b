//! Tests of a broker that loses a replica in a reassignment.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::{BrokerConfig, Quirks, TopicConfig};
use crate::disk::{DiskOp, FileName};
use crate::fixtures;
use crate::machine::{Context, Instant, Now, Outbox, Output, ReplyTo, RequestId};
use crate::protocol::{Acks, BatchBuilder, DeleteRecordsRequest, ErrorCode, Response};
use crate::random::Random;
use crate::replica::Replicas;
use crate::sorted::SortedMap;
use crate::types::{BrokerEpoch, NodeId, Timestamp, TopicId, TopicPartition};

const CLIENT: ReplyTo = fixtures::reply_to(NodeId(9), 1, RequestId(1));

fn partition(index: i32) -> TopicPartition {
    TopicPartition::new(TopicId(100), index)
}

/// Runs `script` on a broker that leads `partitions` partitions whose follower never fetches, and returns the outputs.
fn outputs(partitions: i32, script: impl FnOnce(&mut Replicas, &mut Context<'_>)) -> Vec<Output> {
    let now = Instant(0);
    let broker = NodeId(1);
    let mut rng = Random::new(1, "removal");
    let mut out = Outbox::default();
    let config = BrokerConfig::default();
    let mut replicas = Replicas::new(
        now,
        &mut rng,
        broker,
        &config,
        Quirks::NONE,
        SortedMap::new(),
        &Bytes::new(),
    );
    let state = fixtures::partition_state(Some(broker), [broker, NodeId(2)].into(), [broker, NodeId(2)].into());
    let ctx = &mut Context::new(Now::at(now), &mut rng, &mut out);
    for index in 0..partitions {
        replicas.apply(ctx, partition(index), &TopicConfig::default(), state.clone());
    }
    script(&mut replicas, ctx);
    core::iter::from_fn(|| out.poll()).collect()
}

fn checkpoint(outputs: Vec<Output>) -> Option<Bytes> {
    outputs.into_iter().find_map(|output| match output {
        Output::Disk {
            what: DiskOp::Replace { file, bytes },
            ..
        } => (file == FileName::HighWatermarkCheckpoint).then_some(bytes),
        _ => None,
    })
}

fn response(outputs: Vec<Output>) -> Option<Response> {
    outputs.into_iter().find_map(|output| match output {
        Output::Response { body, .. } => Some(body),
        _ => None,
    })
}

#[test]
fn removing_the_last_replica_empties_the_checkpoint() {
    let outputs = outputs(1, |replicas, ctx| replicas.remove(ctx, partition(0)));
    assert_eq!(checkpoint(outputs), Some(Bytes::new()));
}

#[test]
fn the_checkpoint_is_due_as_soon_as_a_replica_is_removed() {
    assert_eq!(checkpoint(outputs(2, Replicas::on_wake)), None);
    let outputs = outputs(2, |replicas, ctx| {
        replicas.remove(ctx, partition(0));
        replicas.on_wake(ctx);
    });
    assert!(checkpoint(outputs).is_some());
}

#[test]
fn only_the_removed_partition_of_a_waiting_produce_request_fails() {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(0), None, None, &[]);
    let batch = batch.build();
    let request = fixtures::produce(
        Acks::All,
        Duration::from_secs(1),
        (0..2).map(|index| (partition(index), batch.clone())).collect(),
    );
    let outputs = outputs(2, |replicas, ctx| {
        replicas.on_produce(ctx, CLIENT, request);
        replicas.remove(ctx, partition(1));
        ctx.now = ctx.now + Duration::from_secs(1);
        replicas.on_wake(ctx);
    });
    let Some(Response::Produce(response)) = response(outputs) else {
        panic!("the request got no response");
    };
    let errors: Vec<_> = response.partitions.iter().map(|result| result.error).collect();
    assert_eq!(errors, [ErrorCode::RequestTimedOut, ErrorCode::NotLeaderOrFollower]);
}

#[test]
fn a_waiting_delete_records_request_fails_when_its_replica_is_removed() {
    let request = DeleteRecordsRequest {
        partitions: [(partition(0), None)].into(),
        timeout: Duration::from_secs(1),
    };
    let outputs = outputs(1, |replicas, ctx| {
        replicas.set_unfenced(ctx, SortedMap::from_iter([(NodeId(2), BrokerEpoch(1))]));
        replicas.on_delete_records(ctx, CLIENT, &request);
        replicas.remove(ctx, partition(0));
    });
    assert_eq!(response(outputs).unwrap().errors(), [ErrorCode::NotLeaderOrFollower]);
}

#[test]
fn a_partition_that_the_broker_never_had_is_not_removed() {
    let outputs = outputs(0, |replicas, ctx| replicas.remove(ctx, partition(0)));
    assert!(outputs.is_empty(), "{outputs:?}");
}
