//! The results of `trial mutate`, as a table, JSON and JUnit XML.

use std::io;
use std::path::PathBuf;

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use reports::escape::{github_data, printable};
use reports::numbers::counted;
use reports::requirements::{Kind, Requirement, Requirements, Status};
use reports::run::junit_of_suites;
use reports::table::{Cell, Table};
use serde::Serialize;
use sim_scenario::toml_file::writer::text;

use super::harm::Finding;
use super::trials::Mutant;

#[derive(Debug, Serialize)]
pub struct Report {
    pub schema_version: u32,
    #[serde(rename = "weakenings")]
    pub rows: Vec<Row>,
    /// The scenarios that were added to the suite.
    pub written: Vec<PathBuf>,
    /// The errors for scenarios that could not be written.
    #[serde(skip)]
    pub errors: Vec<String>,
    /// The scenarios that were skipped, and the unchecked requirements of those that ran.
    pub not_run: Requirements,
    /// Mistakes in `--accept`.
    pub warnings: Vec<String>,
}

/// The result of one weakening of one topic or client.
#[derive(Debug, Serialize)]
pub struct Row {
    pub name: &'static str,
    pub owner: String,
    /// The weakened setting under the client library's name for it, such as `acks=1`.
    pub setting: String,
    /// The `--set` arguments that apply the weakening.
    pub set: Vec<String>,
    pub result: Finding,
    pub detail: String,
    /// The new scenario that catches the weakening.
    pub scenario: Option<PathBuf>,
}

impl Finding {
    fn label(self) -> &'static str {
        match self {
            Finding::Harmless => "harmless here",
            Finding::NotChecked => "not checked",
            Finding::NotForbidden | Finding::LossNotForbidden => "not forbidden",
            Finding::Missed => "missed",
            Finding::Accepted => "accepted",
            Finding::Caught => "caught",
        }
    }
}

impl Row {
    pub(super) fn new(name: &'static str, owner: &str, mutant: Option<&Mutant>) -> Row {
        let assignments = mutant.iter().flat_map(|mutant| &mutant.assignments);
        Row {
            name,
            owner: owner.to_owned(),
            setting: mutant.map_or_else(|| name.to_owned(), |mutant| mutant.text.clone()),
            set: assignments.map(|one| one.as_str().to_owned()).collect(),
            result: Finding::Harmless,
            detail: String::new(),
            scenario: None,
        }
    }

    fn requirement(&self) -> Requirement {
        let open = Requirement::open(Kind::Weakening, format!("{}:{}", self.name, self.owner));
        match self.result {
            Finding::Missed => open.missed(format!("no scenario fails with {}, but {}", self.setting, self.detail)),
            Finding::LossNotForbidden => open.missed(format!("with {}, there are {}", self.setting, self.detail)),
            Finding::Accepted => open.accepted(&self.detail),
            Finding::NotChecked => open.unknown(&self.detail),
            _ => open.met(),
        }
    }
}

impl Report {
    pub(super) fn new() -> Report {
        Report {
            schema_version: 1,
            rows: Vec::new(),
            written: Vec::new(),
            errors: Vec::new(),
            not_run: Requirements::default(),
            warnings: Vec::new(),
        }
    }

    pub fn count(&self, finding: Finding) -> u64 {
        self.rows.iter().filter(|row| row.result == finding).count() as u64
    }

    pub fn requirements(&self) -> Requirements {
        let mut requirements = self.not_run.clone();
        for row in &self.rows {
            requirements.set(row.requirement());
        }
        requirements
    }

    /// The summary line, such as `3 of 9 weakenings missed, 2 caught, 2 not forbidden; 1 can lose records unnoticed`.
    pub fn headline(&self) -> String {
        let all = counted(self.rows.len() as u64, "weakening");
        let [missed, caught, losses] =
            [Finding::Missed, Finding::Caught, Finding::LossNotForbidden].map(|one| self.count(one));
        let mut text = format!("{missed} of {all} missed, {caught} caught");
        for (count, label) in [
            (self.count(Finding::NotForbidden) + losses, "not forbidden"),
            (self.count(Finding::Accepted), "accepted"),
        ] {
            if count > 0 {
                text += &format!(", {count} {label}");
            }
        }
        if losses > 0 {
            text += &format!("; {losses} can lose records unnoticed");
        }
        text
    }

    /// Suggests the `allow` entry that would accept the first weakening that is missed or not checked.
    pub fn hint(&self) -> Option<String> {
        let mut requirements = self.rows.iter().map(Row::requirement);
        let title = text(&requirements.find(|one| one.status >= Status::NotChecked)?.title());
        Some(format!(
            "to accept a weakening, add `{{ requirement = {title}, reason = \"…\" }}` to `allow`"
        ))
    }

    /// The result table, most urgent first. Owners with the same result share a line.
    pub fn table(&self) -> Table {
        const MAX_NAMED: usize = 3;
        let mut lines: Vec<(&Row, Vec<&str>)> = Vec::new();
        for row in &self.rows {
            let key = |row: &Row| (row.name, row.setting.clone(), row.result, row.detail.clone());
            match lines.iter_mut().find(|(other, _)| key(other) == key(row)) {
                Some((_, owners)) => owners.push(&row.owner),
                None => lines.push((row, vec![&row.owner])),
            }
        }
        let order = [
            Finding::Missed,
            Finding::LossNotForbidden,
            Finding::NotForbidden,
            Finding::NotChecked,
            Finding::Accepted,
            Finding::Caught,
        ];
        lines.sort_by_key(|(row, _)| order.iter().position(|one| *one == row.result).unwrap_or(order.len()));
        let mut table = Table::new(["weakening", "of", "result", "why"], 4);
        for (row, owners) in lines {
            let mut names = owners[..owners.len().min(MAX_NAMED)].join(", ");
            if owners.len() > MAX_NAMED {
                names += &format!(" and {} more", owners.len() - MAX_NAMED);
            }
            let result = Cell::new(row.result.label()).bad_if(row.requirement().status == Status::Missed);
            table.rows.push(vec![
                Cell::new(&row.setting),
                Cell::new(names),
                result,
                Cell::new(&row.detail),
            ]);
        }
        table
    }

    pub fn markdown(&self) -> String {
        format!("## trial mutate: {}\n\n{}\n", self.headline(), self.table().markdown())
    }

    pub fn annotations(&self) -> String {
        let requirements = self.requirements();
        let missed = requirements.iter().filter(|one| one.status == Status::Missed);
        Vec::from_iter(missed.map(|one| format!("::error::{}\n", github_data(&one.to_string())))).concat()
    }

    pub fn junit(&self) -> io::Result<String> {
        let mut suite = TestSuite::new("mutate");
        for requirement in self.requirements().iter() {
            let mut status = match requirement.status {
                Status::Met => TestCaseStatus::success(),
                Status::Missed => TestCaseStatus::non_success(NonSuccessKind::Failure),
                _ => TestCaseStatus::skipped(),
            };
            status.set_message(printable(&requirement.reason));
            suite.add_test_case(TestCase::new(printable(&requirement.title()), status));
        }
        junit_of_suites([suite]).map_err(io::Error::other)
    }
}
