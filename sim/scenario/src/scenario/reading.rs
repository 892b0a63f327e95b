//! Reads a file's text into the [`Scenario`] of one seed: syntax, keys, types and defaults. [`super::validate`] checks
//! that the parts are consistent.

use toml::de::DeTable;

use super::plan_file::Plans;
use super::{Evidence, Scenario, TOP, Time, keys, rate_file, validate};
use crate::toml_file::draws::{Draws, Numbers, draw};
use crate::toml_file::error::Problem;
use crate::toml_file::reader::{Notes, Spans, Table};
use crate::toml_file::setting_note::SettingNote;
use crate::toml_file::sources::{Attachment, Sources};

/// The key in `Parsed::marks` that flags a scenario in which the user's Rust programs take part.
pub(super) const USER_PROGRAMS: &str = "#programs";

/// A scenario with the source locations of its keys.
#[derive(Clone, Debug)]
pub struct Parsed {
    pub scenario: Scenario,
    /// The span of each key in the file.
    pub marks: Spans,
}

/// The result of reading a file with one seed's random values.
#[derive(Clone)]
pub(super) struct Case {
    pub parsed: Parsed,
    pub draws: Draws,
    /// Conflicts between values that are each valid alone. A case with any conflict cannot run.
    pub conflicts: Vec<Problem>,
}

/// The keys that a `trial` subcommand overrides. They are set before validation, because they decide which faults are
/// possible.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Overrides {
    pub evidence: Option<Evidence>,
    pub time: Option<Time>,
}

/// Reads the case of `seed` from `document`. `user_programs` has the name and instance count of each of the user's Rust
/// programs.
pub(super) fn read_case(
    name: &str,
    sources: &Sources,
    document: &DeTable<'_>,
    user_programs: &[(String, u32)],
    overrides: Overrides,
    seed: u64,
) -> Result<Case, Vec<Problem>> {
    let shared = keys::OF_ALL_SEEDS.map(|key| (key, document.get(key).map(|value| value.span()).unwrap_or_default()));
    let plans = Plans::read(document, sources);
    let numbers = Numbers::slots_for(document);
    let mut document = document.clone();
    let (draws, mut problems) = draw(&mut document, &TOP, seed, &numbers);
    for (key, span) in shared {
        if draws.locations.iter().any(|location| span.contains(&location.start)) {
            let problem = Problem::new(span, format!("`{key}` is the same for all seeds, and cannot be drawn"));
            problems.push(problem.hint("write one value; for another, write a file that includes this one"));
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let notes = Notes::default();
    let read = Scenario::read(&Table::top(&notes, &document, &TOP));
    // In real time, programs read the host's clock. The brokers must use it too, so `wall_clock` is dropped.
    let leaves_virtual_time = read.time == Some(Time::Virtual) && overrides.time == Some(Time::Real);
    let mut scenario = Scenario {
        name: name.to_owned(),
        wall_clock: read.wall_clock.filter(|_| !leaves_virtual_time),
        evidence: overrides.evidence.unwrap_or(read.evidence),
        time: overrides.time.or(read.time),
        undrawn_faults: draws.absent.iter().filter_map(undrawn_fault).collect(),
        ..read
    };
    let (problems, mut marks) = notes.finish();
    scenario.unmodelled_options = SettingNote::UnlikeModel
        .all(&marks)
        .map(|option| option.name.to_owned())
        .collect();
    if !user_programs.is_empty() {
        marks.insert(USER_PROGRAMS.to_owned(), 0..0);
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    read_rate_files(&mut scenario, sources, &marks).map_err(|problem| vec![problem])?;
    scenario.register_schemas(&marks).map_err(|problem| vec![problem])?;
    let plans = plans.map_err(|problem| vec![problem])?;
    let mut conflicts = validate::problems(&scenario, &marks, user_programs);
    if conflicts.is_empty() {
        conflicts.extend(plans.insert_into(&mut scenario).err());
    }
    Ok(Case {
        conflicts,
        parsed: Parsed { scenario, marks },
        draws,
    })
}

fn undrawn_fault((path, keys): &(String, Vec<String>)) -> Option<(Option<usize>, &'static str)> {
    if path == ".nemesis" {
        return Some((None, "nemesis"));
    }
    let index = path.strip_prefix(".faults.")?.parse().ok()?;
    let mut kinds = crate::faults::registry::NAMES.into_iter();
    Some((Some(index), kinds.find(|kind| keys.iter().any(|key| key == kind))?))
}

/// Replaces each `rate_file` with the rate steps that it contains. Any `schedule` still applies in addition.
fn read_rate_files(scenario: &mut Scenario, sources: &Sources, marks: &Spans) -> Result<(), Problem> {
    for (index, group) in scenario.producers.iter_mut().enumerate() {
        let Some(file) = group.rate_file.take() else { continue };
        let span = validate::position(marks, &format!("producers.{index}.rate_file.path"));
        let problem = |message: String, hint: &str| Problem::new(span.clone(), message).hint(hint);
        let Some(Attachment { path, content }) = sources.attachment(span.start) else {
            let hint = "load the scenario from a file, or give the rates in `schedule`";
            return Err(problem("only a scenario file can name a `rate_file`".to_owned(), hint));
        };
        let content = content.as_ref().map_err(|why| {
            let hint = format!(
                "give a CSV file of at most {} MiB, relative to the file that names it",
                rate_file::MAX_BYTES >> 20
            );
            problem(why.clone(), &hint)
        })?;
        let mut steps = file
            .steps(content, group.count, group.start..group.end(scenario.duration))
            .map_err(|why| problem(format!("cannot use {path}: {}", why.message), &why.hint))?;
        group.rate = steps.remove(0).rate;
        group.schedule.extend(steps);
    }
    Ok(())
}
