//! What a producer was told about a send is true, and an offset holds one record for everyone who observes it.

use broker_core::digest::digest_of;
use broker_core::protocol::{Acks, ErrorCode};
use sim_events::history::{At, PolledRecord, Uid};

use super::{Site, loss};
use crate::Finish;
use crate::model::names::{error_text, record_name};
use crate::model::reads::Poll;
use crate::model::records::Committed;
use crate::model::sends::{Ack, Outcome, Send};
use crate::model::witness::Evidence;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Count, Ruling};

/// lost-write, false-ack-offset, failed-write-visible and R13.
#[derive(Default)]
pub(crate) struct SendOutcomes;

impl Rule for SendOutcomes {
    const EVIDENCE: Tier = Tier::Brokers;

    fn sends_placed(&mut self, scene: &mut Scene<'_>, model: &Model, is_drained: bool) {
        for send in model.sends.sends.values() {
            if let Some(ack) = model.sends.ack(send) {
                // Nearly every record is where its ack says.
                if ack
                    .offset
                    .is_none_or(|offset| send.location() != Some((ack.partition, offset)))
                {
                    check_ack(scene, model, send, ack, is_drained);
                }
            } else if let Outcome::Failed(error) = send.outcome
                && let Some((partition, offset)) =
                    send.location()
                        .or(model.sends.lost.get(&send.uid).map(|lost| (lost.0, lost.2)))
            {
                let site = Site::new(model, &model.partitions[partition], offset, Some(send.uid));
                let shape = "a failed write is committed";
                site.violation(scene, send.invoked, Check::FailedWriteVisible, shape, || {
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

fn check_ack(scene: &mut Scene<'_>, model: &Model, send: Send, ack: Ack, is_drained: bool) {
    let (partition, uid) = (&model.partitions[ack.partition], Some(send.uid));
    let there = ack.offset.and_then(|offset| partition.ledger.at(offset));
    if there.is_some_and(|there| there.uid == uid) {
        return;
    }
    if send.location().is_none() {
        loss::report(scene, model, send, ack, is_drained);
    }
    let Some(offset) = ack.offset else {
        return check_commit_before_ack(scene, model, send, ack);
    };
    let was_there = partition
        .ledger
        .versions
        .iter()
        .any(|lost| lost.at(offset).is_some_and(|of| of.uid == uid));
    let other = there.filter(|other| other.visible);
    // Where nothing is committed yet, something still may be.
    if was_there || other.is_none() && (send.location().is_none() || !is_drained) {
        return;
    }
    let site = Site::new(model, partition, offset, uid);
    let ruling = loss::ruling_of_uncommitted(model, send, ack);
    let (nodes, shape) = (scene.nodes, "an ack named an offset that holds another record");
    let other_site = other.map(|other| Site { uid: other.uid, ..site });
    let at = other_site.map_or(ack.at, |other| other.committed_or(ack.at));
    site.report(scene, at, (Check::FalseAckOffset, ruling.clone(), shape), || {
        let there = other.map_or_else(|| "nothing".to_owned(), |other| record_name(other.uid));
        Evidence::from(format!(
            "{} was acknowledged at this offset, but {there} is committed there",
            record_name(uid)
        ))
        .and(other_site.into_iter().flat_map(|other| other.history(nodes)))
    });
    if let Some(other) = other.filter(|other| was_observed(site, *other)) {
        report_inconsistent(scene, site, other.uid, ack.at, ruling);
    }
}

/// An acks=all send that succeeds without an offset was committed by then.
fn check_commit_before_ack(scene: &mut Scene<'_>, model: &Model, send: Send, ack: Ack) {
    let is_unique = model.sends.promise(send).is_some_and(|promise| !promise.may_double);
    let Some((index, offset)) = send
        .location()
        .filter(|_| is_unique && ack.acks == Acks::All && !model.sends.lost.contains_key(&send.uid))
    else {
        return;
    };
    let partition = &model.partitions[index];
    let committed = partition.ledger.commits.at(partition.ledger.count_below(offset)).at;
    if committed.step > ack.at.step {
        let shape = "a producer reported a record as stored before it was committed";
        let site = Site::new(model, partition, offset, Some(send.uid));
        site.violation(scene, ack.at, Check::R13, shape, || {
            format!(
                "{} was acknowledged at {} but committed only at {}",
                model.sends.record(send),
                ack.at.time,
                committed.time
            )
        });
    }
}

/// inconsistent-offset between what consumers received and what is or was committed, and failed-write-visible for that.
#[derive(Default)]
pub(crate) struct ObservedOffsets {
    /// The records that were delivered at offsets where they were never committed: when, and from which partition.
    uncommitted: Vec<(At, usize, PolledRecord)>,
}

impl Rule for ObservedOffsets {
    const EVIDENCE: Tier = Tier::Brokers;

    fn polled(&mut self, scene: &mut Scene<'_>, _: &Model, _: &[PolledRecord], poll: &Poll) {
        self.uncommitted.extend(
            poll.uncommitted
                .iter()
                .map(|record| (scene.at, poll.partition, *record)),
        );
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for &(at, index, PolledRecord { offset, uid, .. }) in &self.uncommitted {
            let site = Site::new(model, &model.partitions[index], offset, uid);
            if let Some(Outcome::Failed(error)) = uid.and_then(|uid| Some(model.sends.find(uid)?.outcome)) {
                site.violation(scene, at, Check::FailedWriteVisible, "a failed write was read", || {
                    format!(
                        "{} was delivered although its send failed with {}",
                        record_name(uid),
                        error_text(error)
                    )
                });
            }
            if let Some(other) = site
                .partition
                .ledger
                .at(offset)
                .filter(|other| other.uid != uid && was_observed(site, *other))
            {
                report_inconsistent(scene, site, other.uid, at, Ruling::Violation);
            }
        }
        for partition in model.partitions.iter() {
            let ledger = &partition.ledger;
            for (number, lost) in ledger.versions.iter().enumerate() {
                for (offset, before) in lost.records.kept() {
                    let site = Site::new(model, partition, offset, before.uid);
                    let after = ledger.versions[number + 1..].iter().find_map(|later| later.at(offset));
                    if let Some(after) = after.or(ledger.at(offset)).filter(|after| after.uid != before.uid)
                        && was_observed(site, before)
                        && was_observed(site, after)
                    {
                        report_inconsistent(scene, site, after.uid, lost.at, lost.ruling(offset).clone());
                    }
                }
            }
        }
    }
}

/// Whether a consumer received this record at the site's offset, or its producer was told that offset.
fn was_observed(site: Site<'_>, record: Committed) -> bool {
    let (sends, partitions) = (&site.model.sends, &site.model.partitions);
    let ack = record.uid.and_then(|uid| sends.ack(sends.find(uid)?));
    record.observed
        || ack.is_some_and(|ack| ack.offset == Some(site.offset) && partitions[ack.partition].id == site.partition.id)
}

fn report_inconsistent(scene: &mut Scene<'_>, site: Site<'_>, other: Option<Uid>, at: At, ruling: Ruling) {
    let (nodes, count) = (scene.nodes, Count::id(digest_of(&(site.partition.id, site.offset))));
    site.report_counting(
        scene,
        Site { uid: other, ..site }.committed_or(at),
        (Check::InconsistentOffset, ruling, "two records at one offset"),
        count,
        || {
            let text = format!(
                "both {} and {} were observed at this offset",
                record_name(site.uid),
                record_name(other)
            );
            Evidence::from(text).and(Site { uid: other, ..site }.history(nodes))
        },
    );
}
