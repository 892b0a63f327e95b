//! Admin operations on share groups.

use super::*;
use crate::config::ConfigChange;
use crate::fixtures;
use crate::protocol::arbitrary::Arbitrary;
use crate::protocol::*;

impl Bench {
    /// The start offset and the lag of each partition with state.
    fn offsets(&mut self) -> Vec<(Option<Offset>, Option<i64>)> {
        let request = DescribeShareGroupOffsetsRequest {
            group: GROUP.into(),
            partitions: None,
        };
        let response = self.request(request);
        assert_eq!(response.errors(), []);
        let response: DescribeShareGroupOffsetsResponse = response.try_into().unwrap();
        response
            .partitions
            .iter()
            .map(|result| (result.start_offset, result.lag))
            .collect()
    }

    fn listed(&mut self) -> Vec<(&'static str, bool)> {
        let response: ListGroupsResponse = self.request(ListGroupsRequest).try_into().unwrap();
        response
            .groups
            .iter()
            .map(|group| (group.state, group.is_share()))
            .collect()
    }
}

#[test]
fn offsets_are_described_with_their_lag_and_changed_only_in_an_empty_group() {
    let mut bench = Bench::new(Quirks::NONE);
    let mut batch = BatchBuilder::new();
    for _ in 0..10 {
        batch.push(crate::types::Timestamp(0), None, None, &[]);
    }
    let produce = fixtures::produce(Acks::All, SECOND, [(bench.jobs, batch.build())].into());
    // Produce to every broker; only the leader accepts the batch.
    for broker in BROKERS {
        bench.cluster.request(broker, produce.clone());
    }
    assert_eq!(bench.offsets(), [(None, None)]);
    assert_eq!(bench.write(accepted(2, 4, 6)), []);
    assert_eq!(bench.offsets(), [(Some(Offset(2)), Some(5))]);

    let alter = AlterShareGroupOffsetsRequest {
        group: GROUP.into(),
        partitions: [(bench.jobs, Offset(1))].into(),
    };
    let delete = DeleteShareGroupOffsetsRequest {
        group: GROUP.into(),
        topics: [TOPIC.into()].into(),
    };
    assert_eq!(bench.request(alter.clone()).errors(), [ErrorCode::NonEmptyGroup]);
    assert_eq!(bench.request(delete.clone()).errors(), [ErrorCode::NonEmptyGroup]);
    bench.heartbeat("a", -1, None).unwrap();
    assert_eq!(bench.request(alter).errors(), []);
    assert_eq!(bench.offsets(), [(Some(Offset(1)), Some(9))]);
    assert_eq!(bench.write(accepted(2, 2, 3)), [ErrorCode::FencedStateEpoch]);
    assert_eq!(bench.request(delete.clone()).errors(), []);
    assert_eq!(bench.offsets(), []);
    assert_eq!(bench.read(bench.jobs, 0), Err(ErrorCode::InvalidRequest));
    assert_eq!(bench.request(delete).errors(), [ErrorCode::UnknownTopicOrPartition]);
}

#[test]
fn an_id_belongs_to_one_type_of_group_until_that_is_deleted() {
    let mut bench = Bench::new(Quirks::NONE);
    bench.subscribe_to("other");
    bench.delete_topic("other");
    let delete = DeleteGroupsRequest { group: GROUP.into() };
    let commit = commit_of(GROUP, bench.jobs, 1);
    assert_eq!(bench.listed(), [("Stable", true)]);
    assert_eq!(bench.request(delete.clone()).errors(), [ErrorCode::NonEmptyGroup]);
    bench.heartbeat("a", -1, None).unwrap();
    assert_eq!(bench.listed(), [("Empty", true)]);
    assert_eq!(bench.request(commit.clone()).errors(), [ErrorCode::GroupIdNotFound]);
    let join = fixtures::join_group(
        GROUP.into(),
        SESSION,
        SESSION,
        [("range".into(), bytes::Bytes::new())].into(),
    );
    assert_eq!(bench.request(join).errors(), [ErrorCode::InconsistentGroupProtocol]);

    // A deletion that has failed halfway can be repeated.
    bench.cluster.forger = Some(Box::new(|request| {
        let fails = request.api_key() == ApiKey::DeleteShareGroupState;
        fails.then(|| request.error_response(ErrorCode::UnknownServerError))
    }));
    assert_eq!(bench.request(delete.clone()).errors(), [ErrorCode::UnknownServerError]);
    bench.cluster.forger = None;
    assert_eq!(bench.request(delete).errors(), []);
    assert_eq!(bench.listed(), []);
    assert_eq!(bench.read(bench.jobs, 0), Err(ErrorCode::InvalidRequest));
    assert_eq!(bench.request(commit).errors(), []);
    assert_eq!(bench.heartbeat("a", 0, Some(&[TOPIC])), Err(ErrorCode::GroupIdNotFound));
}

#[test]
fn a_groups_configs_apply_from_its_next_heartbeat() {
    let mut bench = Bench::new(Quirks::NONE);
    let changes = [
        ("share.heartbeat.interval.ms", "7000"),
        ("share.session.timeout.ms", "45000"),
    ];
    let request = fixtures::alter_configs(
        ConfigResource::Group,
        GROUP.into(),
        changes
            .map(|(key, text)| (key.into(), ConfigChange::Set(text.into())))
            .into(),
    );
    assert_eq!(bench.request(request).errors(), []);
    bench.cluster.pass(SECOND);
    let response: ShareGroupHeartbeatResponse = bench.request(heartbeat("a", 3, None)).try_into().unwrap();
    assert_eq!(response.heartbeat_interval, 7 * SECOND);
    bench.cluster.pass(SESSION + SECOND);
    assert_eq!(bench.heartbeat("a", 3, None), Ok((3, None)));
}

#[test]
fn any_request_is_answered_and_leaves_logs_that_can_be_loaded() {
    let mut bench = Bench::new(Quirks::NONE);
    let mut rng = Random::new(1, "share groups");
    let topics = [bench.jobs.topic, bench.cluster.create_topic("orders").topic];
    let coordinators = [bench.group_coordinator(), bench.share_coordinator()];
    let mut sent = Vec::new();
    for connection in 200..700 {
        let request = Arbitrary(&mut rng, &topics).share_group_request();
        let to = coordinators[usize::from(request.route() == Route::ShareCoordinator)];
        sent.push((request.api_key(), bench.cluster.send_over(connection, to, request)));
        bench.cluster.pass(3 * LATENCY);
    }
    for (api, id) in sent {
        assert_eq!(
            bench.cluster.wait(id, 60 * SECOND).map(|response| response.api_key()),
            Some(api)
        );
    }
    let before = bench.offsets();
    bench.fail_over(coordinators[1]);
    assert_eq!(bench.offsets(), before);
}

#[test]
fn a_partition_that_its_topic_lacks_gets_no_state() {
    let mut bench = Bench::new(Quirks::NONE);
    bench.heartbeat("a", -1, None).unwrap();
    let unknown = TopicPartition::new(bench.jobs.topic, 7);
    let alter = AlterShareGroupOffsetsRequest {
        group: GROUP.into(),
        partitions: [(unknown, Offset(1))].into(),
    };
    assert_eq!(bench.request(alter).errors(), [ErrorCode::UnknownTopicOrPartition]);
    let initialize = InitializeShareGroupStateRequest {
        group: GROUP.into(),
        partitions: [(unknown, STATE_EPOCH, None)].into(),
    };
    let coordinator = bench.share_coordinator();
    assert_eq!(
        bench.cluster.request(coordinator, initialize).errors(),
        [ErrorCode::UnknownTopicOrPartition]
    );
}
