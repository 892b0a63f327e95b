//! Loads the files of accepted findings, and suggests entries to add to them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use reports::escape::{terminal, terminal_lines};
use reports::findings::{FindingRow, Status};
use reports::run::RunSummary;
use sim_runner::load::files::Loaded;
use sim_runner::load::known::{self, FILE, KnownError, VERSION};
use sim_runner::load::shipped;
use sim_runner::sweep::accepting::Known;

use crate::printer::Printer;

/// The accepted findings of each scenario. `flag` is the value of `--known`.
pub fn load(flag: Option<&Path>, scenarios: &[Loaded]) -> Result<Known, KnownError> {
    let mut all = Known::new();
    for loaded in scenarios {
        let file = file(flag, &loaded.path);
        let accepted = all.entry(loaded.scenario.name.clone()).or_default();
        if flag.is_some() || file.symlink_metadata().is_ok() {
            *accepted = known::load(&file)?;
        }
    }
    Ok(all)
}

fn file(flag: Option<&Path>, scenario: &Path) -> PathBuf {
    match flag {
        Some(file) => file.to_owned(),
        None if shipped::filter(scenario).is_some() => PathBuf::from(FILE),
        None => scenario.with_file_name(FILE),
    }
}

/// Warns about entries so broad that they cover several failure mechanisms, and prints a narrower entry for each
/// mechanism that was seen.
fn suggest_narrower(flag: Option<&Path>, summary: &RunSummary, printer: &mut Printer) {
    let mut seen = BTreeSet::new();
    for scenario in &summary.scenarios {
        let file = terminal(&file(flag, Path::new(&scenario.file)).to_string_lossy());
        for FindingRow { finding, .. } in &scenario.row.findings {
            if let Some(former) = finding.former().filter(|_| finding.is_known_by_former_step)
                && seen.insert((file.clone(), &finding.identity))
            {
                printer.report(format!(
                    "\nwarning: the entry with the step `{}` in {file} can hide other bugs\n  \
                     hint: remove it, and add this narrower entry if that is the bug that you have accepted:\n\n{}",
                    terminal(&former.step),
                    terminal_lines(&known::entry(&finding.identity))
                ));
            }
        }
    }
}

/// Prints the entries that would accept the new findings.
pub fn suggest(flag: Option<&Path>, summary: &RunSummary, printer: &mut Printer) {
    suggest_narrower(flag, summary, printer);
    let mut entries: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    // The files that accepted a finding. They exist, even if this merge runs without the project checked out.
    let mut in_use = BTreeSet::new();
    for scenario in &summary.scenarios {
        let file = file(flag, Path::new(&scenario.file));
        for row in &scenario.row.findings {
            if row.status != Status::New {
                in_use.insert(file.clone());
                continue;
            }
            let listed = entries.entry(file.clone()).or_default();
            let entry = terminal_lines(&known::entry(&row.finding.identity));
            if !listed.contains(&entry) {
                listed.push(entry);
            }
        }
    }
    for (file, mut listed) in entries {
        if !file.exists() && !in_use.contains(&file) {
            listed.insert(0, format!("version = {VERSION}"));
        }
        let file = terminal(&file.to_string_lossy());
        printer.say(format!(
            "\nto accept a finding, copy its entry to {file} and give a reason:\n\n{}",
            listed.join("\n\n")
        ));
    }
}
