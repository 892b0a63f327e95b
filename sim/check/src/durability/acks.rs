//! The result that a producer gets for a send is true, and all observers see the same record at an offset.

use broker_core::digest::digest_of;
use broker_core::protocol::{Acks, ErrorCode};
use sim_events::history::{At, PolledRecord, Uid};

use super::{RecordLocation, loss};
use crate::Finish;
use crate::model::names::{error_text, record_name};
use crate::model::reads::Poll;
use crate::model::records::Committed;
use crate::model::sends::{Ack, Outcome, Send};
use crate::model::witness::Evidence;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Count};

/// Checks for lost-write, false-ack-offset, failed-write-visible and R13.
#[derive(Default)]
pub(crate) struct SendOutcomes;

impl Rule for SendOutcomes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn sends_located(&mut self, ctx: &mut Context<'_>, model: &Model, is_drained: bool) {
        for send in model.sends.sends.values() {
            if let Some(ack) = model.sends.ack(send) {
                // Nearly every record is where its ack says.
                if ack
                    .offset
                    .is_none_or(|offset| send.location() != Some((ack.partition, offset)))
                {
                    check_ack(ctx, model, send, ack, is_drained);
                }
            } else if let Outcome::Failed(error) = send.outcome
                && let Some((partition, offset)) =
                    send.location()
                        .or(model.sends.lost.get(&send.uid).map(|lost| (lost.0, lost.2)))
            {
                let location = RecordLocation::new(model, &model.partitions[partition], offset, Some(send.uid));
                let category = "a failed write is committed";
                location.violation(ctx, send.invoked, Check::FailedWriteVisible, category, || {
                    let record = model.sends.record(send);
                    if error == ErrorCode::InvalidTxnState && model.transaction_of(send.uid).is_none() {
                        return format!(
                            "{record} was written although its send was refused because no transaction was open: \
                                 like Java's, the producer keeps such a record and sends it with a later one"
                        );
                    }
                    format!(
                        "{record} was committed although its send failed with {}",
                        error_text(error)
                    )
                });
            }
        }
    }
}

fn check_ack(ctx: &mut Context<'_>, model: &Model, send: Send, ack: Ack, is_drained: bool) {
    let (partition, uid) = (&model.partitions[ack.partition], Some(send.uid));
    let at_offset = ack.offset.and_then(|offset| partition.committed_log.at(offset));
    if at_offset.is_some_and(|at_offset| at_offset.uid == uid) {
        return;
    }
    if send.location().is_none() {
        loss::report(ctx, model, send, ack, is_drained);
    }
    let Some(offset) = ack.offset else {
        return check_commit_before_ack(ctx, model, send, ack);
    };
    let was_there = partition
        .committed_log
        .lost_versions
        .iter()
        .any(|lost| lost.at(offset).is_some_and(|of| of.uid == uid));
    let other = at_offset.filter(|other| other.visible);
    // If nothing is committed at the offset yet, the record may still be committed there.
    if was_there || other.is_none() && (send.location().is_none() || !is_drained) {
        return;
    }
    let location = RecordLocation::new(model, partition, offset, uid);
    let class = loss::classify_uncommitted(model, send, ack);
    let (nodes, category) = (ctx.nodes, "an ack named an offset that holds another record");
    let other_location = other.map(|other| RecordLocation {
        uid: other.uid,
        ..location
    });
    let at = other_location.map_or(ack.at, |other| other.committed_or(ack.at));
    location.report(ctx, at, (Check::FalseAckOffset, class.clone(), category), || {
        let at_offset = other.map_or_else(|| "nothing".to_owned(), |other| record_name(other.uid));
        Evidence::from(format!(
            "{} was acknowledged at this offset, but {at_offset} is committed there",
            record_name(uid)
        ))
        .and(other_location.into_iter().flat_map(|other| other.history(nodes)))
    });
    if let Some(other) = other.filter(|other| was_observed(location, *other)) {
        report_inconsistent(ctx, location, other.uid, ack.at, class);
    }
}

/// Checks that an `acks=all` send that succeeded without an offset was committed before its acknowledgement.
fn check_commit_before_ack(ctx: &mut Context<'_>, model: &Model, send: Send, ack: Ack) {
    let is_unique = model
        .sends
        .guarantee(send)
        .is_some_and(|guarantee| !guarantee.may_duplicate);
    let Some((index, offset)) = send
        .location()
        .filter(|_| is_unique && ack.acks == Acks::All && !model.sends.lost.contains_key(&send.uid))
    else {
        return;
    };
    let partition = &model.partitions[index];
    let committed = partition
        .committed_log
        .commits
        .at(partition.committed_log.count_below(offset))
        .at;
    if committed.step > ack.at.step {
        let category = "a producer reported a record as stored before it was committed";
        let location = RecordLocation::new(model, partition, offset, Some(send.uid));
        location.violation(ctx, ack.at, Check::R13, category, || {
            format!(
                "{} was acknowledged at {} but committed only at {}",
                model.sends.record(send),
                ack.at.time,
                committed.time
            )
        });
    }
}

/// Compares the records that consumers received with those that are or were committed, for inconsistent-offset and
/// failed-write-visible.
#[derive(Default)]
pub(crate) struct ObservedOffsets {
    /// The records that were delivered at offsets where they were never committed, as (time, partition index, record).
    uncommitted: Vec<(At, usize, PolledRecord)>,
}

impl Rule for ObservedOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn polled(&mut self, ctx: &mut Context<'_>, _: &Model, _: &[PolledRecord], poll: &Poll) {
        self.uncommitted
            .extend(poll.uncommitted.iter().map(|record| (ctx.at, poll.partition, *record)));
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for &(at, index, PolledRecord { offset, uid, .. }) in &self.uncommitted {
            let location = RecordLocation::new(model, &model.partitions[index], offset, uid);
            if let Some(Outcome::Failed(error)) = uid.and_then(|uid| Some(model.sends.find(uid)?.outcome)) {
                location.violation(ctx, at, Check::FailedWriteVisible, "a failed write was read", || {
                    format!(
                        "{} was delivered although its send failed with {}",
                        record_name(uid),
                        error_text(error)
                    )
                });
            }
            if let Some(other) = location
                .partition
                .committed_log
                .at(offset)
                .filter(|other| other.uid != uid && was_observed(location, *other))
            {
                report_inconsistent(ctx, location, other.uid, at, Classification::Violation);
            }
        }
        for partition in model.partitions.iter() {
            let committed_log = &partition.committed_log;
            for (number, lost) in committed_log.lost_versions.iter().enumerate() {
                for (offset, before) in lost.records.kept() {
                    let location = RecordLocation::new(model, partition, offset, before.uid);
                    let after = committed_log.lost_versions[number + 1..]
                        .iter()
                        .find_map(|later| later.at(offset));
                    if let Some(after) = after
                        .or(committed_log.at(offset))
                        .filter(|after| after.uid != before.uid)
                        && was_observed(location, before)
                        && was_observed(location, after)
                    {
                        report_inconsistent(ctx, location, after.uid, lost.at, lost.class(offset).clone());
                    }
                }
            }
        }
    }
}

/// Whether a consumer received this record at the given offset, or its producer got that offset in an acknowledgement.
fn was_observed(location: RecordLocation<'_>, record: Committed) -> bool {
    let (sends, partitions) = (&location.model.sends, &location.model.partitions);
    let ack = record.uid.and_then(|uid| sends.ack(sends.find(uid)?));
    record.observed
        || ack.is_some_and(|ack| {
            ack.offset == Some(location.offset) && partitions[ack.partition].id == location.partition.id
        })
}

fn report_inconsistent(
    ctx: &mut Context<'_>,
    location: RecordLocation<'_>,
    other: Option<Uid>,
    at: At,
    class: Classification,
) {
    let (nodes, count) = (
        ctx.nodes,
        Count::id(digest_of(&(location.partition.id, location.offset))),
    );
    location.report_counting(
        ctx,
        RecordLocation { uid: other, ..location }.committed_or(at),
        (Check::InconsistentOffset, class, "two records at one offset"),
        count,
        || {
            let text = format!(
                "both {} and {} were observed at this offset",
                record_name(location.uid),
                record_name(other)
            );
            Evidence::from(text).and(RecordLocation { uid: other, ..location }.history(nodes))
        },
    );
}
