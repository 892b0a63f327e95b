//! Links each stage of a trace to the stage that it was derived from.

use std::collections::{BTreeMap, BTreeSet};

use sim_check::programs::names;

use super::trace::{Stage, Trace};
use super::{Dataset, End, Flow, Hop, Kind, Omitted, Reason, TracerField, roles};

struct Connector<'a> {
    trace: &'a Trace<'a>,
    is_self_fed: bool,
    /// Whether a hop may lose inputs.
    allows_loss: bool,
    /// For each dataset index, the tracer of the first hop into it. A pipeline can search a topic's bytes only for that
    /// tracer.
    tracer_into: BTreeMap<usize, usize>,
    /// The indices of the stages that a hop leads to.
    connected: BTreeSet<usize>,
    /// The datasets that no chain of hops from the origin leads to, because an id changes on the way.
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
            Err(_) if flow.omitted.last().is_some_and(|last| last.dataset == stage.dataset) => {}
            Err(reason) => flow.omitted.push(Omitted {
                dataset: stage.dataset,
                reason,
                reached: stage.inputs().len(),
                inputs: trace.stages[0].rows.len(),
            }),
        }
    }
}

/// The destinations of a hop's inputs.
struct Outcomes {
    /// The indices of the stages that hold the inputs' results.
    stages: Vec<usize>,
    /// The indices of the dead-letter topics that hold the remaining inputs.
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
    fn dataset(&self, stage: &Stage<'_>) -> &'a Dataset {
        &self.trace.datasets[stage.dataset]
    }

    fn hop_to(&mut self, index: usize) -> Result<Hop, Reason> {
        let stage = &self.trace.stages[index];
        if let Some(reason) = roles::exemption(self.trace, stage) {
            return Err(reason);
        }
        let reached = stage.inputs();
        let is_topic = self.dataset(stage).kind == Kind::Topic;
        // The source must be written earlier. In a saga, the replies to a stage contain the same inputs, but are not
        // its cause.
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
            self.detached.insert(stage.dataset);
        }
        // A table can look preloaded because the traffic does not show a stored procedure's inserts. A distinctive
        // tracer in the table proves that it is not, since only the load can have supplied one.
        let mut distinctive = self.trace.tracers.iter().filter(|tracer| tracer.is_distinctive);
        let is_traced = distinctive
            .any(|tracer| !tracer.dataset.is_preloaded && !self.trace.tracer_fields(stage, tracer).is_empty());
        let is_untouched = self.dataset(stage).is_preloaded && self.dataset(stage).updated.is_empty() && !is_traced;
        Err(if is_untouched { Reason::Preloaded } else { reason })
    }

    /// An extra hop from the origin to this stage, if `hop` starts at a detached dataset. Without it, an input that is
    /// lost before reaching that dataset would go unnoticed.
    fn bridge(&mut self, hop: &Hop, index: usize) -> Option<Hop> {
        if !self.detached.contains(&hop.from.dataset) {
            return None;
        }
        let origin = &self.trace.stages[0];
        // Allow no dead letters: a pipeline that starts at requests cannot tell that one became a dead letter.
        let outcomes = self.alternatives(origin, index).filter(|to| to.dead_letters.is_empty());
        let bridge = outcomes.and_then(|to| self.hop(origin, to));
        if bridge.is_none() {
            self.detached.extend(hop.to.iter().map(|end| end.dataset));
        }
        bridge
    }

    /// The possible sources of a stage, most likely first: what its writer read last, and finally the origin.
    fn predecessors(&self, index: usize) -> Vec<&'a Stage<'a>> {
        let stages = &self.trace.stages;
        let stage = &stages[index];
        let reached = stage.inputs();
        let is_input = |from: &&Stage<'_>| {
            let dataset = self.dataset(from);
            from.dataset != stage.dataset && !dataset.readers.is_empty() && from.inputs().is_superset(&reached)
        };
        let (mut read, mut others): (Vec<_>, Vec<_>) = stages[..index]
            .iter()
            .filter(is_input)
            .partition(|from| !self.dataset(from).readers.is_disjoint(&stage.writers));
        // Prefer the writer's latest input for topics and updates. Table rows have no timestamp, but are probably
        // inserted on the writer's first input and updated on a later one.
        if self.dataset(stage).kind == Kind::Topic || stage.only.is_some() {
            read.reverse();
        }
        // Exclude sources in which another program kept fewer inputs than this stage's writer received. Both programs
        // filter independently, so they may keep the same inputs only in a run without faults.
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

    /// Whether the writer of a table did not filter inputs itself, but was told to undo exactly the `missing` ones.
    fn is_compensated(&self, stage: &Stage<'_>, missing: &BTreeSet<usize>) -> bool {
        let topics = || self.trace.stages.iter().filter(|other| self.trace.is_topic(other));
        let mut read = topics().filter(|topic| !self.dataset(topic).readers.is_disjoint(&stage.writers));
        let mut written = topics().filter(|topic| !topic.writers.is_disjoint(&stage.writers));
        let reached = stage.inputs();
        let has_chosen = written.any(|topic| {
            let inputs = topic.inputs();
            inputs == reached || inputs == *missing || selection(topic, &reached).is_some()
        });
        !has_chosen && read.any(|topic| topic.inputs() == *missing)
    }

    /// The destinations of the inputs of `from`: the stage at `index`, plus the stages that hold the remaining inputs.
    /// `None` if inputs are unaccounted for and loss is not allowed.
    fn alternatives(&self, from: &Stage<'_>, index: usize) -> Option<Outcomes> {
        let stages = &self.trace.stages;
        let stage = &stages[index];
        let reached = stage.inputs();
        let mut missing = &from.inputs() - &reached;
        if self.is_self_fed && reached.len() * 3 >= from.inputs().len() {
            // A program that generates its own inputs writes before its readers start and after they stop, so ignore
            // inputs missing at either end.
            missing.retain(|input| (reached.first()..reached.last()).contains(&Some(input)));
        }
        let mut outcomes = Outcomes::single(index);
        for (other_index, other) in stages.iter().enumerate() {
            let dataset = self.dataset(other);
            let inputs = other.inputs();
            if other.writers != stage.writers && other.writers.is_disjoint(&stage.writers)
                || !inputs.is_subset(&missing)
            {
                continue;
            }
            let is_alike =
                dataset.kind == self.dataset(stage).kind && dataset.kind != Kind::Stub && other.only == stage.only;
            // A failure that is stored, or that a program reacts to, is a regular business outcome rather than a dead
            // letter.
            let is_handled = (dataset.kind != Kind::Topic || !dataset.readers.is_empty())
                && !names::is_dead_letter_queue(&dataset.name);
            match roles::exemption(self.trace, other) {
                None if is_alike => outcomes.stages.push(other_index),
                Some(Reason::SomeFailed) if is_alike && is_handled => outcomes.stages.push(other_index),
                Some(Reason::SomeFailed) if dataset.kind == Kind::Topic => {
                    outcomes.dead_letters.extend([other.dataset])
                }
                _ => continue,
            }
            missing = &missing - &inputs;
        }
        if self.dataset(from).has_unready_reader && missing.len() < reached.len() {
            // Ignore the first inputs, which the unready reader missed. The run that checks the hop will wait for that
            // reader, and then requires every input.
            missing.retain(|input| Some(input) > reached.first());
        }
        (missing.is_empty() || self.allows_loss).then_some(outcomes)
    }

    fn hop(&mut self, from: &Stage<'_>, outcomes: Outcomes) -> Option<Hop> {
        let to = Vec::from_iter(outcomes.stages.iter().map(|index| &self.trace.stages[*index]));
        let (tracer, input, outputs) = self.shared_id(from, &to)?;
        self.connected.extend(outcomes.stages);
        for stage in &to {
            self.tracer_into.entry(stage.dataset).or_insert(tracer);
        }
        let end = |stage: &Stage<'_>, id| End {
            dataset: stage.dataset,
            id,
            only: stage.only.clone(),
        };
        let is_once = |stage: &&Stage<'_>| {
            stage.rows.len() == stage.inputs().len() && (stage.only.is_none() || self.dataset(stage).kind == Kind::Stub)
        };
        let mut programs = &to[0].writers & &self.dataset(from).readers;
        if programs.is_empty() {
            programs.clone_from(&to[0].writers);
        }
        Some(Hop {
            from: end(from, input),
            to: to.iter().zip(outputs).map(|(stage, id)| end(stage, id)).collect(),
            programs,
            is_once: to.iter().all(is_once),
            is_first: from.dataset == self.trace.stages[0].dataset,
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

    /// The best tracer that both ends of a hop contain, as (tracer index, its field in `from`, its field in each of
    /// `to`).
    fn shared_id(&self, from: &Stage<'_>, to: &[&Stage<'_>]) -> Option<(usize, TracerField, Vec<TracerField>)> {
        let mut candidates = Vec::new();
        for (index, tracer) in self.trace.tracers.iter().enumerate() {
            let best = |stage: &&Stage<'_>| self.trace.tracer_fields(stage, tracer).into_iter().next();
            let Some(outputs) = to.iter().map(best).collect::<Option<Vec<_>>>() else {
                continue;
            };
            let is_searchable = self.tracer_into.get(&from.dataset) == Some(&index);
            let mut inputs = self.trace.tracer_fields(from, tracer);
            inputs.retain(|input| input.is_exact || is_searchable);
            // All fields of a guessed record hold the same number, so prefer the field whose name matches the output's.
            let Some(input) = inputs
                .into_iter()
                .min_by_key(|input| (!input.is_exact, input.field != outputs[0].field))
            else {
                continue;
            };
            let is_uniform = outputs.iter().all(|output| *output == outputs[0]);
            if is_uniform || tracer.is_distinctive || self.dataset(to[0]).kind != Kind::Topic {
                let is_id = names::is_id(tracer.field);
                let rank = (!outputs[0].is_exact, !tracer.is_distinctive, !is_id);
                // Matching on the whole record value is the last resort.
                candidates.push(((tracer.field == "value", rank), (index, input, outputs)));
            }
        }
        let (_, best) = candidates.into_iter().min_by_key(|(rank, _)| *rank)?;
        Some(best)
    }
}

/// The subset of a stage that has exactly these inputs, if a filter on one field can express it.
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
