//! lost-write: how an acknowledged record was lost.

use broker_core::protocol::Acks;
use sim_events::describe;
use sim_events::history::At;

use super::{RecordLocation, with_reason};
use crate::model::committed_log::LostVersion;
use crate::model::nodes::Nodes;
use crate::model::sends::{Ack, Send};
use crate::model::witness::{Line, Note, NoteKind, format_witness};
use crate::model::{Context, LeaderAppend, Model, blame};
use crate::verdict::{Check, Classification, Clause, Count, Description};

/// Classifies an acknowledged send that was never committed at its acknowledged offset.
pub(super) fn classify_uncommitted(model: &Model, send: Send, ack: Ack) -> Classification {
    let of_partition = || blame::uncommitted_loss(&model.partitions[ack.partition], send.uid, ack);
    model.classify_false_duplicate(send).unwrap_or_else(of_partition)
}

/// Classifies an acknowledged send that is not in the committed log.
pub(crate) fn classify_lost(model: &Model, send: Send, ack: Ack) -> Classification {
    match model.sends.lost.get(&send.uid) {
        Some(_) if ack.acks == Acks::None => Clause::AcksZero.into(),
        Some(&(log, version, offset)) => model.partitions[log].committed_log.lost_versions[version]
            .class(offset)
            .clone(),
        None => classify_uncommitted(model, send, ack),
    }
}

/// Reports an acknowledged send that is not in the committed log.
pub(super) fn report(ctx: &mut Context<'_>, model: &Model, send: Send, ack: Ack, is_drained: bool) {
    let lost = model.sends.lost.get(&send.uid);
    let partition = &model.partitions[lost.map_or(ack.partition, |lost| lost.0)];
    let lost = lost.map(|&(_, version, offset)| (&partition.committed_log.lost_versions[version], offset));
    let reuse = model.reused_sequence(ctx.nodes, send, ack).filter(|_| lost.is_none());
    let (class, category) = match lost {
        Some(_) => (
            classify_lost(model, send, ack),
            "an acked write was committed and is gone after a leader change",
        ),
        None if reuse.is_some() => (
            classify_uncommitted(model, send, ack),
            "a client reused a sequence number",
        ),
        None if ack.acks == Acks::Leader && !is_drained => (
            Classification::Unknown("the cluster had not settled: the record may still be committed".to_owned()),
            "an acked write was not committed when the trial ended",
        ),
        None => (
            classify_uncommitted(model, send, ack),
            "an acked write was never committed",
        ),
    };
    // A probe is not one of the user's records, so its loss matters only if Kafka does not allow it.
    if send.is_probe && matches!(class, Classification::Allowed(..)) {
        return;
    }
    let (nodes, version) = (ctx.nodes, lost.map(|(version, _)| version));
    let offset = lost.map(|(_, offset)| offset).or(ack.offset);
    let location = offset.map(|offset| RecordLocation::new(model, partition, offset, Some(send.uid)));
    let loss = || location.map(|location| Loss::of(location, send, ack, version));
    let lost_at = version.map(|version| version.at).or_else(|| loss()?.at());
    // The guarantee is broken when both the loss and the ack have happened.
    let at = lost_at.unwrap_or_default().max(ack.at);
    let mut ctx = ctx.earlier(at);
    ctx.node = model.sends.nodes[send.program as usize];
    ctx.report_described(Check::LostWrite, &class, category, Count::ONE, |class, _| {
        let causes = loss().map(|loss| loss.causes(send, nodes)).unwrap_or_default();
        let (sender, acks) = (model.sends.sender(send, nodes), describe::acks(ack.acks));
        let acked = format!("{sender} received the ack for uid {} (acks={acks})", send.uid.0);
        let mut lines = vec![model.sends.line(send, nodes), Line::new(ack.at, acked)];
        lines.extend(reuse.clone());
        lines.extend(causes.into_iter().filter(|line| line.at <= at));
        let faults = nodes.disturbances.faults(send.invoked.time, at.time);
        let fault = faults
            .filter(|(began, ..)| *began <= at)
            .max_by_key(|(began, ..)| *began);
        lines.extend(fault.map(|(at, name, _)| Line::new(at, format!("a fault began: {name}"))));
        let position = ack
            .offset
            .map_or_else(|| "for".to_owned(), |offset| format!("at offset {offset} of"));
        let (record, label) = (model.sends.record(send), &partition.label);
        let mut text =
            format!("{record} was acknowledged with acks={acks} {position} {label} and is not in the committed log");
        text.extend(reuse.map(|reuse| format!(": {}", reuse.text)));
        Description {
            category,
            evidence: with_reason(text, class),
            at,
            witness: format_witness(lines),
        }
    });
}

/// What happened to the logs that had a lost record.
struct Loss<'a> {
    location: RecordLocation<'a>,
    append: Option<LeaderAppend>,
    /// The partition's logged events (notes) since the append. Earlier ones about this offset concern another record.
    notes: Vec<&'a Note>,
    /// The note of the first leader that took over without the record.
    successor: Option<&'a Note>,
}

impl<'a> Loss<'a> {
    fn of(location: RecordLocation<'a>, send: Send, ack: Ack, version: Option<&'a LostVersion>) -> Loss<'a> {
        let (partition, offset) = (location.partition, location.offset);
        let until = (ack.acks != Acks::None).then_some(ack.at);
        let append = partition.append_of_record(send.uid, offset, until);
        let since = append.map_or(send.invoked, |append| append.at);
        let notes: Vec<&Note> = match version {
            Some(version) => version.notes.iter().filter(|note| note.at >= since).collect(),
            None => partition.notes.since(since).collect(),
        };
        let successor = notes.iter().copied().find(|note| match (&note.what, version) {
            (NoteKind::BecameLeader { .. }, Some(version)) => note.at == version.at,
            (&NoteKind::BecameLeader { epoch, end, .. }, None) => {
                append.is_some_and(|append| epoch > append.epoch) && end <= offset
            }
            _ => false,
        });
        Loss {
            location,
            append,
            notes,
            successor,
        }
    }

    /// The events that removed the record from each log.
    fn removals(&self) -> impl Iterator<Item = &'a Note> {
        let notes = self.notes.iter().copied();
        // Ignore a follower that truncated to match this record's leader: it removed a different record at that offset.
        let is_of_others = |note: &Note| matches!((&note.what, self.append), (NoteKind::Truncated { epoch, .. }, Some(append)) if *epoch <= append.epoch);
        notes.filter(move |note| note.what.removes(self.location.offset) && !is_of_others(note))
    }

    fn at(&self) -> Option<At> {
        Some(self.successor.or_else(|| self.removals().next())?.at)
    }

    /// Witness lines, most informative first: the append, the next leader, the removals, and then the commit or the
    /// leader's crash.
    fn causes(&self, send: Send, nodes: &Nodes) -> Vec<Line> {
        let (location, partition, offset) = (self.location, self.location.partition, self.location.offset);
        let successor = self.successor.and_then(|note| {
            let NoteKind::BecameLeader { epoch, end, .. } = note.what else {
                return None;
            };
            let why = match end <= offset {
                true => format!("its log ends at {end}"),
                false => format!("it has another record at offset {offset}"),
            };
            let (leader, label, uid) = (nodes.named(note.node), &partition.label, send.uid.0);
            let text = format!("{leader} became the leader of {label} in epoch {epoch} without uid {uid}: {why}");
            Some(Line { at: note.at, text })
        });
        let line = |note: &Note| partition.notes.line(note, nodes);
        let leader = self.append.map(|append| partition.replicas[append.slot as usize].node);
        let crash = || {
            let mut notes = self.notes.iter().copied();
            notes
                .find(|note| Some(note.node) == leader && note.what.is_crash())
                .map(line)
        };
        let lines = location.append(nodes).into_iter().chain(successor);
        let lines = lines.chain(self.removals().map(line));
        lines.chain(location.commit(nodes).or_else(crash)).collect()
    }
}
