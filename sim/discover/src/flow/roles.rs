//! Assigns each dataset a role, with a reason. Names only decide between roles that fit the run equally well.

use core::fmt;

use sim_check::programs::names;

use super::trace::{Stage, Trace};
use super::{Dataset, Flow, Hop, Kind};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Role {
    Input,
    Relay,
    Effect,
    Alternative,
    DeadLetters,
    Bookkeeping,
    Unchecked,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Input => "input",
            Role::Relay => "relay",
            Role::Effect => "effect",
            Role::Alternative => "alternative outcome",
            Role::DeadLetters => "dead letters",
            Role::Bookkeeping => "bookkeeping",
            Role::Unchecked => "unchecked",
        })
    }
}

/// The reason for a dataset's role. [`Reason::meaning`] explains each, and reports list them in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Reason {
    Fed,
    SelfFed,
    PassedOn,
    Detour,
    Reached,
    Divided,
    SomeFailed,
    AllFailed,
    NoneFailed,
    Internal,
    Expires,
    Auxiliary,
    NamedAuxiliary,
    ProcessedIds,
    Partial,
    LateStart,
    Unrelated,
    Refuted,
    Untraced,
    Preloaded,
    Silent,
    Unused,
}

impl Reason {
    pub fn meaning(self) -> (Role, &'static str) {
        match self {
            Reason::Fed => (Role::Input, "sent by Trial"),
            Reason::SelfFed => (Role::Input, "made up by a program"),
            Reason::PassedOn => (Role::Relay, "written by a hop and read by a program"),
            Reason::Detour => (Role::Relay, "read within a hop, and named for retries or stream state"),
            Reason::Reached => (Role::Effect, "reached by every input of a hop"),
            Reason::Divided => (Role::Alternative, "each input of a hop reaches one of several"),
            Reason::SomeFailed => (Role::DeadLetters, "holds some inputs, as failures"),
            Reason::AllFailed => (
                Role::DeadLetters,
                "holds every input as a failure, so it excuses no loss",
            ),
            Reason::NoneFailed => (Role::DeadLetters, "holds no input, and is named for failures"),
            Reason::Internal => (Role::Bookkeeping, "the state of Kafka Connect or a stream processor"),
            Reason::Expires => (Role::Bookkeeping, "the keys expire"),
            Reason::Auxiliary => (
                Role::Bookkeeping,
                "a cache, lock, inbox or outbox beside another result",
            ),
            Reason::NamedAuxiliary => (Role::Bookkeeping, "has data, but is named like a cache, lock or inbox"),
            Reason::ProcessedIds => (Role::Bookkeeping, "only processed ids, beside another result"),
            Reason::Partial => (Role::Unchecked, "only some inputs arrive"),
            Reason::LateStart => (Role::Unchecked, "the first inputs do not arrive"),
            Reason::Unrelated => (Role::Unchecked, "no id in common with an earlier topic or the request"),
            Reason::Refuted => (Role::Unchecked, "no pipeline to it held without faults"),
            Reason::Untraced => (Role::Unchecked, "no id of the inputs"),
            Reason::Preloaded => (Role::Unchecked, "filled before the load"),
            Reason::Silent => (Role::Unchecked, "read, but never written"),
            Reason::Unused => (Role::Unchecked, "nothing was written there"),
        }
    }
}

/// Classifies the dataset at `index`, once the flow's hops are known.
pub(super) fn reason(dataset: &Dataset, index: usize, flow: &Flow) -> Reason {
    let hop_in = flow.hops.iter().find(|hop| hop.ends_in(index));
    let hop_out = flow.hops.iter().find(|hop| hop.from.dataset == index);
    let omitted = flow.omitted.iter().find(|omitted| omitted.dataset == index);
    match (hop_in, hop_out, omitted) {
        _ if dataset.is_fed() => Reason::Fed,
        (Some(hop), ..) if hop.to.len() > 1 => Reason::Divided,
        (Some(_), ..) if !dataset.readers.is_empty() => Reason::PassedOn,
        (Some(_), ..) => Reason::Reached,
        (None, _, Some(omitted)) => omitted.reason,
        (None, Some(_), None) => Reason::SelfFed,
        (None, None, None) => untraced(dataset),
    }
}

/// Classifies a dataset that no input reached.
fn untraced(dataset: &Dataset) -> Reason {
    let is_read = !dataset.readers.is_empty();
    if dataset.is_internal {
        Reason::Internal
    } else if is_read && names::is_intermediate(&dataset.name) {
        Reason::Detour
    } else if dataset.is_preloaded {
        Reason::Preloaded
    } else if names::is_failure(&dataset.name) {
        Reason::NoneFailed
    } else if !dataset.rows.is_empty() {
        likely_bookkeeping(dataset).unwrap_or(Reason::Untraced)
    } else if is_read {
        Reason::Silent
    } else {
        Reason::Unused
    }
}

/// Whether a stage is a detour within its writer's hop, such as a retry topic. The writer must have an earlier input,
/// and the topic either returns those records to the writer, or delays some of them on their way to the writer's
/// outputs.
pub(super) fn is_detour(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    let dataset = &trace.datasets[stage.dataset];
    let is_returned = !dataset.readers.is_disjoint(&stage.writers);
    let rejoins = |other: &Dataset| {
        let is_writers = other.is_written_by(&stage.writers) || !other.readers.is_disjoint(&stage.writers);
        is_writers
            && other.is_written_by(&dataset.readers)
            && other.name != dataset.name
            && likely_bookkeeping(other).is_none()
    };
    let is_passage = is_returned || !trace.has_every_input(stage) && trace.datasets.iter().any(rejoins);
    is_passage && is_written_by_consumer(trace, stage) && names::is_intermediate(&dataset.name)
}

/// The reason that a stage gets no hop although inputs reached it, or `None` if it should get one.
pub(super) fn exemption(trace: &Trace<'_>, stage: &Stage<'_>) -> Option<Reason> {
    let dataset = &trace.datasets[stage.dataset];
    let others = other_results(trace, stage);
    if let Some(reason) = likely_bookkeeping(dataset) {
        // An outbox is only bookkeeping if its rows are published, which another program may do.
        let is_published =
            names::has_word(&dataset.name, "outbox") && trace.stages[1..].iter().any(|later| trace.is_topic(later));
        return (dataset.expires || is_published || !others.is_empty()).then_some(reason);
    }
    if !suggests_failure(trace, stage) || !is_written_by_consumer(trace, stage) {
        return None;
    }
    let has_every_input = trace.has_every_input(stage);
    let mut failed = stage.inputs();
    for other in others {
        // A row elsewhere does not prove success: an input may get its row, and still go to a dead-letter queue
        // afterwards.
        let is_conclusive = !names::is_dead_letter_queue(&dataset.name) || has_every_input && trace.is_topic(other);
        if is_conclusive && !suggests_failure(trace, other) && !may_precede(trace, other) {
            failed = &failed - &other.inputs();
        }
    }
    match (failed.is_empty(), has_every_input) {
        (true, _) => None,
        (false, true) => confirms_failure(trace, stage).then_some(Reason::AllFailed),
        (false, false) => Some(Reason::SomeFailed),
    }
}

/// The stages in other datasets that the same programs write.
fn other_results<'a>(trace: &'a Trace<'_>, stage: &Stage<'_>) -> Vec<&'a Stage<'a>> {
    let is_result = |other: &&Stage<'_>| {
        // In real time, the writer of a table is unknown.
        let has_same_writer = stage.writers.is_empty() || !other.writers.is_disjoint(&stage.writers);
        other.dataset != stage.dataset
            && has_same_writer
            && likely_bookkeeping(&trace.datasets[other.dataset]).is_none()
    };
    trace.stages[1..].iter().filter(is_result).collect()
}

/// Whether a program may have written a stage before consuming the input, so that the stage is no evidence of success.
fn may_precede(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    let dataset = &trace.datasets[stage.dataset];
    !dataset.readers.is_disjoint(&stage.writers) || !trace.is_topic(stage) && trace.is_entry(dataset)
}

fn is_written_by_consumer(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    let is_consumed = |(index, dataset): (usize, &Dataset)| {
        let has_records = index != stage.dataset && dataset.kind == Kind::Topic && !dataset.rows.is_empty();
        has_records && !dataset.readers.is_disjoint(&stage.writers)
    };
    stage.writers.is_empty() || trace.datasets.iter().enumerate().any(is_consumed)
}

pub(super) fn suggests_failure(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    names::is_failure(&trace.datasets[stage.dataset].name) || has_failed_status(trace, stage)
}

/// Whether there is more evidence of failure than a name such as `stats.failed-logins`.
fn confirms_failure(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    let name = &trace.datasets[stage.dataset].name;
    // A counterpart is evidence: the input `orders` for `orders.failed`, or an empty success topic `stock.held` for
    // `stock.failed`.
    let is_counterpart = |other: &Dataset| {
        if other.rows.is_empty() {
            names::share_word(name, &other.name)
        } else {
            !other.readers.is_empty() && name.starts_with(&other.name)
        }
    };
    let mut others = trace.datasets.iter().filter(|other| !names::is_failure(&other.name));
    names::is_dead_letter_queue(name)
        || has_failed_status(trace, stage)
        || others.any(is_counterpart)
        || stage.fields().any(|field| names::has_word(field, "error exception"))
}

fn has_failed_status(trace: &Trace<'_>, stage: &Stage<'_>) -> bool {
    let has_failed = |stage: &Stage<'_>| {
        stage
            .failure(names::is_state)
            .is_some_and(|status| names::is_failure(&status))
    };
    has_failed(stage) && !has_failed(&trace.stages[0])
}

fn likely_bookkeeping(dataset: &Dataset) -> Option<Reason> {
    let mut fields = dataset.rows.iter().take(1).flat_map(|row| &row.fields);
    let has_data = fields.any(|(field, _)| !names::is_metadata(field));
    match dataset.kind {
        Kind::Load | Kind::Topic | Kind::Stub => None,
        _ if dataset.expires => Some(Reason::Expires),
        _ if names::has_word(&dataset.name, "outbox") => Some(Reason::Auxiliary),
        _ if names::is_auxiliary(&dataset.name) && has_data => Some(Reason::NamedAuxiliary),
        _ if names::is_auxiliary(&dataset.name) => Some(Reason::Auxiliary),
        _ if names::is_for_processed_ids(&dataset.name) && !has_data => Some(Reason::ProcessedIds),
        Kind::Table(_) => None,
    }
}

/// Assigns each hop its dead-letter topics, and classifies the empty failure topics that no hop claims.
pub(super) fn assign_dead_letters(datasets: &[Dataset], flow: &mut Flow) {
    for hop in &mut flow.hops {
        hop.dead_letters.extend(dead_letters(datasets, &flow.reasons, hop));
    }
    for (index, dataset) in datasets.iter().enumerate() {
        let is_empty_topic = dataset.kind == Kind::Topic && dataset.rows.is_empty();
        let is_claimed =
            names::is_dead_letter_queue(&dataset.name) || flow.hops.iter().any(|hop| hop.dead_letters.contains(&index));
        if flow.reasons[index] != Reason::NoneFailed || !is_empty_topic || is_claimed {
            continue;
        }
        if dataset.readers.is_empty() {
            for hop in flow
                .hops
                .iter_mut()
                .filter(|hop| datasets[hop.from.dataset].kind == Kind::Topic)
            {
                hop.dead_letters.insert(index);
            }
        } else {
            flow.reasons[index] = Reason::Silent;
        }
    }
}

/// The indices of the topics to which the programs of a hop may send the records that they give up on.
fn dead_letters(datasets: &[Dataset], reasons: &[Reason], hop: &Hop) -> Vec<usize> {
    let input = &datasets[hop.from.dataset];
    let is_for_hop = |topic: &Dataset| {
        if !topic.rows.is_empty() {
            return topic.is_written_by(&hop.programs);
        }
        if names::is_dead_letter_queue(&topic.name) {
            // A queue such as `paid.dlq` belongs to the readers of `paid`.
            let is_owner = |other: &Dataset| {
                other.name != topic.name && !other.readers.is_empty() && topic.name.contains(&other.name)
            };
            return is_owner(input) || !datasets.iter().any(is_owner);
        }
        // The writer of `stock.reserved` may also write `stock.failed`, unless that is among its inputs.
        let is_written = |dataset: &&Dataset| dataset.is_written_by(&hop.programs);
        let mut neighbours = datasets.iter().filter(is_written).chain([input]);
        topic.readers.is_disjoint(&hop.programs)
            && neighbours.any(|dataset| names::share_word(&dataset.name, &topic.name))
    };
    let is_listed = |index: &usize| {
        let has_role = matches!(reasons[*index], Reason::SomeFailed | Reason::NoneFailed);
        let are_topics = input.kind == Kind::Topic && datasets[*index].kind == Kind::Topic;
        has_role && are_topics && *index != hop.from.dataset && is_for_hop(&datasets[*index])
    };
    (0..datasets.len()).filter(is_listed).collect()
}
