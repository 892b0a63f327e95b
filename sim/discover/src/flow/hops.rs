//! Connects each stage of a trace to the one that it follows from.

use std::collections::{BTreeMap, BTreeSet};

use sim_check::programs::names;

use super::trace::{Stage, Trace};
use super::{Carrier, End, Flow, Hop, Kind, Omitted, Place, Reason, roles};

struct Connector<'a> {
    trace: &'a Trace<'a>,
    is_self_fed: bool,
    /// Whether a hop may lose inputs.
    allows_loss: bool,
    /// The tracer of the first hop into each place. A pipeline can search a topic's bytes only for that one.
    tracer_into: BTreeMap<usize, usize>,
    /// The indices of the stages that a hop leads to.
    connected: BTreeSet<usize>,
    /// The places that no chain of hops from the origin leads to, because an id changes on the way.
    detached: BTreeSet<usize>,
}

pub(super) fn connect(trace: &Trace<'_>, is_self_fed: bool, allows_loss: bool, flow: &mut Flow) {
    let mut connector = Connector {
        trace,
        is_self_fed,
        allows_loss,
        tracer_into: BTreeMap::new(),
        connected: BTreeSet::new(),
        detached: BTreeSet::new(),
    };
    for (index, stage) in trace.stages.iter().enumerate().skip(1) {
        if connector.connected.contains(&index) {
            continue;
        }
        match connector.hop_to(index) {
            Ok(hop) => {
                let bridge = connector.bridge(&hop, index);
                flow.hops.push(hop);
                flow.hops.extend(bridge);
            }
            Err(_) if flow.omitted.last().is_some_and(|last| last.place == stage.place) => {}
            Err(reason) => flow.omitted.push(Omitted {
                place: stage.place,
                reason,
                reached: stage.inputs().len(),
                inputs: trace.stages[0].rows.len(),
            }),
        }
    }
}

/// Where the inputs of a hop end.
struct Outcomes {
    /// The indices of the stages that have their results.
    stages: Vec<usize>,
    /// The indices of the topics that have the others.
    dead_letters: BTreeSet<usize>,
}

impl Outcomes {
    fn single(stage: usize) -> Outcomes {
        Outcomes {
            stages: vec![stage],
            dead_letters: BTreeSet::new(),
        }
    }
}

impl<'a> Connector<'a> {
    fn place(&self, stage: &Stage<'_>) -> &'a Place {
        &self.trace.places[stage.place]
    }

    fn hop_to(&mut self, index: usize) -> Result<Hop, Reason> {
        let stage = &self.trace.stages[index];
        if let Some(reason) = roles::exemption(self.trace, stage) {
            return Err(reason);
        }
        let reached = stage.inputs();
        let is_topic = self.place(stage).kind == Kind::Topic;
        // In a saga, the replies to a stage have its inputs too, but they are not its cause.
        let is_earlier = |from: &Stage<'_>| !is_topic || from.rows[0].1.time <= stage.rows[0].1.time;
        let mut reason = Reason::Partial;
        for from in self.predecessors(index) {
            let attempt = match self.alternatives(from, index) {
                Some(to) => Some((from.clone(), to)),
                None => selection(from, &reached)
                    .filter(is_earlier)
                    .map(|from| (from, Outcomes::single(index))),
            };
            if let Some((from, to)) = attempt {
                match self.hop(&from, to) {
                    Some(hop) => return Ok(hop),
                    None => reason = Reason::Unrelated,
                }
            } else if from.inputs().difference(&reached).last() < reached.first() {
                reason = Reason::LateStart;
            }
        }
        if reason == Reason::Unrelated {
            self.detached.insert(stage.place);
        }
        // A stored procedure inserts unseen, but only the load can have supplied a distinctive tracer.
        let mut distinctive = self.trace.tracers.iter().filter(|tracer| tracer.is_distinctive);
        let is_traced =
            distinctive.any(|tracer| !tracer.place.is_preloaded && !self.trace.carriers(stage, tracer).is_empty());
        let is_untouched = self.place(stage).is_preloaded && self.place(stage).updated.is_empty() && !is_traced;
        Err(if is_untouched { Reason::Preloaded } else { reason })
    }

    /// A second hop to a stage, from the origin, if an input could be lost unnoticed before the start of `hop`.
    fn bridge(&mut self, hop: &Hop, index: usize) -> Option<Hop> {
        if !self.detached.contains(&hop.from.place) {
            return None;
        }
        let origin = &self.trace.stages[0];
        // A pipeline from requests cannot tell that one became a dead letter.
        let outcomes = self.alternatives(origin, index).filter(|to| to.dead_letters.is_empty());
        let bridge = outcomes.and_then(|to| self.hop(origin, to));
        if bridge.is_none() {
            self.detached.extend(hop.to.iter().map(|end| end.place));
        }
        bridge
    }

    /// The stages that one may follow from, the likeliest first: what its writer has read last, and then the origin.
    fn predecessors(&self, index: usize) -> Vec<&'a Stage<'a>> {
        let stages = &self.trace.stages;
        let stage = &stages[index];
        let reached = stage.inputs();
        let is_input = |from: &&Stage<'_>| {
            let place = self.place(from);
            from.place != stage.place && !place.readers.is_empty() && from.inputs().is_superset(&reached)
        };
        let (mut read, mut others): (Vec<_>, Vec<_>) = stages[..index]
            .iter()
            .filter(is_input)
            .partition(|from| !self.place(from).readers.is_disjoint(&stage.writers));
        // A row has no time. Its writer probably inserts it on its first input, and changes it on a later one.
        if self.place(stage).kind == Kind::Topic || stage.only.is_some() {
            read.reverse();
        }
        // Another program's choice among the writer's inputs may agree with the writer's only without faults.
        if let Some(received) = read.iter().map(|from| from.inputs()).min_by_key(BTreeSet::len)
            && !self.is_compensated(stage, &(&received - &reached))
        {
            others.retain(|from| from.inputs().len() >= received.len() || !from.writers.is_disjoint(&stage.writers));
        }
        read.extend(others);
        read.sort_by_key(|from| from.inputs().len());
        read.push(&stages[0]);
        read
    }

    /// Whether the writer of a table made no choice of its own, but was told to undo exactly the `missing` inputs.
    fn is_compensated(&self, stage: &Stage<'_>, missing: &BTreeSet<usize>) -> bool {
        let topics = || self.trace.stages.iter().filter(|other| self.trace.is_topic(other));
        let mut read = topics().filter(|topic| !self.place(topic).readers.is_disjoint(&stage.writers));
        let mut written = topics().filter(|topic| !topic.writers.is_disjoint(&stage.writers));
        let reached = stage.inputs();
        let has_chosen = written.any(|topic| {
            let inputs = topic.inputs();
            inputs == reached || inputs == *missing || selection(topic, &reached).is_some()
        });
        !has_chosen && read.any(|topic| topic.inputs() == *missing)
    }

    /// A stage, and those that have the other inputs of `from`.
    fn alternatives(&self, from: &Stage<'_>, index: usize) -> Option<Outcomes> {
        let stages = &self.trace.stages;
        let stage = &stages[index];
        let reached = stage.inputs();
        let mut missing = &from.inputs() - &reached;
        if self.is_self_fed && reached.len() * 3 >= from.inputs().len() {
            // Such a program writes before its readers have started, and after they have stopped.
            missing.retain(|input| (reached.first()..reached.last()).contains(&Some(input)));
        }
        let mut outcomes = Outcomes::single(index);
        for (other_index, other) in stages.iter().enumerate() {
            let place = self.place(other);
            let inputs = other.inputs();
            if other.writers != stage.writers && other.writers.is_disjoint(&stage.writers)
                || !inputs.is_subset(&missing)
            {
                continue;
            }
            let is_alike = place.kind == self.place(stage).kind && place.kind != Kind::Stub && other.only == stage.only;
            // A failure that is stored, or that a program reacts to, is a part of the business.
            let is_handled =
                (place.kind != Kind::Topic || !place.readers.is_empty()) && !names::is_dead_letter_queue(&place.name);
            match roles::exemption(self.trace, other) {
                None if is_alike => outcomes.stages.push(other_index),
                Some(Reason::SomeFailed) if is_alike && is_handled => outcomes.stages.push(other_index),
                Some(Reason::SomeFailed) if place.kind == Kind::Topic => outcomes.dead_letters.extend([other.place]),
                _ => continue,
            }
            missing = &missing - &inputs;
        }
        if self.place(from).has_unready_reader && missing.len() < reached.len() {
            // The run that checks the hop waits for that reader, and requires the first inputs too.
            missing.retain(|input| Some(input) > reached.first());
        }
        (missing.is_empty() || self.allows_loss).then_some(outcomes)
    }

    fn hop(&mut self, from: &Stage<'_>, outcomes: Outcomes) -> Option<Hop> {
        let to = Vec::from_iter(outcomes.stages.iter().map(|index| &self.trace.stages[*index]));
        let (tracer, input, outputs) = self.shared_id(from, &to)?;
        self.connected.extend(outcomes.stages);
        for stage in &to {
            self.tracer_into.entry(stage.place).or_insert(tracer);
        }
        let end = |stage: &Stage<'_>, id| End {
            place: stage.place,
            id,
            only: stage.only.clone(),
        };
        let is_once = |stage: &&Stage<'_>| {
            stage.rows.len() == stage.inputs().len() && (stage.only.is_none() || self.place(stage).kind == Kind::Stub)
        };
        let mut programs = &to[0].writers & &self.place(from).readers;
        if programs.is_empty() {
            programs.clone_from(&to[0].writers);
        }
        Some(Hop {
            from: end(from, input),
            to: to.iter().zip(outputs).map(|(stage, id)| end(stage, id)).collect(),
            programs,
            is_once: to.iter().all(is_once),
            is_first: from.place == self.trace.stages[0].place,
            is_shared: to.iter().any(|stage| self.trace.is_shared(stage)),
            dead_letters: outcomes.dead_letters,
            failure: match to[..] {
                [stage] if !roles::suggests_failure(self.trace, from) && from.failure(names::is_kind).is_none() => {
                    stage.failure(names::is_kind)
                }
                _ => None,
            },
        })
    }

    /// The best tracer that both ends have, with its fields in them.
    fn shared_id(&self, from: &Stage<'_>, to: &[&Stage<'_>]) -> Option<(usize, Carrier, Vec<Carrier>)> {
        let mut candidates = Vec::new();
        for (index, tracer) in self.trace.tracers.iter().enumerate() {
            let best = |stage: &&Stage<'_>| self.trace.carriers(stage, tracer).into_iter().next();
            let Some(outputs) = to.iter().map(best).collect::<Option<Vec<_>>>() else {
                continue;
            };
            let is_searchable = self.tracer_into.get(&from.place) == Some(&index);
            let mut inputs = self.trace.carriers(from, tracer);
            inputs.retain(|input| input.is_exact || is_searchable);
            // The fields of a guessed record all have one number.
            let Some(input) = inputs
                .into_iter()
                .min_by_key(|input| (!input.is_exact, input.field != outputs[0].field))
            else {
                continue;
            };
            let is_uniform = outputs.iter().all(|output| *output == outputs[0]);
            if is_uniform || tracer.is_distinctive || self.place(to[0]).kind != Kind::Topic {
                let is_id = names::is_id(tracer.field);
                let rank = (!outputs[0].is_exact, !tracer.is_distinctive, !is_id);
                // Only what nothing else matches is matched by its whole value.
                candidates.push(((tracer.field == "value", rank), (index, input, outputs)));
            }
        }
        let (_, best) = candidates.into_iter().min_by_key(|(rank, _)| *rank)?;
        Some(best)
    }
}

/// The part of a stage that has just these inputs, if the values of one field describe it.
fn selection<'a>(stage: &Stage<'a>, inputs: &BTreeSet<usize>) -> Option<Stage<'a>> {
    let may_select = |field: &&str| field.starts_with("json:") || names::is_kind(field);
    let mut fields = Vec::from_iter(stage.fields().filter(may_select));
    fields.sort_by_key(|field| !names::is_kind(field));
    fields.into_iter().find_map(|field| {
        let categories = stage.categories(field)?.into_iter();
        let kept = categories.filter(|(_, members)| members.is_subset(inputs));
        let selected = stage.select(field, kept.map(|(value, _)| value).collect(), false);
        let is_expressible = stage.only.as_ref().is_none_or(|only| only.field == field);
        (is_expressible && selected.inputs() == *inputs).then_some(selected)
    })
}
