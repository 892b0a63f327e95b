//! Steps that send malformed frames and pipelined requests.

use kafka_protocol::messages::{self as kafka, ApiKey};

use super::{any_broker, produce};
use crate::cluster::{frame, text};
use crate::dice::Dice;
use crate::run::{Run, To};

/// A heartbeat with an empty group id, its version, and a damaged frame for it.
fn damaged(dice: &Dice) -> (kafka::HeartbeatRequest, i16, Vec<u8>) {
    let damage = dice.pick(&[
        "key",
        "version",
        "negative version",
        "short body",
        "short header",
        "long body",
    ]);
    let request = kafka::HeartbeatRequest::default().with_member_id(text(damage));
    let version = dice.pick(&[0, 4]);
    let mut frame = frame(version, &request);
    match damage {
        "key" => frame[0] = 9,
        "version" => frame[3] = 99,
        "negative version" => frame[2] = 0xff,
        "short body" => frame.truncate(frame.len() - 3),
        "short header" => frame.truncate(6),
        _ => frame.extend([0; 3]),
    }
    (request, version, frame)
}

pub(super) fn malformed(run: &mut Run<'_>, dice: &Dice) {
    let (to, (request, version, frame)) = (any_broker(dice), damaged(dice));
    run.connection(to).send(&[frame]);
    let response = run.connection(to).receive::<kafka::HeartbeatRequest>(version);
    run.add_exchange(to, version, &request, response);
}

/// Two Produce requests in one write, and often a damaged frame after them.
pub(super) fn pipeline(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Produce).max(3);
    let (broker, topics) = run.partitions(dice);
    let to = To::Broker(broker);
    let requests = [(); 2].map(|()| produce::request(run, version, &topics, || produce::batch(run, dice).encode(dice)));
    let last = dice.percent(60).then(|| damaged(dice));
    let frames = requests.iter().map(|request| frame(version, request));
    run.connection(to).send(&Vec::from_iter(
        frames.chain(last.iter().map(|(.., frame)| frame.clone())),
    ));
    let responses = [(); 2].map(|()| run.connection(to).receive::<kafka::ProduceRequest>(version));
    let last = last.map(|(request, version, _)| {
        (
            request,
            version,
            run.connection(to).receive::<kafka::HeartbeatRequest>(version),
        )
    });
    for (request, response) in requests.iter().zip(responses) {
        run.add_exchange(to, version, request, response);
    }
    if let Some((request, version, response)) = last {
        run.add_exchange(to, version, &request, response);
    }
    produce::await_replication(run, &topics);
}
