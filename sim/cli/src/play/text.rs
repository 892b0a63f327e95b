//! Reads and edits the scenario text that the page holds. The text comes from a browser, so it must never cause a file
//! to be read.

use core::ops::Range;
use core::time::Duration;
use std::borrow::Cow;

use reports::escape::file_name;
use serde::Serialize;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::keys::INCLUDE;
use sim_scenario::scenario::parse::parse;
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::writer::texts;
use toml::de::DeTable;

/// The start of the comment that marks a text whose seed-drawn values were made literal. The comment stays in the
/// downloaded file.
const FIXED: &str = "# Other seeds do not vary the values below, which were drawn by seed ";

#[derive(Debug, Serialize)]
pub(super) struct Refusal {
    pub error: String,
    /// The 1-based line of the page's text that has the error.
    line: Option<usize>,
}

impl From<String> for Refusal {
    fn from(error: String) -> Refusal {
        Refusal { error, line: None }
    }
}

/// Parses a self-contained scenario text. `include` is rejected.
pub(super) fn read(name: &str, text: &str) -> Result<Scenario, Refusal> {
    if let Some(included) = DeTable::parse_recoverable(text).0.get_ref().get(INCLUDE) {
        return Err(Refusal {
            error: "the page reads no files, so it cannot follow `include`; paste that file's keys here".to_owned(),
            line: Some(text[..included.span().start].matches('\n').count() + 1),
        });
    }
    match parse(name, &download_name(name), text) {
        Ok(parsed) => Ok(parsed.scenario),
        Err(error) => {
            let line = match &error {
                ScenarioError::Invalid { sources, problems } => Some(sources.position(&problems[0].span).1),
                _ => None,
            };
            let error = error.render(false);
            Err(Refusal { error, line })
        }
    }
}

/// Serializes one seed's scenario. Default limits are left out, so that they adapt when `duration` changes.
pub(super) fn write(case: &Scenario) -> String {
    let text = case.write().concise().trim_start().to_owned();
    let limits = format!("\n[limits]\n{}", case.limits.write(Duration::ZERO, false).concise());
    let shorter = text.replacen(&limits, "", 1);
    match read(&case.name, &shorter) {
        Ok(scenario) if scenario.limits == case.limits => shorter,
        _ => text,
    }
}

/// Whether `text`, without any other file, yields `case` for this seed.
pub(super) fn yields(text: &str, seed: u64, case: &Scenario) -> bool {
    read(&case.name, text).is_ok_and(|scenario| scenario.case(seed).write().to_string() == case.write().to_string())
}

/// Whether the scenario has values that are drawn from the seed.
pub(super) fn has_draws(scenario: &Scenario) -> bool {
    matches!(scenario.case(0), Cow::Owned(_))
}

pub(super) fn with_fixed_seed(text: &str, seed: u64) -> String {
    format!("{FIXED}{seed}\n{text}")
}

pub(super) fn fixed_seed(text: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(FIXED)?.parse().ok())
}

pub(super) fn download_name(scenario: &str) -> String {
    let last = scenario.rsplit('/').next().unwrap_or_default();
    format!("{}-what-if.toml", file_name(last.trim_end_matches("-what-if")))
}

/// The seed range for a downloaded scenario. It covers the seeds that were tried, and is at least as long as the
/// scenario's own range.
pub(super) fn kept_seeds(declared: &Range<u64>, tried: &Range<u64>) -> Range<u64> {
    if declared.start < tried.end && tried.start < declared.end {
        declared.start.min(tried.start)..declared.end.max(tried.end)
    } else {
        tried.start..tried.end.max(tried.start.saturating_add(declared.end - declared.start))
    }
}

pub(super) fn with_seeds(text: &str, Range { start, end }: &Range<u64>) -> String {
    with_key(text, "seeds", &format!("\"{start}..{end}\""))
}

pub(super) fn with_forbid(text: &str, forbid: &[String]) -> String {
    with_key(text, "forbid", &texts(forbid))
}

fn with_key(text: &str, key: &str, value: &str) -> String {
    match DeTable::parse_recoverable(text).0.get_ref().get(key) {
        Some(stated) => [&text[..stated.span().start], value, &text[stated.span().end..]].concat(),
        None => format!("{key} = {value}\n{text}"),
    }
}

/// A simple diff: the removed lines prefixed with `-`, then the added lines prefixed with `+`.
pub(super) fn differences(before: &str, after: &str) -> Vec<String> {
    let mut added = Vec::from_iter(after.lines().filter(|line| !line.is_empty()));
    let mut lines = Vec::new();
    for line in before.lines().filter(|line| !line.is_empty()) {
        match added.iter().position(|other| *other == line) {
            Some(index) => _ = added.remove(index),
            None => lines.push(format!("- {line}")),
        }
    }
    lines.extend(added.iter().map(|line| format!("+ {line}")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_were_set_are_written() {
        for (limits, is_written) in [("", false), ("limits.sim_time = '1h'", true)] {
            let scenario = read("shop", &format!("duration = '30s'\n{limits}")).unwrap();
            assert_eq!(write(&scenario).contains("sim_time"), is_written);
        }
    }

    #[test]
    fn a_download_has_the_seeds_that_were_tried_and_no_fewer_than_before() {
        for (declared, tried, kept) in [(0..1, 0..20, 0..20), (5..105, 0..20, 0..105), (0..50, 60..80, 60..110)] {
            assert_eq!(kept_seeds(&declared, &tried), kept);
        }
        assert_eq!(
            with_seeds("seeds = '0..1' # one\n", &(0..20)),
            "seeds = \"0..20\" # one\n"
        );
    }
}
