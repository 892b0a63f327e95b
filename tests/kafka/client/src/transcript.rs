//! Transcripts of what a client did in each step of a situation, and the files that store the Java client's
//! transcripts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::PathBuf;

use crate::situation::{Situation, Suite};

/// The first line of a transcript file.
const HEADER: &str = "# format 1, kafka-clients 4.1.2";

/// The transcript lines of one step, by lane, such as the application, the group or a partition. Only the order within
/// a lane is compared, since a client works on several lanes concurrently.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Lanes(BTreeMap<String, Vec<String>>);

impl Lanes {
    /// Adds a line unless the lane already has it, because the number of retries of a failing request within a step
    /// depends on timing.
    pub fn add(&mut self, lane: &str, line: String) {
        let lines = self.0.entry(lane.to_owned()).or_default();
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
}

/// Each step with its lines.
pub type Transcript = Vec<(String, Lanes)>;

/// A lane in which the clients differ.
#[derive(Debug, serde::Serialize)]
pub struct Difference {
    #[serde(rename = "where")]
    pub location: String,
    pub kafka: Vec<String>,
    pub trial: Vec<String>,
    /// The row of `docs/kafka.md` that explains the difference, if any.
    pub row: Option<String>,
}

pub fn compare(situation: &Situation, java: &Transcript, trial: &Transcript) -> Vec<Difference> {
    let mut differences = Vec::new();
    for (index, ((step, java), (_, trial))) in java.iter().zip(trial).enumerate() {
        for lane in java.0.keys().chain(trial.0.keys()).collect::<BTreeSet<_>>() {
            let [kafka, trial] = [java, trial].map(|lanes| lanes.0.get(lane).cloned().unwrap_or_default());
            let known = situation.known.as_ref().filter(|known| known.lanes.contains(lane));
            if kafka != trial {
                differences.push(Difference {
                    location: format!("{}, step {} `{step}`, {lane}", situation.name, index + 1),
                    kafka,
                    trial,
                    row: known.map(|known| known.row.clone()),
                });
            }
        }
    }
    differences
}

fn path(suite: &Suite) -> PathBuf {
    format!("transcripts/{}.txt", suite.name).into()
}

/// The stored transcripts of a suite, by the names of their situations.
pub fn load(suite: &Suite) -> BTreeMap<String, Transcript> {
    let text = std::fs::read_to_string(path(suite)).unwrap_or_else(|_| HEADER.to_owned());
    assert!(
        text.starts_with(HEADER),
        "{} does not start with `{HEADER}`",
        path(suite).display()
    );
    let situation = |text: &str| {
        let mut steps = text.trim_end().split("\n> ");
        let name = steps.next().unwrap_or_default().to_owned();
        (name, steps.map(parse_step).collect())
    };
    text.split("\n== ").skip(1).map(situation).collect()
}

fn parse_step(text: &str) -> (String, Lanes) {
    let (mut lines, mut lanes) = (text.lines(), Lanes::default());
    let step = lines.next().unwrap_or_default().to_owned();
    for line in lines {
        let (lane, rest) = line.split_once(": ").unwrap_or_else(|| panic!("`{line}` has no lane"));
        lanes.add(lane.trim_start(), rest.to_owned());
    }
    (step, lanes)
}

/// Writes the suite's transcript file, leaving out transcripts of situations that the suite no longer has.
pub fn store(suite: &Suite, transcripts: &BTreeMap<String, Transcript>) -> std::io::Result<()> {
    let mut text = format!("{HEADER}\n");
    for (name, transcript) in (suite.situations.iter()).filter_map(|of| transcripts.get_key_value(&of.name)) {
        _ = writeln!(text, "\n== {name}");
        for (step, lanes) in transcript {
            _ = writeln!(text, "> {step}");
            for (lane, lines) in &lanes.0 {
                lines.iter().for_each(|line| _ = writeln!(text, "  {lane}: {line}"));
            }
        }
    }
    std::fs::write(path(suite), text)
}
