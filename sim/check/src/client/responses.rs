//! Every request gets its response, in order, and a producer reports only what a leader acknowledged.

use core::time::Duration;

use broker_core::protocol::{Acks, ApiKey};
use broker_core::sorted::IndexedMap;
use broker_core::trace::{BatchCompleted, ProduceAnswered};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::units::show_seconds;
use sim_events::history::Neglect;

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::model::witness::Notes;
use crate::model::{Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// unfounded-ack.
#[derive(Default)]
pub(crate) struct ProducerAcks {
    /// The base offsets that leaders acknowledged and that no producer has reported yet.
    acked: IndexedMap<TopicPartition, Vec<Offset>>,
}

impl Rule for ProducerAcks {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn produce_answered(&mut self, _: &mut Scene<'_>, _: ReplicaRef<'_>, answer: &ProduceAnswered) {
        if answer.error.is_ok() && answer.acks != Acks::None {
            let acked = self.acked.entry(answer.partition).or_default();
            acked.extend(answer.offsets.map(|(first, _)| first));
        }
    }

    fn batch_completed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchCompleted) {
        if fact.error.is_ok() {
            self.completed(scene, model, fact);
        }
    }
}

impl ProducerAcks {
    fn completed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BatchCompleted) {
        if model
            .sends
            .promise_of(scene.node)
            .is_none_or(|promise| promise.acks == Acks::None)
        {
            return;
        }
        let acked = self.acked.entry(fact.partition).or_default();
        if let Some(index) = acked.iter().rposition(|first| Some(*first) == fact.base_offset) {
            acked.remove(index);
            return;
        }
        let node = scene.name();
        let none = Notes::default();
        let shape = "a producer reported a batch as stored that no leader acknowledged";
        let notes = model.find(fact.partition).map_or(&none, |partition| &partition.notes);
        scene.violation(Check::UnfoundedAck, shape, notes, || {
            let at = fact
                .base_offset
                .map_or_else(String::new, |base| format!(" at offset {base}"));
            format!(
                "{node} reported a batch as stored{at} in {}, but no leader acknowledged it",
                model.label(fact.partition)
            )
        });
    }
}

/// answer-order and unanswered.
#[derive(Default)]
pub(crate) struct Responses;

impl Rule for Responses {
    const EVIDENCE: Tier = Tier::Requests;

    fn neglected(&mut self, scene: &mut Scene<'_>, _: &Model, client: NodeId, how: Neglect) {
        let (node, name) = (scene.name(), scene.nodes.named(client));
        match how {
            // Kafka's clients match each response with their oldest request.
            Neglect::Overtaken => {
                violation!(scene, node, Check::AnswerOrder => "responses on one connection are out of order",
                    "responded to a request from {name} before an earlier one on the same connection");
            }
            Neglect::GivenUpEarly(api, waited, timeout) => {
                violation!(scene, node, Check::Unanswered => "a request timed out too early",
                    "timed out a {api:?} request from {name} after {}, but its timeout is {}",
                    show_seconds(waited), show_seconds(timeout));
            }
            Neglect::Unanswered(api, waited) if is_owed(scene, client, api, waited) => {
                violation!(scene, node, Check::Unanswered => "a request got no response",
                    "had not responded to a {api:?} request from {name} when the client gave up after {}",
                    show_seconds(waited));
            }
            Neglect::Unanswered(..) => {}
        }
    }
}

fn is_owed(scene: &Scene<'_>, client: NodeId, api: ApiKey, waited: Duration) -> bool {
    // Members wait for each other, producers and transaction coordinators for followers, and consumers for records.
    let may_wait = matches!(
        api,
        ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Produce | ApiKey::Fetch | ApiKey::WriteTxnMarkers
    );
    // A broker that is gone stays in the ISR until its session has expired and the cluster has recovered from that.
    let recovery = Deadline::recovery(Who::ServersAnd(client), Excuses::AnyFault, waited + slack::RECOVERY * 3);
    !may_wait && waited >= slack::PROGRESS * 2 && scene.is_overdue(recovery)
}
