//! Finds where the inputs without an output ended up. An input that the service declined or gave up on is not lost.
//!
//! Network traffic cannot distinguish a declined input from a misrouted or stranded one, so the location must also be
//! one of the pipeline's [`Endings`](super::assumptions::Endings).

use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicId};
use sim_events::describe::Names;
use sim_events::history::At;
use sim_scenario::scenario::RowSource;

use super::id_search::{self, Container, IdLocations, Location};
use super::removed::{READS, TXN_BOUNDARIES};
use super::{Checker, Pipeline, distinct, sole_input};
use crate::programs::{AppendedRecord, Id, Observed, OutputOutcome, Records, contents, names};

/// Warn that the load no longer tests the main path if this many of the last inputs were declined or dead-lettered.
const LAST_INPUTS: usize = 10;
/// The maximum number of locations that a finding names.
const MAX_NAMED: usize = 3;

/// Where an id without an output was found. The strings describe locations.
pub(super) enum Whereabouts {
    DeadLetter(String),
    Declined(String),
    /// The id is only in these locations, each with the reason why it does not count as a result.
    Stranded(SortedMap<String, &'static str>),
}

struct Scan<'a> {
    service: &'a Pipeline<'a>,
    id_locations: IdLocations,
    /// The instances that can decide the outcome of an input.
    deciders: SortedSet<NodeId>,
    /// The number of ids that got their output from a single delivery. Redelivered ids are excluded, since they may be
    /// declined as duplicates.
    successes: usize,
    /// By location description: how many successful ids it holds, and how many ids without an output.
    visits: SortedMap<String, (usize, usize)>,
}

pub(super) fn find(service: &Pipeline<'_>) -> BTreeMap<Id, Whereabouts> {
    let mut scan = Scan {
        service,
        id_locations: id_search::find(service),
        deciders: deciders(service),
        successes: 0,
        visits: SortedMap::new(),
    };
    let mut missing = Vec::new();
    for (id, records) in service.pipeline.by_id.iter().filter(|(_, records)| records.has_input()) {
        let is_missing = records.rows.is_empty() && service.count_stored(&records.outputs) == 0;
        let is_single = records.inputs.is_empty()
            || sole_input(records).is_some_and(|input| service.deliveries(input).nth(1).is_none());
        let is_success = !is_missing && is_single;
        scan.successes += usize::from(is_success);
        let locations = scan.id_locations.get(id).into_iter().flatten();
        for location in SortedSet::from_iter(locations.map(|(location, _)| scan.describe(location))) {
            let (successes, failures) = scan.visits.entry(location).or_default();
            *successes += usize::from(is_success);
            *failures += usize::from(is_missing);
        }
        if is_missing {
            missing.push((id, records));
        }
    }
    missing
        .into_iter()
        .filter_map(|(id, records)| Some((id.clone(), scan.locate(id, records)?)))
        .collect()
}

impl Scan<'_> {
    fn locate(&self, id: &Id, records: &Records) -> Option<Whereabouts> {
        let pipeline = self.service.pipeline;
        let is_input = |location: &Location| {
            matches!(location.container, Container::Topic(..)) && location.name == pipeline.spec.input
        };
        let (inputs, others): (Vec<_>, Vec<_>) = self
            .id_locations
            .get(id)?
            .iter()
            .partition(|(location, _)| is_input(location));
        let was_refused_before = inputs.iter().any(|(location, _)| is_ending(self.service, location));
        let retries = others.iter().filter(|(location, _)| self.is_for_retries(location));
        let last_retry = retries.filter_map(|(_, at)| *at).max();
        let was_published = others.iter().any(|(_, at)| at.is_some()) || pipeline.spec.source.is_none();
        let outputs = self.service.outputs(records);
        let has_lost_output = outputs
            .iter()
            .any(|(_, outcome)| matches!(outcome, OutputOutcome::Lost(_)));
        let mut endings = Vec::new();
        let mut stranded = SortedMap::new();
        for (location, at) in &others {
            let rejection_reason = match self.rejection_reason(location) {
                None if at.is_none() && was_refused_before => Some("which may be from before this hop"),
                None if at.is_some() && *at < last_retry => Some("from before its last retry"),
                None if is_replaced(location, *at, &others) => Some("which a later record replaced"),
                None if has_lost_output => Some("although its output was acknowledged"),
                None if !was_published && self.service.endings.assumes_error(&self.describe(location)) => {
                    Some("although it was accepted")
                }
                None if self.may_be_foreign(location, records) => Some("which another program may have written"),
                rejection_reason => rejection_reason,
            };
            match rejection_reason {
                Some(rejection_reason) => _ = stranded.insert(self.describe(location), rejection_reason),
                None => endings.push(location),
            }
        }
        // An input that a producer sent twice needs to be declined or dead-lettered only once.
        let repeats = self.service.model.repeats;
        let originals =
            BTreeSet::from_iter(distinct(&records.inputs).map(|input| *repeats.get(&input.uid).unwrap_or(&input.uid)));
        let is_covered = pipeline.merges() || endings.len() >= originals.len();
        match endings.first() {
            Some(location) if is_covered && is_dead_letter_topic(location) => {
                Some(Whereabouts::DeadLetter(self.describe(location)))
            }
            Some(location) if is_covered => Some(Whereabouts::Declined(self.describe(location))),
            _ => (!stranded.is_empty()).then_some(Whereabouts::Stranded(stranded)),
        }
    }

    /// Whether another program may have written the row: the table's server has other clients, and the service wrote
    /// nothing to it while processing the input.
    fn may_be_foreign(&self, location: &Location, records: &Records) -> bool {
        let (Container::Table(server), Some(&input)) = (location.container, records.inputs.first()) else {
            return false;
        };
        let model = self.service.model;
        let handling = model.handling;
        let mut others = model.instances().filter(|node| !self.deciders.contains(node));
        let is_shared = others.any(|node| model.dependencies_of(&[node].into()).contains(&server));
        let has_written = self.service.deliveries(input).any(|delivery| {
            let end = handling.stopping.unwrap_or(delivery.at);
            let work = handling.processing_period(self.service.partition(input), input.offset, delivery, end);
            handling
                .calls
                .between(work.start.time, work.end.time)
                .iter()
                .any(|call| {
                    let is_write = |label| !READS.contains(&label) && !TXN_BOUNDARIES.contains(&label);
                    (call.client, call.server) == (delivery.node, server)
                        && handling.calls.label(call).is_none_or(is_write)
                })
        });
        is_shared && !has_written
    }

    /// Why a location does not count as the final result of an input, or `None` if it does.
    fn rejection_reason(&self, location: &Location) -> Option<&'static str> {
        let (successes, failures) = self.visits[&self.describe(location)];
        let is_common = successes > 0 && 2 * successes >= self.successes;
        // Successful ids may be there too, since a service may give up on a write that timed out but took effect.
        let is_conclusive = successes < failures
            || is_ending(self.service, location) && self.service.endings.is_certain(&location.name);
        let is_of_service = match location.container {
            Container::Topic(_, writer) => self.deciders.contains(&writer),
            Container::Table(server) => self.service.model.dependencies_of(&self.deciders).contains(&server),
            Container::Sink => false,
        };
        if is_reread(self.service, location) {
            Some("from which it should have come back")
        } else if is_common || !is_conclusive {
            Some("as are inputs that succeeded")
        } else if !is_ending(self.service, location) {
            Some("which the pipeline does not list as a result")
        } else if !is_of_service {
            Some("but not as a result of this service")
        } else {
            None
        }
    }

    /// Whether a location is a topic from which the service consumes its inputs again.
    fn is_for_retries(&self, location: &Location) -> bool {
        let Container::Topic(topic, _) = location.container else {
            return false;
        };
        self.service.endings.assumes_retries(&location.name, false)
            || topics_read(self.service, &self.deciders).contains(&topic)
    }

    fn describe(&self, location: &Location) -> String {
        let name = match location.container {
            Container::Topic(..) => format!("topic {}", location.name),
            Container::Table(server) => format!("{} in {}", location.name, self.service.model.wording().node(server)),
            Container::Sink => location.name.clone(),
        };
        match &location.status {
            Some(status) => format!("{name} as {status:.40}"),
            None => name,
        }
    }
}

fn is_ending(service: &Pipeline<'_>, location: &Location) -> bool {
    service.endings.includes(&location.name, location.status.is_some())
}

/// Whether a record with an unsuccessful status was followed in its topic by one without such a status.
fn is_replaced(location: &Location, at: Option<At>, all: &[&(Location, Option<At>)]) -> bool {
    let is_successor =
        |(later, sent): &&(Location, Option<At>)| later.name == location.name && later.status.is_none() && *sent > at;
    location.status.is_some() && at.is_some() && all.iter().any(is_successor)
}

/// Affects only whether the input is counted as dead-lettered or as declined.
fn is_dead_letter_topic(location: &Location) -> bool {
    matches!(location.container, Container::Topic(..)) && names::is_dead_letter_queue(&location.name)
}

/// Whether a location is used for retries, or is a topic that its own writer reads.
fn is_reread(service: &Pipeline<'_>, location: &Location) -> bool {
    service.endings.assumes_retries(&location.name, location.awaits_retry)
        || matches!(location.container, Container::Topic(topic, writer) if topics_read(service, &service.model.peers_of(writer)).contains(&topic))
}

fn topics_read(service: &Pipeline<'_>, readers: &SortedSet<NodeId>) -> SortedSet<TopicId> {
    let cursors = service.model.reads.cursors.iter();
    let of_readers = cursors.filter(|((node, _), cursor)| readers.contains(node) && cursor.reached.is_some());
    of_readers.map(|((_, partition), _)| partition.topic).collect()
}

/// The instances on the path from a pipeline's input to its results. The dead letters of other programs say nothing
/// about this pipeline.
fn deciders(service: &Pipeline<'_>) -> SortedSet<NodeId> {
    let model = service.model;
    let spec = &service.pipeline.spec;
    let writers = &model.claims.writers;
    let name_of = |topic: &TopicId| model.topic_name(*topic).unwrap_or_default();
    let programs = || {
        model
            .contract
            .names
            .keys()
            .copied()
            .filter(|node| model.contract.is_under_test(*node))
    };
    let calls = |node: NodeId, server: &str| {
        let mut servers = model.dependencies_of(&[node].into()).into_iter();
        servers.any(|called| model.contract.program_of(called) == Some(server))
    };
    let mut deciders: SortedSet<NodeId> = match &spec.sink {
        _ if spec.source.is_none() => programs().filter(|node| service.is_of_service(*node)).collect(),
        Some(RowSource::Database(query)) => programs().filter(|node| calls(*node, &query.program)).collect(),
        Some(RowSource::Stub(stub)) => programs().filter(|node| calls(*node, stub)).collect(),
        Some(_) => programs().collect(),
        None => {
            let outputs = writers.iter().filter(|(topic, _)| service.pipeline.has(name_of(topic)));
            outputs.flat_map(|(_, nodes)| nodes.iter().copied()).collect()
        }
    };
    // With an explicit `declined` list, follow any other topic. Otherwise follow only those that look like retry
    // topics.
    let may_relay = |topic: &str| {
        if service.endings.is_assumed() {
            service.endings.assumes_retries(topic, false)
        } else {
            !service.pipeline.has(topic)
        }
    };
    loop {
        let mut next = SortedSet::from_iter(deciders.iter().flat_map(|node| model.peers_of(*node)));
        let read = topics_read(service, &deciders);
        for (topic, nodes) in writers {
            if spec.source.is_some() && read.contains(topic) {
                next.extend(nodes.iter().copied());
            } else if may_relay(name_of(topic)) && !nodes.is_disjoint(&deciders) {
                next.extend(programs().filter(|node| topics_read(service, &[*node].into()).contains(topic)));
            }
        }
        if next.is_subset(&deciders) {
            return deciders;
        }
        deciders.extend(next);
    }
}

impl Pipeline<'_> {
    /// A sentence about the locations in which the id of a missing output was found.
    pub(super) fn explain_whereabouts(&self, id: &[u8]) -> Option<String> {
        let locations = match self.whereabouts.get(id)? {
            Whereabouts::Stranded(locations) => locations,
            Whereabouts::DeadLetter(location) | Whereabouts::Declined(location) => {
                return Some(format!(
                    "Its id is in {location}, which the pipeline's `declined` does not list"
                ));
            }
        };
        let mut parts = Vec::from_iter(
            locations
                .iter()
                .take(MAX_NAMED)
                .map(|(location, rejection_reason)| format!("in {location}, {rejection_reason}")),
        );
        if locations.len() > MAX_NAMED {
            parts.push(format!("and in {} more", locations.len() - MAX_NAMED));
        }
        Some(format!("Its id is {}", parts.join("; ")))
    }

    /// Where an id ended, if it was declined or dead-lettered, including in a topic that the pipeline lists as an
    /// output.
    fn side_exit(&self, id: &[u8], records: &Records) -> Option<String> {
        if let Some(Whereabouts::DeadLetter(location) | Whereabouts::Declined(location)) = self.whereabouts.get(id) {
            return Some(location.clone());
        }
        let topic_of = |output: &AppendedRecord| self.model.log(output.partition).topic;
        let has_main_topic = self.pipeline.spec.outputs.iter().any(|topic| !names::is_refusal(topic));
        let is_aside =
            |output: &AppendedRecord| output.is_discarded || has_main_topic && names::is_refusal(topic_of(output));
        let first = records.outputs.first()?;
        (records.rows.is_empty() && records.outputs.iter().all(is_aside)).then(|| format!("topic {}", topic_of(first)))
    }
}

impl Checker {
    /// Warns about locations that were only assumed to hold declined inputs. Also warns if so many inputs were declined
    /// or dead-lettered that the main path went untested.
    pub(super) fn note_side_exits(&mut self, service: &Pipeline<'_>) {
        let origin = service.pipeline.spec.origin();
        let mut inferred = SortedSet::new();
        for whereabouts in service.whereabouts.values() {
            if let Whereabouts::DeadLetter(location) | Whereabouts::Declined(location) = whereabouts
                && service.endings.is_assumed()
            {
                inferred.insert(format!(
                    "inputs from {origin} ended in {location}, which is assumed to be intended because of that name; if \
                     it is, add the topic, table or status to the pipeline's `declined`"
                ));
            }
        }
        self.warnings.extend(inferred);

        let mut inputs = Vec::from_iter(service.pipeline.by_id.iter().filter(|(_, records)| records.has_input()));
        inputs.sort_by_key(|(_, records)| (records.inputs.first().map(|input| input.at), records.accepted.first()));
        let exits = Vec::from_iter(inputs.iter().map(|(id, records)| service.side_exit(id, records)));
        let tail = exits.iter().rev().take_while(|exit| exit.is_some()).count();
        let is_majority = 2 * exits.iter().flatten().count() > exits.len();
        if let Some(location) = exits.iter().flatten().next_back()
            && (is_majority || tail >= LAST_INPUTS)
        {
            let which = if is_majority { "most" } else { "the last" };
            self.warnings.push(format!(
                "the load has left the main path: {which} inputs from {origin} ended in {location}; if no fault explains \
                 that, give the service more stock or credit"
            ));
        }
    }

    /// Lists the stores that were not searched in full.
    pub(super) fn note_unsearched(&mut self, model: &Observed<'_>) {
        for (server, listing) in model.stores {
            let why = match listing.as_deref().ok().and_then(contents::tables) {
                Some(tables) if tables.iter().all(|table| !table.is_cut) => continue,
                Some(_) => "has too many rows to list them all",
                None => "could not be listed",
            };
            let name = model.wording().node(*server);
            self.unchecked
                .push(format!("whether inputs without an output ended in {name}, which {why}"));
        }
    }
}
