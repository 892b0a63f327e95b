//! X3, X4, X5: partitions apply the coordinator's decisions, and have no transaction that the coordinator does not know
//! about.

use broker_core::protocol::{EndTxnMarker, RecordBatch, Request};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, TransactionCause};
use broker_core::types::{LeaderEpoch, Offset, ProducerId};
use sim_events::describe;
use sim_events::history::{At, Decision};

use super::report_producer;
use crate::model::replica_log::{Kind, ProducerInfo};
use crate::model::transactions::Span;
use crate::model::transactions::ids::{Id, Write};
use crate::model::{Batch, CLOCK_SKEW_MS, Context, Evidence, Harm, Model, Partition, ReplicaRef, count_below};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause};

/// X3: a marker is written only after its decision is replicated. The exception is a new coordinator, which trusts what
/// it has loaded, replicated or not.
#[derive(Default)]
pub(crate) struct MarkerDecisions {
    /// The producers for which an administrator has sent markers (KIP-664).
    forced: SortedSet<ProducerId>,
}

impl Rule for MarkerDecisions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn client_requested(&mut self, _: &mut Context<'_>, _: &Model, request: &Request) {
        if let Request::WriteTxnMarkers(request) | Request::VersionedTxnMarkers(request, _) = request {
            self.forced
                .extend(request.markers.iter().map(|marker| marker.producer_id));
        }
    }

    fn marker_appended(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        leader: ReplicaRef<'_>,
        batch: &RecordBatch,
        marker: EndTxnMarker,
    ) {
        let (partition, producer) = (leader.partition, (batch.producer_id(), batch.producer_epoch()));
        let decision = Decision::of(marker);
        let is_decided = model.transactions.owner(producer.0).is_some_and(|id| {
            let others = model.namesakes(partition.id).skip(1);
            let mut decisions = id
                .decisions((producer, decision), partition.id, ctx.at)
                .chain(others.flat_map(|other| id.decisions_after_deletion((producer, decision), other)));
            decisions.any(|write| match write.coordinator_epoch == marker.coordinator_epoch {
                true => write.was_committed(&model.partitions[id.log]),
                false => write.coordinator_epoch < marker.coordinator_epoch && write.was_loaded,
            })
        });
        if is_decided || self.forced.contains(&producer.0) || model.may_be_confused(partition.id, ctx.at.time) {
            return;
        }
        let (node, category) = (ctx.name(), "a marker was written without a replicated decision");
        // A decision does not count as committed if the next coordinator's log has diverged before it.
        let state_log = model.transactions.owner(producer.0).map(|id| &model.partitions[id.log]);
        let class = Classification::any(state_log.map(|log| log.excuse(Harm::StaleEpochs.ongoing())));
        report_producer(ctx, model, producer.0, (Check::X3, class, category), || {
            format!(
                "{node} appended {} marker ({}) at offset {} of {}, which coordinator epoch {} had not decided",
                describe::marker(decision),
                describe::producer(producer.0, producer.1),
                batch.base_offset(),
                partition.label,
                marker.coordinator_epoch
            )
        });
    }
}

/// X7: a leader refuses a marker whose coordinator epoch is older than that of the producer's previous marker.
#[derive(Default)]
pub(crate) struct CoordinatorFencing {
    /// The appended markers by partition index and producer id, oldest first.
    markers: SortedMap<(usize, ProducerId), Vec<AppendedMarker>>,
}

struct AppendedMarker {
    at: At,
    offset: Offset,
    leader_epoch: LeaderEpoch,
    coordinator_epoch: LeaderEpoch,
}

impl Rule for CoordinatorFencing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn marker_appended(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        leader: ReplicaRef<'_>,
        batch: &RecordBatch,
        marker: EndTxnMarker,
    ) {
        let (partition, producer, log) = (leader.partition, batch.producer_id(), leader.replica_log.kept());
        let (offset, epoch) = (batch.base_offset(), marker.coordinator_epoch);
        let markers = self.markers.entry((partition.index, producer)).or_default();
        let previous = markers.iter().rfind(|previous| {
            let stored = log.get(count_below(log, previous.offset));
            stored.is_some_and(|stored| (stored.base, stored.epoch) == (previous.offset, previous.leader_epoch))
        });
        if let Some(previous) =
            previous.filter(|previous| previous.coordinator_epoch > epoch && !previous.may_be_forgotten(ctx, partition))
        {
            let (node, category) = (ctx.name(), "a partition accepted the marker of a deposed coordinator");
            let (label, newer) = (&partition.label, previous.coordinator_epoch);
            report_producer(
                ctx,
                model,
                producer,
                (Check::X7, Classification::Violation, category),
                || {
                    let text =
                        format!("{node} appended a marker of coordinator epoch {epoch} at offset {offset} of {label}");
                    Evidence::from(format!("{text}, after one of epoch {newer} for the same producer")).because(
                        previous.at,
                        format!("coordinator epoch {newer} wrote a marker to {label}"),
                    )
                },
            );
        }
        markers.push(AppendedMarker {
            at: ctx.at,
            offset,
            leader_epoch: batch.leader_epoch(),
            coordinator_epoch: epoch,
        });
    }
}

impl AppendedMarker {
    /// Whether the leader may have forgotten this marker, because the producer's state expired or compaction removed
    /// the marker.
    fn may_be_forgotten(&self, ctx: &Context<'_>, partition: &Partition) -> bool {
        let (now, replicas) = (ctx.at.time, partition.replicas.iter().map(|replica| replica.node));
        let error = ctx.nodes.clocks.error(replicas, self.at.time, now).spread() + CLOCK_SKEW_MS;
        let age = now.since(self.at.time).as_millis() as u64 + error.unsigned_abs();
        age >= partition.producers_expire_ms
            || self.offset < partition.cleaned_by && age >= partition.guarantee.delete_retention_ms
    }
}

/// X4: a transaction completes only when all of its markers are replicated, and each marker ends only that transaction.
#[derive(Default)]
pub(crate) struct MarkerEffects;

impl Rule for MarkerEffects {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if let Event::TransactionChanged(payload) = event
            && payload.cause == TransactionCause::MarkersWritten
        {
            check_complete(ctx, model, &model.transactions.ids[&payload.entry.transactional_id]);
        }
    }

    fn transaction_batch(&mut self, ctx: &mut Context<'_>, model: &Model, partition: &Partition, batch: &Batch) {
        let Some(span) = span_of(partition, batch, |kind| matches!(kind, Kind::Marker(_))) else {
            return;
        };
        let Some(stray) = model.stray_decision(partition, span) else {
            return;
        };
        let class = match model.is_ended_by_late_marker(partition, span) {
            true => Clause::LateMarker.into(),
            false => model.after_producer_loss(span.producer, partition, stray.at),
        };
        let category = "the marker of an earlier transaction ended a later one";
        report_producer(ctx, model, span.producer, (Check::X4, class, category), || {
            let (label, marker, first) = (&partition.label, batch.base, span.first);
            let text =
                format!("the marker at offset {marker} of {label} ends the transaction that began at offset {first}");
            Evidence::from(format!("{text}, but was decided before that")).because(stray.at, "the marker was decided")
        });
    }
}

/// The transaction span that a committed batch belongs to or ends, if the batch's kind passes the filter.
fn span_of<'a>(partition: &'a Partition, batch: &Batch, accepts: impl Fn(Kind) -> bool) -> Option<&'a Span> {
    let ProducerInfo { producer, .. } = batch.producer_info.filter(|numbered| accepts(numbered.kind))?;
    partition.committed_log.transactions.span_at(producer, batch.base)
}

fn check_complete(ctx: &mut Context<'_>, model: &Model, id: &Id) -> Option<()> {
    let log = &model.partitions[id.log];
    let replica_log = &log.replicas[log.slot_of(ctx.node)?].replica_log;
    let is_decision = |write: &&Write| write.decision().is_some() && write.is_in(replica_log);
    let prepare = id.writes.iter().rfind(is_decision)?;
    let (entry, decision) = (prepare.entry()?, prepare.decision()?);
    for partition in entry.partitions.iter().filter_map(|id| model.find(*id)) {
        let markers = partition.committed_log.markers_of(entry.producer_id).iter().rev();
        let mut markers = markers.take_while(|marker| partition.appended_at(marker.offset) >= prepare.at);
        if !markers.any(|marker| (marker.epoch, marker.decision) == (entry.producer_epoch, decision))
            && !partition.is_damaged(Harm::LostBatches.since(prepare.at.time).producer(entry.producer_id))
            && !model.may_be_confused(partition.id, prepare.at.time)
        {
            let (node, category) = (ctx.name(), "a transaction was completed without one of its markers");
            report_producer(
                ctx,
                model,
                entry.producer_id,
                (Check::X4, Classification::Violation, category),
                || {
                    let (id, label) = (describe::transactional_id(&id.name), &partition.label);
                    format!("{node} completed the transaction of {id}, but {label} has not replicated its marker")
                },
            );
        }
    }
    Some(())
}

/// X5: a batch opens a transaction in a partition only while the coordinator lists that partition in an ongoing
/// transaction.
#[derive(Default)]
pub(crate) struct HangingTransactions;

impl Rule for HangingTransactions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn transaction_batch(&mut self, ctx: &mut Context<'_>, model: &Model, partition: &Partition, batch: &Batch) {
        let span = span_of(partition, batch, |kind| kind == Kind::Transactional);
        let Some(span) = span.filter(|span| span.first == batch.base) else {
            return;
        };
        let (category, why) = match (model.admission(partition, span), model.decided_before(partition, span)) {
            (None, _) if !model.may_be_confused(partition.id, partition.appended_at(span.first).time) => (
                "a transactional batch was appended outside of a transaction",
                "its coordinator had not added that partition to a transaction",
            ),
            (_, Some(_)) => (
                "a transactional batch was appended after its transaction's marker",
                "the marker of its transaction precedes it",
            ),
            _ => return,
        };
        let class = model.classify_hanging(partition, span);
        report_producer(ctx, model, span.producer, (Check::X5, class, category), || {
            let (producer, first, label) = (
                describe::producer(span.producer, span.epoch),
                span.first,
                &partition.label,
            );
            Evidence::from(format!(
                "a batch of {producer} opened a transaction at offset {first} of {label}, but {why}"
            ))
            .because(
                partition.appended_at(first),
                format!("offset {first} was appended to {label}"),
            )
        });
    }
}
