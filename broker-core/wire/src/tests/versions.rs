//! Every version of every API has a response that decodes, on success and on errors.

use std::collections::BTreeSet;

use broker_core::protocol::{self as core, Response};
use broker_core::types::{EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset};

use super::requests::{Sample, batch};
use super::*;

/// The response's `Debug` output, so that one test can inspect responses of every type.
#[track_caller]
pub fn debug_text((api, version): (ApiKey, i16), sample: &Sample, outcome: Outcome) -> String {
    match outcome {
        Outcome::Response(frame) => {
            assert_eq!(frame[4..8], CORRELATION_ID.to_be_bytes());
            format!("{:?}", (sample.decode)(version, frame))
        }
        other => panic!("{api:?} {version}: {other:?}"),
    }
}

/// The error codes at any level of a response.
pub fn errors(debug_text: &str) -> Vec<i16> {
    let code = |rest: &str| rest.split([',', ' ']).next().unwrap().parse().unwrap();
    let codes: BTreeSet<i16> = debug_text.split("error_code: ").skip(1).map(code).collect();
    codes.into_iter().filter(|code| *code != 0).collect()
}

/// The error that every request of a disabled feature gets.
fn disabled(api: ApiKey) -> Option<i16> {
    match api {
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => Some(34),
        ApiKey::DescribeAcls | ApiKey::CreateAcls | ApiKey::DeleteAcls => Some(54),
        ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => Some(64),
        _ => None,
    }
}

fn every_enabled_version() -> impl Iterator<Item = (ApiKey, i16)> {
    every_version().filter(|(api, _)| disabled(*api).is_none())
}

#[test]
fn every_version_of_a_disabled_feature_says_so() {
    let (mut host, names) = Host::populated();
    for (api, version) in every_version() {
        let Some(error) = disabled(api) else { continue };
        let sample = names.sample(api, version);
        let shown = debug_text((api, version), &sample, host.exchange(sample.frame.clone()));
        assert_eq!(errors(&shown), [error], "{api:?} {version}: {shown}");
    }
}

#[test]
fn every_version_succeeds() {
    for (api, version) in every_enabled_version() {
        let (mut host, names) = Host::populated();
        let sample = names.sample(api, version);
        let shown = debug_text((api, version), &sample, host.exchange(sample.frame.clone()));
        let expected = match (api, version) {
            (ApiKey::Produce, _) => "base_offset: 2,",
            (ApiKey::Fetch, _) => "high_watermark: 2, last_stable_offset: 2,",
            (ApiKey::ListOffsets, _) => " offset: 2,",
            (ApiKey::Metadata | ApiKey::DescribeTopicPartitions, _) => "isr_nodes: [1]",
            (ApiKey::OffsetFetch, _) => "committed_offset: 1,",
            (ApiKey::FindCoordinator | ApiKey::DescribeCluster, _) => "host: \"localhost\", port: 9092,",
            (ApiKey::JoinGroup, _) => "generation_id: 2,",
            (ApiKey::SyncGroup, _) => "\\xff\\xff\\xff\\xff",
            (ApiKey::DescribeGroups, _) => "client_id: \"app\"",
            (ApiKey::ListGroups, _) => "group_id: \"classic\", protocol_type: \"consumer\"",
            (ApiKey::ApiVersions, _) => "api_key: 0, min_version: 0, max_version: 13,",
            (ApiKey::CreateTopics, 5..) => "num_partitions: 2, replication_factor: 1,",
            (ApiKey::CreateTopics, _) => "name: \"payments\"",
            (ApiKey::DeleteTopics, _) => "name: Some(\"orders\")",
            (ApiKey::DescribeLogDirs, _) => "partition_index: 0, partition_size: 83,",
            (ApiKey::DescribeQuorum, _) => "current_voters: [ReplicaState { replica_id: 1,",
            (ApiKey::ListConfigResources, 0) => "config_resources: []",
            (ApiKey::ListConfigResources, _) => "resource_name: \"orders\", resource_type: 2,",
            (ApiKey::DeleteRecords, _) => "low_watermark: 1,",
            (ApiKey::InitProducerId, _) => "producer_id: 1, producer_epoch: 0,",
            (ApiKey::EndTxn, 5) => "producer_id: 0, producer_epoch: 1,",
            (ApiKey::DescribeProducers, _) => "coordinator_epoch: -1, current_txn_start_offset: 0,",
            (ApiKey::DescribeTransactions, _) => "topic: \"orders\", partitions: [1]",
            (ApiKey::ListTransactions, _) => "\"payer\", producer_id: 0, transaction_state: \"Ongoing\"",
            (ApiKey::OffsetForLeaderEpoch, _) => "end_offset: 2,",
            (ApiKey::DescribeConfigs, _) => {
                "\"retention.ms\", value: Some(\"-1\"), read_only: false, config_source: 1,"
            }
            (ApiKey::ConsumerGroupHeartbeat, _) => "heartbeat_interval_ms: 5000,",
            (ApiKey::ConsumerGroupDescribe, _) => "topic_name: \"orders\", partitions: [0, 1]",
            (ApiKey::ElectLeaders, _) => "partition_id: 0, error_code: 84,",
            (ApiKey::UnregisterBroker, _) => "error_code: 102,",
            (ApiKey::ShareGroupHeartbeat, _) => "heartbeat_interval_ms: 5000,",
            (ApiKey::ShareGroupDescribe, _) => "group_state: \"Empty\"",
            (ApiKey::ShareFetch, _) => "first_offset: 1, last_offset: 1, delivery_count: 1",
            (
                ApiKey::ReadShareGroupState | ApiKey::ReadShareGroupStateSummary | ApiKey::DescribeShareGroupOffsets,
                _,
            ) => "start_offset: 0,",
            _ => "error_code: 0,",
        };
        assert!(shown.contains(expected), "{api:?} {version}: {shown}");
        assert!(
            matches!(api, ApiKey::ElectLeaders | ApiKey::UnregisterBroker) || errors(&shown).is_empty(),
            "{api:?} {version}: {shown}"
        );
    }
}

#[test]
fn every_version_reports_what_does_not_exist() {
    use ErrorCode as E;
    let mut wrong = Vec::new();
    for (api, version) in every_enabled_version() {
        let (mut host, _) = Host::populated();
        let sample = Names::unknown().sample(api, version);
        let shown = debug_text((api, version), &sample, host.exchange(sample.frame.clone()));
        let expected = match (api, version) {
            (ApiKey::Produce | ApiKey::Fetch, 13..) | (ApiKey::Metadata, 12..) | (ApiKey::DeleteTopics, 6..) => {
                E::UnknownTopicId
            }
            (ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Heartbeat | ApiKey::LeaveGroup, _) => E::UnknownMemberId,
            (ApiKey::DescribeGroups, 6..) | (ApiKey::DeleteGroups | ApiKey::OffsetDelete, _) => E::GroupIdNotFound,
            (ApiKey::ConsumerGroupDescribe, _) => E::InvalidGroupId,
            (ApiKey::ConsumerGroupHeartbeat, _) => E::InvalidRequest,
            (ApiKey::CreateTopics, _) => E::InvalidTopic,
            (ApiKey::ApiVersions, 3..) => E::InvalidRequest,
            (ApiKey::OffsetFetch | ApiKey::DescribeGroups | ApiKey::ListGroups | ApiKey::ApiVersions, _) => E::None,
            (ApiKey::InitProducerId | ApiKey::DescribeCluster | ApiKey::FindCoordinator, _) => E::None,
            (ApiKey::ListPartitionReassignments, _) => E::None,
            (ApiKey::UnregisterBroker, _) => E::BrokerIdNotRegistered,
            (ApiKey::DescribeLogDirs | ApiKey::DescribeQuorum | ApiKey::ListConfigResources, _) => E::None,
            (ApiKey::AddOffsetsToTxn | ApiKey::EndTxn, _) => E::InvalidProducerIdMapping,
            (ApiKey::DescribeTransactions, _) => E::TransactionalIdNotFound,
            (ApiKey::ListTransactions, _) => E::None,
            (ApiKey::DescribeClientQuotas | ApiKey::AlterClientQuotas | ApiKey::DescribeUserScramCredentials, _) => {
                E::None
            }
            (ApiKey::ShareGroupHeartbeat | ApiKey::DescribeShareGroupOffsets, _) => E::None,
            (ApiKey::ShareGroupDescribe | ApiKey::DeleteShareGroupOffsets, _) => E::GroupIdNotFound,
            (ApiKey::ShareFetch, _) => E::UnknownTopicId,
            // Kafka checks for the share state before it checks for the topic.
            (ApiKey::ReadShareGroupState | ApiKey::WriteShareGroupState, _) => E::InvalidRequest,
            (ApiKey::ShareAcknowledge, _) => E::ShareSessionNotFound,
            _ => E::UnknownTopicOrPartition,
        };
        let expected = Vec::from_iter((!expected.is_ok()).then_some(expected as i16));
        if errors(&shown) != expected {
            wrong.push(format!("{api:?} {version}: {:?}, not {expected:?}", errors(&shown)));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_version_passes_on_the_errors_of_the_broker() {
    let (host, names) = Host::populated();
    for (api, version) in every_enabled_version() {
        for error in [
            ErrorCode::NotCoordinator,
            ErrorCode::NotController,
            ErrorCode::RequestTimedOut,
        ] {
            let sample = names.sample(api, version);
            let outcome = host.canned(sample.frame.clone(), |request| request.error_response(error));
            let shown = debug_text((api, version), &sample, outcome);
            // These APIs lose the error: they send the core a Metadata request that names no topic, and a Metadata
            // response can only report errors per topic.
            let is_lost = matches!(api, ApiKey::DescribeCluster | ApiKey::ListConfigResources);
            let expected = Vec::from_iter((!is_lost).then_some(error as i16));
            assert_eq!(errors(&shown), expected, "{api:?} {version}: {shown}");
        }
    }
}

#[test]
fn hints_about_leaders_are_left_out_of_older_versions() {
    let (host, names) = Host::populated();
    let current_leader = Some(LeaderIdAndEpoch {
        leader: Some(NodeId(1)),
        leader_epoch: LeaderEpoch(4),
    });
    let diverging_epoch = Some(EpochEndOffset {
        leader_epoch: LeaderEpoch(3),
        end_offset: Offset(9),
    });
    for (api, version) in every_version().filter(|(api, _)| matches!(api, ApiKey::Produce | ApiKey::Fetch)) {
        let sample = names.sample(api, version);
        let outcome = host.canned(sample.frame.clone(), |request| {
            let mut response = request.error_response(ErrorCode::NotLeaderOrFollower);
            match &mut response {
                Response::Produce(body) => body.partitions[0].current_leader = current_leader,
                Response::Fetch(body) => {
                    let partition = &mut body.partitions[0];
                    (partition.current_leader, partition.diverging_epoch) = (current_leader, diverging_epoch);
                }
                other => panic!("{other:?}"),
            }
            response
        });
        let shown = debug_text((api, version), &sample, outcome);
        let since = if api == ApiKey::Produce { [10, 10] } else { [16, 16] };
        let has = ["leader_id: 1, leader_epoch: 4,", "port: 9092"].map(|hint| shown.contains(hint));
        assert_eq!(has, since.map(|since| version >= since), "{api:?} {version}: {shown}");
    }
}

#[test]
fn only_newer_versions_of_join_group_come_back_for_their_id() {
    for version in 0..=9 {
        let (mut host, mut names) = Host::populated();
        (names.classic, names.member) = ("new".into(), String::new());
        let response = host.call(version, &names.join(version).with_group_instance_id(None));
        let expected = if version < 4 {
            ErrorCode::None
        } else {
            ErrorCode::MemberIdRequired
        };
        assert_eq!(response.error_code, expected as i16, "{version}");
        assert!(response.member_id.starts_with("app-"), "{response:?}");
    }
}

#[test]
fn a_static_leader_that_returns_skips_the_assignment_in_every_version() {
    for version in 5..=9 {
        let (mut host, mut names) = Host::populated();
        names.member.clear();
        let response = host.call(version, &names.join(version));
        assert_eq!((response.error_code, response.generation_id), (0, names.generation));
        let leads = response.leader == response.member_id;
        assert_eq!((leads, response.skip_assignment), (version == 9, version == 9));
    }
}

#[test]
fn an_unknown_version_of_api_versions_is_answered_in_version_0() {
    let mut request = frame(4, &kafka::ApiVersionsRequest::default()).to_vec();
    request[3] = 99;
    let Outcome::Response(response) = Host::new().exchange(request.into()) else {
        panic!("no response")
    };
    let response: kafka::ApiVersionsResponse = decode(0, response);
    assert_eq!(response.error_code, ErrorCode::UnsupportedVersion as i16);
    let offered: Vec<_> = response
        .api_keys
        .iter()
        .map(|it| (it.api_key, it.max_version))
        .collect();
    assert_eq!(offered, [(18, 4)]);
}

#[test]
fn any_other_unknown_version_or_api_closes_the_connection() {
    let (mut host, names) = Host::populated();
    for (key, version) in [(0_i16, 2_i16), (0, 14), (3, -1), (27, 0), (29, 0), (52, 0), (999, 0)] {
        let mut request = frame(9, &names.produce(9, 1, batch(&[b"a"]).bytes().clone())).to_vec();
        request.splice(..4, [key.to_be_bytes(), version.to_be_bytes()].concat());
        assert_eq!(
            host.exchange(request.into()),
            Outcome::Refused(Refusal::Unsupported { key, version })
        );
    }
}

#[test]
fn only_an_old_version_is_called_removed() {
    let reason = |version| Refusal::Unsupported { key: 19, version }.to_string();
    assert!(reason(1).contains("Kafka 4, which removed version 1 of CreateTopics"));
    assert_eq!(reason(99), "version 99 of CreateTopics (API 19) is not supported");
}

#[test]
fn the_core_offers_the_same_versions() {
    for api in core::ApiVersionsResponse::of(broker_core::types::Listener::Broker).api_keys {
        assert!(
            APIS.contains(&(api.api_key, api.min_version, api.max_version)),
            "{api:?}"
        );
    }
}
