//! Situations that Kafka users run into, most of them from public bug reports. Each scenario file is one test, whose
//! snapshot holds the output that a user sees. A file's first line gives its source, if any, and the correct result. A
//! verdict of `pass` does not show that the situation actually occurred, so [`occurrence`] checks that.

mod occurrence;

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use libtest_mimic::Trial;
use sim::trial::{Outcome, Wanted, run};
use sim_events::checks::Ruling;
use sim_scenario::scenario::lint::warnings;
use sim_scenario::scenario::parse::{Parsed, parse};
use sim_scenario::toml_file::error::{Severity, render_problems};
use sim_scenario::toml_file::sources::Sources;

pub fn trials() -> Vec<Trial> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/situations/files");
    let files = fs::read_dir(folder).expect("the situations are there");
    let paths = files.map(|file| file.expect("is listed").path());
    let trials = paths.map(|path| {
        let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
        let text = fs::read_to_string(&path).expect("is text");
        Trial::test(format!("situations::{name}"), move || {
            reads_as_before(&name, &text);
            Ok(())
        })
    });
    let mut trials: Vec<Trial> = trials.collect();
    trials.sort_by(|one, other| one.name().cmp(other.name()));
    assert!(trials.len() >= 28, "only {} situations", trials.len());
    trials
}

fn reads_as_before(name: &str, text: &str) {
    let description = describe(name, text);
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("snapshots");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, description));
}

/// The snapshot text: the file's first line, followed by its errors, or by its warnings and the outcome of its first
/// seed.
fn describe(name: &str, text: &str) -> String {
    let path = format!("{name}.toml");
    let mut description = format!("{}\n\n", text.lines().next().unwrap_or_default());
    let Parsed { scenario, marks, .. } = match parse(name, &path, text) {
        Ok(parsed) => parsed,
        Err(error) => return description + &error.render(false),
    };
    description += &render_problems(
        &Sources::one(&path, text),
        &warnings(&scenario, &marks),
        Severity::Warning,
        false,
    );
    let outcome = run(&scenario, scenario.seeds.start, Wanted::default());
    occurrence::assert_occurred(name, &scenario, &outcome);
    describe_outcome(&outcome, &mut description);
    description
}

fn describe_outcome(outcome: &Outcome, description: &mut String) {
    let judged = &outcome.judgement;
    let _ = writeln!(description, "{}", judged.word);
    // Drop the exact time, which changes with any change to the simulation.
    let (evidence, _) = judged.evidence.split_once(" (at ").unwrap_or((&judged.evidence, ""));
    for line in [judged.signature.as_deref(), Some(evidence)] {
        if let Some(line) = line.filter(|line| !line.is_empty()) {
            let _ = writeln!(description, "  {line}");
        }
    }
    for fault in &outcome.idle_faults {
        let _ = writeln!(description, "  no effect: {fault}");
    }
    let mut classifications: Vec<String> = Vec::new();
    for finding in outcome.findings.kept() {
        let (check, category) = (finding.check.title(), &finding.shape);
        classifications.push(match &finding.ruling {
            Ruling::Violation => format!("{check}, violation: {category}"),
            Ruling::Allowed(clause) => format!("{check}, allowed: {category} ({clause})"),
            Ruling::Unknown(reason) => format!("{check}, unknown: {category} ({reason})"),
        });
    }
    classifications.sort();
    classifications.dedup();
    for classification in classifications {
        let _ = writeln!(description, "  {classification}");
    }
}
