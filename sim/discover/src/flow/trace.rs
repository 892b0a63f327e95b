//! Matches rows to the inputs that caused them.

use std::collections::{BTreeMap, BTreeSet};

use sim_check::IdSet;
use sim_check::programs::names;

use super::{Dataset, Kind, Row, Selection, TracerField};

const MAX_TRACERS: usize = 32;
/// The minimum length of a distinctive tracer. A shorter value, such as a counter, also occurs by chance.
const DISTINCTIVE_BYTES: usize = 6;
/// The maximum number of distinct values for a field to count as a kind of record.
const MAX_KINDS: usize = 8;

/// The rows that one origin dataset caused elsewhere. An input is identified by its index in the origin's rows.
pub(super) struct Trace<'a> {
    pub datasets: &'a [Dataset],
    pub tracers: Vec<Tracer<'a>>,
    /// The origin first, then the topics in order of arrival, then the tables and stubs.
    pub stages: Vec<Stage<'a>>,
    /// The indices of the topics that inputs pass through within one hop.
    pub detours: BTreeSet<usize>,
}

/// A value that differs from input to input.
pub(super) struct Tracer<'a> {
    /// The field in which the tracer was first seen, and its dataset.
    pub field: &'a str,
    pub dataset: &'a Dataset,
    pub is_distinctive: bool,
    inputs: BTreeMap<&'a [u8], usize>,
    search: IdSet,
}

/// The rows of one kind that inputs left in one dataset.
#[derive(Clone)]
pub(super) struct Stage<'a> {
    pub dataset: usize,
    /// (input index, row) pairs.
    pub rows: Vec<(usize, &'a Row)>,
    pub only: Option<Selection>,
    pub writers: BTreeSet<String>,
}

impl<'a> Trace<'a> {
    pub fn new(datasets: &'a [Dataset], origin: usize, is_detour: fn(&Trace<'_>, &Stage<'_>) -> bool) -> Trace<'a> {
        let first = Stage::new(origin, datasets[origin].rows.iter().enumerate().collect(), None);
        let mut trace = Trace {
            datasets,
            tracers: Vec::new(),
            stages: vec![first],
            detours: BTreeSet::new(),
        };
        let is_output = |index: &usize| *index != origin && !datasets[*index].is_fed() && !datasets[*index].is_internal;
        while trace.add_tracers() {
            trace.stages.truncate(1);
            for index in (0..datasets.len()).filter(is_output) {
                let stage = Stage::new(index, trace.rows_of_inputs(&datasets[index]), None);
                if stage.rows.is_empty() {
                    continue;
                }
                if is_detour(&trace, &stage) {
                    trace.detours.insert(index);
                } else {
                    trace.stages.extend(stage.split(&trace));
                }
            }
            trace.stages[1..].sort_by_key(|stage| (datasets[stage.dataset].kind != Kind::Topic, stage.rows[0].1.time));
        }
        trace
    }

    pub fn is_topic(&self, stage: &Stage<'_>) -> bool {
        self.datasets[stage.dataset].kind == Kind::Topic
    }

    pub fn has_every_input(&self, stage: &Stage<'_>) -> bool {
        stage.inputs().len() == self.stages[0].rows.len()
    }

    /// Whether the stage's dataset has rows that belong to neither an input nor an unchanged sample request.
    pub fn is_shared(&self, stage: &Stage<'_>) -> bool {
        let rows_per_input = stage.rows.len() / stage.inputs().len();
        self.datasets[stage.dataset].rows.len() > stage.rows.len() + self.controls() * rows_per_input
    }

    fn controls(&self) -> usize {
        self.datasets[self.stages[0].dataset].controls
    }

    /// Whether exactly these inputs share a topic or an event type, as the orders that were still in stock would.
    fn is_outcome(&self, inputs: &BTreeSet<usize>) -> bool {
        self.stages.iter().any(|stage| {
            let kinds = stage.fields().filter(|field| names::is_kind(field));
            let mut categories = kinds.filter_map(|field| stage.categories(field)).flatten();
            stage.inputs() == *inputs || categories.any(|(_, members)| members == *inputs)
        })
    }

    /// Adds as tracers the other ids in rows that already hold a tracer. Returns whether any were added.
    fn add_tracers(&mut self) -> bool {
        let known = self.tracers.len();
        for (index, stage) in self.stages.iter().enumerate() {
            let dataset = &self.datasets[stage.dataset];
            let mut fields = Vec::from_iter(stage.fields().filter(|field| match &dataset.ids {
                Some(ids) => ids.iter().any(|id| id == field),
                None if index == 0 => !names::is_time(field),
                None => names::is_id(field) || *field == "key",
            }));
            fields.sort_by_key(|field| !names::is_id(field));
            for tracer in fields
                .into_iter()
                .filter_map(|field| Tracer::new(dataset, stage, field))
            {
                let is_new = !self.tracers.iter().any(|other| other.includes(&tracer));
                // Skip auto-increment ids: most tables have one, and no other dataset refers to it.
                let is_private = dataset.generated.contains(tracer.field) && !self.is_entry(dataset);
                if is_new && !is_private && self.tracers.len() < MAX_TRACERS {
                    self.tracers.push(tracer);
                }
            }
        }
        self.tracers.len() > known
    }

    /// Whether the program that receives the requests writes this dataset, so that its row numbers may serve as the
    /// requests' ids.
    pub fn is_entry(&self, dataset: &Dataset) -> bool {
        let origin = &self.datasets[self.stages[0].dataset];
        origin.kind == Kind::Load && dataset.is_written_by(&origin.readers)
    }

    fn may_carry(&self, dataset: &Dataset, field: &str, tracer: &Tracer<'_>) -> bool {
        match &dataset.ids {
            Some(ids) => ids.iter().any(|id| id == field),
            None => tracer.is_distinctive || !dataset.generated.contains(field) || self.is_entry(dataset),
        }
    }

    fn rows_of_inputs(&self, dataset: &'a Dataset) -> Vec<(usize, &'a Row)> {
        let (distinctive, short): (Vec<_>, Vec<_>) = self.tracers.iter().partition(|tracer| tracer.is_distinctive);
        let input_of = |row: &Row| {
            let mut tracers = distinctive.iter();
            tracers.find_map(|tracer| row.fields.iter().find_map(|(_, value)| tracer.input_in(value)))
        };
        let rows = Vec::from_iter(dataset.rows.iter().filter_map(|row| Some((input_of(row)?, row))));
        if !rows.is_empty() {
            return rows;
        }
        let fields = BTreeSet::from_iter(dataset.rows.iter().flat_map(|row| &row.fields).map(|(field, _)| field));
        let mut candidates = Vec::new();
        for (order, tracer) in short.into_iter().enumerate() {
            for field in fields.iter().filter(|field| self.may_carry(dataset, field, tracer)) {
                let rows = self.rows_by_short_id(dataset, field, tracer);
                candidates.extend(rows.map(|rows| ((tracer.rank(field), order), rows)));
            }
        }
        let best = candidates.into_iter().min_by_key(|(rank, _)| *rank);
        best.map(|(_, rows)| rows).unwrap_or_default()
    }

    /// The rows whose `field` holds a short tracer, or `None` if the matches could be chance.
    fn rows_by_short_id(
        &self,
        dataset: &'a Dataset,
        field: &str,
        tracer: &Tracer<'_>,
    ) -> Option<Vec<(usize, &'a Row)>> {
        let fed = self.datasets.iter().filter(|dataset| dataset.ids.is_some());
        let fed_ids = BTreeSet::from_iter(
            fed.flat_map(|dataset| &dataset.rows)
                .filter_map(|row| row.get(tracer.field)),
        );
        let mut rows = Vec::new();
        let mut unmatched = 0;
        for (row, value) in dataset.rows.iter().filter_map(|row| Some((row, row.get(field)?))) {
            match tracer.input_in(value) {
                Some(input) => rows.push((input, row)),
                None => unmatched += usize::from(!fed_ids.contains(value)),
            }
        }
        let reached = BTreeSet::from_iter(rows.iter().map(|(input, _)| input)).len();
        let is_named = names::is_id(field) || names::leaf(field) == names::leaf(tracer.field);
        let is_complete = reached == tracer.inputs.len();
        if dataset.is_preloaded && !dataset.updated.contains(field) {
            // A table can look preloaded because a trigger fills it. Accept it if it has all inputs and no other rows.
            return (is_complete && unmatched <= self.controls() && !dataset.generated.contains(field)).then_some(rows);
        }
        let is_constant = reached == 1 && rows.len() > 1;
        // A field that is named only by a number, as in Protobuf, must look like an id: different in each row.
        let is_unique =
            names::is_numbered(field) && reached == rows.len() && reached > 1 && unmatched <= self.controls();
        (unmatched * 2 < rows.len() && !is_constant && (is_named || is_complete || is_unique)).then_some(rows)
    }

    /// The fields in which every row of a stage holds the tracer, most likely first.
    pub fn tracer_fields(&self, stage: &Stage<'_>, tracer: &Tracer<'_>) -> Vec<TracerField> {
        let dataset = &self.datasets[stage.dataset];
        let tracer_field = |field: &str| {
            let mut is_exact = true;
            for (input, row) in &stage.rows {
                let value = row.get(field).filter(|value| tracer.input_in(value) == Some(*input))?;
                is_exact &= tracer.inputs.contains_key(value);
            }
            let field = field.to_owned();
            Some(TracerField { field, is_exact })
        };
        let fields = stage.fields().filter(|field| self.may_carry(dataset, field, tracer));
        let mut tracer_fields = Vec::from_iter(fields.filter_map(tracer_field));
        tracer_fields.sort_by_key(|tracer_field| (!tracer_field.is_exact, tracer.rank(&tracer_field.field)));
        tracer_fields
    }
}

impl<'a> Tracer<'a> {
    /// Makes a tracer from a field, if each input has exactly one value there, which no other input shares.
    fn new(dataset: &'a Dataset, stage: &Stage<'a>, field: &'a str) -> Option<Tracer<'a>> {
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
            dataset,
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

    /// The only input whose tracer value occurs in `bytes`. A short value must be the only number there.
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

    /// Ranks how well a field's name fits this tracer; lower is better. Without faults, two counters can agree, so only
    /// names tell them apart.
    fn rank(&self, field: &str) -> u8 {
        let spelling = |field| names::words(names::leaf(field)).concat();
        if spelling(self.field) == "id" && names::is_id_of(field, &self.dataset.name) {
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
    fn new(dataset: usize, rows: Vec<(usize, &'a Row)>, only: Option<Selection>) -> Stage<'a> {
        let writers = rows.iter().flat_map(|(_, row)| &row.writers).cloned().collect();
        Stage {
            dataset,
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

    /// The distinct values of a field in order of first appearance, each with its inputs. `None` if there are too many.
    pub fn categories(&self, field: &str) -> Option<Vec<(String, BTreeSet<usize>)>> {
        let mut categories: Vec<(String, BTreeSet<usize>)> = Vec::new();
        for (input, row) in &self.rows {
            let value = str::from_utf8(row.get(field)?).ok()?;
            match categories.iter().position(|(known, _)| known == value) {
                Some(index) => drop(categories[index].1.insert(*input)),
                None if categories.len() == MAX_KINDS => return None,
                None => categories.push((value.to_owned(), BTreeSet::from([*input]))),
            }
        }
        (categories.len() * 2 <= self.rows.len()).then_some(categories)
    }

    /// A failure value such as `declined`, if every row has one in some field that `is_chosen` accepts.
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
        Stage::new(self.dataset, rows, Some(only))
    }

    /// Splits an input's successive writes to one dataset into separate stages, since the first write would hide the
    /// loss of a later one.
    fn split(self, trace: &Trace<'_>) -> Vec<Stage<'a>> {
        let dataset = &trace.datasets[self.dataset];
        let mut fields = Vec::from_iter(self.fields().filter(|field| names::is_kind(field)));
        fields.sort_by_key(|field| !names::is_state(field));
        match fields.into_iter().find_map(|field| self.steps(field)) {
            Some(mut steps) if matches!(dataset.kind, Kind::Table(_)) => Vec::from_iter(steps.pop()),
            Some(steps) => steps,
            None => {
                let update = self.late_update(dataset, trace).or_else(|| self.update(dataset, trace));
                [self].into_iter().chain(update).collect()
            }
        }
    }

    /// One stage for each value of `field` that all inputs pass through. The last stage accepts any other value, since
    /// outcomes may vary.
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

    /// The updated rows, if an update missed only the first few inputs. The value in the missed rows is not a final
    /// state.
    fn late_update(&self, dataset: &Dataset, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let fields = dataset.updated.iter();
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
                    writers: dataset.updaters.clone(),
                    ..self.select(field, BTreeSet::from([value.clone()]), false)
                })
            })
    }

    /// The stage of the rows after an update: in a final state, or with a field filled in.
    fn update(&self, dataset: &Dataset, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let is_filled = |field: &str| self.rows.iter().all(|(_, row)| row.get(field).is_some());
        let is_flag = |field: &str| {
            let mut values = self.rows.iter().map(|(_, row)| row.get(field));
            values.all(|value| matches!(value, Some(b"true" | b"t" | b"1")))
                && (names::has_word(field, "is paid sent done") || field.ends_with("ed"))
        };
        // Ignore fields that still hold a value of the input, since an ORM also assigns unchanged columns.
        let is_from_input = |field: &str| {
            let value = self.rows[0].1.get(field).unwrap_or_default();
            let mut tracers = trace.tracers.iter();
            tracers.any(|tracer| tracer.dataset.is_fed() && tracer.is_distinctive && tracer.inputs.contains_key(value))
        };
        let fields = self.fields().filter(|field| dataset.updated.contains(*field));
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
        stage.writers.clone_from(&dataset.updaters);
        Some(stage)
    }

    /// The rows that must reach a final state. If some rows show success, a state such as `pending` is not final.
    fn finished(&self, field: &str, trace: &Trace<'_>) -> Option<Stage<'a>> {
        let mut states = BTreeSet::from_iter(self.categories(field)?.into_iter().map(|(state, _)| state));
        let is_success = |state: &String| !names::is_unfinished(state) && !names::is_unsuccessful(state);
        if states.iter().any(is_success) {
            states.retain(|state| !names::is_unfinished(state));
        }
        let mut stage = self.select(field, states, false);
        // Treat unfinished rows as late or lost, unless a topic or event type has exactly the finished rows' inputs.
        if !trace.is_outcome(&stage.inputs()) {
            stage.rows.clone_from(&self.rows);
        }
        Some(stage)
    }
}

fn is_bookkeeping(field: &str) -> bool {
    names::has_word(field, "updated modified created version attempts")
}
