//! A finding's focus: the record, partition and nodes that its text names, and the events that show it.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::html::text::{nodes_in, number_after, position, witness_line};
use reports::html::timeline::{Figure, FigureKind, Kind, Timeline, WitnessLine};
use reports::record::{FindingLine, RunRecord};
use sim_check::{Sequence, Step, StepKind};
use sim_events::describe::Names;
use sim_events::history::{At, Environment, SimTime, Uid, What};

use super::item::{Body, Item};
use super::names::Directory;

/// The number of findings that get their messages, logs and surrounding routine events.
const EXPLAINED: usize = 3;
/// The maximum number of journey steps in a generated witness, which is used if the check wrote none.
const MAX_JOURNEY_STEPS: usize = 12;
/// The maximum number of nodes' last events in a generated witness.
const MAX_LAST_EVENTS: usize = 6;
/// The maximum number of faults in a generated witness.
const MAX_FAULTS: usize = 3;

pub(super) struct Focus {
    pub at: At,
    pub partition: Option<TopicPartition>,
    pub offset: Option<Offset>,
    uid: Option<Uid>,
    /// The nodes named in the evidence, or else in the witness.
    pub nodes: Vec<NodeId>,
    /// Each line of the witness, with the index of its item.
    pub witness: Vec<(WitnessLine, Option<usize>)>,
}

/// The recorded data in which a focus is looked up.
#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    /// Sorted by time.
    pub items: &'a [Item],
    pub names: &'a Directory,
    /// The timeline under construction, with its nodes and partitions already set.
    pub timeline: &'a Timeline,
    /// When the cluster had started.
    pub started: At,
}

pub(super) fn time_of(finding: &FindingLine) -> At {
    At {
        step: finding.step,
        time: SimTime(finding.time_ns),
    }
}

/// The indices of the findings to explain: the one that decides the verdict, and the first few others with the same
/// ruling.
pub(super) fn explained(record: &RunRecord) -> Vec<usize> {
    let findings = &record.findings;
    let deciding = record.deciding_check();
    let mut indices: Vec<usize> = (0..findings.len()).collect();
    indices.sort_by_key(|index| Some(&*findings[*index].check) != deciding);
    let classification = indices.first().map(|first| &findings[*first].ruling);
    indices.retain(|index| Some(&findings[*index].ruling) == classification);
    indices.truncate(EXPLAINED);
    indices
}

impl Focus {
    pub fn of(finding: &FindingLine, sequences: &[Sequence], observed: Observed<'_>) -> Focus {
        let at = time_of(finding);
        let is_of_finding = |sequence: &&Sequence| sequence.at == at && sequence.check.id() == finding.check;
        let sequence = sequences.iter().find(is_of_finding);
        // Skip the first sentence, which may quote a program or name other records.
        let rest = sequence.and_then(|sequence| finding.evidence.strip_prefix(sequence.lead.as_deref()?));
        let evidence = rest.unwrap_or(&finding.evidence);
        let before = observed.until(at);
        let mut nodes = observed.nodes_in(evidence);
        if nodes.is_empty() {
            nodes = observed.nodes_in(&finding.witness.join("\n"));
        }
        let uid = number_after(evidence, &["uid", "uids", "record"]).map(Uid);
        let uid = uid.or_else(|| {
            (finding.check == "panic")
                .then(|| last_record(before, &nodes))
                .flatten()
        });
        let seen = uid.and_then(|uid| observed.items.iter().find_map(|item| item.position_of(uid)));
        let named = observed.partition_in(evidence, at);
        let offset = number_after(evidence, &["offset", "offsets"]).and_then(|offset| i64::try_from(offset).ok());
        let is_of_quorum = finding.check.starts_with('Q') || position(evidence, "controller").is_some();
        let (partition, offset) = match (named, seen) {
            (Some(named), _) if offset.is_some() => (Some(named), offset.map(Offset)),
            (_, Some((partition, offset))) => (Some(partition), Some(offset)),
            (None, None) if is_of_quorum => (Some(TopicPartition::CLUSTER_METADATA), None),
            (named, None) => (named, None),
        };
        let mut focus = Focus {
            at,
            partition,
            offset,
            uid,
            nodes,
            witness: Vec::new(),
        };
        focus.witness = match sequence {
            Some(sequence) => sequence.steps.iter().map(|step| observed.locate_step(step)).collect(),
            None => focus.witness(finding, observed),
        };
        focus
    }

    /// Whether the item is part of the journey of the finding's record.
    pub fn follows(&self, item: &Item) -> bool {
        let position = self.partition.zip(self.offset);
        self.uid.is_some_and(|uid| item.concerns(uid)) || position.is_some_and(|position| item.covers(position))
    }

    /// Whether the item is about the finding's partition, or is about none and [involves](Focus::involves) its nodes.
    pub fn is_related(&self, item: &Item) -> bool {
        match (self.partition, item.partition()) {
            (Some(partition), Some(_)) => item.is_about(partition),
            (None, Some(TopicPartition::CLUSTER_METADATA)) => false,
            _ => self.involves(item),
        }
    }

    /// Whether the item involves a node that the finding names. If the finding names several, a message must be between
    /// two of them.
    pub fn involves(&self, item: &Item) -> bool {
        let is_named = |node| self.nodes.contains(&node);
        match item.message() {
            Some(message) if self.nodes.len() > 1 => is_named(message.from()) && is_named(message.to()),
            Some(message) => is_named(message.from()) || is_named(message.to()),
            None => is_named(item.node),
        }
    }

    /// The steps that the finding and its witness name.
    pub fn steps(&self) -> impl Iterator<Item = u64> {
        let steps = self.witness.iter().filter_map(|(line, _)| line.step);
        steps.chain([self.at.step])
    }

    /// The check's witness. If that does not explain the finding, as with a panic or a user's check, generates one from
    /// the record's journey, or else from the last events of the named nodes.
    fn witness(&self, finding: &FindingLine, observed: Observed<'_>) -> Vec<(WitnessLine, Option<usize>)> {
        let lines = finding.witness.iter().map(|line| witness_line(line));
        let lines: Vec<_> = lines.map(|line| observed.locate(line)).collect();
        if lines.iter().any(|(line, _)| line.step.is_some()) {
            return lines;
        }
        let items = observed.until(self.at);
        let mut shown = self.journey(items);
        if shown.is_empty() {
            shown = self.last_events(observed);
        }
        if shown.is_empty() {
            return lines;
        }
        let faults = (0..items.len()).rev().filter(|index| items[*index].kind == Kind::Fault);
        shown.extend(faults.take(MAX_FAULTS));
        shown.into_iter().map(|index| observed.line(index)).collect()
    }

    /// The indices of clients' last actions on the finding's record, and of the lines that they logged meanwhile.
    fn journey(&self, items: &[Item]) -> BTreeSet<usize> {
        let Some(uid) = self.uid else { return BTreeSet::new() };
        // `last` has the step in which each client last handled the record, and `processing` the clients still
        // processing it.
        let (mut last, mut processing, mut shown) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        for (index, item) in items.iter().enumerate() {
            let is_step = item.concerns(uid);
            match &item.body {
                Body::Entry(What::ProcessBegun(_)) if is_step => _ = processing.insert(item.node),
                Body::Entry(What::ProcessEnded(_)) if is_step => _ = processing.remove(&item.node),
                Body::Entry(What::Environment(Environment::Started)) => _ = processing.remove(&item.node),
                _ => {}
            }
            last.extend(is_step.then_some((item.node, item.at.step)));
            let is_busy = || processing.contains(&item.node) || last.get(&item.node) == Some(&item.at.step);
            shown.extend((is_step || item.kind == Kind::Program && is_busy()).then_some(index));
        }
        shown.into_iter().rev().take(MAX_JOURNEY_STEPS).collect()
    }

    /// The last event of each type that involves the finding's nodes.
    fn last_events(&self, observed: Observed<'_>) -> BTreeSet<usize> {
        let mut seen = BTreeSet::new();
        let related = observed
            .recent(self.at)
            .filter(|(_, item)| self.is_related(item) && self.involves(item));
        let last = related.filter(|(_, item)| seen.insert(item.type_key()));
        last.take(MAX_LAST_EVENTS).map(|(index, _)| index).collect()
    }
}

/// The record that one of `nodes` began to process last, or else polled last.
fn last_record(items: &[Item], nodes: &[NodeId]) -> Option<Uid> {
    let mut items = items.iter().rev().filter(|item| nodes.contains(&item.node));
    items.find_map(|item| match &item.body {
        Body::Entry(What::ProcessBegun(processing)) => processing.uid,
        Body::Entry(What::Polled(records)) => records.first()?.uid,
        _ => None,
    })
}

impl<'a> Observed<'a> {
    /// The items up to and including those of `at`.
    pub fn until(self, at: At) -> &'a [Item] {
        &self.items[..self.items.partition_point(|item| item.at.step <= at.step)]
    }

    /// The items up to `at` with their indices, newest first, and back to when the cluster had started.
    pub fn recent(self, at: At) -> impl Iterator<Item = (usize, &'a Item)> {
        let items = self.until(at).iter().enumerate().rev();
        items.take_while(move |(_, item)| item.at >= self.started || at <= self.started)
    }

    /// The indices of the items of a step.
    pub fn of_step(self, step: u64) -> core::ops::Range<usize> {
        let end = |step: u64| self.items.partition_point(|item| item.at.step < step);
        end(step)..end(step.saturating_add(1))
    }

    fn nodes_in(self, text: &str) -> Vec<NodeId> {
        let indices = nodes_in(&self.timeline.nodes, text).into_iter();
        indices.map(|index| self.names.node_id(index)).collect()
    }

    /// The first partition that `text` names. If its topic was recreated, returns the incarnation that was last in use
    /// at `at`.
    fn partition_in(self, text: &str, at: At) -> Option<TopicPartition> {
        let named = self.timeline.partitions.iter().enumerate();
        let (_, index) = named
            .filter_map(|(index, name)| Some((position(text, name)?, index)))
            .min()?;
        let is_meant = |partition: &TopicPartition| self.names.partition_index(*partition) == Some(index);
        self.until(at)
            .iter()
            .rev()
            .find_map(|item| item.find_partition(&is_meant))
    }

    /// Finds the item of a step of a sequence.
    fn locate_step(self, step: &Step) -> (WitnessLine, Option<usize>) {
        let (to, label) = step.arrow.clone().unzip();
        let figure = Figure {
            kind: match step.kind {
                StepKind::Request => FigureKind::Request,
                StepKind::Response => FigureKind::Response,
                StepKind::Failure => FigureKind::Failure,
                StepKind::Output => FigureKind::Output,
                StepKind::Fault => FigureKind::Fault,
                StepKind::Note => FigureKind::Note,
            },
            node: step.node.and_then(|node| self.names.node_index(node)),
            to: to.and_then(|node| self.names.node_index(node)),
            label,
        };
        let time = seconds(step.at);
        let is_output = step.kind == StepKind::Output;
        let line = WitnessLine {
            time: Some(time),
            step: (!is_output).then_some(step.at.step),
            text: step.text.clone(),
            event: None,
            figure: Some(figure),
        };
        let first = self.items.partition_point(|item| seconds(item.at) < time);
        let end = self.items.partition_point(|item| seconds(item.at) <= time);
        // A witness gives the time at which a request was sent, but its item is at the time of its arrival.
        let is_sent = |item: &Item| {
            item.message()
                .is_some_and(|message| message.sent == step.at && Some(message.to()) == to)
        };
        if let Some(arrival) = to.and_then(|_| self.items[first..].iter().position(is_sent)) {
            return (line, Some(first + arrival));
        }
        let candidates = (first..end).filter(|index| {
            let item = &self.items[*index];
            (item.kind == Kind::Program) == is_output
                && (step.node.is_none() || [step.node, to].contains(&Some(item.node)))
        });
        self.locate_among(line, candidates)
    }

    fn locate(self, line: WitnessLine) -> (WitnessLine, Option<usize>) {
        let candidates = line.step.map_or(0..0, |step| self.of_step(step));
        self.locate_among(line, candidates)
    }

    /// Finds the item whose sentence shares the most words with the line.
    fn locate_among(
        self,
        mut line: WitnessLine,
        candidates: impl Iterator<Item = usize>,
    ) -> (WitnessLine, Option<usize>) {
        let shared = |index: &usize| {
            let item = &self.items[*index];
            let sentence = format!("{} {}", self.names.node(item.node), item.sentence(self.names));
            let words = line.text.split(' ');
            words
                .filter(|word| sentence.split(' ').any(|other| other == *word))
                .count()
        };
        let candidates = candidates.filter(|index| self.items[*index].kind != Kind::Finding);
        let index = candidates.max_by_key(shared);
        line.time = index.map(|index| seconds(self.items[index].at)).or(line.time);
        (line, index)
    }

    fn line(self, index: usize) -> (WitnessLine, Option<usize>) {
        let item = &self.items[index];
        let subject = self
            .names
            .node_index(item.node)
            .map(|_| self.names.node(item.node) + " ");
        let line = WitnessLine {
            time: Some(seconds(item.at)),
            step: Some(item.at.step),
            text: subject.unwrap_or_default() + &item.sentence(self.names),
            event: None,
            figure: None,
        };
        (line, Some(index))
    }
}

/// The time in seconds, truncated to microseconds as in traces.
pub(super) fn seconds(at: At) -> f64 {
    (at.time.0 / 1_000) as f64 / 1e6
}
