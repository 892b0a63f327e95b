//! Where the inputs without an output have ended. One that the service has declined or given up on is not lost.
//!
//! The traffic cannot tell a refusal from a misrouted record or a stranded one, so the place must also be one of the
//! pipeline's endings.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicId};
use sim_events::history::At;
use sim_events::words::Names;
use sim_scenario::scenario::Listed;

use super::removed::{BOUNDARIES, READS};
use super::sightings::{self, Holder, Place, Sightings};
use super::{Checker, Pipeline, distinct, sole_input};
use crate::programs::{Fate, Id, Observed, Records, Traced, contents, names};

/// The load has left the main path if this many of its last inputs have.
const TAIL: usize = 10;
/// How many places a finding names.
const NAMED: usize = 3;

/// What became of an id without an output. Each place is in words.
pub(super) enum Whereabouts {
    DeadLetter(String),
    Declined(String),
    /// It is only in these places, each with the reason why that is no result.
    Stranded(SortedMap<String, &'static str>),
}

struct Survey<'a> {
    service: &'a Pipeline<'a>,
    sightings: Sightings,
    /// The instances that can decide the fate of an input.
    deciders: SortedSet<NodeId>,
    /// How many ids had their output without a redelivery, which may be declined as a duplicate.
    successes: usize,
    /// For each place in words, how many of those it has, and how many ids without an output.
    visits: SortedMap<String, (usize, usize)>,
}

pub(super) fn find(service: &Pipeline<'_>) -> BTreeMap<Id, Whereabouts> {
    let mut survey = Survey {
        service,
        sightings: sightings::find(service),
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
        survey.successes += usize::from(is_success);
        let places = survey.sightings.get(id).into_iter().flatten();
        for place in SortedSet::from_iter(places.map(|(place, _)| survey.describe(place))) {
            let (successes, failures) = survey.visits.entry(place).or_default();
            *successes += usize::from(is_success);
            *failures += usize::from(is_missing);
        }
        if is_missing {
            missing.push((id, records));
        }
    }
    missing
        .into_iter()
        .filter_map(|(id, records)| Some((id.clone(), survey.locate(id, records)?)))
        .collect()
}

impl Survey<'_> {
    fn locate(&self, id: &Id, records: &Records) -> Option<Whereabouts> {
        let pipeline = self.service.pipeline;
        let is_input = |place: &Place| matches!(place.holder, Holder::Topic(..)) && place.name == pipeline.spec.input;
        let (inputs, others): (Vec<_>, Vec<_>) = self.sightings.get(id)?.iter().partition(|(place, _)| is_input(place));
        let was_refused_before = inputs.iter().any(|(place, _)| is_ending(self.service, place));
        let retries = others.iter().filter(|(place, _)| self.is_for_retries(place));
        let last_retry = retries.filter_map(|(_, at)| *at).max();
        let was_published = others.iter().any(|(_, at)| at.is_some()) || pipeline.spec.source.is_none();
        let outputs = self.service.outputs(records);
        let has_lost_output = outputs.iter().any(|(_, fate)| matches!(fate, Fate::Lost(_)));
        let mut endings = Vec::new();
        let mut stranded = SortedMap::new();
        for (place, at) in &others {
            let objection = match self.objection(place) {
                None if at.is_none() && was_refused_before => Some("which may be from before this hop"),
                None if at.is_some() && *at < last_retry => Some("from before its last retry"),
                None if is_replaced(place, *at, &others) => Some("which a later record replaced"),
                None if has_lost_output => Some("although its output was acknowledged"),
                None if !was_published && self.service.endings.assumes_error(&self.describe(place)) => {
                    Some("although it was accepted")
                }
                None if self.may_be_foreign(place, records) => Some("which another program may have written"),
                objection => objection,
            };
            match objection {
                Some(objection) => _ = stranded.insert(self.describe(place), objection),
                None => endings.push(place),
            }
        }
        // A producer's retry is owed no ending of its own.
        let repeats = self.service.model.repeats;
        let originals =
            BTreeSet::from_iter(distinct(&records.inputs).map(|input| *repeats.get(&input.uid).unwrap_or(&input.uid)));
        let is_covered = pipeline.merges() || endings.len() >= originals.len();
        match endings.first() {
            Some(place) if is_covered && is_dead_letter_topic(place) => {
                Some(Whereabouts::DeadLetter(self.describe(place)))
            }
            Some(place) if is_covered => Some(Whereabouts::Declined(self.describe(place))),
            _ => (!stranded.is_empty()).then_some(Whereabouts::Stranded(stranded)),
        }
    }

    /// Whether a table's server has other clients, and the service wrote nothing to it while it worked on an input.
    fn may_be_foreign(&self, place: &Place, records: &Records) -> bool {
        let (Holder::Table(server), Some(&input)) = (place.holder, records.inputs.first()) else {
            return false;
        };
        let model = self.service.model;
        let handling = model.handling;
        let mut others = model.instances().filter(|node| !self.deciders.contains(node));
        let is_shared = others.any(|node| model.dependencies_of(&[node].into()).contains(&server));
        let has_written = self.service.deliveries(input).any(|delivery| {
            let end = handling.stopping.unwrap_or(delivery.at);
            let work = handling.work_on(self.service.partition(input), input.offset, delivery, end);
            handling
                .calls
                .between(work.start.time, work.end.time)
                .iter()
                .any(|call| {
                    let is_write = |label| !READS.contains(&label) && !BOUNDARIES.contains(&label);
                    (call.client, call.server) == (delivery.node, server)
                        && handling.calls.label(call).is_none_or(is_write)
                })
        });
        is_shared && !has_written
    }

    /// Why an input that is in a place has not ended there.
    fn objection(&self, place: &Place) -> Option<&'static str> {
        let (successes, failures) = self.visits[&self.describe(place)];
        let is_common = successes > 0 && 2 * successes >= self.successes;
        // A service may give up on a write that has timed out, although it took effect.
        let is_telling =
            successes < failures || is_ending(self.service, place) && self.service.endings.is_certain(&place.name);
        let is_of_service = match place.holder {
            Holder::Topic(_, writer) => self.deciders.contains(&writer),
            Holder::Table(server) => self.service.model.dependencies_of(&self.deciders).contains(&server),
            Holder::Sink => false,
        };
        if is_reread(self.service, place) {
            Some("from which it should have come back")
        } else if is_common || !is_telling {
            Some("as are inputs that succeeded")
        } else if !is_ending(self.service, place) {
            Some("which the pipeline does not list as a result")
        } else if !is_of_service {
            Some("but not as a result of this service")
        } else {
            None
        }
    }

    /// Whether a place is a topic from which the service takes its inputs again.
    fn is_for_retries(&self, place: &Place) -> bool {
        let Holder::Topic(topic, _) = place.holder else {
            return false;
        };
        self.service.endings.assumes_retries(&place.name, false)
            || topics_read(self.service, &self.deciders).contains(&topic)
    }

    fn describe(&self, place: &Place) -> String {
        let name = match place.holder {
            Holder::Topic(..) => format!("topic {}", place.name),
            Holder::Table(server) => format!("{} in {}", place.name, self.service.model.wording().node(server)),
            Holder::Sink => place.name.clone(),
        };
        match &place.status {
            Some(status) => format!("{name} as {status:.40}"),
            None => name,
        }
    }
}

fn is_ending(service: &Pipeline<'_>, place: &Place) -> bool {
    service.endings.includes(&place.name, place.status.is_some())
}

/// Whether a record with a status was followed in its topic by one without that status.
fn is_replaced(place: &Place, at: Option<At>, all: &[&(Place, Option<At>)]) -> bool {
    let is_successor =
        |(later, sent): &&(Place, Option<At>)| later.name == place.name && later.status.is_none() && *sent > at;
    place.status.is_some() && at.is_some() && all.iter().any(is_successor)
}

/// This only decides how the input is counted.
fn is_dead_letter_topic(place: &Place) -> bool {
    matches!(place.holder, Holder::Topic(..)) && names::is_dead_letter_queue(&place.name)
}

/// Whether a place is for retries, or is a topic that its writer reads.
fn is_reread(service: &Pipeline<'_>, place: &Place) -> bool {
    service.endings.assumes_retries(&place.name, place.awaits_retry)
        || matches!(place.holder, Holder::Topic(topic, writer) if topics_read(service, &service.model.peers_of(writer)).contains(&topic))
}

fn topics_read(service: &Pipeline<'_>, readers: &SortedSet<NodeId>) -> SortedSet<TopicId> {
    let cursors = service.model.reads.cursors.iter();
    let own = cursors.filter(|((node, _), cursor)| readers.contains(node) && cursor.reached.is_some());
    own.map(|((_, partition), _)| partition.topic).collect()
}

/// The instances on the way from a pipeline's input to its results. The dead letters of a program beside that way say
/// nothing about this pipeline.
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
        Some(Listed::Database(query)) => programs().filter(|node| calls(*node, &query.program)).collect(),
        Some(Listed::Stub(stub)) => programs().filter(|node| calls(*node, stub)).collect(),
        Some(_) => programs().collect(),
        None => {
            let outputs = writers.iter().filter(|(topic, _)| service.pipeline.has(name_of(topic)));
            outputs.flat_map(|(_, nodes)| nodes.iter().copied()).collect()
        }
    };
    // A listed ending needs no guess about who may have written it.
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
    /// A sentence about the places that have the id of a missing output.
    pub(super) fn explain_whereabouts(&self, id: &[u8]) -> Option<String> {
        let places = match self.whereabouts.get(id)? {
            Whereabouts::Stranded(places) => places,
            Whereabouts::DeadLetter(place) | Whereabouts::Declined(place) => {
                return Some(format!(
                    "Its id is in {place}, which the pipeline's `declined` does not list"
                ));
            }
        };
        let mut parts = Vec::from_iter(
            places
                .iter()
                .take(NAMED)
                .map(|(place, objection)| format!("in {place}, {objection}")),
        );
        if places.len() > NAMED {
            parts.push(format!("and in {} more", places.len() - NAMED));
        }
        Some(format!("Its id is {}", parts.join("; ")))
    }

    /// Where an id has ended, if that is off the main path. The pipeline may list that place.
    fn side_exit(&self, id: &[u8], records: &Records) -> Option<String> {
        if let Some(Whereabouts::DeadLetter(place) | Whereabouts::Declined(place)) = self.whereabouts.get(id) {
            return Some(place.clone());
        }
        let topic_of = |output: &Traced| self.model.log(output.partition).topic;
        let has_main_topic = self.pipeline.spec.outputs.iter().any(|topic| !names::is_refusal(topic));
        let is_aside = |output: &Traced| output.is_discarded || has_main_topic && names::is_refusal(topic_of(output));
        let first = records.outputs.first()?;
        (records.rows.is_empty() && records.outputs.iter().all(is_aside)).then(|| format!("topic {}", topic_of(first)))
    }
}

impl Checker {
    /// Names the endings that Trial has assumed, and warns if too many inputs took a side exit to test the main path.
    pub(super) fn note_side_exits(&mut self, service: &Pipeline<'_>) {
        let origin = service.pipeline.spec.origin();
        let mut inferred = SortedSet::new();
        for whereabouts in service.whereabouts.values() {
            if let Whereabouts::DeadLetter(place) | Whereabouts::Declined(place) = whereabouts
                && service.endings.is_assumed()
            {
                inferred.insert(format!(
                    "inputs from {origin} ended in {place}, which is assumed to be intended because of that name; if \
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
        if let Some(place) = exits.iter().flatten().next_back()
            && (is_majority || tail >= TAIL)
        {
            let which = if is_majority { "most" } else { "the last" };
            self.warnings.push(format!(
                "the load has left the main path: {which} inputs from {origin} ended in {place}; if no fault explains \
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
