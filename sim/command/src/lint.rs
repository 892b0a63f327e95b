//! `trial lint`: reports errors and likely mistakes in scenario files.

use std::path::PathBuf;

use sim_engine::load::files::{Survey, load, survey};
use sim_engine::sweep::failures::counted;
use sim_scenario::scenario::lint::warnings;
use sim_scenario::scenario::notes::{Level, notes};
use sim_scenario::toml_file::error::{Problem, Severity, render_problems};

use super::exit::Exit;
use super::plan::PlanError;
use super::voice::Voice;

/// Validates the scenarios of `paths`: all that there are, whatever is wrong with other paths.
pub fn lint(paths: &[PathBuf]) -> Exit {
    let mut voice = Voice::new(false, false);
    let Survey { found, errors } = survey(paths);
    let unusable = errors.len() as u64;
    let mut exit = Exit::AsExpected;
    for error in errors {
        voice.report(error.render(voice.terminal));
        exit = exit.or_worse(PlanError::from(error).exit());
    }
    if found.is_empty() {
        return voice.end(exit);
    }
    let (mut wrong, mut doubtful) = (0, 0);
    for file in &found {
        match load(file) {
            Ok(loaded) => {
                let notes = notes(&loaded.scenario, &loaded.marks);
                let of = |levels: &[Level]| -> Vec<Problem> {
                    let notes = notes.iter().filter(|note| levels.contains(&note.level));
                    notes.map(|note| note.problem.clone()).collect()
                };
                let doubts = [warnings(&loaded.scenario, &loaded.marks), of(&[Level::Refused])].concat();
                doubtful += u64::from(!doubts.is_empty());
                let notes = of(&[Level::Important, Level::Ignored]);
                for (problems, severity) in [(doubts, Severity::Warning), (notes, Severity::Note)] {
                    if !problems.is_empty() {
                        voice.report(render_problems(&loaded.sources, &problems, severity, voice.terminal));
                    }
                }
            }
            Err(error) => {
                wrong += 1;
                exit = exit.or_worse(Exit::Usage);
                voice.report(error.render(voice.terminal));
            }
        }
    }
    let unused = match unusable {
        0 => String::new(),
        count => format!("; {} cannot be used", counted(count, "path")),
    };
    voice.say(format!(
        "{}: {wrong} wrong, {doubtful} doubtful{unused}",
        counted(found.len() as u64, "scenario")
    ));
    voice.end(exit)
}
