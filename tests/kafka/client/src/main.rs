//! Runs Kafka's Java client and Trial's model of it through the same situations, and compares them. See `README.md`.

use std::io;

use clap::Parser;
use rayon::prelude::*;

mod cluster;
mod errors;
mod java;
mod situation;
mod transcript;
mod trial;

use java::Jvm;
use situation::Situation;
use transcript::{Difference, Transcript};

/// Most of a situation is waiting.
const AT_ONCE: usize = 8;

/// Chance and a busy machine can move a request of the Java client into another step. A difference counts if it shows
/// this many times in a row, which a real one does. Even one that shows every second time then fails 1 run in 4,096.
const ATTEMPTS: usize = 12;

/// Prints each difference as a line of JSON.
#[derive(Parser)]
struct Flags {
    /// Run only the situations of the short form.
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
    let jvm = Jvm::start(&flags.java)?;
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(AT_ONCE)
        .build()
        .map_err(io::Error::other)?;
    for suite in situation::suites() {
        let is_chosen = |situation: &&Situation| {
            let is_named = flags.only.is_empty() || flags.only.iter().any(|text| situation.name.contains(text));
            is_named && (situation.is_short || !flags.short)
        };
        let chosen: Vec<&Situation> = suite.situations.iter().filter(is_chosen).collect();
        // The JVM loads a client's classes too slowly for several situations at once.
        if let Some(first) = chosen.first() {
            run(&jvm, first)?;
        }
        let runs = chosen.par_iter().with_max_len(1).map(|situation| run(&jvm, situation));
        let runs: Vec<_> = pool.install(|| runs.collect::<io::Result<_>>())?;
        eprintln!("{}: {} situations", suite.name, runs.len());
        let mut stored = transcript::load(&suite);
        for (situation, (java, differences)) in chosen.iter().zip(runs) {
            stored.insert(situation.name.clone(), java);
            for difference in differences {
                println!("{}", serde_json::to_string(&difference)?);
            }
        }
        if flags.record {
            transcript::store(&suite, &stored)?;
        }
    }
    Ok(())
}

/// Java's transcript, and where Trial's differs from it.
fn run(jvm: &Jvm, situation: &Situation) -> io::Result<(Transcript, Vec<Difference>)> {
    let (trial, mut attempts) = (trial::run(situation), 0);
    loop {
        let java = jvm.run(situation, &trial)?;
        let differences = transcript::compare(situation, &java, &trial);
        attempts += 1;
        match differences.iter().find(|difference| difference.row.is_none()) {
            // A situation that often appears here has a race, which its steps should remove.
            Some(difference) if attempts < ATTEMPTS => eprintln!("trying again: {}", difference.location),
            _ => return Ok((java, differences)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_client_does_what_the_java_client_did() {
        let table = std::fs::read_to_string(situation::folder("../../../docs/kafka.md")).unwrap();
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
