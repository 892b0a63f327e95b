//! The order in which the records of each key are processed: retry-key-order.

use broker_core::types::{NodeId, Offset, TopicPartition};

use super::hops::Root;
use super::losses;
use crate::history::At;
use crate::model::places::Places;
use crate::model::sends::Sends;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Model, Scene};
use crate::scenario::{CommitMode, WorkerGroup, WorkerProgram};
use crate::verdict::{Check, Clause};

/// The newest record of each key that a group has processed, by topic and key.
#[derive(Default)]
pub(super) struct Keys {
    places: Places,
    latest: Vec<Latest>,
}

struct Latest {
    place: (TopicPartition, Offset),
    /// The run of the program that sent it, and the number of the send.
    sent: (u32, usize),
    by: NodeId,
    /// When, by the changes of owner and position of its partition.
    stint: u32,
    at: At,
}

impl Keys {
    /// A record was processed for the first time. `number` is that of the first send of its chain.
    pub fn processed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        contract: Option<&WorkerGroup>,
        notes: &Notes,
        (sends, number): (&Sends, usize),
        (root, stint): (Root, u32),
    ) {
        let send = &sends.sends[number];
        if !send.has_key {
            return;
        }
        let latest = Latest {
            place: root.place,
            sent: (send.program, number),
            by: scene.node,
            stint,
            at: scene.at,
        };
        let place = self.places.place(&(send.topic, sends.keys.get(number)));
        let Some(before) = self.latest.get_mut(place) else {
            self.latest.push(latest);
            return;
        };
        let (same_partition, same_sender) = (before.place.0 == root.place.0, before.sent.0 == send.program);
        let is_late = match same_partition {
            true => root.place.1 < before.place.1,
            // In another partition only the sender's own order says which came first.
            false => same_sender && number < before.sent.1,
        };
        if !is_late {
            *before = latest;
            return;
        }
        let ruling = match contract.map(|contract| (&contract.program, contract.commit)) {
            _ if !same_partition => {
                if !model.was_raised(root.place.0.topic) {
                    return;
                }
                Clause::PartitionsAdded.into()
            }
            Some((WorkerProgram::RetryTopic { .. }, _)) => Clause::RetryTopic.into(),
            Some((_, CommitMode::AsyncPool { .. })) => Clause::WorkerPool.into(),
            _ if before.by != scene.node => Clause::Rebalance.into(),
            _ if before.stint != stint => Clause::PositionReset.into(),
            _ => losses::at(model, root.place.0, before.place.1),
        };
        let (later, node, now) = (before.place, scene.name(), scene.at);
        let (first, before_at) = (scene.nodes.named(before.by), before.at);
        let shape = "records of one key were processed out of order";
        scene.rule(Check::RetryKeyOrder, ruling, shape, notes, || {
            let (uid, at) = (
                root.uid.0,
                format!("{} offset {}", model.label(root.place.0), root.place.1),
            );
            let later = format!("{} offset {}", model.label(later.0), later.1);
            Evidence::from(format!(
                "{node} processed uid {uid} of {at} after a later record of its key, {later}"
            ))
            .on(root.place.0)
            .because(before_at, format!("{first} processed the later record, {later}"))
            .because(now, format!("{node} processed uid {uid} of {at}"))
        });
    }
}
