//! The index of a run: its failures by signature, its comparisons, and each scenario's verdict, with links to reports.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::chart;
use crate::diagnosis::SHRUNK_FOLDER;
use crate::escape::{file_name, relative_path, xml};
use crate::findings::Ranking;
use crate::html::error::{Error, list, read, write};
use crate::html::page::{self, href};
use crate::html::thumbnail;
use crate::html::trial::{RECORD, REPORT};
use crate::numbers::{self, counted, thousands};
use crate::outcome::{Outcome, Severity};
use crate::record_counts::RecordCounts;
use crate::run::{FailureSummary, RunSummary, ScenarioSummary};
use crate::summary::SummaryRow;
use crate::table::Table;
use crate::verdict::Word;

pub const FILE: &str = page::INDEX;

/// The maximum number of kept trials linked per scenario.
const LINKS: usize = 50;

/// Writes the index into a run's folder, and returns its path. Links only the reports that currently exist.
pub fn draw(folder: &Path, summary: &RunSummary) -> Result<PathBuf, Error> {
    draw_titled(folder, summary, &summary.headline())
}

/// Like `draw`, but without an overall verdict, for trials that may not come from a single finished run.
pub fn draw_without_verdict(folder: &Path, summary: &RunSummary) -> Result<PathBuf, Error> {
    draw_titled(
        folder,
        summary,
        "No verdict: these trials are not those of one finished run",
    )
}

fn draw_titled(folder: &Path, summary: &RunSummary, title: &str) -> Result<PathBuf, Error> {
    let scenarios = &summary.scenarios;
    let trials = counted(scenarios.iter().map(|one| one.row.trials).sum(), "trial");
    let simulated = numbers::time(scenarios.iter().map(|one| one.row.sim_seconds * 1e3).sum());
    let errors = summary.not_deterministic.iter();
    let mut missing = summary.missing_shards_text();
    missing.extend(summary.not_run.iter().map(ToString::to_string));
    let errors: String = errors
        .map(|message| (Word::Error, message))
        .chain(missing.iter().map(|message| (Word::Inconclusive, message)))
        .map(|(word, message)| format!("<p>{} {}</p>\n", badge(word), xml(message)))
        .collect();
    let body = format!(
        "<header>\n<h1>{title}</h1>\n<p class=\"note\">{trials}, {simulated} of simulated time, Trial {}</p>\n\
         {errors}</header>\n<main>\n{}{}{}{}{}{}{}{}{}{}{}</main>\n",
        xml(page::version(&summary.build)),
        section("Over settings", &grids(folder, scenarios)?),
        section("Kafka and the model", &bands(folder, scenarios, "kafka.svg")?),
        section(
            "Findings",
            &summary.findings().as_ref().map(findings).unwrap_or_default()
        ),
        section("Failures", &failures(folder, scenarios)),
        section(
            "Against the baseline",
            &(baseline(scenarios) + &bands(folder, scenarios, "baseline.svg")?)
        ),
        section("Throughput and lag", &cards(folder, scenarios)),
        section("Records", &records(summary)),
        section("Scenarios", &verdicts(folder, scenarios)?),
        section("Over seeds", &bands(folder, scenarios, "seeds.svg")?),
        section(
            "Derived faults",
            &scenarios.iter().filter_map(derived_faults).collect::<String>()
        ),
        section("Comparisons", &comparisons(folder)?),
    );
    write(folder.join(FILE), &page::index(title, &body))
}

/// Writes a placeholder index saying that the run has not finished, so that reports can link to it. Keeps an existing
/// index.
pub fn begin(folder: &Path) -> Result<(), Error> {
    if folder.join(FILE).exists() {
        return Ok(());
    }
    let title = "This run has not finished";
    let body = format!(
        "<header>\n<h1>{title}</h1>\n<p class=\"note\">If it was interrupted, <code>trial report</code> lists the \
         trials that it kept.</p>\n</header>\n"
    );
    write(folder.join(FILE), &page::index(title, &body)).map(drop)
}

fn section(heading: &str, content: &str) -> String {
    match content {
        "" => String::new(),
        content => format!("<section>\n<h2>{heading}</h2>\n{content}</section>\n"),
    }
}

fn table(head: &str, rows: &str) -> String {
    match rows {
        "" => String::new(),
        rows => format!("<table>\n<thead><tr>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n"),
    }
}

fn badge(word: Word) -> String {
    format!("<span class=\"badge {word}\">{word}</span>")
}

/// A badge with the outcome as its text and the verdict as its tooltip.
fn outcome_badge(outcome: &Outcome, word: Word) -> String {
    let colour = match outcome.severity {
        Severity::Clean => Word::Pass,
        Severity::Failed => word,
        _ => Word::Allowed,
    };
    let text = xml(&outcome.records);
    format!("<span class=\"badge {colour}\" title=\"verdict: {word}\">{text}</span>")
}

fn note(text: &str) -> String {
    format!("<p class=\"note\">{}</p>", xml(text))
}

/// A link to the report in a subfolder of a scenario, if there is one.
fn link(folder: &Path, scenario: &str, subfolder: &str, label: &str) -> Option<String> {
    let path = relative_path(scenario).join(subfolder).join(REPORT);
    let parts: Vec<_> = path.iter().map(|part| part.to_string_lossy()).collect();
    let target = href(&parts.join("/"));
    (folder.join(&path).is_file()).then(|| format!("<a href=\"{target}\">{}</a>", xml(label)))
}

fn findings(ranking: &Ranking) -> String {
    let notes: String = ranking.notes().iter().map(|line| note(line)).collect();
    format!("<p>{}</p>\n{}{notes}", ranking.headline(), ranking.table().html())
}

/// One row for each signature or finding, the most severe and most frequent first.
fn failures(folder: &Path, scenarios: &[ScenarioSummary]) -> String {
    let mut by_signature: BTreeMap<&str, Vec<(&ScenarioSummary, &FailureSummary)>> = BTreeMap::new();
    for scenario in scenarios {
        for failure in &scenario.failures {
            let cases = by_signature.entry(scenario.key_of(failure)).or_default();
            cases.push((scenario, failure));
        }
    }
    let count = |cases: &[(_, &FailureSummary)]| cases.iter().map(|(_, failure)| failure.count).sum::<u64>();
    let mut signatures: Vec<_> = by_signature.into_values().collect();
    let ranking = Ranking::of(scenarios.iter().flat_map(|scenario| &scenario.row.findings));
    signatures.sort_by_cached_key(|cases| {
        let first = cases[0].1;
        (
            Reverse(first.verdict()),
            ranking.position(first.title()),
            Reverse(count(cases)),
        )
    });
    let rows = signatures.iter().map(|cases| {
        let first = cases[0].1;
        let evidence: String = first.evidence.lines().map(note).collect();
        let replay = (!first.replay.is_empty()).then(|| format!("<pre>{}</pre>", xml(&first.replay)));
        let trials = cases.iter().map(|(summary, failure)| {
            let scenario = &summary.row.scenario;
            let name = format!("{scenario}, seed {}", failure.seed);
            let path = summary.trial_path(failure, folder);
            let trial = path.file_name().unwrap_or_default().to_string_lossy();
            let report = link(folder, scenario, &trial, &name).unwrap_or_else(|| xml(&name));
            let shrunk = link(folder, scenario, &format!("{trial}/{SHRUNK_FOLDER}"), "shrunk");
            report + &shrunk.map(|link| format!(" ({link})")).unwrap_or_default()
        });
        format!(
            "<tr><td>{}</td><td><strong>{}</strong>{evidence}{}</td><td class=\"number\">{}</td><td>{}</td></tr>\n",
            badge(first.verdict()),
            xml(first.title()),
            replay.unwrap_or_default(),
            thousands(count(cases)),
            trials.collect::<Vec<_>>().join("<br>")
        )
    });
    let head = "<th>Verdict</th><th>Signature</th><th class=\"number\">Trials</th><th>First in</th>";
    table(head, &rows.collect::<String>())
}

/// What happened to the records of each topic and group, worst first.
fn records(summary: &RunSummary) -> String {
    let tables: String = summary.record_tables().iter().map(Table::html).collect();
    if tables.is_empty() {
        tables
    } else {
        note(RecordCounts::LEGEND) + &tables
    }
}

/// One row for each scenario that was compared with a baseline, worse ones first.
fn baseline(scenarios: &[ScenarioSummary]) -> String {
    let compared = scenarios
        .iter()
        .filter_map(|one| Some((&one.row.scenario, one.row.baseline.as_ref()?)));
    let mut compared = Vec::from_iter(compared);
    compared.sort_by_key(|(_, verdict)| !verdict.is_worse());
    let rows = compared.iter().map(|(scenario, verdict)| {
        let (tone, word) = match verdict.judged {
            0 if verdict.is_added => (Word::Pass, "new"),
            0 => (Word::Inconclusive, "not judged"),
            _ if verdict.is_worse() => (Word::Missed, "worse"),
            _ => (Word::Pass, "no worse"),
        };
        format!(
            "<tr><td><span class=\"badge {tone}\">{word}</span></td><td><strong>{}</strong>: {}{}{}</td></tr>\n",
            xml(scenario),
            verdict.headline(),
            verdict.lines().map(note).collect::<String>(),
            verdict.table().as_ref().map(Table::html).unwrap_or_default()
        )
    });
    table("<th>Verdict</th><th>Scenario</th>", &rows.collect::<String>())
}

/// Small charts for each scenario that has a kept trial, failed ones first.
fn cards(folder: &Path, scenarios: &[ScenarioSummary]) -> String {
    let mut scenarios: Vec<&ScenarioSummary> = scenarios.iter().collect();
    scenarios.sort_by_key(|one| one.row.verdict.is_as_expected());
    let cards: String = scenarios.iter().filter_map(|one| card(folder, one)).collect();
    if cards.is_empty() {
        return cards;
    }
    format!("{}\n<div class=\"cards\">\n{cards}</div>\n", note(thumbnail::LEGEND))
}

/// The charts of the scenario's most telling kept trial: a failure, an expected finding, or else the worst figures. A
/// corrupt record is skipped here, since drawing its own page reports the error.
fn card(folder: &Path, ScenarioSummary { row, failures, .. }: &ScenarioSummary) -> Option<String> {
    let trials = folder.join(relative_path(&row.scenario));
    let names = list(&trials).ok()?;
    let seeds = names.iter().filter_map(|name| name.parse::<u64>().ok());
    let seed = seeds.max_by_key(|&seed| {
        let has_failed = failures.iter().any(|failure| failure.seed == seed);
        let is_expected = row.expected.iter().any(|expected| expected.first_seed == Some(seed));
        let figures = row.details.figures.trials().iter().find(|trial| trial.seed == seed);
        (has_failed, is_expected, figures.map(chart::severity), Reverse(seed))
    })?;
    let record = crate::record::load(&trials.join(seed.to_string()).join(RECORD)).ok()?;
    let label = format!("seed {seed}");
    Some(format!(
        "<div class=\"card\"><p><strong>{}</strong> {} {}<span class=\"teaches\">{}</span></p>{}</div>\n",
        xml(&row.scenario),
        link(folder, &row.scenario, &seed.to_string(), &label).unwrap_or(label),
        outcome_badge(&Outcome::of_record(&record), record.verdict),
        xml(&row.teaches),
        thumbnail::charts(&record),
    ))
}

/// One row for each scenario, failed ones first.
fn verdicts(folder: &Path, scenarios: &[ScenarioSummary]) -> Result<String, Error> {
    let mut rows: Vec<&SummaryRow> = scenarios.iter().map(|one| &one.row).collect();
    rows.sort_by_key(|row| row.verdict.is_as_expected());
    let rows = rows.into_iter().map(|row| {
        let teaches = (!row.teaches.is_empty()).then(|| format!("<div>{}</div>", xml(&row.teaches)));
        Ok(format!(
            "<tr><td>{}</td><td><strong>{}</strong>{}{}</td><td class=\"number\">{}</td><td class=\"number\">{}</td>\
             <td>{}</td></tr>\n",
            outcome_badge(&row.outcome(), row.verdict),
            xml(&row.scenario),
            teaches.unwrap_or_default(),
            details(row).iter().map(|line| note(line)).collect::<String>(),
            thousands(row.trials),
            numbers::short(row.records),
            kept(folder, row)?
        ))
    });
    let head = "<th>Outcome</th><th>Scenario</th><th class=\"number\">Trials</th><th class=\"number\">Records</th>\
                <th>Reports</th>";
    Ok(table(head, &rows.collect::<Result<String, Error>>()?))
}

/// The table of a hunt's derived faults, with a row per step and a column per action, if the scenario has any.
fn derived_faults(ScenarioSummary { row, .. }: &ScenarioSummary) -> Option<String> {
    let derived = row.derived.as_ref()?;
    let cells = |tag: &str, texts: &[String]| {
        let counts = texts[1..]
            .iter()
            .map(|text| format!("<{tag} class=\"number\">{}</{tag}>", xml(text)));
        format!("<{tag}>{}</{tag}>{}", xml(&texts[0]), counts.collect::<String>())
    };
    let rows = derived.rows();
    let (head, steps) = rows.split_first()?;
    let steps = steps.iter().map(|step| format!("<tr>{}</tr>\n", cells("td", step)));
    Some(format!(
        "<p><strong>{}</strong>: {}</p>\n{}{}",
        xml(&row.scenario),
        xml(&derived.headline()),
        derived.notes().iter().map(|line| note(line)).collect::<String>(),
        table(&cells("th", head), &steps.collect::<String>()),
    ))
}

fn details(row: &SummaryRow) -> Vec<String> {
    let allowed = row.other_findings().into_iter().map(|one| {
        let check = one.name.as_deref().unwrap_or(&one.check);
        format!("{check} is allowed: {}", one.clause)
    });
    let measures = row.measures.iter().map(|(what, measured)| {
        let show = |value| match measured.is_time {
            true => numbers::time(value),
            false => numbers::decimal(value),
        };
        let figures = match measured.range.map(|(low, high)| (show(low), show(high))) {
            Some((low, high)) if low == high => low,
            Some((low, high)) => format!("{low} to {high}"),
            None => "not measured".to_owned(),
        };
        if measured.is_unbounded {
            return format!("{what}: {figures}");
        }
        format!("{what}: {figures}, met in {} of {}", measured.met, measured.trials)
    });
    let detail = (!row.detail.is_empty()).then(|| row.detail.clone());
    let label = if row.has_passed() { "note" } else { "warning" };
    let warnings = row.caveats().into_iter().map(|text| format!("{label}: {text}"));
    detail
        .into_iter()
        .chain(row.record_lines())
        .chain(row.details.checked_line())
        .chain(row.figures_line())
        .chain(row.details.figures.recovery_lines())
        .chain(row.details.weakness_lines())
        .chain(allowed)
        .chain(measures)
        .chain(warnings)
        .chain(row.requirements().not_checked().map(ToString::to_string))
        .collect()
}

/// Links to the kept trials of a scenario, by seed. Trials that show an expected finding come first.
fn kept(folder: &Path, row: &SummaryRow) -> Result<String, Error> {
    let scenario = &row.scenario;
    let shown_by = |seed: u64| row.expected.iter().find(|expected| expected.first_seed == Some(seed));
    let label = |seed: u64| match shown_by(seed) {
        Some(expected) => format!("seed {seed} (shows {})", expected.check),
        None => format!("seed {seed}"),
    };
    let names = list(&folder.join(relative_path(scenario)))?;
    let mut seeds: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
    seeds.sort_unstable_by_key(|seed| (shown_by(*seed).is_none(), *seed));
    let links = seeds.iter().take(LINKS);
    let links = links.filter_map(|seed| link(folder, scenario, &seed.to_string(), &label(*seed)));
    let more = (seeds.len() > LINKS).then(|| format!("and {} more", thousands((seeds.len() - LINKS) as u64)));
    Ok(links.chain(more).collect::<Vec<_>>().join(", "))
}

/// The plot named `file` of each scenario that has one. Only the first few are embedded, to keep the page small.
fn bands(folder: &Path, scenarios: &[ScenarioSummary], file: &str) -> Result<String, Error> {
    const EMBEDDED: usize = 12;
    let mut plots = Vec::new();
    for ScenarioSummary { row, .. } in scenarios {
        let path = relative_path(&row.scenario).join(file);
        if !folder.join(&path).is_file() {
            continue;
        }
        let name = xml(&row.scenario);
        plots.push(if plots.len() < EMBEDDED {
            let plot = href(&read(&folder.join(&path))?.unwrap_or_default());
            format!("<img alt=\"Throughput and lag: {name}\" src=\"data:image/svg+xml,{plot}\">\n")
        } else {
            format!("<p><a href=\"{}\">{name}</a></p>\n", href(&path.to_string_lossy()))
        });
    }
    Ok(plots.concat())
}

/// The plot of each scenario that `--vary` ran.
fn grids(folder: &Path, scenarios: &[ScenarioSummary]) -> Result<String, Error> {
    let cells = scenarios.iter().filter_map(|one| one.row.cell.as_ref());
    let mut images = String::new();
    for name in BTreeSet::from_iter(cells.map(|cell| &cell.scenario)) {
        let file = file_name(&format!("grid-{name}")) + ".svg";
        if let Some(plot) = read(&folder.join(file))? {
            let plot = href(&plot);
            images += &format!("<img alt=\"Grid: {}\" src=\"data:image/svg+xml,{plot}\">\n", xml(name));
        }
    }
    Ok(images)
}

/// The plots of the scenarios that share a `compare` value.
fn comparisons(folder: &Path) -> Result<String, Error> {
    let mut images = String::new();
    for file in list(folder)? {
        let name = file.strip_prefix("compare-").and_then(|name| name.strip_suffix(".svg"));
        let Some(name) = name else { continue };
        let plot = href(&read(&folder.join(&file))?.unwrap_or_default());
        images += &format!(
            "<img alt=\"Comparison: {}\" src=\"data:image/svg+xml,{plot}\">\n",
            xml(name)
        );
    }
    Ok(images)
}
