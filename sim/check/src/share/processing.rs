//! reprocessed, retry-key-order, skipped-processing: what the programs of a share group do with their records.

use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, Offset};
use reports::record_counts::Cause;
use sim_events::history::{ProcessOutcome, Processing, ShareEvent, ShareStep};
use sim_scenario::scenario::CommitMode;

use crate::Finish;
use crate::model::indexes::Indexer;
use crate::model::share::{Ending, SharePartition, offsets};
use crate::model::uid_set::RecordsByCause;
use crate::model::{Context, Model, get_or_grow};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause};

#[derive(Default)]
pub(crate) struct ShareProcessing {
    /// Maps each (group, partition, key) to an index into `latest`.
    keys: Indexer,
    /// For each key, the highest offset processed and the index of that record's send.
    latest: Vec<(Offset, usize)>,
    /// The records that each group processed out of order.
    pub late: SortedMap<GroupId, RecordsByCause>,
}

impl Rule for ShareProcessing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn share_step(&mut self, ctx: &mut Context<'_>, model: &Model, event: &ShareEvent) {
        let ShareStep::ProcessEnded(ended) = &event.step else {
            return;
        };
        let Processing { partition, offset, .. } = ended.processing;
        let share = model
            .shares
            .find(&event.group, partition)
            .filter(|_| ended.outcome == ProcessOutcome::Processed);
        let Some((share, record)) = share.and_then(|share| Some((share, share.record(offset)?))) else {
            return;
        };
        if record.successes == 0 {
            return self.check_order(ctx, model, share, &ended.processing);
        }
        let (flaw, class) = if record.successes < record.polls {
            (
                (Check::Reprocessed, "a redelivered record was processed again"),
                Clause::Redelivery.into(),
            )
        } else {
            (
                (
                    Check::UnexplainedReprocess,
                    "one delivery of a record was processed twice",
                ),
                Classification::Violation,
            )
        };
        let name = ctx.name();
        share.report(ctx, model, offset, flaw, class, || {
            format!("{name} processed offset {offset} again")
        });
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        for share in model.shares.partitions().filter(|_| end.cut_off.is_none()) {
            let committed_log = &share.log(model).committed_log;
            for offset in offsets(Offset::ZERO, committed_log.end().plus(-1)) {
                if let Some(record) = share.record(offset).filter(|record| record.attempts == 0)
                    && let Some((at, Ending::Accepted)) = record.ending
                    && committed_log.at(offset).is_some_and(|committed| !committed.is_probe)
                    && let Some(client) = record.accepted_by()
                    && let Some(workers) = model.groups.workers.of(client)
                {
                    let class = if workers.commit == CommitMode::Before {
                        Clause::CommitBeforeProcessing.into()
                    } else {
                        Classification::Violation
                    };
                    let name = ctx.nodes.named(client);
                    let flaw = (Check::SkippedProcessing, "a record was accepted, but never processed");
                    share.report(&mut ctx.earlier(at), model, offset, flaw, class, || {
                        format!("{name} accepted offset {offset}, and no member ever processed it")
                    });
                }
            }
        }
    }
}

impl ShareProcessing {
    fn check_order(&mut self, ctx: &mut Context<'_>, model: &Model, share: &SharePartition, processing: &Processing) {
        let sends = &model.sends;
        let Some(send) = processing
            .uid
            .and_then(|uid| sends.index_of(uid))
            .filter(|send| sends.sends.at(*send).has_key)
        else {
            return;
        };
        let offset = processing.offset;
        let (latest, latest_send) = get_or_grow(
            &mut self.latest,
            self.keys.index(&(&share.group, share.index, sends.keys.get(send))),
        );
        // After data loss, offsets are reused, so a later record may have a lower offset.
        if offset >= *latest || send > *latest_send && share.is_reused(model, *latest) {
            *latest_send = send;
            *latest = offset;
            return;
        }
        let late = self.late.entry(share.group.clone()).or_default();
        late.insert(sends.sends.at(send).uid, Cause::ShareGroup);
        let name = ctx.name();
        let flaw = (Check::RetryKeyOrder, "records of one key were processed out of order");
        share.report(ctx, model, offset, flaw, Clause::SharedPartition.into(), || {
            format!("{name} processed offset {offset} after offset {latest}, which has the same key")
        });
    }
}
