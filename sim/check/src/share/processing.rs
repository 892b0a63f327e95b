//! reprocessed, retry-key-order, skipped-processing: what the programs of a share group do with their records.

use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, Offset};
use reports::account::Cause;
use sim_events::history::{ProcessOutcome, Processing, ShareEvent, ShareStep};
use sim_scenario::scenario::CommitMode;

use crate::Finish;
use crate::model::places::Places;
use crate::model::share::{Ending, SharePartition, offsets};
use crate::model::uid_set::RecordsByCause;
use crate::model::{Model, Scene, grown};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Ruling};

#[derive(Default)]
pub(crate) struct ShareProcessing {
    /// Gives each group, partition and key an index into `latest`.
    keys: Places,
    /// The highest offset of each key that has been processed, and the index of its send.
    latest: Vec<(Offset, usize)>,
    /// The records that each group processed out of order.
    pub late: SortedMap<GroupId, RecordsByCause>,
}

impl Rule for ShareProcessing {
    const EVIDENCE: Tier = Tier::Clients;

    fn share_step(&mut self, scene: &mut Scene<'_>, model: &Model, event: &ShareEvent) {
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
            return self.check_order(scene, model, share, &ended.processing);
        }
        let (flaw, ruling) = if record.successes < record.polls {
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
                Ruling::Violation,
            )
        };
        let name = scene.name();
        share.report(scene, model, offset, flaw, ruling, || {
            format!("{name} processed offset {offset} again")
        });
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        for share in model.shares.partitions().filter(|_| end.cut_off.is_none()) {
            let ledger = &share.log(model).ledger;
            for offset in offsets(Offset::ZERO, ledger.end().plus(-1)) {
                if let Some(record) = share.record(offset).filter(|record| record.attempts == 0)
                    && let Some((at, Ending::Accepted)) = record.ending
                    && ledger.at(offset).is_some_and(|committed| !committed.is_probe)
                    && let Some(client) = record.accepted_by()
                    && let Some(workers) = model.groups.workers.of(client)
                {
                    let ruling = if workers.commit == CommitMode::Before {
                        Clause::CommitBeforeProcessing.into()
                    } else {
                        Ruling::Violation
                    };
                    let name = scene.nodes.named(client);
                    let flaw = (Check::SkippedProcessing, "a record was accepted, but never processed");
                    share.report(&mut scene.earlier(at), model, offset, flaw, ruling, || {
                        format!("{name} accepted offset {offset}, and no member ever processed it")
                    });
                }
            }
        }
    }
}

impl ShareProcessing {
    fn check_order(&mut self, scene: &mut Scene<'_>, model: &Model, share: &SharePartition, processing: &Processing) {
        let sends = &model.sends;
        let Some(send) = processing
            .uid
            .and_then(|uid| sends.place_of(uid))
            .filter(|send| sends.sends.at(*send).has_key)
        else {
            return;
        };
        let offset = processing.offset;
        let (latest, latest_send) = grown(
            &mut self.latest,
            self.keys.place(&(&share.group, share.index, sends.keys.get(send))),
        );
        // After a loss, later records take lower offsets.
        if offset >= *latest || send > *latest_send && share.is_reused(model, *latest) {
            *latest_send = send;
            *latest = offset;
            return;
        }
        let late = self.late.entry(share.group.clone()).or_default();
        late.insert(sends.sends.at(send).uid, Cause::ShareGroup);
        let name = scene.name();
        let flaw = (Check::RetryKeyOrder, "records of one key were processed out of order");
        share.report(scene, model, offset, flaw, Clause::SharedPartition.into(), || {
            format!("{name} processed offset {offset} after offset {latest}, which has the same key")
        });
    }
}
