//! The lines of a [`script`](super::script) about requests to broker 1. Each request has its own connection, numbered
//! from 0.
//!
//! ```text
//! open 301                       node 301 has a consumer
//! request 301 join               it sends a JoinGroup request as a static member (`as w1`: with this member id)
//! request 301 heartbeat 1 0,1    a ConsumerGroupHeartbeat in epoch 1, by which it owns these partitions
//! request 301 commit 0 5         an OffsetCommit of offset 5 in partition 0, in generation 1
//! request 101 produce 0          a Produce request for this partition
//! read 0                         the broker reads the request of connection 0
//! reply 0 None                   it responds with this error (`generation 2`; `assigning 0`)
//! ```

use core::time::Duration;
use std::sync::Arc;

use broker_core::protocol::{
    Acks, BatchBuilder, ConsumerGroupHeartbeatRequest, ErrorCode, JoinGroupRequest, OffsetAndMetadata,
    OffsetCommitRequest, ProduceRequest, Request, Response,
};
use broker_core::types::{GroupEpoch, NodeId, Timestamp};
use sim_events::history::{Link, What};

use super::interpreter::{Interpreter, node, number, offset, option};
use super::interpreter_groups::{epoch, partition, partitions};
use super::script::Step;

const TIMEOUT: Duration = Duration::from_secs(10);

impl Interpreter {
    pub(super) fn wire(&mut self, action: &str, words: &[&str]) {
        let mut sent = self.steps.iter().filter_map(|step| match step {
            Step::Sent(link, request) => Some((*link, request)),
            _ => None,
        });
        let step = match action {
            "open" => Step::Line(node(words[0]), What::ConsumerOpened(Arc::default())),
            "request" => {
                let (number, client, server) = (sent.count(), node(words[0]), NodeId(1));
                Step::Sent(Link { number, client, server }, Box::new(request(words)))
            }
            _ => match sent.nth(number(words[0]) as usize).expect("it was sent") {
                (link, _) if action == "read" => Step::Read(link),
                (link, request) => Step::Replied(link, Box::new(response(request, words))),
            },
        };
        self.steps.push(step);
    }
}

fn request(words: &[&str]) -> Request {
    match words[1] {
        "join" => JoinGroupRequest {
            group: "g".into(),
            session_timeout: TIMEOUT,
            rebalance_timeout: TIMEOUT,
            member: option(words, "as").map(Into::into),
            instance: Some(words[0].into()),
            protocol_type: "consumer".to_owned(),
            protocols: Vec::new(),
        }
        .into(),
        "heartbeat" => ConsumerGroupHeartbeatRequest {
            group: "g".into(),
            member: "w1".into(),
            member_epoch: epoch(words[2]),
            instance: None,
            rebalance_timeout: None,
            subscribed_topics: None,
            subscribed_topic_regex: None,
            server_assignor: None,
            owned: words.get(3).map(|owned| partitions(owned)),
        }
        .into(),
        "commit" => OffsetCommitRequest {
            group: "g".into(),
            generation_id_or_member_epoch: GroupEpoch(1),
            member: Some("w1".into()),
            instance: None,
            partitions: vec![(partition(words[2]), OffsetAndMetadata::at(offset(words[3])))],
            is_classic_only: false,
        }
        .into(),
        _ => {
            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(0), None, None, &[]);
            ProduceRequest {
                acks: Acks::All,
                timeout: TIMEOUT,
                partitions: vec![(partition(words[2]), builder.build())],
                transaction: None,
            }
            .into()
        }
    }
}

fn response(request: &Request, words: &[&str]) -> Response {
    let mut response = request.error_response(match words[1] {
        "None" => ErrorCode::None,
        "FencedMemberEpoch" => ErrorCode::FencedMemberEpoch,
        "GroupIdNotFound" => ErrorCode::GroupIdNotFound,
        "NotCoordinator" => ErrorCode::NotCoordinator,
        "OutOfOrderSequenceNumber" => ErrorCode::OutOfOrderSequenceNumber,
        "UnknownTopicOrPartition" => ErrorCode::UnknownTopicOrPartition,
        other => panic!("no error {other}"),
    });
    match &mut response {
        Response::JoinGroup(body) => body.generation = option(words, "generation").map_or(GroupEpoch(1), epoch),
        Response::ConsumerGroupHeartbeat(body) => body.assignment = option(words, "assigning").map(partitions),
        _ => {}
    }
    response
}
