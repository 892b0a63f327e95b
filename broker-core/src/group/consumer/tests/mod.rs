mod migration;
mod scenarios;
mod sweep;
mod tables;
mod versions;

use alloc::string::String;

use super::*;
use crate::config::Quirks;
use crate::fixtures;
use crate::group::bench::{Bench, group};
use crate::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, Request, Response};
use crate::types::AssignorName;

/// Drives a consumer group on a [`Bench`], with members whose names in the tests are also their member ids.
struct Driver {
    bench: Bench,
    members: SortedMap<&'static str, ClientState>,
}

/// A member's client-side state.
#[derive(Clone, Default, Debug)]
struct ClientState {
    epoch: i32,
    owned: Vec<TopicPartition>,
}

/// Parses partitions of the topics `t` and `u`, as in `t0 t1 u0`.
fn partitions(text: &str) -> Vec<TopicPartition> {
    let topic = |word: &str| if word.starts_with('t') { 100 } else { 101 };
    let of = |word: &str| TopicPartition::new(TopicId(topic(word)), word[1..].parse().expect("an index"));
    text.split_whitespace().map(of).collect()
}

fn topics(text: &str) -> Vec<TopicName> {
    text.split_whitespace().map(TopicName::from).collect()
}

fn heartbeat_response(response: Option<Response>) -> ConsumerGroupHeartbeatResponse {
    match response {
        Some(Response::ConsumerGroupHeartbeat(response)) => response,
        other => panic!("{other:?} to a heartbeat"),
    }
}

impl Driver {
    fn new() -> Driver {
        Driver::with(BrokerConfig::default(), Quirks::default())
    }

    /// A group that these members have joined in order, each with its subscription.
    fn with_members(members: &[(&'static str, &'static str)]) -> Driver {
        let mut driver = Driver::new();
        for (name, subscription) in members {
            driver.join(name, subscription);
        }
        driver
    }

    fn with(config: BrokerConfig, quirks: Quirks) -> Driver {
        Driver {
            bench: Bench::new(config, quirks),
            members: SortedMap::new(),
        }
    }

    /// A heartbeat with only the epoch. Members whose names begin with `s` are static: `s1a` and `s1b` are two
    /// incarnations of the instance `s1`.
    fn request(&self, name: &str) -> ConsumerGroupHeartbeatRequest {
        let epoch = self.members.get(name).map_or(0, |known| known.epoch);
        ConsumerGroupHeartbeatRequest {
            instance: name.starts_with('s').then(|| GroupInstanceId::from(&name[..2])),
            ..fixtures::consumer_heartbeat(group(), MemberId::from(name), GroupEpoch(epoch))
        }
    }

    fn join_request(&self, name: &str, subscription: &str) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            member_epoch: GroupEpoch::ZERO,
            rebalance_timeout: Some(Duration::from_secs(60)),
            subscribed_topics: Some(topics(subscription)),
            owned: Some(Vec::new()),
            ..self.request(name)
        }
    }

    /// Sends a heartbeat and applies the response, like a member that revokes partitions at once.
    fn send(&mut self, name: &'static str, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
        let response = heartbeat_response(self.bench.call(Request::from(request)));
        if response.error == ErrorCode::None {
            let known = self.members.entry(name).or_default();
            known.epoch = response.member_epoch.0;
            if let Some(assigned) = &response.assignment {
                known.owned.clone_from(assigned);
            }
        }
        response
    }

    fn join(&mut self, name: &'static str, subscription: &str) -> ConsumerGroupHeartbeatResponse {
        let request = self.join_request(name, subscription);
        self.send(name, request)
    }

    /// Sends a heartbeat that reports no changes.
    fn beat(&mut self, name: &'static str) -> ConsumerGroupHeartbeatResponse {
        let request = self.request(name);
        self.send(name, request)
    }

    /// Sends a heartbeat that reports the owned partitions.
    fn report(&mut self, name: &'static str) -> ConsumerGroupHeartbeatResponse {
        let owned = Some(self.members[name].owned.clone());
        let request = ConsumerGroupHeartbeatRequest {
            owned,
            ..self.request(name)
        };
        self.send(name, request)
    }

    fn leave(&mut self, name: &'static str, epoch: GroupEpoch) -> ErrorCode {
        let request = ConsumerGroupHeartbeatRequest {
            member_epoch: epoch,
            ..self.request(name)
        };
        let response = heartbeat_response(self.bench.call(Request::from(request)));
        self.members.remove(name);
        response.error
    }

    /// Has all members report their partitions until the group is reconciled.
    fn settle(&mut self) {
        let names: Vec<&'static str> = self.members.keys().copied().collect();
        for _ in 0..4 {
            for name in &names {
                assert_eq!(self.report(name).error, ErrorCode::None, "{name}");
            }
        }
    }

    /// The partitions that a member believes it owns.
    fn owned(&self, name: &str) -> String {
        let words = self.members[name].owned.iter().map(|partition| {
            let topic = if partition.topic == TopicId(100) { 't' } else { 'u' };
            alloc::format!("{topic}{}", partition.partition)
        });
        words.collect::<Vec<_>>().join(" ")
    }

    fn epoch(&self, name: &str) -> i32 {
        self.members[name].epoch
    }
}
