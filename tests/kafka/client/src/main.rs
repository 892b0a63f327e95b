//! Runs Kafka's Java client and Trial's model of it through the same situations, and compares them. See `README.md`.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the Java client runs in real time"
)]

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::Parser;

mod cluster;
mod errors;
mod java;
mod situation;
mod transcript;
mod trial;

use java::Jvm;
use situation::Situation;

#[derive(Parser)]
struct Flags {
    /// Write each difference to this file, as a line of JSON.
    #[arg(long)]
    differences: PathBuf,
    /// Run only the short subset of the situations.
    #[arg(long)]
    short: bool,
    /// Store Java's transcripts.
    #[arg(long)]
    record: bool,
    /// Run only the situations whose names contain one of these texts.
    #[arg(long)]
    only: Vec<String>,
    /// The command that starts `Application.java`.
    #[arg(last = true, required = true)]
    java: Vec<String>,
}

fn main() -> io::Result<()> {
    let flags = Flags::parse();
    let mut jvm = Jvm::start(&flags.java)?;
    let mut differences = File::create(&flags.differences)?;
    for suite in situation::suites() {
        let is_chosen = |situation: &&Situation| {
            let is_named = flags.only.is_empty() || flags.only.iter().any(|text| situation.name.contains(text));
            is_named && (situation.is_short || !flags.short)
        };
        let chosen: Vec<&Situation> = suite.situations.iter().filter(is_chosen).collect();
        let mut stored = transcript::load(&suite);
        for situation in &chosen {
            let java = jvm.run(situation)?;
            for difference in transcript::compare(situation, &java, &trial::run(situation)) {
                writeln!(differences, "{}", serde_json::to_string(&difference)?)?;
            }
            stored.insert(situation.name.clone(), java);
        }
        eprintln!("{}: {} situations", suite.name, chosen.len());
        if flags.record {
            transcript::store(&suite, &stored)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::Difference;

    #[test]
    fn trials_client_does_what_the_java_client_did() {
        std::env::set_current_dir("client").unwrap();
        let table = std::fs::read_to_string("../../../docs/kafka.md").unwrap();
        let mut problems = Vec::new();
        for suite in situation::suites() {
            let stored = transcript::load(&suite);
            for situation in &suite.situations {
                let (name, steps) = (&situation.name, situation.steps.iter().map(|step| &step.0));
                let Some(java) = stored
                    .get(name)
                    .filter(|java| java.iter().map(|(step, _)| step).eq(steps))
                else {
                    problems.push(format!(
                        "{name} is not recorded: run `tests/kafka/compare --record client`"
                    ));
                    continue;
                };
                let differences = transcript::compare(situation, java, &trial::run(situation));
                if let Some(row) = situation.known.as_ref().map(|known| &known.row) {
                    problems.extend(
                        differences
                            .is_empty()
                            .then(|| format!("{name} does not differ as `{row}` says")),
                    );
                    problems
                        .extend((!table.contains(&format!("| `{row}` |"))).then(|| format!("there is no row `{row}`")));
                }
                for Difference {
                    location, kafka, trial, ..
                } in differences.iter().filter(|of| of.row.is_none())
                {
                    problems.push(format!("{location}\n  Kafka: {kafka:?}\n  Trial: {trial:?}"));
                }
            }
        }
        assert!(problems.is_empty(), "{}", problems.join("\n"));
    }
}
