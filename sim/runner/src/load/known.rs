//! `known-findings.toml`: the findings that a project has accepted.

use core::ops::Range;
use std::collections::BTreeMap;
use std::path::Path;

use reports::escape::terminal;
use reports::findings::Identity;
use serde::Deserialize;
use sim_events::checks::{Check, Word};
use sim_scenario::nearest::nearest;
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::writer::quoted;
use toml::Spanned;

use super::source_file::{read, show};

/// The name of the file that a hunt looks for beside each scenario.
pub const FILE: &str = "known-findings.toml";
/// The version of the file format.
pub const VERSION: u32 = 1;

const LAYOUT: &str = "the file has `version = 1`, and then a `[[findings]]` table for each finding, with `check`, `step` and \
                      `reason`, and with `pipeline` and `program` if the hunt printed them";

#[derive(Debug, thiserror::Error)]
pub enum KnownError {
    #[error(
        "failed to read the known findings: {0}\n  hint: `--known` takes a TOML file, which may be just `version = 1`"
    )]
    Unreadable(Box<ScenarioError>),
    #[error("{location}: {problem}\n  hint: {hint}")]
    Invalid {
        location: String,
        problem: String,
        hint: String,
    },
}

#[derive(Deserialize)]
struct Header {
    version: Spanned<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "version")]
    _version: u32,
    #[serde(default)]
    findings: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    check: Spanned<String>,
    pipeline: Option<String>,
    program: Option<String>,
    step: String,
    reason: Spanned<String>,
}

/// Reads the accepted findings, each with its reason.
pub fn load(path: &Path) -> Result<BTreeMap<Identity, String>, KnownError> {
    let text = read(path).map_err(|error| KnownError::Unreadable(Box::new(error)))?;
    // Entries are often pasted from a CI web page, which may contain non-breaking spaces.
    parse(&show(path), &text.replace('\u{a0}', " "))
}

/// The `[[findings]]` entry that would accept a finding, with an empty reason for the user to fill in.
pub fn entry(identity: &Identity) -> String {
    let keys = [
        ("check", Some(&identity.check)),
        ("pipeline", identity.pipeline.as_ref()),
        ("program", identity.program.as_ref()),
        ("step", Some(&identity.step)),
    ];
    let lines = keys
        .iter()
        .filter_map(|(key, value)| Some(format!("{key} = {}\n", quoted((*value)?))));
    format!("[[findings]]\n{}reason = \"\"", String::from_iter(lines)).replace('\u{a0}', "\\u00a0")
}

fn parse(file: &str, text: &str) -> Result<BTreeMap<Identity, String>, KnownError> {
    let invalid = |span: Range<usize>, problem: &str, hint: &str| {
        let line = 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
        KnownError::Invalid {
            location: terminal(&format!("{file}:{line}")),
            problem: terminal(problem),
            hint: hint.to_owned(),
        }
    };
    let damaged = |error: toml::de::Error| invalid(error.span().unwrap_or_default(), error.message(), LAYOUT);
    let Header { version } = toml::from_str(text).map_err(damaged)?;
    if *version.get_ref() != VERSION {
        let problem = format!(
            "the file has version {}, and this Trial reads version {VERSION}",
            version.get_ref()
        );
        return Err(invalid(version.span(), &problem, "upgrade Trial, or correct `version`"));
    }
    let mut accepted = BTreeMap::new();
    for entry in toml::from_str::<File>(text).map_err(damaged)?.findings {
        let name = entry.check.get_ref().trim();
        let verdicts = [Word::Missed, Word::Inconclusive].map(Word::as_str);
        let identity = Identity {
            check: match Check::from_name(name) {
                Some(check) => check.name().to_owned(),
                None if verdicts.contains(&name) => name.to_owned(),
                None => {
                    let hint = match nearest(name, Check::ALL.iter().map(|check| check.name()).chain(verdicts)) {
                        Some(near) => format!("did you mean `{near}`?"),
                        None => "copy the entry that the hunt prints".to_owned(),
                    };
                    return Err(invalid(
                        entry.check.span(),
                        &format!("there is no check `{name}`"),
                        &hint,
                    ));
                }
            },
            pipeline: entry.pipeline,
            program: entry.program,
            step: entry.step,
        };
        let reason = Vec::from_iter(entry.reason.get_ref().split_whitespace()).join(" ");
        if reason.is_empty() {
            let hint = "say why the finding is accepted, or name its ticket";
            return Err(invalid(entry.reason.span(), "`reason` is empty", hint));
        }
        if accepted.insert(identity, reason).is_some() {
            return Err(invalid(
                entry.check.span(),
                "this finding is listed twice",
                "remove one of its entries",
            ));
        }
    }
    Ok(accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = include_str!("tests/known-findings-1.toml");

    #[test]
    fn version_1_is_read_and_its_entries_are_those_that_a_hunt_prints() {
        let accepted = parse("known.toml", &VERSION_1.replace('\n', "\r\n")).unwrap();
        assert_eq!(accepted.len(), 2);
        for (identity, reason) in accepted {
            assert!(VERSION_1.contains(&entry(&identity).replace("\"\"", &quoted(&reason))));
        }
    }

    #[test]
    fn damage_is_an_error_with_its_line() {
        let twice = format!("{VERSION_1}{}", VERSION_1.replace("version = 1", ""));
        for (old, new, expected) in [
            ("version = 1", "", "1: missing field `version`"),
            ("version = 1", "version = 2\nmore = 1", "1: the file has version 2"),
            ("[[findings]]", "[[finding]]", "3: unknown field `finding`"),
            ("[[findings]]", "<<<<<<< HEAD", "3: "),
            (
                "missing-output",
                "missing-ouput",
                "4: there is no check `missing-ouput`\n  hint: did you mean",
            ),
            ("program =", "programm =", "6: unknown field `programm`"),
            ("step =", "# step =", "3: missing field `step`"),
            ("SHOP-12", " ", "8: `reason` is empty"),
            (VERSION_1, &twice, "17: this finding is listed twice"),
        ] {
            let error = parse("known.toml", &VERSION_1.replacen(old, new, 1))
                .unwrap_err()
                .to_string();
            assert!(error.starts_with(&format!("known.toml:{expected}")), "{error}");
        }
    }
}
