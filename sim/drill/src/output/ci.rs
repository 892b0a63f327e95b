//! The results as JUnit XML, and as annotations for GitHub Actions.

use std::io;
use std::path::Path;

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use reports::escape::{github_data, github_property, printable};
use reports::run::junit_of_suites;

use super::phrases;
use crate::results::{Load, Results, Row};

/// JUnit XML with a test case for each failure. `folder` contains the drill's trials.
pub fn junit(results: &Results, folder: &Path) -> io::Result<String> {
    let mut suite = TestSuite::new("drill");
    for row in &results.rows {
        let harmed = row.cells.iter().filter(|cell| cell.harm().is_some());
        let mut lines = Vec::from_iter(harmed.map(|cell| printable(&phrases::cell(cell))));
        let mut status = match failure(results, row) {
            Some(message) => unsuccessful(&message),
            // Mark the case as skipped: a harmful severe failure does not fail the drill, but was not survived either.
            None if (row.kind.is_severe() || row.is_beyond_baseline) && !lines.is_empty()
                || row.inconclusive.is_some() =>
            {
                TestCaseStatus::skipped()
            }
            None => TestCaseStatus::success(),
        };
        lines.extend(
            row.has_trial()
                .then(|| printable(&phrases::replay(results, row, folder))),
        );
        status.set_description(lines.join("\n"));
        let load = if row.load == Load::Probe { " (probing load)" } else { "" };
        let mut case = TestCase::new(printable(&(row.title() + load)), status);
        case.set_classname(printable(&results.file))
            .set_system_out(lines.join("\n"));
        suite.add_test_case(case);
    }
    for requirement in phrases::without_row(results) {
        let mut status = TestCaseStatus::skipped();
        status.set_message(printable(&format!("{}: {}", requirement.status, requirement.reason)));
        let mut case = TestCase::new(printable(&requirement.title()), status);
        case.set_classname(printable(&results.file));
        suite.add_test_case(case);
    }
    if results.missing_rows() > 0 {
        suite.add_test_case(TestCase::new("all shards", unsuccessful("shards are missing")));
    }
    junit_of_suites([suite]).map_err(io::Error::other)
}

fn unsuccessful(message: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_message(printable(message));
    status
}

pub fn annotations(results: &Results) -> String {
    let mut text = String::new();
    for row in &results.rows {
        if let Some(message) = failure(results, row) {
            let file = github_property(&results.file);
            let title = github_property(&row.title());
            text += &format!("::error file={file},line=1,title={title}::{}\n", github_data(&message));
        }
    }
    text
}

/// Why a row keeps the drill from passing.
fn failure(results: &Results, row: &Row) -> Option<String> {
    let failing = Vec::from_iter(row.cells.iter().filter(|cell| results.is_failing(row, cell)));
    match &failing[..] {
        [] => Some(format!("inconclusive: {}", results.doubt(row)?)),
        [cell] => Some(phrases::cell(cell)),
        [cell, others @ ..] => Some(format!(
            "{}; also {}",
            phrases::cell(cell),
            phrases::names(others.iter().map(|cell| &cell.subject), 100)
        )),
    }
}
