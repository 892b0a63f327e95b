//! Which rows belong to which input.

use std::collections::{BTreeMap, BTreeSet};

use sim_check::IdSet;
use sim_check::programs::names;

use super::{Carrier, Kind, Place, Row, Selection};

const MOST_TRACERS: usize = 32;
/// A shorter value, such as that of a counter, also occurs by chance.
const DISTINCTIVE_BYTES: usize = 6;
/// The most kinds of record in one place.
const MOST_KINDS: usize = 8;

/// Where the rows of one origin have gone. An input is an index of those rows.
pub(super) struct Trace<'a> {
    pub places: &'a [Place],
    pub tracers: Vec<Tracer<'a>>,
    /// The origin, the topics in the order of arrival, and then the stores.
    pub stages: Vec<Stage<'a>>,
    /// The indices of the topics that inputs pass through within one hop.
    pub detours: BTreeSet<usize>,
}

/// A value that differs from input to input.
pub(super) struct Tracer<'a> {
    /// The field and the place in which it was first seen.
    pub field: &'a str,
    pub place: &'a Place,
    pub is_distinctive: bool,
    inputs: BTreeMap<&'a [u8], usize>,
    search: IdSet,
}

/// The rows of one kind that inputs have left in one place.
#[derive(Clone)]
pub(super) struct Stage<'a> {
    pub place: usize,
    /// Each with its input.
    pub rows: Vec<(usize, &'a Row)>,
    pub only: Option<Selection>,
    pub writers: BTreeSet<String>,
}

impl<'a> Trace<'a> {
    pub fn new(places: &'a [Place], origin: usize, is_detour: fn(&Trace<'_>, &Stage<'_>) -> bool) -> Trace<'a> {
        let first = Stage::new(origin, places[origin].rows.iter().enumerate().collect(), None);
        let mut trace = Trace {
            places,
            tracers: Vec::new(),
            stages: vec![first],
            detours: BTreeSet::new(),
        };
        let is_output = |index: &usize| *index != origin && !places[*index].is_fed() && !places[*index].is_internal;
        while trace.add_tracers() {
            trace.stages.truncate(1);
            for index in (0..places.len()).filter(is_output) {
                let stage = Stage::new(index, trace.rows_of_inputs(&places[index]), None);
                if stage.rows.is_empty() {
                    continue;
                }
                if is_detour(&trace, &stage) {
                    trace.detours.insert(index);
                } else {
                    trace.stages.extend(stage.split(&trace));
                }
            }
            trace.stages[1..].sort_by_key(|stage| (places[stage.place].kind != Kind::Topic, stage.rows[0].1.time));
        }
        trace
    }

    pub fn is_topic(&self, stage: &Stage<'_>) -> bool {
        self.places[stage.place].kind == Kind::Topic
    }

    pub fn has_every_input(&self, stage: &Stage<'_>) -> bool {
        stage.inputs().len() == self.stages[0].rows.len()
    }

    /// Whether the place of a stage has rows of neither an input nor an unchanged sample.
    pub fn is_shared(&self, stage: &Stage<'_>) -> bool {
        let rows_per_input = stage.rows.len() / stage.inputs().len();
        self.places[stage.place].rows.len() > stage.rows.len() + self.controls() * rows_per_input
    }

    fn controls(&self) -> usize {
        self.places[self.stages[0].place].controls
    }

    /// Whether just these inputs have a topic or a kind of event to themselves, as those do for which stock lasted.
    fn is_outcome(&self, inputs: &BTreeSet<usize>) -> bool {
        self.stages.iter().any(|stage| {
            let kinds = stage.fields().filter(|field| names::is_kind(field));
            let mut categories = kinds.filter_map(|field| stage.categories(field)).flatten();
            stage.inputs() == *inputs || categories.any(|(_, members)| members == *inputs)
        })
    }

    /// Where a row holds a tracer and another id, that is a tracer too. Returns whether there are new ones.
    fn add_tracers(&mut self) -> bool {
        let known = self.tracers.len();
        for (index, stage) in self.stages.iter().enumerate() {
            let place = &self.places[stage.place];
            let mut fields = Vec::from_iter(stage.fields().filter(|field| match &place.ids {
                Some(ids) => ids.iter().any(|id| id == field),
                None if index == 0 => !names::is_time(field),
                None => names::is_id(field) || *field == "key",
            }));
            fields.sort_by_key(|field| !names::is_id(field));
            for tracer in fields.into_iter().filter_map(|field| Tracer::new(place, stage, field)) {
                let is_new = !self.tracers.iter().any(|other| other.includes(&tracer));
                // Most tables count their rows, and no other place refers to that number.
                let is_private = place.generated.contains(tracer.field) && !self.is_entry(place);
                if is_new && !is_private && self.tracers.len() < MOST_TRACERS {
                    self.tracers.push(tracer);
                }
            }
        }
        self.tracers.len() > known
    }

    /// Whether the program that takes the requests writes this place, whose row numbers may then be their ids.
    pub fn is_entry(&self, place: &Place) -> bool {
        let origin = &self.places[self.stages[0].place];
        origin.kind == Kind::Load && place.is_written_by(&origin.readers)
    }

    fn may_carry(&self, place: &Place, field: &str, tracer: &Tracer<'_>) -> bool {
        match &place.ids {
            Some(ids) => ids.iter().any(|id| id == field),
            None => tracer.is_distinctive || !place.generated.contains(field) || self.is_entry(place),
        }
    }

    fn rows_of_inputs(&self, place: &'a Place) -> Vec<(usize, &'a Row)> {
        let (distinctive, short): (Vec<_>, Vec<_>) = self.tracers.iter().partition(|tracer| tracer.is_distinctive);
        let input_of = |row: &Row| {
            let mut tracers = distinctive.iter();
            tracers.find_map(|tracer| row.fields.iter().find_map(|(_, value)| tracer.input_in(value)))
        };
        let rows = Vec::from_iter(place.rows.iter().filter_map(|row| Some((input_of(row)?, row))));
        if !rows.is_empty() {
            return rows;
        }
        let fields = BTreeSet::from_iter(place.rows.iter().flat_map(|row| &row.fields).map(|(field, _)| field));
        let mut candidates = Vec::new();
        for (order, tracer) in short.into_iter().enumerate() {
            for field in fields.iter().filter(|field| self.may_carry(place, field, tracer)) {
                let rows = self.rows_by_short_id(place, field, tracer);
                candidates.extend(rows.map(|rows| ((tracer.rank(field), order), rows)));
            }
        }
        let best = candidates.into_iter().min_by_key(|(rank, _)| *rank);
        best.map(|(_, rows)| rows).unwrap_or_default()
    }

    /// The rows whose `field` has a short tracer, unless chance explains that as well.
    fn rows_by_short_id(&self, place: &'a Place, field: &str, tracer: &Tracer<'_>) -> Option<Vec<(usize, &'a Row)>> {
        let fed = self.places.iter().filter(|place| place.ids.is_some());
        let fed_ids = BTreeSet::from_iter(
            fed.flat_map(|place| &place.rows)
                .filter_map(|row| row.get(tracer.field)),
        );
        let mut rows = Vec::new();
        let mut strays = 0;
        for (row, value) in place.rows.iter().filter_map(|row| Some((row, row.get(field)?))) {
            match tracer.input_in(value) {
                Some(input) => rows.push((input, row)),
                None => strays += usize::from(!fed_ids.contains(value)),
            }
        }
        let reached = BTreeSet::from_iter(rows.iter().map(|(input, _)| input)).len();
        let is_named = names::is_id(field) || names::leaf(field) == names::leaf(tracer.field);
        let is_complete = reached == tracer.inputs.len();
        if place.is_preloaded && !place.updated.contains(field) {
            // A trigger inserts unseen, but then the table has the inputs and nothing else.
            return (is_complete && strays <= self.controls() && !place.generated.contains(field)).then_some(rows);
        }
        let is_constant = reached == 1 && rows.len() > 1;
        // A field without a name has to look like an id: a different one in each row.
        let is_unique = names::is_numbered(field) && reached == rows.len() && reached > 1 && strays <= self.controls();
        (strays * 2 < rows.len() && !is_constant && (is_named || is_complete || is_unique)).then_some(rows)
    }

    /// The fields in which every row of a stage has a tracer, the likeliest first.
    pub fn carriers(&self, stage: &Stage<'_>, tracer: &Tracer<'_>) -> Vec<Carrier> {
        let place = &self.places[stage.place];
        let carrier = |field: &str| {
            let mut is_exact = true;
            for (input, row) in &stage.rows {
                let value = row.get(field).filter(|value| tracer.input_in(value) == Some(*input))?;
                is_exact &= tracer.inputs.contains_key(value);
            }
            let field = field.to_owned();
            Some(Carrier { field, is_exact })
        };
        let fields = stage.fields().filter(|field| self.may_carry(place, field, tracer));
        let mut carriers = Vec::from_iter(fields.filter_map(carrier));
        carriers.sort_by_key(|carrier| (!carrier.is_exact, tracer.rank(&carrier.field)));
        carriers
    }
}

impl<'a> Tracer<'a> {
    /// The values of a field, if each input has exactly one and shares it with no other.
    fn new(place: &'a Place, stage: &Stage<'a>, field: &'a str) -> Option<Tracer<'a>> {
        let mut inputs = BTreeMap::new();
        let mut search = IdSet::default();
        for (input, row) in &stage.rows {
            let value = row.get(field).filter(|value| !value.is_empty())?;
            if *inputs.entry(value).or_insert(*input) != *input {
                return None;
            }
            search.insert(value);
        }
        (inputs.len() > 1 && inputs.len() == stage.inputs().len()).then(|| Tracer {
            field,
            place,
            is_distinctive: inputs
                .keys()
                .all(|value| value.iter().filter(|byte| **byte != 0).count() >= DISTINCTIVE_BYTES),
            inputs,
            search,
        })
    }

    fn includes(&self, other: &Tracer<'_>) -> bool {
        let mut values = other.inputs.iter();
        values.all(|(value, input)| self.inputs.get(value) == Some(input))
    }

    /// The one input whose value is in these bytes. A short value has to be the only number there.
    fn input_in(&self, bytes: &[u8]) -> Option<usize> {
        if let Some(input) = self.inputs.get(bytes) {
            return Some(*input);
        }
        let numbers = bytes.split(|byte| !byte.is_ascii_digit()).filter(|run| !run.is_empty());
        if !self.is_distinctive && (bytes.starts_with(b"{") || numbers.count() != 1) {
            return None;
        }
        let found = self.search.find(bytes);
        let first = found.first().filter(|first| found.iter().all(|id| id == *first))?;
        self.inputs.get(first).copied()
    }

    /// How unlikely the name of a field is for it. Two counters agree without faults, so only names tell them apart.
    fn rank(&self, field: &str) -> u8 {
        let spelling = |field| names::words(names::leaf(field)).concat();
        if spelling(self.field) == "id" && names::is_id_of(field, &self.place.name) {
            0
        } else if spelling(field) == spelling(self.field) {
            1
        } else if names::is_id(field) {
            2
        } else {
            3
        }
    }
}

impl<'a> Stage<'a> {
    fn new(place: usize, rows: Vec<(usize, &'a Row)>, only: Option<Selection>) -> Stage<'a> {
        let writers = rows.iter().flat_map(|(_, row)| &row.writers).cloned().collect();
        Stage {
            place,
            rows,
            only,
            writers,
        }
    }

    pub fn inputs(&self) -> BTreeSet<usize> {
        self.rows.iter().map(|(input, _)| *input).collect()
    }

    pub fn fields(&self) -> impl Iterator<Item = &'a str> {
        let first = self.rows.iter().take(1).flat_map(|(_, row)| &row.fields);
        first.map(|(field, _)| field.as_str())
    }

    /// The values of a field in the order of their first rows, each with its inputs, if there are only a few.
    pub fn categories(&self, field: &str) -> Option<Vec<(String, BTreeSet<usize>)>> {
        let mut categories: Vec<(String, BTreeSet<usize>)> = Vec::new();
        for (input, row) in &self.rows {
            let value = str::from_utf8(row.get(field)?).ok()?;
            match categories.iter().position(|(known, _)| known == value) {
                Some(index) => drop(categories[index].1.insert(*input)),
                None if categories.len() == MOST_KINDS => return None,
                None => categories.push((value.to_owned(), BTreeSet::from([*input]))),
            }
        }
        (categories.len() * 2 <= self.rows.len()).then_some(categories)
    }

    /// A value such as `declined`, if every row has such a value in one of the chosen fields.
    pub fn failure(&self, is_chosen: fn(&str) -> bool) -> Option<String> {
        let fields = self.fields().filter(|field| is_chosen(field));
        let mut categories = fields.filter_map(|field| self.categories(field));
        let mut failures = categories.find(|values| values.iter().all(|(value, _)| names::is_unsuccessful(value)))?;
        failures.pop().map(|(value, _)| value)
    }

    pub fn select(&self, field: &str, values: BTreeSet<String>, is_negated: bool) -> Stage<'a> {
        let is_among = |row: &Row| values.iter().any(|value| row.get(field) == Some(value.as_bytes()));
        let rows = Vec::from_iter(self.rows.iter().copied().filter(|(_, row)| is_among(row) != is_negated));
        let only = Selection {
            field: field.to_owned(),
            values,
            is_negated,
        };
        Stage::new(self.place, rows, Some(only))
    }

    /// Tells the writes of an input to one place apart, since the first would hide the loss of a later one.
    fn split(self, trace: &Trace<'_>) -> Vec<Stage<'a>> {
        let place = &trace.places[self.place];
        let mut fields = Vec::from_iter(self.fields().filter(|field| names::is_kind(field)));
        fields.sort_by_key(|field| !names::is_state(field));
        match fields.into_iter().find_map(|field| self.steps(field)) {
            Some(mut steps) if matches!(place.kind, Kind::Table(_)) => Vec::from_iter(steps.pop()),
            Some(steps) => steps,
            None => {
                let update = self.late_update(place, trace).or_else(|| self.update(place, trace));
                [self].into_iter().chain(update).collect()
            }
        }
    }

    /// A stage for each value that all inputs pass through. The last takes any other value, as outcomes may vary.
    fn steps(&self, field: &str) -> Option<Vec<Stage<'a>>> {
        let categories = self.categories(field)?;
        let all = self.inputs();
        let (common, rare): (Vec<_>, Vec<_>) = categories.into_iter().partition(|(_, inputs)| *inputs == all);
        let mut earlier = Vec::from_iter(common.into_iter().map(|(value, _)| value));
        if BTreeSet::from_iter(rare.into_iter().flat_map(|(_, inputs)| inputs)) != all {
            earlier.pop();
        }
        let step = |value: &String| self.select(field, BTreeSet::from([value.clone()]), false);
        let mut steps = Vec::from_iter(earlier.iter().map(step));
        steps.push(self.select(field, BTreeSet::from_iter(earlier), true));
        (steps.len() > 1).then_some(steps)
    }

    /// The updated rows, if an update has missed only the first few inputs. The value of those is no final state.
    fn late_update(&self, place: &Place, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let fields = place.updated.iter();
        fields
            .filter(|field| !names::is_time(field) && !is_bookkeeping(field))
            .find_map(|field| {
                let mut categories = self.categories(field)?;
                categories.sort_by_key(|(_, inputs)| inputs.len());
                let [(_, missed), (value, updated)] = &categories[..] else {
                    return None;
                };
                let is_late = missed.last() < updated.first() && missed.len() * 3 <= updated.len();
                (is_late && !names::is_unsuccessful(value) && !trace.is_outcome(missed)).then(|| Stage {
                    writers: place.updaters.clone(),
                    ..self.select(field, BTreeSet::from([value.clone()]), false)
                })
            })
    }

    /// The rows as an update has left them: in a final state, or with a field filled in.
    fn update(&self, place: &Place, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let is_filled = |field: &str| self.rows.iter().all(|(_, row)| row.get(field).is_some());
        let is_flag = |field: &str| {
            let mut values = self.rows.iter().map(|(_, row)| row.get(field));
            values.all(|value| matches!(value, Some(b"true" | b"t" | b"1")))
                && (names::has_word(field, "is paid sent done") || field.ends_with("ed"))
        };
        // An ORM also assigns the columns that have not changed.
        let is_from_input = |field: &str| {
            let value = self.rows[0].1.get(field).unwrap_or_default();
            let mut tracers = trace.tracers.iter();
            tracers.any(|tracer| tracer.place.is_fed() && tracer.is_distinctive && tracer.inputs.contains_key(value))
        };
        let fields = self.fields().filter(|field| place.updated.contains(*field));
        let field = fields
            .filter(|field| is_filled(field) && !is_bookkeeping(field) && !is_from_input(field))
            .min_by_key(|field| (!names::is_state(field), !is_flag(field), !names::is_time(field)))?;
        let is_constant = !names::is_time(field) && self.categories(field).is_some_and(|values| values.len() == 1);
        let mut stage = if names::is_state(field) || is_constant {
            self.finished(field, trace)?
        } else {
            let filled = self.select(field, BTreeSet::from([String::new(), "0".to_owned()]), true);
            (filled.rows.len() == self.rows.len()).then_some(filled)?
        };
        stage.writers.clone_from(&place.updaters);
        Some(stage)
    }

    /// The rows that have to reach a final state. Beside a success, a state such as `pending` is not final.
    fn finished(&self, field: &str, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let mut states = BTreeSet::from_iter(self.categories(field)?.into_iter().map(|(state, _)| state));
        let is_success = |state: &String| !names::is_unfinished(state) && !names::is_unsuccessful(state);
        if states.iter().any(is_success) {
            states.retain(|state| !names::is_unfinished(state));
        }
        let mut stage = self.select(field, states, false);
        // Unless an event explains why only these have finished, the others are late or lost.
        if !trace.is_outcome(&stage.inputs()) {
            stage.rows.clone_from(&self.rows);
        }
        Some(stage)
    }
}

fn is_bookkeeping(field: &str) -> bool {
    names::has_word(field, "updated modified created version attempts")
}
