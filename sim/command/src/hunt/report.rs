//! What a hunt prints besides its findings.

use reports::escape::terminal;
use reports::numbers::{counted, thousands};
use reports::run::{RunSummary, ScenarioSummary};
use sim_scenario::scenario::Scenario;

use crate::search::Corpus;
use crate::voice::Voice;

/// Warns of a scenario in which nothing goes wrong. Some of Trial's own are calm on purpose.
pub fn missing_faults(scenario: &Scenario, voice: &mut Voice) {
    if scenario.faults.is_empty() && scenario.nemesis.is_none() && !scenario.self_test {
        let name = terminal(&scenario.name);
        voice.report(format!(
            "warning: {name} has no faults, so the hunt tries only a healthy cluster\n  \
             hint: add `[nemesis]` to draw faults from the seed (`trial explain nemesis`)"
        ));
    }
}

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

/// Earlier findings, and what a scenario forbids in vain. Random trials often have idle faults, so those are left out.
pub fn warnings(whole: &RunSummary, voice: &mut Voice) {
    for ScenarioSummary { row, .. } in &whole.scenarios {
        for warning in row.important_notes.iter().chain(row.coverage.unenforced.keys()) {
            voice.say(terminal(&format!("warning: {}: {warning}", row.scenario)));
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
pub fn tried(whole: &RunSummary, voice: &mut Voice) {
    let has_findings = whole.scenarios.iter().any(|scenario| !scenario.failures.is_empty());
    for ScenarioSummary { row, .. } in &whole.scenarios {
        let name = terminal(&row.scenario);
        match &row.derived {
            Some(table) if has_findings => voice.say(format!("\n{name}: {}", table.headline())),
            Some(table) => voice.say(format!("\n{name}\n{}", table.text())),
            None => {}
        }
    }
    if !has_findings {
        let trials = whole.scenarios.iter().map(|scenario| scenario.row.trials).sum();
        voice.say(format!("\nnothing found in {}", counted(trials, "trial")));
    }
}
