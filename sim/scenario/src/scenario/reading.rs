//! What the text of a file says for one seed, as a [`Scenario`]: syntax, keys, types, defaults. What the names mean together
//! is judged in [`super::validate`].

use toml::de::DeTable;

use super::plan_file::Plans;
use super::{Evidence, Scenario, TOP, Time, keys, rate_file, validate};
use crate::toml_file::draws::{Draws, Numbers, draw};
use crate::toml_file::error::Problem;
use crate::toml_file::reader::{Marks, Notes, Table};
use crate::toml_file::remark::Remark;
use crate::toml_file::sources::{Attachment, Sources};

/// Among the marks of a scenario in which user-defined programs take part.
pub(super) const USER_PROGRAMS: &str = "#programs";

/// A scenario and where its file says what.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// The scenario.
    pub scenario: Scenario,
    /// Where each key stands.
    pub marks: Marks,
}

/// What a file says once a seed has drawn its values.
#[derive(Clone)]
pub(super) struct Case {
    pub parsed: Parsed,
    pub draws: Draws,
    /// What is possible by itself, and not together: with any of this it is no scenario.
    pub conflicts: Vec<Problem>,
}

/// The keys that a command overrides. They are set before validation, because they decide which faults are possible.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Imposed {
    pub evidence: Option<Evidence>,
    pub time: Option<Time>,
}

/// Reads the case of `seed` from a `document`. `own` are the programs of a user, by name and number of instances.
pub(super) fn read_case(
    name: &str,
    sources: &Sources,
    document: &DeTable<'_>,
    own: &[(String, u32)],
    imposed: Imposed,
    seed: u64,
) -> Result<Case, Vec<Problem>> {
    let shared = keys::OF_ALL_SEEDS.map(|key| (key, document.get(key).map(|value| value.span()).unwrap_or_default()));
    let plans = Plans::read(document, sources);
    let numbers = Numbers::places_for(document);
    let mut document = document.clone();
    let (draws, mut problems) = draw(&mut document, &TOP, seed, &numbers);
    for (key, span) in shared {
        if draws.places.iter().any(|place| span.contains(&place.start)) {
            let problem = Problem::new(span, format!("`{key}` is the same for all seeds, and cannot be drawn"));
            problems.push(problem.hint("write one value; for another, write a file that includes this one"));
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let notes = Notes::default();
    let read = Scenario::read(&Table::top(&notes, &document, &TOP));
    // In real time programs read the host's clock, which the brokers must share.
    let leaves_virtual_time = read.time == Some(Time::Virtual) && imposed.time == Some(Time::Real);
    let mut scenario = Scenario {
        name: name.to_owned(),
        wall_clock: read.wall_clock.filter(|_| !leaves_virtual_time),
        evidence: imposed.evidence.unwrap_or(read.evidence),
        time: imposed.time.or(read.time),
        undrawn_faults: draws.absent.iter().filter_map(undrawn_fault).collect(),
        ..read
    };
    let (problems, mut marks) = notes.finish();
    scenario.unmodelled_options = Remark::UnlikeModel
        .all(&marks)
        .map(|option| option.name.to_owned())
        .collect();
    if !own.is_empty() {
        marks.insert(USER_PROGRAMS.to_owned(), 0..0);
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    read_rate_files(&mut scenario, sources, &marks).map_err(|problem| vec![problem])?;
    scenario.register_schemas(&marks).map_err(|problem| vec![problem])?;
    let plans = plans.map_err(|problem| vec![problem])?;
    let mut conflicts = validate::problems(&scenario, &marks, own);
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

/// Replaces each `rate_file` with the steps that it gives. Those of a `schedule` come on top.
fn read_rate_files(scenario: &mut Scenario, sources: &Sources, marks: &Marks) -> Result<(), Problem> {
    for (index, group) in scenario.producers.iter_mut().enumerate() {
        let Some(file) = group.rate_file.take() else { continue };
        let span = validate::place(marks, &format!("producers.{index}.rate_file.path"));
        let problem = |message: String, hint: &str| Problem::new(span.clone(), message).hint(hint);
        let Some(Attachment { path, content }) = sources.attachment(span.start) else {
            let hint = "load the scenario from a file, or give the rates in `schedule`";
            return Err(problem("only a scenario file can name a `rate_file`".to_owned(), hint));
        };
        let content = content.as_ref().map_err(|why| {
            let hint = format!(
                "give a CSV file of at most {} MiB, relative to the file that names it",
                rate_file::MOST_BYTES >> 20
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
