//! Every request gets its response, in order, and a producer reports only what a leader acknowledged.

use core::time::Duration;

use broker_core::protocol::{Acks, ApiKey};
use broker_core::sorted::IndexedMap;
use broker_core::trace::{BatchCompleted, ProduceAnswered};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::units::show_seconds;
use sim_events::history::ResponseAnomaly;

use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::witness::Notes;
use crate::model::{Context, Model, ReplicaRef};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// unfounded-ack: a producer reports a batch as stored only if a leader acknowledged it.
#[derive(Default)]
pub(crate) struct ProducerAcks {
    /// The base offsets that leaders acknowledged and that no producer has reported yet.
    acked: IndexedMap<TopicPartition, Vec<Offset>>,
}

impl Rule for ProducerAcks {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn produce_responded(&mut self, _: &mut Context<'_>, _: ReplicaRef<'_>, response: &ProduceAnswered) {
        if response.error.is_ok() && response.acks != Acks::None {
            let acked = self.acked.entry(response.partition).or_default();
            acked.extend(response.offsets.map(|(first, _)| first));
        }
    }

    fn batch_completed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchCompleted) {
        if event.error.is_ok() {
            self.completed(ctx, model, event);
        }
    }
}

impl ProducerAcks {
    fn completed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BatchCompleted) {
        if model
            .sends
            .guarantee_of(ctx.node)
            .is_none_or(|guarantee| guarantee.acks == Acks::None)
        {
            return;
        }
        let acked = self.acked.entry(event.partition).or_default();
        if let Some(index) = acked.iter().rposition(|first| Some(*first) == event.base_offset) {
            acked.remove(index);
            return;
        }
        let node = ctx.name();
        let none = Notes::default();
        let category = "a producer reported a batch as stored that no leader acknowledged";
        let notes = model.find(event.partition).map_or(&none, |partition| &partition.notes);
        ctx.violation(Check::UnfoundedAck, category, notes, || {
            let at = event
                .base_offset
                .map_or_else(String::new, |base| format!(" at offset {base}"));
            format!(
                "{node} reported a batch as stored{at} in {}, but no leader acknowledged it",
                model.label(event.partition)
            )
        });
    }
}

/// answer-order and unanswered: each request gets a response, in order.
#[derive(Default)]
pub(crate) struct Responses;

impl Rule for Responses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn neglected(&mut self, ctx: &mut Context<'_>, _: &Model, client: NodeId, how: ResponseAnomaly) {
        let (node, name) = (ctx.name(), ctx.nodes.named(client));
        match how {
            // Kafka's clients match each response with their oldest in-flight request.
            ResponseAnomaly::Overtaken => {
                violation!(ctx, node, Check::ResponseOrder => "responses on one connection are out of order",
                    "responded to a request from {name} before an earlier one on the same connection");
            }
            ResponseAnomaly::TimedOutEarly(api, waited, timeout) => {
                violation!(ctx, node, Check::Unanswered => "a request timed out too early",
                    "timed out a {api:?} request from {name} after {}, but its timeout is {}",
                    show_seconds(waited), show_seconds(timeout));
            }
            ResponseAnomaly::Unanswered(api, waited) if is_response_overdue(ctx, client, api, waited) => {
                violation!(ctx, node, Check::Unanswered => "a request got no response",
                    "had not responded to a {api:?} request from {name} when the client gave up after {}",
                    show_seconds(waited));
            }
            ResponseAnomaly::Unanswered(..) => {}
        }
    }
}

fn is_response_overdue(ctx: &Context<'_>, client: NodeId, api: ApiKey, waited: Duration) -> bool {
    // These requests may block: members wait for each other, producers and transaction coordinators for followers, and
    // consumers for records.
    let may_wait = matches!(
        api,
        ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Produce | ApiKey::Fetch | ApiKey::WriteTxnMarkers
    );
    // A broker that is down stays in the ISR until its session has expired and the cluster has reacted.
    let recovery = Deadline::recovery(
        Scope::ServersAnd(client),
        Excuses::AnyFault,
        waited + slack::RECOVERY * 3,
    );
    !may_wait && waited >= slack::PROGRESS * 2 && ctx.is_overdue(recovery)
}
