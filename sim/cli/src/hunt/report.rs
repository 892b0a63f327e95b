//! What a hunt prints besides its findings.

use reports::escape::terminal;
use reports::findings::FindingRow;
use reports::numbers::{counted, thousands};
use reports::run::{RunSummary, ScenarioSummary};
use reports::summary::SummaryRow;
use sim_events::checks::Check;
use sim_hunt::Corpus;

use crate::voice::Voice;

/// A line for each scenario, and for each weakness of Kafka. What the contract allowed is left to `summary.md`: a
/// hunt provokes nearly all of it.
pub fn scenarios(whole: &RunSummary, corpus: &Corpus, voice: &mut Voice) {
    let names = whole.scenarios.iter().map(|summary| terminal(&summary.row.scenario));
    let width = names
        .map(|name| name.chars().count())
        .fold("scenario".len(), usize::max);
    voice.say(format!("{:<width$}  verdict          trials   cases", "scenario"));
    for ScenarioSummary { row, .. } in &whole.scenarios {
        let (name, verdict, trials) = (terminal(&row.scenario), row.verdict.to_string(), thousands(row.trials));
        let cases = thousands(corpus.scenarios[&row.scenario].cases.len() as u64);
        voice.say(format!("{name:<width$}  {verdict:<12} {trials:>10} {cases:>7}"));
    }
    for line in whole.weakness_lines() {
        voice.say(terminal(&line));
    }
}

/// What was compared in all trials of each scenario.
pub fn checked(whole: &RunSummary, voice: &mut Voice) {
    for ScenarioSummary { row, .. } in &whole.scenarios {
        if let Some(checked) = row.details.checked_line() {
            voice.say(terminal(&format!("{}: {checked}", row.scenario)));
        }
    }
}

/// Earlier findings, and what may explain a result other than a pass.
pub fn warnings(whole: &RunSummary, voice: &mut Voice) {
    for ScenarioSummary { row, .. } in &whole.scenarios {
        let pipelines = row.coverage.pipelines.keys().filter(|_| !row.has_passed());
        let label = if row.has_passed() { "note" } else { "warning" };
        for warning in row.important_notes.iter().chain(pipelines) {
            voice.say(terminal(&format!("{label}: {}: {warning}", row.scenario)));
        }
    }
}

/// Which parts of Trial's own cluster were reached. That matters only to a test of the cluster itself.
pub fn coverage(corpus: &Corpus, voice: &mut Voice) {
    if !corpus.scenarios.values().any(|hunted| hunted.is_self_test) {
        return;
    }
    let cases = counted(corpus.cases(), "case");
    voice.say(format!("\n{}\nthe corpus has {cases}", corpus.coverage));
    let never = corpus.coverage.never_reached();
    if !never.is_empty() {
        voice.remark(format!("never reached:\n  {}", never.join("\n  ")));
    }
}

/// How much was tried. Beside findings, a line stands for each table of derived faults.
pub fn tried(whole: &RunSummary, corpus: &Corpus, voice: &mut Voice) {
    let has_findings = whole.scenarios.iter().any(|scenario| !scenario.failures.is_empty());
    for ScenarioSummary { row, .. } in &whole.scenarios {
        let name = terminal(&row.scenario);
        match &row.derived {
            Some(table) if has_findings => voice.say(format!("\n{name}: {}", table.headline())),
            Some(table) => voice.say(format!("\n{name}\n{}", table.text())),
            None => {}
        }
    }
    let rows = whole.scenarios.iter().map(|scenario| &scenario.row);
    // Trial's own scenarios lose records on purpose.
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
        voice.say(format!("\n{result} in {trials}{caveat}"));
    }
    for loss in losses {
        voice.say(terminal(&loss));
    }
}

/// A line for each kind of loss that has failed no trial, because a setting or the file allows it.
fn excused_losses(row: &SummaryRow) -> impl Iterator<Item = String> {
    row.allowed.iter().filter_map(|allowed| {
        let check = Check::from_name(&allowed.check)?;
        let (noun, fate) = match check {
            Check::LostWrite => ("acknowledged record", "lost"),
            Check::MissingOutput => ("accepted input", "without an output"),
            Check::SkippedProcessing | Check::DeliveriesExhausted => ("record", "never processed"),
            _ => return None,
        };
        // A setting's loss is a finding already if the scenario forbids it.
        let is_finding = |one: &FindingRow| one.trials > 0 && one.finding.identity.check == check.name();
        if check == Check::LostWrite && row.findings.iter().any(is_finding) {
            return None;
        }
        let reasons = Vec::from_iter(allowed.reasons.iter().map(String::as_str)).join("; ");
        Some(format!(
            "{}: {} {fate} ({reasons})",
            row.scenario,
            counted(allowed.count, noun)
        ))
    })
}

/// The table of the findings about real programs.
pub fn ranking(whole: &RunSummary, voice: &mut Voice) {
    let Some(findings) = whole.findings() else { return };
    voice.say(format!("\n{}", findings.table().lines().join("\n")));
    for note in findings.notes() {
        voice.say(terminal(&note));
    }
    voice.say(format!("\nfindings: {}", findings.headline()));
}
