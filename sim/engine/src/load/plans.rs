//! `reassign.file`: a plan in the JSON of `kafka-reassign-partitions.sh`.

use std::path::Path;

use serde::Deserialize;

use super::source_file::{read, show};
use crate::faults::reassign::{Plan, Reassign};
use crate::faults::{Assignment, FaultKind as _};
use crate::scenario::parse::Parsed;
use crate::toml_file::error::{Problem, ScenarioError};
use crate::toml_file::sources::Sources;

/// Kept scenarios contain the plan, and have a limit themselves.
const MAX_PARTITIONS: usize = 10_000;

const FORM: &str = r#"write {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [2, 3]}]}; of what `--generate` prints, keep only the last line"#;

/// Other fields, such as `log_dirs`, mean nothing to a broker with one log directory.
#[derive(Deserialize)]
struct File {
    version: Option<u32>,
    partitions: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: u16,
    replicas: Vec<u32>,
}

/// Replaces each plan's `file` with its content, so that kept scenarios do not depend on it. `file` is the scenario's.
pub(super) fn with_plans(file: &Path, sources: &Sources, mut parsed: Parsed) -> Result<Parsed, ScenarioError> {
    let surroundings = parsed.scenario.surroundings(&[]);
    for (index, planned) in parsed.scenario.faults.iter_mut().enumerate() {
        let Some(Reassign {
            plan: Plan::File(name),
            procedure,
        }) = planned.fault.of_kind()
        else {
            continue;
        };
        let path = file.parent().unwrap_or(Path::new("")).join(name);
        let invalid = |message: String, hint: &str| {
            let span = parsed.marks.get(&format!("faults.{index}.reassign.file"));
            ScenarioError::Invalid {
                sources: sources.clone(),
                problems: vec![Problem::new(span.cloned().unwrap_or_default(), message).hint(hint)],
            }
        };
        let unusable = |why: &str, hint: &str| invalid(format!("cannot use {}: {why}", show(&path)), hint);
        let text = read(&path)
            .map_err(|error| invalid(error.to_string(), "give a UTF-8 file, relative to the scenario file"))?;
        let fault = Reassign {
            plan: Plan::Explicit(assignments(&text).map_err(|why| unusable(&why, FORM))?),
            procedure: *procedure,
        };
        if let Some(objection) = fault.problems(planned.at, &surroundings).first() {
            return Err(unusable(&objection.message, &objection.hint));
        }
        planned.fault = fault.into();
    }
    Ok(parsed)
}

fn assignments(text: &str) -> Result<Vec<Assignment>, String> {
    let file: File = serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| error.to_string())?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(format!("version {version} is not supported"));
    }
    if !(1..=MAX_PARTITIONS).contains(&file.partitions.len()) {
        return Err(format!(
            "it has {} partitions; a plan has 1 to {MAX_PARTITIONS}",
            file.partitions.len()
        ));
    }
    let assignment = |Entry {
                          topic,
                          partition,
                          replicas,
                      }| match replicas.iter().min() {
        None => Err(format!("{topic}/{partition} has no replicas")),
        Some(0) => Err(format!(
            "{topic}/{partition} names broker 0, but brokers are numbered from 1"
        )),
        Some(_) => Ok(Assignment {
            topic,
            partition: partition.into(),
            replicas,
        }),
    };
    file.partitions.into_iter().map(assignment).collect()
}
