//! When a consumer sends its periodic requests, and how long it waits.

use super::groups::*;
use super::*;
use crate::config::GroupProtocol;
use crate::protocol::ApiKey;

const PROTOCOLS: [GroupProtocol; 2] = [GroupProtocol::Classic, GroupProtocol::Consumer];

#[test]
fn heartbeats_and_metadata_requests_keep_their_intervals() {
    for (api, interval) in [(ApiKey::Heartbeat, ms(700)), (ApiKey::Metadata, ms(4_000))] {
        let config = ConsumerConfig {
            heartbeat_interval_ms: 700,
            metadata_max_age_ms: 4_000,
            ..member_config(GroupProtocol::Classic)
        };
        let mut bench = Bench::member(config, 1);
        for _ in 0..3 {
            let previous = bench.now;
            let sent = bench.next(api, interval);
            assert_eq!(bench.now.since(previous), interval, "{api:?}");
            bench.serve_and_respond(&sent);
        }
    }
}

#[test]
fn a_polling_consumer_commits_once_in_every_interval() {
    for protocol in PROTOCOLS {
        let config = ConsumerConfig {
            enable_auto_commit: true,
            auto_commit_interval_ms: 800,
            ..member_config(protocol)
        };
        let mut bench = Bench::member(config, 1);
        for (time, commits) in [(799, false), (1, true)].repeat(3) {
            bench.pass(ms(time));
            bench.poll();
            assert_eq!(
                bench.coordinator.kinds().contains(&ApiKey::OffsetCommit),
                commits,
                "{protocol:?}"
            );
        }
    }
}

#[test]
fn a_join_waits_five_seconds_longer_than_the_poll_interval_and_at_least_the_request_timeout() {
    for (max_poll_interval_ms, timeout) in [(60_000, ms(65_000)), (10_000, ms(30_000))] {
        let config = ConsumerConfig {
            max_poll_interval_ms,
            ..member_config(GroupProtocol::Classic)
        };
        let mut bench = Bench::with(config, 1);
        bench.consumer.subscribe(bench.now(), vec!["t".into()]);
        let join = bench.next(ApiKey::JoinGroup, ms(0));
        bench.pass(timeout - ms(1));
        assert!(bench.consumer.out.peer(join.connection).is_some(), "{timeout:?}");
        bench.pass(ms(1));
        assert!(bench.consumer.out.peer(join.connection).is_none(), "{timeout:?}");
    }
}

#[test]
fn closing_ends_as_soon_as_the_coordinator_has_responded() {
    for protocol in PROTOCOLS {
        let config = ConsumerConfig {
            enable_auto_commit: true,
            ..member_config(protocol)
        };
        let subscribed = Bench::member(config.clone(), 1);
        let mut assigned = Bench::with(config, 1);
        assigned.assign();
        assigned.poll();
        for mut bench in [subscribed, assigned] {
            bench.consumer.close(bench.now());
            bench.poll();
            assert!(bench.consumer.is_closed(), "{protocol:?}");
            assert!(bench.coordinator.stored.contains_key(&tp(0)), "{protocol:?}");
        }
    }
}
