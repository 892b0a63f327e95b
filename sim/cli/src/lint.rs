//! `trial lint`: reports errors and likely mistakes in scenario files.

use std::path::PathBuf;

use reports::escape::terminal;
use serde::Serialize;
use sim_runner::load::files::{Loaded, Scan, load, scan};
use sim_runner::sweep::failures::counted;
use sim_scenario::scenario::lint::{limit_warnings, warnings};
use sim_scenario::scenario::notes::{Level, notes};
use sim_scenario::toml_file::error::{Problem, ScenarioError, Severity, render_problems};
use sim_scenario::toml_file::sources::Sources;

use super::exit::Exit;
use super::plan::PlanError;
use super::printer::Printer;

const SCHEMA_VERSION: u32 = 1;

/// A line of `--json`. An error about a whole file has no position, and names the file in its message.
#[derive(Default, Serialize)]
struct Diagnostic<'a> {
    schema_version: u32,
    severity: &'a str,
    message: &'a str,
    hint: Option<&'a str>,
    file: Option<&'a str>,
    line: Option<usize>,
    column: Option<usize>,
}

/// Validates every scenario that can be found in `paths`, even if some of the paths are invalid.
pub fn lint(paths: &[PathBuf], json: bool) -> Exit {
    let mut printer = Printer::new(json, false);
    let Scan { found, errors } = scan(paths);
    let unusable = errors.len() as u64;
    let mut exit = Exit::AsExpected;
    for error in errors {
        report_error(&error, &mut printer);
        exit = exit.or_worse(PlanError::from(error).exit());
    }
    if found.is_empty() {
        return printer.end(exit);
    }
    let (mut wrong, mut doubtful) = (0, 0);
    for file in &found {
        let validated = load(file).and_then(|loaded| {
            loaded.scenario.cases.iter().try_for_each(|cases| cases.validate())?;
            Ok(loaded)
        });
        match validated {
            Ok(loaded) => {
                let notes = notes(&loaded.scenario, &loaded.spans);
                let of = |levels: &[Level]| -> Vec<Problem> {
                    let notes = notes.iter().filter(|note| levels.contains(&note.level));
                    notes.map(|note| note.problem.clone()).collect()
                };
                let doubts = [warnings(&loaded.scenario, &loaded.spans), of(&[Level::Refused])].concat();
                doubtful += u64::from(!doubts.is_empty());
                let notes = of(&[Level::Important, Level::NotModelled, Level::Ignored]);
                for (problems, severity) in [(doubts, Severity::Warning), (notes, Severity::Note)] {
                    if !problems.is_empty() {
                        printer.report(render_problems(&loaded.sources, &problems, severity, printer.terminal));
                        print_json(&loaded.sources, &problems, severity, &mut printer);
                    }
                }
            }
            Err(error) => {
                wrong += 1;
                exit = exit.or_worse(Exit::Usage);
                report_error(&error, &mut printer);
            }
        }
    }
    let unused = match unusable {
        0 => String::new(),
        count => format!("; {} cannot be used", counted(count, "path")),
    };
    printer.say(format!(
        "{}: {wrong} wrong, {doubtful} doubtful{unused}",
        counted(found.len() as u64, "scenario")
    ));
    printer.end(exit)
}

/// Warns, before the first trial, about limits that will cut a scenario short.
pub(super) fn warn_of_limits(loaded: &Loaded, printer: &mut Printer) {
    for problem in limit_warnings(&loaded.scenario, &loaded.spans) {
        printer.report(terminal(&format!(
            "warning: {}: {}",
            loaded.scenario.name, problem.message
        )));
        if let Some(hint) = problem.hint {
            printer.report(format!("  hint: {hint}"));
        }
    }
}

fn report_error(error: &ScenarioError, printer: &mut Printer) {
    printer.report(error.render(printer.terminal));
    if let ScenarioError::Invalid { sources, problems } = error {
        print_json(sources, problems, Severity::Error, printer);
    } else {
        printer.json(&Diagnostic {
            schema_version: SCHEMA_VERSION,
            severity: "error",
            message: &error.to_string(),
            ..Diagnostic::default()
        });
    }
}

fn print_json(sources: &Sources, problems: &[Problem], severity: Severity, printer: &mut Printer) {
    let severity = match severity {
        Severity::Error => "error",
        Severity::Warning => "warning",
        Severity::Note => "note",
    };
    for problem in problems {
        let (file, line, column) = sources.position(&problem.span);
        printer.json(&Diagnostic {
            schema_version: SCHEMA_VERSION,
            severity,
            message: &problem.message,
            hint: problem.hint.as_deref(),
            file: Some(file),
            line: Some(line),
            column: Some(column),
        });
    }
}
