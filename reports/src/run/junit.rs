//! A run as JUnit XML: a test suite for each folder of scenarios, a test case for each scenario, and a skipped one
//! for each requirement that was not checked.

use std::collections::BTreeMap;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::{FailureSummary, RunSummary, ScenarioSummary};
use crate::escape::{printable, terminal_lines};
use crate::findings::{FindingRow, Ranking};
use crate::requirements::{Kind, Requirement};
use crate::verdict::Word;

/// Renders a run as JUnit XML.
pub fn junit(run: &RunSummary) -> Result<String, quick_junit::SerializeError> {
    let mut suites: BTreeMap<&str, TestSuite> = BTreeMap::new();
    for scenario in &run.scenarios {
        let (suite, name) = scenario
            .row
            .scenario
            .rsplit_once('/')
            .unwrap_or(("scenarios", &scenario.row.scenario));
        let suite = suites.entry(suite).or_insert_with(|| TestSuite::new(printable(suite)));
        suite.add_test_case(case(name, scenario));
        suite.add_test_cases(baseline_case(name, scenario));
        for requirement in scenario.row.requirements().not_checked() {
            if requirement.kind != Kind::Baseline {
                suite.add_test_case(skipped_case(&format!("{name}: "), &scenario.file, requirement));
            }
        }
        suite.add_test_cases(
            scenario
                .row
                .findings
                .iter()
                .filter_map(|row| known_case(name, scenario, row)),
        );
    }
    for requirement in run.not_run.iter() {
        let suite = suites.entry("not run").or_insert_with(|| TestSuite::new("not run"));
        suite.add_test_case(skipped_case("", &requirement.name, requirement));
    }
    for missing in run.missing_shards_text() {
        let mut status = TestCaseStatus::skipped();
        status.set_message(missing.as_str());
        let suite = suites.entry("shards").or_insert_with(|| TestSuite::new("shards"));
        suite.add_test_case(TestCase::new(missing, status));
    }
    junit_of_suites(suites.into_values())
}

/// Renders test suites as XML, in the form that all of Trial's commands write.
pub fn junit_of_suites(suites: impl IntoIterator<Item = TestSuite>) -> Result<String, quick_junit::SerializeError> {
    let mut report = Report::new("trial");
    report.add_test_suites(suites);
    report.to_string()
}

fn case(name: &str, scenario: &ScenarioSummary) -> TestCase {
    let row = &scenario.row;
    let status = if row.verdict.is_as_expected() {
        TestCaseStatus::success()
    } else {
        let kind = match row.verdict {
            Word::Error => NonSuccessKind::Error,
            _ => NonSuccessKind::Failure,
        };
        let mut status = TestCaseStatus::non_success(kind);
        status
            .set_message(printable(&row.detail))
            .set_type(row.verdict.as_str());
        let mut lines = Vec::new();
        for failure in &scenario.failures {
            let FailureSummary {
                count,
                seed,
                evidence,
                replay,
                ..
            } = failure;
            let title = failure.title();
            lines.push(format!(
                "{title}: {count} of {} trials, first seed {seed}\n{evidence}\n{replay}",
                row.trials
            ));
        }
        status.set_description(terminal_lines(&lines.join("\n\n")));
        status
    };
    let mut case = TestCase::new(printable(name), status);
    case.set_classname(printable(&scenario.file));
    let mut output = Vec::from_iter(row.details.checked_line().as_deref().map(printable));
    output.extend(row.requirements().iter().map(|one| printable(&one.to_string())));
    if !row.findings.is_empty() {
        let ranking = Ranking::of(&row.findings);
        output.push(format!("findings: {}", ranking.headline()));
        output.extend(
            ranking
                .table()
                .lines()
                .iter()
                .chain(&ranking.notes())
                .map(|line| printable(line)),
        );
    }
    if !output.is_empty() {
        case.set_system_out(output.join("\n"));
    }
    case.set_time(Duration::from_secs_f64(row.wall_seconds.max(0.0)));
    case
}

/// The skipped test case for a requirement that was not checked. Its name begins with `prefix`.
fn skipped_case(prefix: &str, file: &str, requirement: &Requirement) -> TestCase {
    let mut status = TestCaseStatus::skipped();
    status.set_message(printable(&format!("{}: {}", requirement.status, requirement.reason)));
    let mut case = TestCase::new(printable(&format!("{prefix}{}", requirement.title())), status);
    case.set_classname(printable(file));
    case
}

/// The test case for a finding that the user has accepted as known. It is skipped, like an expected failure elsewhere.
fn known_case(name: &str, scenario: &ScenarioSummary, row: &FindingRow) -> Option<TestCase> {
    let mut status = TestCaseStatus::skipped();
    status.set_message(printable(&format!("{}: {}", row.status, row.finding.known.as_ref()?)));
    let mut case = TestCase::new(printable(&format!("{name}: {}", row.finding.identity)), status);
    case.set_classname(printable(&scenario.file));
    Some(case)
}

/// The comparison with a baseline is a case of its own, since it can fail although every trial passed.
fn baseline_case(name: &str, scenario: &ScenarioSummary) -> Option<TestCase> {
    let verdict = scenario.row.baseline.as_ref()?;
    let mut status = match verdict.judged {
        0 => TestCaseStatus::skipped(),
        _ if verdict.is_worse() => TestCaseStatus::non_success(NonSuccessKind::Failure),
        _ => TestCaseStatus::success(),
    };
    let lines = Vec::from_iter(verdict.lines().map(printable));
    status
        .set_message(verdict.headline())
        .set_description(terminal_lines(&lines.join("\n")));
    let mut case = TestCase::new(printable(&format!("{name} against the baseline")), status);
    case.set_classname(printable(&scenario.file));
    Some(case)
}
