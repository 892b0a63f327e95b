//! Compares two running clusters. `tests/kafka/compare requests` starts them and calls this.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use requests::recording::{self, Observed};
use requests::{Cluster, Counters, Difference, Exchange, Sequence, Versions, differences, in_parallel, shrink};

/// A run of at least this many sequences must send every advertised version.
const COVERING_SEQUENCES: u64 = 200;

/// Sends the same seeded requests to Apache Kafka and to `trial serve`, and prints the differences.
#[derive(Parser)]
struct Arguments {
    /// Kafka's bootstrap servers.
    #[arg(long)]
    kafka: String,
    /// Trial's bootstrap servers.
    #[arg(long)]
    trial: String,
    /// The seed of the first sequence.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// How many sequences to run.
    #[arg(long, default_value_t = 2_000)]
    sequences: u64,
    /// How many sequences about share groups to add, if the clusters have them.
    #[arg(long, default_value_t = 300)]
    share_sequences: usize,
    /// The release of Kafka, for the header of a recording.
    #[arg(long)]
    release: String,
    /// Run these seeds too, such as those of the last recording.
    #[arg(long, value_delimiter = ',')]
    also: Vec<u64>,
    /// Skip the seeds whose sequences are not about transactions.
    #[arg(long)]
    transactions: bool,
    /// How many differing sequences to shrink. With 0, they are printed in full.
    #[arg(long, default_value_t = 5)]
    shrink: usize,
    /// Write Kafka's responses to a representative subset of the sequences to this file.
    #[arg(long)]
    record: Option<PathBuf>,
}

struct Pair {
    kafka: Cluster,
    trial: Cluster,
    versions: Versions,
}

/// The result of running a sequence on both clusters.
struct Outcome {
    kafka: Vec<Exchange>,
    observed: Vec<Observed>,
    differences: Vec<Difference>,
}

impl Outcome {
    fn unexpected(&self) -> Option<&Difference> {
        self.differences.iter().find(|difference| difference.row.is_none())
    }

    fn print(&self) {
        for (index, exchange) in self.kafka.iter().enumerate() {
            println!("  {} v{} {}", exchange.api, exchange.version, exchange.request);
            println!("    Kafka: {}", exchange.response);
            for difference in self
                .differences
                .iter()
                .filter(|of| of.exchange == index && of.row.is_none())
            {
                println!("    DIFFERS in {difference}");
            }
        }
    }
}

impl Pair {
    fn run(&self, sequence: &Sequence) -> Outcome {
        let kafka = sequence.run(&self.kafka, &self.versions);
        let observed: Vec<Observed> = kafka.iter().map(Observed::of).collect();
        Outcome {
            differences: differences(&observed, &sequence.run(&self.trial, &self.versions)),
            kafka,
            observed,
        }
    }

    fn print_shrunk(&self, seed: u64, outcome: &Outcome, field: &str) {
        let differs = |outcome: &Outcome| outcome.unexpected().is_some_and(|first| first.field == field);
        let shrunk = self.run(&shrink(Sequence::new(seed), |sequence| differs(&self.run(sequence))));
        if differs(&shrunk) {
            shrunk.print();
        } else {
            println!("  It does not differ every time. This is the whole sequence:");
            outcome.print();
        }
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let (kafka, trial) = (Cluster::connect(&arguments.kafka), Cluster::connect(&arguments.trial));
    let versions = trial.versions();
    let pair = Pair { kafka, trial, versions };
    let seeds = (arguments.first..).filter(|seed| !arguments.transactions || Sequence::has_transactions(*seed));
    let seeds = seeds.take(arguments.sequences as usize).chain(arguments.also);
    let mut seeds = BTreeSet::from_iter(seeds);
    if pair.trial.has_share_groups() && !arguments.transactions {
        seeds.extend((Sequence::FIRST_SHARE_SEED + arguments.first..).take(arguments.share_sequences));
    }
    seeds.retain(|seed| Sequence::new(*seed).applies_to(&pair.versions));
    // Run the sequences with groups separately: in Kafka 3.9, deleting any topic drops all empty groups without
    // offsets.
    let (with_groups, others): (Vec<u64>, Vec<u64>) = seeds
        .iter()
        .partition(|seed| Sequence::new(**seed).has_classic_members());
    let mut outcomes = Vec::new();
    for seeds in [with_groups, others] {
        outcomes.extend(in_parallel(&seeds, |seed| (*seed, pair.run(&Sequence::new(*seed)))));
    }
    outcomes.sort_by_key(|(seed, _)| *seed);

    let mut counters = Counters::default();
    let mut by_field: BTreeMap<&str, Vec<(u64, &Outcome, &Difference)>> = BTreeMap::new();
    for (seed, outcome) in &outcomes {
        counters.add(&outcome.observed, &outcome.differences);
        if let Some(first) = outcome.unexpected() {
            by_field.entry(&first.field).or_default().push((*seed, outcome, first));
        }
    }
    for (index, (field, all)) in by_field.iter().enumerate() {
        let (seed, outcome, difference) = all[0];
        println!("sequence {seed} (and {} more) differs in {difference}", all.len() - 1);
        // If Kafka never responded, every shrinking attempt would wait for the timeout.
        if outcome.kafka.iter().any(|exchange| exchange.response == "silent") || arguments.shrink == 0 {
            outcome.print();
        } else if index < arguments.shrink {
            pair.print_shrunk(seed, outcome, field);
        }
    }
    let mut missing = counters.missing(&pair.versions);
    missing.retain(|_| arguments.sequences >= COVERING_SEQUENCES && !arguments.transactions);
    for (api, version) in &missing {
        println!("{api} v{version} is advertised, but was never sent");
    }
    for (row, count) in &counters.accepted {
        println!("accepted by `{row}`: {count} responses");
    }
    println!(
        "{} sequences, {} requests, {} APIs in {} versions, {} pairs of API and error: {} sequences differ",
        seeds.len(),
        counters.exchanges,
        pair.versions.len(),
        pair.versions.values().map(|(min, max)| max - min + 1).sum::<i16>(),
        counters.errors.len(),
        by_field.values().map(Vec::len).sum::<usize>(),
    );
    if let Some(path) = &arguments.record {
        let all: Vec<_> = outcomes.iter().map(|(seed, of)| (*seed, &of.kafka[..])).collect();
        if let Err(error) = std::fs::write(
            path,
            recording::write(&arguments.release, &recording::representatives(&all)),
        ) {
            eprintln!("failed to write {}: {error}", path.display());
            return ExitCode::FAILURE;
        }
    }
    ExitCode::from(u8::from(!by_field.is_empty() || !missing.is_empty()))
}
