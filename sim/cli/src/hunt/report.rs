//! A hunt's terminal output, apart from its findings.

use reports::escape::terminal;
use reports::findings::FindingRow;
use reports::numbers::{counted, thousands};
use reports::run::{RunSummary, ScenarioSummary};
use reports::summary::SummaryRow;
use sim_events::checks::Check;
use sim_hunt::Corpus;

use crate::printer::Printer;

/// Prints a line for each scenario, and for each weakness of Kafka. Findings that the contract allows only go to
/// `summary.md`, since a hunt provokes nearly all of them.
pub fn scenarios(run: &RunSummary, corpus: &Corpus, printer: &mut Printer) {
    let names = run.scenarios.iter().map(|summary| terminal(&summary.row.scenario));
    let width = names
        .map(|name| name.chars().count())
        .fold("scenario".len(), usize::max);
    printer.say(format!("{:<width$}  verdict          trials   cases", "scenario"));
    for ScenarioSummary { row, .. } in &run.scenarios {
        let (name, verdict, trials) = (terminal(&row.scenario), row.verdict.to_string(), thousands(row.trials));
        let cases = thousands(corpus.scenarios[&row.scenario].cases.len() as u64);
        printer.say(format!("{name:<width$}  {verdict:<12} {trials:>10} {cases:>7}"));
    }
    for line in run.weakness_lines() {
        printer.say(terminal(&line));
    }
}

/// Prints what each scenario's trials compared, in total.
pub fn checked(run: &RunSummary, printer: &mut Printer) {
    for ScenarioSummary { row, .. } in &run.scenarios {
        if let Some(checked) = row.details.checked_line() {
            printer.say(terminal(&format!("{}: {checked}", row.scenario)));
        }
    }
}

/// Prints the notes on earlier findings, and the warnings that may explain a result other than a pass.
pub fn warnings(run: &RunSummary, printer: &mut Printer) {
    for ScenarioSummary { row, .. } in &run.scenarios {
        let pipelines = row.coverage.pipelines.keys().filter(|_| !row.has_passed());
        let label = if row.has_passed() { "note" } else { "warning" };
        for warning in row.important_notes.iter().chain(pipelines) {
            printer.say(terminal(&format!("{label}: {}: {warning}", row.scenario)));
        }
    }
}

/// Prints which parts of the simulated cluster were reached. Only Trial's self-tests need this.
pub fn coverage(corpus: &Corpus, printer: &mut Printer) {
    if !corpus.scenarios.values().any(|hunted| hunted.is_self_test) {
        return;
    }
    let cases = counted(corpus.cases(), "case");
    printer.say(format!("\n{}\nthe corpus has {cases}", corpus.coverage));
    let never = corpus.coverage.never_reached();
    if !never.is_empty() {
        printer.info(format!("never reached:\n  {}", never.join("\n  ")));
    }
}

/// Prints how much was tried. If there are findings, each table of derived faults is reduced to its headline.
pub fn tried(run: &RunSummary, corpus: &Corpus, printer: &mut Printer) {
    let has_findings = run.scenarios.iter().any(|scenario| !scenario.failures.is_empty());
    for ScenarioSummary { row, .. } in &run.scenarios {
        let name = terminal(&row.scenario);
        match &row.derived {
            Some(table) if has_findings => printer.say(format!("\n{name}: {}", table.headline())),
            Some(table) => printer.say(format!("\n{name}\n{}", table.text())),
            None => {}
        }
    }
    let rows = run.scenarios.iter().map(|scenario| &scenario.row);
    // Ignore losses in Trial's self-tests, which lose records on purpose.
    let is_self_test = |row: &SummaryRow| corpus.scenarios.get(&row.scenario).is_some_and(|one| one.is_self_test);
    let losses = Vec::from_iter(rows.clone().filter(|row| !is_self_test(row)).flat_map(excused_losses));
    if !has_findings {
        let trials = counted(rows.clone().map(|row| row.trials).sum(), "trial");
        let has_known = rows.flat_map(|row| &row.findings).any(|finding| finding.trials > 0);
        let result = if has_known { "nothing new" } else { "nothing found" };
        let caveat = if losses.is_empty() {
            ""
        } else {
            ", but records were lost"
        };
        printer.say(format!("\n{result} in {trials}{caveat}"));
    }
    for loss in losses {
        printer.say(terminal(&loss));
    }
}

/// A line for each kind of loss that did not fail a trial, because a setting or the scenario allows it.
fn excused_losses(row: &SummaryRow) -> impl Iterator<Item = String> {
    row.allowed.iter().filter_map(|allowed| {
        let check = Check::from_name(&allowed.check)?;
        let (noun, outcome) = match check {
            Check::LostWrite => ("acknowledged record", "lost"),
            Check::MissingOutput => ("accepted input", "without an output"),
            Check::SkippedProcessing | Check::DeliveriesExhausted => ("record", "never processed"),
            _ => return None,
        };
        // If the scenario forbids a loss that a setting allows, the loss is already listed as a finding.
        let is_finding = |one: &FindingRow| one.trials > 0 && one.finding.identity.check == check.name();
        if check == Check::LostWrite && row.findings.iter().any(is_finding) {
            return None;
        }
        let reasons = Vec::from_iter(allowed.reasons.iter().map(String::as_str)).join("; ");
        Some(format!(
            "{}: {} {outcome} ({reasons})",
            row.scenario,
            counted(allowed.count, noun)
        ))
    })
}

/// Prints the table of findings about real programs.
pub fn ranking(run: &RunSummary, printer: &mut Printer) {
    let Some(findings) = run.findings() else { return };
    printer.say(format!("\n{}", findings.table().lines().join("\n")));
    for note in findings.notes() {
        printer.say(terminal(&note));
    }
    printer.say(format!("\nfindings: {}", findings.headline()));
}
