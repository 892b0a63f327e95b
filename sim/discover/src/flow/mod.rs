//! Follows inputs through a deployment. [`follow`] is a pure function of what a run has left in each place.
//!
//! A *tracer* is a value that is unique to an input. [`trace`] finds the rows that hold one, and [`hops`] connects each
//! place that they reach to the one from which its writer got them. [`roles`] says what each place is for.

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

/// The load, a topic, a table, a collection, a pattern of Redis keys, or what a stub has received.
#[derive(Default)]
pub(super) struct Place {
    pub name: String,
    pub kind: Kind,
    /// Oldest first, as far as that is known.
    pub rows: Vec<Row>,
    /// The programs that take their input from it.
    pub readers: BTreeSet<String>,
    /// If Trial wrote the rows, the fields that it made unique.
    pub ids: Option<Vec<String>>,
    /// The fields that a database numbers itself.
    pub generated: BTreeSet<String>,
    /// The fields that were changed in existing rows, and the programs that did so.
    pub updated: BTreeSet<String>,
    pub updaters: BTreeSet<String>,
    /// Whether the inputs did not wait for one of its readers, as they will in the file.
    pub has_unready_reader: bool,
    /// Whether its Redis keys have a time to live.
    pub expires: bool,
    /// Whether no program was seen to add a row during the load.
    pub is_preloaded: bool,
    /// Whether a framework keeps its state there.
    pub is_internal: bool,
    /// Whether a stub takes calls that it cannot tell from their retries.
    pub counts_retries: bool,
    /// How many unchanged samples were accepted beside a load's rows. They leave rows without a tracer.
    pub controls: usize,
    /// Those of a table.
    pub columns: Vec<contents::Place>,
}

impl Place {
    /// Whether its rows are Trial's own inputs.
    pub fn is_fed(&self) -> bool {
        self.kind == Kind::Load || self.ids.is_some()
    }

    fn is_written_by(&self, programs: &BTreeSet<String>) -> bool {
        self.rows.iter().any(|row| !row.writers.is_disjoint(programs))
    }
}

impl fmt::Display for Place {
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
    /// Its rows are the accepted requests.
    Load,
    #[default]
    Topic,
    /// With the name of its database's program.
    Table(String),
    Stub,
}

#[derive(Clone, Default)]
pub(super) struct Row {
    /// Each is named as `match` would name it.
    pub fields: Vec<(String, Vec<u8>)>,
    /// The programs that may have written it.
    pub writers: BTreeSet<String>,
    /// Orders the records of all topics.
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
    /// Each follows the hop that leads to its start.
    pub hops: Vec<Hop>,
    /// The places that inputs have reached, but that promise nothing.
    pub omitted: Vec<Omitted>,
    /// One for each place.
    pub reasons: Vec<Reason>,
}

/// Every input at `from` has reached one of `to`.
pub(super) struct Hop {
    pub from: End,
    pub to: Vec<End>,
    /// The programs that took them there, if they are known.
    pub programs: BTreeSet<String>,
    /// Whether each input left one row, and one that is no step of a history.
    pub is_once: bool,
    /// Whether the inputs entered the deployment at `from`.
    pub is_first: bool,
    /// Whether `to` also has rows of no input.
    pub is_shared: bool,
    /// The indices of the topics that may get an input instead.
    pub dead_letters: BTreeSet<usize>,
    /// A status such as `declined`, if no input had a better one.
    pub failure: Option<String>,
}

impl Hop {
    pub fn ends_in(&self, place: usize) -> bool {
        self.to.iter().any(|end| end.place == place)
    }
}

#[derive(Clone)]
pub(super) struct End {
    /// An index of the places.
    pub place: usize,
    pub id: Carrier,
    pub only: Option<Selection>,
}

/// The field in which rows have a tracer.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Carrier {
    pub field: String,
    /// Whether the field holds nothing else.
    pub is_exact: bool,
}

/// The rows in which a field has one of some values, or has none of them.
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
    pub place: usize,
    pub reason: Reason,
    pub reached: usize,
    pub inputs: usize,
}

/// The hops of Trial's inputs. Unless those are records, also the hops of the records that the programs make
/// up themselves.
pub(super) fn follow(places: &[Place]) -> Flow {
    let has_records = places.iter().any(|place| place.ids.is_some());
    let is_self_fed = |place: &Place| {
        let is_byway = place.is_internal || place.is_preloaded || names::is_dead_letter_queue(&place.name);
        !has_records && place.kind == Kind::Topic && !place.readers.is_empty() && !is_byway
    };
    let mut origins = Vec::from_iter(0..places.len());
    origins.retain(|index| places[*index].is_fed() || is_self_fed(&places[*index]));
    origins.sort_by_key(|index| places[*index].rows.first().map(|row| row.time));

    let mut flow = Flow::default();
    let mut reached = BTreeSet::new();
    for origin in origins {
        if !reached.contains(&origin) {
            let trace = Trace::new(places, origin, roles::is_detour);
            reached.extend(trace.stages.iter().map(|stage| stage.place));
            reached.extend(&trace.detours);
            hops::connect(&trace, !places[origin].is_fed(), false, &mut flow);
        }
    }
    let reason = |(index, place)| roles::reason(place, index, &flow);
    flow.reasons = places.iter().enumerate().map(reason).collect();
    flow.omitted
        .retain(|omitted| flow.reasons[omitted.place] != Reason::Divided);
    roles::assign_dead_letters(places, &mut flow);
    flow
}

/// The hops from Trial's inputs to the places that `flow` has left out for getting only some of them.
pub(super) fn lossy_hops(places: &[Place], flow: &Flow) -> Flow {
    let mut lossy = Flow::default();
    for origin in (0..places.len()).filter(|index| places[*index].is_fed()) {
        hops::connect(&Trace::new(places, origin, roles::is_detour), false, true, &mut lossy);
    }
    let is_partial = |end: &End| matches!(flow.reasons[end.place], Reason::Partial | Reason::LateStart);
    lossy.hops.retain(|hop| hop.is_first && hop.to.iter().all(is_partial));
    lossy
}
