//! Follows inputs through a deployment. [`follow`] is a pure function of the rows that a run left in each dataset.
//!
//! A *tracer* is a value that is unique to one input. [`trace`] finds the rows that contain one. [`hops`] links each
//! dataset that the inputs reach to the dataset from which its writer got them; each link is a *hop*. [`roles`]
//! classifies each dataset.

mod hops;
mod roles;
#[cfg(test)]
pub(crate) mod tests;
mod trace;

use core::fmt;
use std::collections::BTreeSet;

use sim_check::programs::{contents, names};

pub(super) use roles::Reason;
use trace::Trace;

/// Anything that holds rows: the load's requests, a topic, a table, a collection, a pattern of Redis keys, or the calls
/// that a stub received.
#[derive(Default)]
pub(super) struct Dataset {
    pub name: String,
    pub kind: Kind,
    /// The rows, oldest first as far as that is known.
    pub rows: Vec<Row>,
    /// The programs that take their input from this dataset.
    pub readers: BTreeSet<String>,
    /// If Trial wrote the rows, the fields that it made unique.
    pub ids: Option<Vec<String>>,
    /// The fields that the database generates, such as auto-increment columns.
    pub generated: BTreeSet<String>,
    /// The fields that were changed in existing rows. `updaters` are the programs that changed them.
    pub updated: BTreeSet<String>,
    pub updaters: BTreeSet<String>,
    /// Whether this run sent inputs before one of the readers was known to be ready. The final scenario will wait.
    pub has_unready_reader: bool,
    /// Whether the rows are Redis keys with a time to live.
    pub expires: bool,
    /// Whether the rows predate the load: no program was seen to add one during it.
    pub is_preloaded: bool,
    /// Whether the dataset holds a framework's internal state.
    pub is_internal: bool,
    /// Whether this is a stub that cannot tell a retry from a new call.
    pub counts_retries: bool,
    /// For the load: how many unchanged sample requests were accepted besides its rows. They cause rows without a
    /// tracer.
    pub controls: usize,
    /// The columns, if the dataset is a table.
    pub columns: Vec<contents::DataLocation>,
}

impl Dataset {
    /// Whether the rows are inputs that Trial sent.
    pub fn is_fed(&self) -> bool {
        self.kind == Kind::Load || self.ids.is_some()
    }

    fn is_written_by(&self, programs: &BTreeSet<String>) -> bool {
        self.rows.iter().any(|row| !row.writers.is_disjoint(programs))
    }
}

impl fmt::Display for Dataset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Kind::Load | Kind::Stub => f.write_str(&self.name),
            Kind::Topic => write!(f, "topic {}", self.name),
            Kind::Table(server) => write!(f, "{} in {server}", self.name),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Default)]
pub(super) enum Kind {
    /// The HTTP load, whose rows are the accepted requests.
    Load,
    #[default]
    Topic,
    /// A table, with the name of its database program.
    Table(String),
    Stub,
}

#[derive(Clone, Default)]
pub(super) struct Row {
    /// (name, value) pairs, named as in a pipeline's `match`.
    pub fields: Vec<(String, Vec<u8>)>,
    /// The programs that may have written the row.
    pub writers: BTreeSet<String>,
    /// The send time in nanoseconds, which orders records across topics.
    pub time: u64,
}

impl Row {
    pub fn get(&self, field: &str) -> Option<&[u8]> {
        let (_, value) = self.fields.iter().find(|(name, _)| name == field)?;
        Some(value)
    }
}

#[derive(Default)]
pub(super) struct Flow {
    /// The hops, each listed after the hop that leads to its start.
    pub hops: Vec<Hop>,
    /// The datasets that inputs reached, but that get no hop and so no guarantee.
    pub omitted: Vec<Omitted>,
    /// The reason for each dataset's role, indexed like the datasets.
    pub reasons: Vec<Reason>,
}

/// One step of the data flow: every input at `from` has reached one of `to`.
pub(super) struct Hop {
    pub from: End,
    pub to: Vec<End>,
    /// The programs that moved the inputs, if known.
    pub programs: BTreeSet<String>,
    /// Whether each input left exactly one row, rather than one of several states in a history.
    pub is_once: bool,
    /// Whether the inputs entered the deployment at `from`.
    pub is_first: bool,
    /// Whether `to` also has rows that belong to no input.
    pub is_shared: bool,
    /// The indices of the dead-letter topics that may get an input instead of `to`.
    pub dead_letters: BTreeSet<usize>,
    /// The failure status, such as `declined`, if all inputs ended with one.
    pub failure: Option<String>,
}

impl Hop {
    pub fn ends_in(&self, dataset: usize) -> bool {
        self.to.iter().any(|end| end.dataset == dataset)
    }
}

#[derive(Clone)]
pub(super) struct End {
    /// The index of the dataset.
    pub dataset: usize,
    pub id: TracerField,
    pub only: Option<Selection>,
}

/// A field in which rows hold a tracer.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct TracerField {
    pub field: String,
    /// Whether the field holds only the tracer.
    pub is_exact: bool,
}

/// A filter for the rows whose `field` has one of `values`, or none of them if `is_negated`.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Selection {
    pub field: String,
    pub values: BTreeSet<String>,
    pub is_negated: bool,
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = names::leaf(&self.field);
        let values = Vec::from_iter(self.values.iter().cloned()).join(" or ");
        match (self.is_negated, self.values.contains("")) {
            (true, true) => write!(f, "{field} is set"),
            (true, false) => write!(f, "{field} is not {values}"),
            (false, _) => write!(f, "{field} is {values}"),
        }
    }
}

pub(super) struct Omitted {
    pub dataset: usize,
    pub reason: Reason,
    pub reached: usize,
    pub inputs: usize,
}

/// Finds the hops of Trial's inputs. Unless Trial produces records itself, also finds the hops of records that the
/// programs generate.
pub(super) fn follow(datasets: &[Dataset]) -> Flow {
    let has_records = datasets.iter().any(|dataset| dataset.ids.is_some());
    let is_self_fed = |dataset: &Dataset| {
        let is_auxiliary = dataset.is_internal || dataset.is_preloaded || names::is_dead_letter_queue(&dataset.name);
        !has_records && dataset.kind == Kind::Topic && !dataset.readers.is_empty() && !is_auxiliary
    };
    let mut origins = Vec::from_iter(0..datasets.len());
    origins.retain(|index| datasets[*index].is_fed() || is_self_fed(&datasets[*index]));
    origins.sort_by_key(|index| datasets[*index].rows.first().map(|row| row.time));

    let mut flow = Flow::default();
    let mut reached = BTreeSet::new();
    for origin in origins {
        if !reached.contains(&origin) {
            let trace = Trace::new(datasets, origin, roles::is_detour);
            reached.extend(trace.stages.iter().map(|stage| stage.dataset));
            reached.extend(&trace.detours);
            hops::connect(&trace, !datasets[origin].is_fed(), false, &mut flow);
        }
    }
    let reason = |(index, dataset)| roles::reason(dataset, index, &flow);
    flow.reasons = datasets.iter().enumerate().map(reason).collect();
    flow.omitted
        .retain(|omitted| flow.reasons[omitted.dataset] != Reason::Divided);
    roles::assign_dead_letters(datasets, &mut flow);
    flow
}

/// The hops from Trial's inputs to the datasets that `flow` omitted because only some inputs reached them.
pub(super) fn lossy_hops(datasets: &[Dataset], flow: &Flow) -> Flow {
    let mut lossy = Flow::default();
    for origin in (0..datasets.len()).filter(|index| datasets[*index].is_fed()) {
        hops::connect(&Trace::new(datasets, origin, roles::is_detour), false, true, &mut lossy);
    }
    let is_partial = |end: &End| matches!(flow.reasons[end.dataset], Reason::Partial | Reason::LateStart);
    lossy.hops.retain(|hop| hop.is_first && hop.to.iter().all(is_partial));
    lossy
}
