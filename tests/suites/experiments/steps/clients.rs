//! Stand-ins for the real clients of the live experiments: the same requests, retried until they succeed.

use std::cell::RefMut;
use std::pin::pin;
use std::time::Duration;

use futures::future::select;
use kafka_protocol::messages::ConsumerProtocolAssignment;
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::protocol::Decodable;

use super::groups;
use super::partitions::{self, CORRUPT, EARLIEST};
use crate::experiments::context::{Call, Consumer, Exit, Outcome, ok};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

fn with_option(call: &Call, key: &str, value: &str) -> Call {
    let mut call = call.clone();
    call.options.insert(key.to_owned(), value.to_owned());
    call
}

pub async fn send(call: &Call) -> String {
    let call = &with_option(call, "auto_create", "yes");
    let producer_id = match call.option("idempotence") {
        Some("false") => None,
        _ => Some(call.retry(async || partitions::init_producer_id(call).await).await),
    };
    call.retry(async || partitions::append(call, &call.words[0], producer_id).await)
        .await;
    ok()
}

pub async fn read(call: &Call) -> Outcome {
    let attempt = async || match partitions::values(call, partitions::list_offset(call, EARLIEST).await?).await {
        Err(error) if error != CORRUPT => Err(error),
        result => Ok(result),
    };
    call.retry(attempt).await
}

fn status(call: &Call) -> RefMut<'_, Consumer> {
    RefMut::map(call.context.consumers.borrow_mut(), |all| {
        all.entry(call.words[0].clone()).or_default()
    })
}

pub fn consumer(call: &Call) -> String {
    *status(call) = Consumer::default();
    let call = call.clone();
    call.context.host.clone().spawn(async move {
        let is_classic = call.option("protocol") == Some("classic");
        let take_part = async || {
            if is_classic {
                generation(&call).await
            } else {
                beat(&call).await
            }
        };
        let exit = call.context.host.until(|| status(&call).exit);
        select(
            pin!(exit),
            pin!(async {
                loop {
                    call.retry(&take_part).await;
                }
            }),
        )
        .await;
        if status(&call).exit == Some(Exit::Close) {
            let left = match is_classic {
                true => groups::leave(&call).await.map(drop),
                false => groups::beat(&with_option(&call, "epoch", "-1")).await.map(drop),
            };
            left.expect("a member can leave");
        }
    });
    ok()
}

pub fn exit(call: &Call, how: Exit) -> String {
    status(call).exit = Some(how);
    call.context.host.notify();
    ok()
}

/// Takes part in one generation of a classic group.
async fn generation(call: &Call) -> Outcome<()> {
    status(call).owned = 0;
    let members = groups::join(call).await?.members;
    let partitions = call.metadata().await?.partitions.len() as i32;
    let assignments = members.iter().zip(0..).map(|(member, first)| {
        let share = (first..partitions).step_by(members.len()).collect();
        let topics = vec![
            TopicPartition::default()
                .with_topic(call.topic())
                .with_partitions(share),
        ];
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(groups::embedded(
                &ConsumerProtocolAssignment::default().with_assigned_partitions(topics),
            ))
    });
    let mut bytes = groups::sync(call, assignments.collect()).await?.slice(2..);
    let topics = ConsumerProtocolAssignment::decode(&mut bytes, 0)
        .unwrap()
        .assigned_partitions;
    status(call).owned = topics.iter().map(|topic| topic.partitions.len()).sum();
    loop {
        call.context.host.sleep(HEARTBEAT_INTERVAL).await;
        groups::heartbeat(call).await?;
    }
}

/// Sends one heartbeat of the consumer protocol, and waits until the next is due.
async fn beat(call: &Call) -> Outcome<()> {
    let owned = groups::beat(call).await?.len();
    status(call).owned = owned;
    call.context.host.sleep(HEARTBEAT_INTERVAL).await;
    Ok(())
}
