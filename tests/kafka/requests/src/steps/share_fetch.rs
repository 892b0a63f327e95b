//! ShareFetch and ShareAcknowledge requests from two members that compete for one partition.

use kafka_protocol::messages::ApiKey;
use serde_json::Value;
use wire::messages::{AcknowledgementBatch, ShareAcknowledgeRequest, ShareFetchRequest, SharePartition, Topic};

use super::{produce, share_groups};
use crate::cluster::text;
use crate::dice::Dice;
use crate::run::{GROUPS, Run, To};
use crate::tree::{int, items};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
const FINAL_EPOCH: i32 = -1;

/// Sets the group's start offset and appends records. The first fetch waits until the leader has loaded both.
pub(super) fn begin(run: &mut Run<'_>, dice: &Dice) {
    if run.topics.contains_key("a") {
        share_groups::set_offsets(run, (To::Coordinator, GROUPS[0]), &vec![("a", vec![0])], 0);
        append(run, dice);
        let request = ShareFetchRequest {
            max_wait_ms: 60_000,
            ..fetch_request(run, 0, Vec::new())
        };
        let response = run.call(leader(run), 1, &request);
        update_session(run, 0, 0, &response);
    }
}

pub(super) fn append(run: &mut Run<'_>, dice: &Dice) {
    let topics = vec![("a", vec![0])];
    let mut batch = produce::batch(run, dice);
    batch.count = dice.pick(&[1, 2, 3, 6]);
    let request = produce::request(run, 12, &topics, || batch.encode(dice));
    run.call(leader(run), 12, &request);
}

pub(super) fn fetch(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ShareFetch);
    let member = dice.below(run.share_sessions.len());
    // Never RELEASE here: Kafka fetches while it writes the acknowledgements, so the response may or may not contain a
    // released record.
    let kind = dice.pick(&[ACCEPT, ACCEPT, REJECT, RENEW]);
    let acknowledges = dice.percent(if run.share_sessions[member].epoch == 0 { 5 } else { 30 });
    let batches = Vec::from_iter(acknowledges.then(|| acknowledgement(run, dice, member, &[kind])));
    let mut request = ShareFetchRequest {
        share_session_epoch: epoch(run, dice, member),
        max_records: dice.pick(&[1, 2, 4, 500]),
        batch_size: dice.pick(&[1, 3, 500]),
        share_acquire_mode: i8::from(version >= 2 && dice.percent(50)),
        is_renew_ack: version >= 2 && acknowledges && kind == RENEW,
        ..fetch_request(run, member, batches)
    };
    if request.is_renew_ack && dice.percent(80) {
        request = ShareFetchRequest {
            max_wait_ms: 0,
            min_bytes: 0,
            max_bytes: 0,
            max_records: 0,
            ..request
        };
    }
    match dice.below(60) {
        0 => request.group_id = None,
        1 => request.member_id = Some(text("")),
        _ => {}
    }
    let response = run.call(leader(run), version, &request);
    update_session(run, member, request.share_session_epoch, &response);
}

pub(super) fn acknowledge(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ShareAcknowledge);
    let member = dice.below(run.share_sessions.len());
    let batch = acknowledgement(
        run,
        dice,
        member,
        &[ACCEPT, RELEASE, RELEASE, RELEASE, RELEASE, REJECT, RENEW],
    );
    let request = ShareAcknowledgeRequest {
        group_id: Some(run.name(GROUPS[0])),
        member_id: Some(text(format!("member-{member}"))),
        share_session_epoch: epoch(run, dice, member),
        is_renew_ack: version >= 2 && batch.acknowledge_types.contains(&RENEW) && dice.percent(90),
        topics: partition(run, vec![batch]),
    };
    let response = run.call(leader(run), version, &request);
    update_session(run, member, request.share_session_epoch, &response);
}

/// Fetches a partition that the broker does not lead, then closes the sessions. Kafka releases their records only after
/// it has responded, and a later step would race with that, so this must be the last step.
pub(super) fn end(run: &mut Run<'_>, dice: &Dice) {
    let mut request = fetch_request(run, 0, Vec::new());
    request.member_id = Some(text("stranger"));
    request.share_session_epoch = 0;
    let mut broker = run.broker(leader(run));
    match dice.below(3) {
        0 => request.topics[0].topic_id = run.id("missing"),
        1 => request.topics[0].partitions[0].partition_index = 9,
        _ => broker = broker % 3 + 1,
    }
    run.call(To::Broker(broker), 2, &request);
    for member in [0, 1] {
        let request = ShareFetchRequest {
            share_session_epoch: FINAL_EPOCH,
            ..fetch_request(run, member, Vec::new())
        };
        run.call(leader(run), 2, &request);
    }
}

fn leader(run: &Run<'_>) -> To {
    To::Broker(*run.replicas("a", 0).first().unwrap_or(&1))
}

fn epoch(run: &Run<'_>, dice: &Dice, member: usize) -> i32 {
    let next = run.share_sessions[member].epoch;
    dice.mostly(next, 8, &[0, next + 1])
}

fn partition(run: &Run<'_>, acknowledgement_batches: Vec<AcknowledgementBatch>) -> Vec<Topic<SharePartition>> {
    vec![Topic {
        topic_id: run.id("a"),
        partitions: vec![SharePartition {
            partition_index: 0,
            acknowledgement_batches,
        }],
    }]
}

fn fetch_request(run: &Run<'_>, member: usize, batches: Vec<AcknowledgementBatch>) -> ShareFetchRequest {
    ShareFetchRequest {
        group_id: Some(run.name(GROUPS[0])),
        member_id: Some(text(format!("member-{member}"))),
        share_session_epoch: run.share_sessions[member].epoch,
        max_wait_ms: 50,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 500,
        batch_size: 500,
        topics: partition(run, batches),
        ..ShareFetchRequest::default()
    }
}

/// Builds an acknowledgement, usually for a range that the member has acquired.
fn acknowledgement(run: &mut Run<'_>, dice: &Dice, member: usize, kinds: &[i8]) -> AcknowledgementBatch {
    let acquired = &mut run.share_sessions[member].acquired;
    let any = dice.below(8) as i64;
    let (first, last) = acquired.last().copied().unwrap_or((any, any));
    if dice.percent(85) {
        acquired.pop();
    }
    let (first_offset, last_offset) = dice.mostly(
        (first, last),
        25,
        &[
            (first, first),
            (last, last),
            (first, last + 1),
            (last + 1, first),
            (99, 99),
        ],
    );
    let count = dice.mostly(dice.pick(&[1, last_offset - first_offset + 1]), 5, &[0, 2]);
    AcknowledgementBatch {
        first_offset,
        last_offset,
        acknowledge_types: (0..count).map(|_| dice.mostly(dice.pick(kinds), 4, &[0, 9])).collect(),
    }
}

fn update_session(run: &mut Run<'_>, member: usize, epoch: i32, response: &Value) {
    let session = &mut run.share_sessions[member];
    session.epoch = if response["error_code"] == 0 { epoch + 1 } else { 0 };
    for range in items(&response["responses"][0]["partitions"][0]["acquired_records"]) {
        session
            .acquired
            .push((int(&range["first_offset"]).into(), int(&range["last_offset"]).into()));
    }
}
