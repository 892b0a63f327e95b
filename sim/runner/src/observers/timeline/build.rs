//! Turns the recorded items into a [`Timeline`], once the findings are known.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::types::TopicPartition;
use reports::html::timeline::{FORMAT, FindingLocation, Kind, Timeline, WitnessLine};
use reports::record::RunRecord;
use sim_check::{LostRecord, Sequence};
use sim_events::history::{At, Environment, NOWHERE, Printed, SimTime, What};

use super::focus::{Focus, Observed, explained, seconds, time_of};
use super::item::{Body, Item};
use super::names::Directory;
use super::select::{self, Budget};
use super::{Recorder, causality, cluster, logs, missing};

/// The maximum number of events kept from a record's journey. A record can be refetched indefinitely.
const JOURNEY: usize = 100;
/// A message sent less than this long before the end of the trial may still have been in flight.
const IN_FLIGHT: Duration = Duration::from_secs(1);

impl Recorder {
    /// Builds the timeline of the trial that `record` describes.
    pub(crate) fn finish(mut self, record: &RunRecord, sequences: &[Sequence], lost: &[LostRecord]) -> Timeline {
        let end = At {
            step: record.events,
            time: SimTime((record.sim_seconds * 1e9) as u64),
        };
        self.complete(record, end);
        self.remove_spare_clients();
        let mut timeline = Timeline {
            format: FORMAT,
            nodes: self.names.nodes(),
            partitions: self.names.index_partitions(),
            kinds: Kind::ALL.to_vec(),
            transactions: core::mem::take(&mut self.transactions).finish(seconds(end)),
            ..Timeline::default()
        };
        cluster::add(&mut timeline, &self.items, &self.names, seconds(end));

        let observed = Observed {
            items: &self.items,
            names: &self.names,
            timeline: &timeline,
            started: self.started.unwrap_or_default(),
        };
        let all: Vec<Focus> = record
            .findings
            .iter()
            .map(|one| Focus::of(one, sequences, observed))
            .collect();
        let explained = explained(record);
        let focused: Vec<&Focus> = explained.iter().map(|index| &all[*index]).collect();
        let (mut witness, mut causes) = (BTreeSet::new(), BTreeSet::new());
        for focus in &focused {
            let journey = (0..self.items.len()).filter(|index| focus.follows(&self.items[*index]));
            witness.extend(journey.take(JOURNEY));
            witness.extend(focus.witness.iter().filter_map(|(_, index)| *index));
            causes.extend(causality::messages(focus, observed));
        }
        if let Some(deciding) = focused.first() {
            causes.extend(causality::last_exchanges(deciding, observed));
        }
        let mut pinned = &witness | &causes;
        pinned.extend(
            all.iter()
                .flat_map(|focus| &focus.witness)
                .filter_map(|(_, index)| *index),
        );
        let is_kept = self.select(record, &focused, &pinned);
        let is_complete = self.omitted.total() == 0;
        let (recorded, unrecorded): (Vec<usize>, Vec<usize>) = explained
            .iter()
            .partition(|index| is_complete || missing::is_recorded(observed, all[**index].at));
        let logs = recorded.iter().filter_map(|index| {
            let logs = logs::around(&all[*index], observed, &is_kept, self.has_uids, is_complete)?;
            Some((*index, logs))
        });
        let logs: Vec<_> = logs.collect();

        let events = add_events(&mut timeline, &self.items, &is_kept, &self.names, &causes);
        timeline.events.witness = witness.iter().map(|index| events[index]).collect();
        for (focus, finding) in all.iter().zip(&record.findings) {
            let location = self.location(focus, &finding.evidence, &events, &mut timeline);
            timeline.findings.push(location);
        }
        for (finding, logs) in logs {
            let known = timeline.logs.iter().position(|known| *known == logs);
            timeline.findings[finding].log = Some(known.unwrap_or(timeline.logs.len()));
            timeline.logs.extend(known.is_none().then_some(logs));
        }
        self.omitted.count(&self.items, &is_kept);
        timeline.omitted = self.omitted.total();
        let near = if focused.is_empty() {
            "the faults and the end"
        } else {
            "the findings"
        };
        timeline.omissions.extend(self.omitted.sentence(near));
        if !unrecorded.is_empty() {
            let sentence =
                "The routine events and the logs at a finding were not recorded. `trial replay` prints them.";
            timeline.omissions.push(sentence.to_owned());
        }
        self.picture.finish(&mut timeline, &self.names, lost, end.time);
        timeline
    }

    /// Adds the messages that never arrived, the findings and the logged lines, and sorts the items.
    fn complete(&mut self, record: &RunRecord, end: At) {
        sort(&mut self.items);
        let recorded = self.items.len();
        let lost = core::mem::take(&mut self.in_flight).into_values().flatten();
        let lost = lost.filter(|message| message.sent.time + IN_FLIGHT < end.time);
        self.items.extend(lost.map(|message| Item {
            at: message.sent,
            node: message.from(),
            kind: Kind::Error,
            body: Body::Message(message),
        }));
        self.items.extend(record.findings.iter().map(|finding| Item {
            at: time_of(finding),
            node: NOWHERE,
            kind: Kind::Finding,
            body: Body::Text(finding.evidence.clone()),
        }));
        merge(&mut self.items, recorded);
        if !self.logged.is_empty() {
            let logged: Vec<Item> = self.logged.iter().filter_map(|line| self.logged_item(line)).collect();
            let sorted = self.items.len();
            self.items.extend(logged);
            merge(&mut self.items, sorted);
        }
    }

    /// Removes unused client nodes. Trial reserves more of them for a user's program than most programs open, and each
    /// one would show a start and a kill whenever the program does.
    fn remove_spare_clients(&mut self) {
        let opened = self.items.iter().filter(|item| item.kind == Kind::Node);
        let opened = opened.filter(|item| !matches!(item.body, Body::Entry(What::Environment(_))));
        let senders = self.items.iter().filter_map(|item| Some(item.message()?.link.client));
        let mut used = BTreeSet::new();
        used.extend(opened.map(|item| item.node).chain(senders));
        let spare = self.names.remove_spare_clients(&used);
        self.items.retain(|item| !spare.contains(&item.node));
    }

    /// Converts a logged line to an item. The line has only a time in microseconds, so it gets the step of the last
    /// item up to then.
    fn logged_item(&self, line: &Printed) -> Option<Item> {
        let time = line.time;
        let earlier = self
            .items
            .partition_point(|item| item.at.time.0 / 1_000 <= time.0 / 1_000);
        let last = self.items[..earlier].last()?.at;
        Some(Item {
            at: At {
                time: time.max(last.time),
                ..last
            },
            node: self.names.node_named(&line.program)?,
            kind: Kind::Program,
            body: Body::Text(line.text.clone()),
        })
    }

    /// Selects the items to keep: the `pinned` ones, and the ones near the findings. The deciding finding has priority,
    /// and related items are preferred.
    fn select(&self, record: &RunRecord, focused: &[&Focus], pinned: &BTreeSet<usize>) -> Vec<bool> {
        let steps = |focused: &[&Focus]| {
            let steps: BTreeSet<u64> = focused.iter().flat_map(|focus| focus.steps()).collect();
            Vec::from_iter(steps)
        };
        let (first, all) = match focused.first() {
            Some(deciding) => (steps(&[deciding]), steps(focused)),
            None => (Vec::new(), select::disturbances(&self.items, record.events)),
        };
        let budget = match record.verdict.is_as_expected() {
            true => Budget::AS_EXPECTED,
            false => Budget::FAILED,
        };
        let mut is_pinned = vec![false; self.items.len()];
        for index in pinned {
            is_pinned[*index] = true;
        }
        let mut is_kept = select::nearest(&self.items, budget, |index, item| {
            let weight = match item.kind {
                Kind::Finding | Kind::Fault => 0,
                _ if is_pinned[index] => 0,
                _ if focused.iter().any(|focus| focus.is_related(item)) => 1,
                _ if item.partition() == Some(TopicPartition::CLUSTER_METADATA) => 64,
                _ => 8,
            };
            let distance = |anchors: &[u64]| select::distance(anchors, item.at.step);
            weight * (1 + distance(&first).min(4 * distance(&all)))
        });
        pinned.iter().for_each(|index| is_kept[*index] = true);
        is_kept
    }

    /// Locates a finding among the `events`, and sets the partition of the finding's own event.
    fn location(
        &self,
        focus: &Focus,
        evidence: &str,
        events: &BTreeMap<usize, usize>,
        timeline: &mut Timeline,
    ) -> FindingLocation {
        let is_finding =
            |item: &Item| item.at == focus.at && matches!(&item.body, Body::Text(text) if text == evidence);
        let event = events.iter().find(|(index, _)| is_finding(&self.items[**index]));
        let partition = focus.partition.and_then(|one| self.names.partition_index(one));
        if let Some((_, event)) = event {
            timeline.events.partition[*event] = partition;
        }
        let witness = focus.witness.iter().map(|(line, index)| WitnessLine {
            event: index.map(|index| events[&index]),
            ..line.clone()
        });
        FindingLocation {
            event: event.map(|(_, event)| *event),
            partition,
            offset: focus.offset.map(|offset| offset.0),
            nodes: focus
                .nodes
                .iter()
                .filter_map(|node| self.names.node_index(*node))
                .collect(),
            log: None,
            witness: witness.collect(),
        }
    }
}

/// Sorts items by [`order`]. They are nearly sorted already, so this splits them at each point that no item has to
/// cross, and sorts each short run separately.
fn sort(items: &mut [Item]) {
    let mut lowest_from = vec![u64::MAX; items.len() + 1];
    for index in (0..items.len()).rev() {
        lowest_from[index] = lowest_from[index + 1].min(items[index].at.step);
    }
    let (mut start, mut highest) = (0, 0);
    for end in 1..=items.len() {
        highest = highest.max(items[end - 1].at.step);
        if highest < lowest_from[end] {
            items[start..end].sort_by_cached_key(order);
            start = end;
        }
    }
}

/// Merges the items after the first `sorted` into that sorted prefix. [`sort`] would be slow here: a single item that
/// belongs near the start makes it treat all items as one run.
fn merge(items: &mut [Item], mut sorted: usize) {
    // Limit the number of merged items, because the cost of the rotations is quadratic in it.
    const MAX_MERGED: usize = 1_000;
    if items.len() - sorted > MAX_MERGED {
        return sort(items);
    }
    items[sorted..].sort_by_key(order);
    for waiting in (1..=items.len() - sorted).rev() {
        let last = order(&items[sorted + waiting - 1]);
        let index = items[..sorted].partition_point(|item| order(item) <= last);
        items[index..sorted + waiting].rotate_right(waiting);
        sorted = index;
    }
}

/// The sort key of an item: its time, then its rank within the step. A step begins with the message that it handles,
/// and a program logs before it panics.
fn order(item: &Item) -> (At, u8) {
    let within_step = match &item.body {
        Body::Message(message) if message.has_arrived => 0,
        _ if item.kind == Kind::Program => 2,
        Body::Entry(What::Environment(Environment::Panicked { .. })) => 3,
        _ if item.kind == Kind::Finding => 4,
        _ => 1,
    };
    (item.at, within_step)
}

/// Formats the kept items as timeline events. Returns a map from item index to event index.
fn add_events(
    timeline: &mut Timeline,
    items: &[Item],
    is_kept: &[bool],
    names: &Directory,
    causes: &BTreeSet<usize>,
) -> BTreeMap<usize, usize> {
    let mut strings: BTreeMap<String, usize> = BTreeMap::new();
    let mut intern = |text: String| {
        let next = strings.len();
        *strings.entry(text).or_insert(next)
    };
    let kept: Vec<usize> = (0..items.len()).filter(|index| is_kept[*index]).collect();
    let (events, mut messages) = (&mut timeline.events, Vec::new());
    for (event, index) in kept.iter().enumerate() {
        let item = &items[*index];
        // Keep times monotonic: a finding that was judged later may have a time in the middle of a step.
        let earliest = events.time.last().copied().unwrap_or(0.0);
        events.time.push(seconds(item.at).max(earliest));
        events.step.push(item.at.step);
        events.node.push(names.node_index(item.node));
        events
            .partition
            .push(item.partition().and_then(|one| names.partition_index(one)));
        events.kind.push(item.kind as usize);
        events.text.push(intern(item.sentence(names)));
        messages.extend(item.message().map(|message| (event, message, causes.contains(index))));
    }
    messages.sort_by_key(|(_, message, _)| message.sent);
    let columns = &mut timeline.messages;
    for (event, message, is_cause) in messages {
        let ends = names.node_index(message.from()).zip(names.node_index(message.to()));
        let Some((from, to)) = ends else { continue };
        columns.witness.extend(is_cause.then_some(columns.event.len()));
        columns.event.push(event);
        columns.from.push(from);
        columns.to.push(to);
        columns.sent.push(seconds(message.sent));
        columns.received.push(message.has_arrived.then(|| events.time[event]));
        columns.label.push(intern(message.label()));
    }
    timeline.strings = vec![String::new(); strings.len()];
    for (text, index) in strings {
        timeline.strings[index] = text;
    }
    kept.into_iter().zip(0..).collect()
}
