//! lost-write: how an acknowledged record was lost.

use broker_core::protocol::Acks;
use sim_events::history::At;
use sim_events::words;

use super::{Site, with_reason};
use crate::model::ledger::Version;
use crate::model::nodes::Nodes;
use crate::model::sends::{Ack, Send};
use crate::model::witness::{Line, Note, Noted, shown};
use crate::model::{LeaderAppend, Model, Scene, blame};
use crate::verdict::{Check, Clause, Count, Description, Ruling};

/// The ruling on an acknowledged send that was never committed where its ack says.
pub(super) fn ruling_of_uncommitted(model: &Model, send: Send, ack: Ack) -> Ruling {
    let of_partition = || blame::uncommitted_loss(&model.partitions[ack.partition], send.uid, ack);
    model.ruling_of_false_duplicate(send).unwrap_or_else(of_partition)
}

/// The ruling on an acknowledged send that is not in the committed log.
pub(crate) fn ruling_of_lost(model: &Model, send: Send, ack: Ack) -> Ruling {
    match model.sends.lost.get(&send.uid) {
        Some(_) if ack.acks == Acks::None => Clause::AcksZero.into(),
        Some(&(log, version, offset)) => model.partitions[log].ledger.versions[version].ruling(offset).clone(),
        None => ruling_of_uncommitted(model, send, ack),
    }
}

/// Reports an acknowledged send that is not in the committed log.
pub(super) fn report(scene: &mut Scene<'_>, model: &Model, send: Send, ack: Ack, is_drained: bool) {
    let lost = model.sends.lost.get(&send.uid);
    let partition = &model.partitions[lost.map_or(ack.partition, |lost| lost.0)];
    let lost = lost.map(|&(_, version, offset)| (&partition.ledger.versions[version], offset));
    let reuse = model.reused_sequence(scene.nodes, send, ack).filter(|_| lost.is_none());
    let (ruling, shape) = match lost {
        Some(_) => (
            ruling_of_lost(model, send, ack),
            "an acked write was committed and is gone after a leader change",
        ),
        None if reuse.is_some() => (
            ruling_of_uncommitted(model, send, ack),
            "a client reused a sequence number",
        ),
        None if ack.acks == Acks::Leader && !is_drained => (
            Ruling::Unknown("the cluster had not settled: the record may still be committed".to_owned()),
            "an acked write was not committed when the trial ended",
        ),
        None => (
            ruling_of_uncommitted(model, send, ack),
            "an acked write was never committed",
        ),
    };
    // A probe is none of the user's records, so its loss matters only if Kafka does not allow it.
    if send.is_probe && matches!(ruling, Ruling::Allowed(..)) {
        return;
    }
    let (nodes, version) = (scene.nodes, lost.map(|(version, _)| version));
    let offset = lost.map(|(_, offset)| offset).or(ack.offset);
    let site = offset.map(|offset| Site::new(model, partition, offset, Some(send.uid)));
    let loss = || site.map(|site| Loss::of(site, send, ack, version));
    let lost_at = version.map(|version| version.at).or_else(|| loss()?.at());
    // The guarantee is broken when both the loss and the ack have happened.
    let at = lost_at.unwrap_or_default().max(ack.at);
    let mut scene = scene.earlier(at);
    scene.node = model.sends.nodes[send.program as usize];
    scene.report_described(Check::LostWrite, &ruling, shape, Count::ONE, |ruling, _| {
        let causes = loss().map(|loss| loss.causes(send, nodes)).unwrap_or_default();
        let (sender, acks) = (model.sends.sender(send, nodes), words::acks(ack.acks));
        let acked = format!("{sender} received the ack for uid {} (acks={acks})", send.uid.0);
        let mut lines = vec![model.sends.line(send, nodes), Line::new(ack.at, acked)];
        lines.extend(reuse.clone());
        lines.extend(causes.into_iter().filter(|line| line.at <= at));
        let faults = nodes.disturbances.faults(send.invoked.time, at.time);
        let fault = faults
            .filter(|(began, ..)| *began <= at)
            .max_by_key(|(began, ..)| *began);
        lines.extend(fault.map(|(at, name, _)| Line::new(at, format!("a fault began: {name}"))));
        let place = ack
            .offset
            .map_or_else(|| "for".to_owned(), |offset| format!("at offset {offset} of"));
        let (record, label) = (model.sends.record(send), &partition.label);
        let mut text =
            format!("{record} was acknowledged with acks={acks} {place} {label} and is not in the committed log");
        text.extend(reuse.map(|reuse| format!(": {}", reuse.text)));
        Description {
            shape,
            evidence: with_reason(text, ruling),
            at,
            witness: shown(lines),
        }
    });
}

/// What happened to the logs that had a lost record.
struct Loss<'a> {
    site: Site<'a>,
    append: Option<LeaderAppend>,
    /// From the append on. What happened at this offset before that happened to another record.
    notes: Vec<&'a Note>,
    /// The leader that started without it.
    successor: Option<&'a Note>,
}

impl<'a> Loss<'a> {
    fn of(site: Site<'a>, send: Send, ack: Ack, version: Option<&'a Version>) -> Loss<'a> {
        let (partition, offset) = (site.partition, site.offset);
        let until = (ack.acks != Acks::None).then_some(ack.at);
        let append = partition.append_of_record(send.uid, offset, until);
        let since = append.map_or(send.invoked, |append| append.at);
        let notes: Vec<&Note> = match version {
            Some(version) => version.notes.iter().filter(|note| note.at >= since).collect(),
            None => partition.notes.since(since).collect(),
        };
        let successor = notes.iter().copied().find(|note| match (&note.what, version) {
            (Noted::BecameLeader { .. }, Some(version)) => note.at == version.at,
            (&Noted::BecameLeader { epoch, end, .. }, None) => {
                append.is_some_and(|append| epoch > append.epoch) && end <= offset
            }
            _ => false,
        });
        Loss {
            site,
            append,
            notes,
            successor,
        }
    }

    /// What removed the record from each log.
    fn removals(&self) -> impl Iterator<Item = &'a Note> {
        let notes = self.notes.iter().copied();
        // A follower of the record's own leader truncates only other records from that offset.
        let is_of_others = |note: &Note| matches!((&note.what, self.append), (Noted::Truncated { epoch, .. }, Some(append)) if *epoch <= append.epoch);
        notes.filter(move |note| note.what.takes(self.site.offset) && !is_of_others(note))
    }

    fn at(&self) -> Option<At> {
        Some(self.successor.or_else(|| self.removals().next())?.at)
    }

    /// The most informative first: the append, the successor, the removals, and the commit or the end of its leader.
    fn causes(&self, send: Send, nodes: &Nodes) -> Vec<Line> {
        let (site, partition, offset) = (self.site, self.site.partition, self.site.offset);
        let successor = self.successor.and_then(|note| {
            let Noted::BecameLeader { epoch, end, .. } = note.what else {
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
        let lines = site.append(nodes).into_iter().chain(successor);
        let lines = lines.chain(self.removals().map(line));
        lines.chain(site.commit(nodes).or_else(crash)).collect()
    }
}
