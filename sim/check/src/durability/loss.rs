//! lost-write: how an acknowledged record was lost.

use broker_core::protocol::Acks;

use super::{Site, send_line, with_reason};
use crate::history::At;
use crate::model::blame;
use crate::model::ledger::Version;
use crate::model::nodes::Nodes;
use crate::model::sends::{Ack, Send};
use crate::model::witness::{Line, Note, Noted, shown};
use crate::model::{Model, Scene};
use crate::verdict::{Check, Clause, Count, Finding, Ruling};
use crate::words;

/// Reports an acknowledged send that is not in the committed log.
pub(super) fn report(scene: &mut Scene<'_>, model: &Model, send: &Send, ack: Ack, is_drained: bool) {
    let lost = send.lost.as_deref();
    let partition = &model.partitions[lost.map_or(ack.partition, |lost| lost.0)];
    let lost = lost.map(|&(_, version, offset)| (&partition.ledger.versions[version], offset));
    let (ruling, shape) = match lost {
        Some((version, offset)) => (
            if ack.acks == Acks::None {
                Clause::AcksZero.into()
            } else {
                version.ruling(offset).clone()
            },
            "an acked write was committed and is gone after a leader change",
        ),
        None if ack.acks == Acks::Leader && !is_drained => (
            Ruling::Unknown("the cluster had not settled: the record may still be committed".to_owned()),
            "an acked write was not committed when the trial ended",
        ),
        None => (
            blame::uncommitted_loss(partition, ack.acks, ack.offset, ack.at),
            "an acked write was never committed",
        ),
    };
    let (nodes, version) = (scene.nodes, lost.map(|(version, _)| version));
    let offset = lost.map(|(_, offset)| offset).or(ack.offset);
    let site = offset.map(|offset| Site {
        model,
        partition,
        offset,
        uid: Some(send.uid),
    });
    let earliest = version.map_or(ack.at, |version| version.at.max(ack.at));
    scene
        .findings
        .report(Check::LostWrite, ruling, earliest, Count::ONE, |check, ruling| {
            let (lost_at, causes) = site.map(|site| causes(site, send, version, nodes)).unwrap_or_default();
            // The guarantee is broken when both the loss and the ack have happened.
            let at = lost_at.max(earliest);
            let (sender, acks) = (model.sends.sender(send, nodes), words::acks(ack.acks));
            let acked = Line {
                at: ack.at,
                text: format!("{sender} received the ack for uid {} (acks={acks})", send.uid.0),
            };
            let mut lines = vec![send_line(model, send, nodes), acked];
            lines.extend(causes.into_iter().filter(|line| line.at <= at));
            let faults = nodes.disturbances.faults(send.invoked.time, at.time);
            let fault = faults
                .filter(|(began, ..)| *began <= at)
                .max_by_key(|(began, ..)| *began);
            lines.extend(fault.map(|(at, name, _)| Line {
                at,
                text: format!("a fault began: {name}"),
            }));
            let place = ack
                .offset
                .map_or_else(|| "for".to_owned(), |offset| format!("at offset {offset} of"));
            let (record, label) = (model.sends.record(send), &partition.label);
            let text =
                format!("{record} was acknowledged with acks={acks} {place} {label} and is not in the committed log");
            Finding {
                check,
                evidence: with_reason(text, &ruling),
                ruling,
                shape: shape.to_owned(),
                at,
                witness: shown(lines),
            }
        });
}

/// When a record was lost and what led to that, the most informative first: its append, the leader that started without
/// it, what removed it from each log, and its commit or the end of its leader.
fn causes(site: Site<'_>, send: &Send, version: Option<&Version>, nodes: &Nodes) -> (At, Vec<Line>) {
    let (partition, offset) = (site.partition, site.offset);
    let append = partition.append_of_record(send.uid, offset);
    // What happened at this offset before the append happened to another record.
    let since = append.map_or(send.invoked, |append| append.at);
    let notes: Vec<&Note> = match version {
        Some(version) => version.notes.iter().filter(|note| note.at >= since).collect(),
        None => partition.notes.since(since).collect(),
    };
    let successor = notes.iter().find_map(|note| match note.what {
        Noted::BecameLeader { epoch, end, .. } => {
            let is_without_it = match version {
                Some(version) => note.at == version.at,
                None => append.is_some_and(|append| epoch > append.epoch) && end <= offset,
            };
            let why = match end <= offset {
                true => format!("its log ends at {end}"),
                false => format!("it has another record at offset {offset}"),
            };
            let (leader, label, uid) = (nodes.named(note.node), &partition.label, send.uid.0);
            let text = format!("{leader} became the leader of {label} in epoch {epoch} without uid {uid}: {why}");
            is_without_it.then_some(Line { at: note.at, text })
        }
        _ => None,
    });
    let line = |note: &&Note| partition.notes.line(note, nodes);
    let removals: Vec<Line> = notes.iter().filter(|note| note.what.takes(offset)).map(line).collect();
    let at = version
        .map(|version| version.at)
        .or(successor.as_ref().or(removals.first()).map(|line| line.at));
    let leader = append.map(|append| partition.replicas[append.slot as usize].node);
    let crash = || {
        notes
            .iter()
            .find(|note| Some(note.node) == leader && note.what.is_crash())
            .map(line)
    };
    let lines = site.append(nodes).into_iter().chain(successor).chain(removals);
    (
        at.unwrap_or_default(),
        lines.chain(site.commit(nodes).or_else(crash)).collect(),
    )
}
