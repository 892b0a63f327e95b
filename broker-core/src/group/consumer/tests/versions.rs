//! What differs between Kafka 4.1 and 4.4.

use super::*;
use crate::config::KafkaVersion::{V4_1, V4_4};
use crate::fixtures;
use crate::protocol::OffsetAndMetadata;
use crate::types::Offset;

fn driver(version: KafkaVersion, interval_ms: u64) -> Driver {
    let config = BrokerConfig {
        group_consumer_assignment_interval_ms: interval_ms,
        ..BrokerConfig::of(version)
    };
    Driver::with(config, Quirks::NONE)
}

#[test]
fn a_second_target_assignment_waits_for_the_interval() {
    let mut crew = driver(V4_4, 1_000);
    crew.join("a", "t");
    crew.join("b", "u");
    crew.bench.pass(Duration::from_millis(999));
    crew.settle();
    assert_eq!((crew.epoch("b"), crew.owned("b")), (2, "".into()));
    crew.bench.pass(Duration::from_millis(1));
    crew.settle();
    assert_eq!((crew.epoch("b"), crew.owned("b")), (3, "u0 u1".into()));
}

#[test]
fn an_emptied_group_assigns_at_once() {
    let mut crew = driver(V4_4, 1_000);
    crew.join("a", "u");
    crew.leave("a", GroupEpoch(-1));
    crew.join("b", "u");
    assert_eq!(crew.owned("b"), "u0 u1");
}

#[test]
fn an_unsubscribed_topic_is_revoked_within_the_interval() {
    let mut crew = driver(V4_4, 1_000);
    crew.join("a", "t u");
    let request = ConsumerGroupHeartbeatRequest {
        subscribed_topics: Some(topics("u")),
        ..crew.request("a")
    };
    crew.send("a", request);
    crew.settle();
    assert_eq!((crew.epoch("a"), crew.owned("a")), (2, "u0 u1".into()));
}

#[test]
fn a_known_member_can_start_over_only_in_4_4() {
    for (version, expected) in [(V4_1, ErrorCode::FencedMemberEpoch), (V4_4, ErrorCode::None)] {
        let mut crew = driver(version, 0);
        crew.join("a", "t");
        crew.join("b", "u");
        crew.settle();
        assert_eq!(crew.join("a", "t").error, expected, "{version}");
    }
}

#[test]
fn a_static_member_returns_to_a_full_group_only_in_4_4() {
    for (version, expected) in [(V4_1, ErrorCode::GroupMaxSizeReached), (V4_4, ErrorCode::None)] {
        let config = BrokerConfig {
            group_consumer_max_size: 1,
            ..BrokerConfig::of(version)
        };
        let mut driver = Driver::with(config, Quirks::NONE);
        driver.join("s1a", "t");
        driver.leave("s1a", GroupEpoch::LEAVE_STATIC);
        assert_eq!(driver.join("s2a", "t").error, ErrorCode::GroupMaxSizeReached);
        assert_eq!(driver.join("s1b", "t").error, expected, "{version}");
    }
}

#[test]
fn an_older_epoch_commits_only_partitions_that_were_held_since() {
    for version in [V4_1, V4_4] {
        let mut crew = driver(version, 0);
        let older = crew.join("a", "u").member_epoch;
        crew.join("b", "u");
        crew.settle();
        let kept = crew.owned("a");
        let regained = crew.owned("b");
        crew.leave("b", GroupEpoch(-1));
        crew.settle();
        crew.bench.failover();
        for (names, is_accepted) in [
            (&*kept, version == V4_4),
            (&*regained, false),
            ("u0 u1", false),
            ("t0", false),
        ] {
            let offsets = partitions(names)
                .into_iter()
                .map(|partition| (partition, OffsetAndMetadata::at(Offset(1))));
            let request = fixtures::offset_commit(group(), older, Some("a".into()), offsets.collect());
            assert_eq!(
                crew.bench.groups.validate_commit(&request).is_ok(),
                is_accepted,
                "{version}: {names}"
            );
        }
    }
}
