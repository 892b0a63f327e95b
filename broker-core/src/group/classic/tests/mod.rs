mod scenarios;
mod sweep;
mod tables;

use alloc::string::String;

use super::*;
use crate::config::{BrokerConfig, Quirks};
use crate::fixtures;
use crate::group::bench::{Bench, group};
use crate::protocol::SyncGroupRequest;
use crate::types::PartitionIndex;

/// Drives a classic group on a [`Bench`], with members that tests refer to by name.
struct Driver {
    bench: Bench,
    ids: SortedMap<&'static str, MemberId>,
    generation: i32,
}

/// Encodes a subscription to `topics`. Tests tell members apart by `user_data`.
fn subscription_to(topics: &[&str], user_data: &str) -> Bytes {
    let topics = topics.iter().map(|topic| TopicName::from(*topic)).collect();
    let user_data = Some(Bytes::copy_from_slice(user_data.as_bytes()));
    Subscription {
        user_data,
        ..fixtures::subscription(topics)
    }
    .encode()
}

fn assignment(partitions: &[i32]) -> Bytes {
    let partitions = partitions.iter().map(|&index| PartitionIndex(index)).collect();
    Assignment {
        partitions: [(TopicName::from("t"), partitions)].into(),
    }
    .encode()
}

impl Driver {
    fn new() -> Driver {
        Driver::with(BrokerConfig::default(), Quirks::default())
    }

    fn with(config: BrokerConfig, quirks: Quirks) -> Driver {
        Driver {
            bench: Bench::new(config, quirks),
            ids: SortedMap::new(),
            generation: 0,
        }
    }

    /// The member id of `name`, or `name` itself, as an unknown id, if it has not joined.
    fn id(&self, name: &str) -> MemberId {
        self.ids.get(name).cloned().unwrap_or_else(|| MemberId::from(name))
    }

    /// A JoinGroup for `name`. Members whose names begin with `s` are static.
    fn join_request(&self, name: &'static str) -> JoinGroupRequest {
        JoinGroupRequest {
            member: self.ids.get(name).cloned(),
            instance: name.starts_with('s').then(|| GroupInstanceId::from(name)),
            ..fixtures::join_group(
                group(),
                Duration::from_secs(10),
                Duration::from_secs(60),
                [(AssignorName::from("range"), subscription_to(&["t"], ""))].into(),
            )
        }
    }

    /// Sends a join. A dynamic member without an id gets one first.
    fn join(&mut self, name: &'static str) -> u64 {
        let request = self.join_request(name);
        self.join_with(name, request)
    }

    fn join_with(&mut self, name: &'static str, mut request: JoinGroupRequest) -> u64 {
        if request.member.is_none() && request.instance.is_none() {
            let response = join_response(self.bench.call(Request::from(request.clone())));
            assert_eq!(response.error, ErrorCode::MemberIdRequired);
            request.member = response.member;
        }
        if let Some(id) = &request.member {
            self.ids.insert(name, id.clone());
        }
        self.bench.send(Request::from(request))
    }

    /// Takes the response to a join, which must have arrived and succeeded.
    fn joined(&mut self, name: &'static str, id: u64) -> JoinGroupResponse {
        let response = join_response(self.bench.response(id));
        assert_eq!(response.error, ErrorCode::None, "{name}");
        self.ids
            .insert(name, response.member.clone().expect("success names the member"));
        self.generation = response.generation.0;
        response
    }

    fn sync(&mut self, name: &'static str, assignments: &[(&'static str, &[i32])]) -> u64 {
        let assignments = assignments
            .iter()
            .map(|(name, partitions)| (self.id(name), assignment(partitions)));
        let request = fixtures::sync_group(
            group(),
            GroupEpoch(self.generation),
            self.id(name),
            assignments.collect(),
        );
        self.bench.send(Request::SyncGroup(request))
    }

    /// The partitions of `t` in the response to a sync.
    fn synced(&mut self, id: u64) -> Result<Vec<i32>, ErrorCode> {
        let Some(Response::SyncGroup(response)) = self.bench.response(id) else {
            panic!("no answer to sync {id}")
        };
        if response.error != ErrorCode::None {
            return Err(response.error);
        }
        let partitions = Assignment::decode(&response.assignment)
            .expect("it was encoded")
            .partitions;
        Ok(partitions
            .into_iter()
            .flat_map(|(_, indexes)| indexes)
            .map(|index| index.0)
            .collect())
    }

    fn heartbeat(&mut self, name: &'static str) -> ErrorCode {
        let (generation, member) = (GroupEpoch(self.generation), self.id(name));
        let request = fixtures::heartbeat(group(), generation, member, None);
        match self.bench.call(Request::Heartbeat(request)) {
            Some(Response::Heartbeat(response)) => response.error,
            other => panic!("{other:?} to a heartbeat"),
        }
    }

    fn leave(&mut self, name: &'static str) -> ErrorCode {
        let request = fixtures::leave_group(group(), Some(self.id(name)), None);
        match self.bench.call(Request::LeaveGroup(request)) {
            Some(Response::LeaveGroup(response)) => response.error,
            other => panic!("{other:?} to a leave"),
        }
    }

    /// Brings the group to `state`, with the leader `a`, the member `b`, and the static member `s`.
    fn bring_to(&mut self, state: GroupState) {
        if state == GroupState::Dead {
            return;
        }
        let joins = ["a", "b", "s"].map(|name| (name, self.join(name)));
        if state == GroupState::Empty {
            self.bench.pass_ms(6_000);
            for (name, id) in joins {
                self.joined(name, id);
                self.leave(name);
            }
            return;
        }
        self.bench.pass_ms(6_000);
        for (name, id) in joins {
            self.joined(name, id);
        }
        if state == GroupState::CompletingRebalance {
            return;
        }
        let syncs = ["b", "s", "a"].map(|name| self.sync(name, &[("a", &[0, 1]), ("b", &[2]), ("s", &[3])]));
        assert_eq!(
            syncs.map(|id| self.synced(id)),
            [Ok([2].into()), Ok([3].into()), Ok([0, 1].into())]
        );
        if state == GroupState::PreparingRebalance {
            self.join("a");
        }
    }
}

fn join_response(response: Option<Response>) -> JoinGroupResponse {
    match response {
        Some(Response::JoinGroup(response)) => response,
        other => panic!("{other:?} to a join"),
    }
}
