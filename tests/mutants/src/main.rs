//! Mutation testing: measures how many small defects planted in `broker-core` are found by `trial hunt`.
//!
//! The tool draws mutants ([`sites`], [`draw`]), builds `trial` once with a switch for each ([`copy`]), hunts each
//! until the first finding ([`hunt`]), and prints the results ([`score`]).

mod copy;
mod draw;
mod finders;
mod hunt;
mod score;
mod sites;
mod survivors;

use std::path::Path;

use clap::Parser;
use hunt::{HuntOutcome, Hunter};

/// Draws mutants of `broker-core`, and runs `trial hunt` on each
#[derive(Parser)]
struct Arguments {
    /// How many mutants to draw. Half are omissions, and a third are in transactions
    #[arg(default_value_t = 40)]
    count: u16,
    /// The seed of the draw
    #[arg(long, default_value_t = 2)]
    seed: u64,
    /// The time for each hunt
    #[arg(long, value_name = "SECONDS", default_value_t = 45)]
    hunt: u32,
    /// End each hunt after this many trials, if its time has not ended it
    #[arg(long)]
    trials: Option<u64>,
    /// Hunt only the drawn mutants with these ids
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Draw only from the files whose paths contain one of these words
    #[arg(long, value_delimiter = ',', value_name = "WORDS")]
    files: Vec<String>,
    /// Draw half of the mutants from the code for moves, quotas, throttles and zones
    #[arg(long)]
    operations: bool,
    /// Also plant the harmful mutants of survivors.txt. With a count of 0, plant only those
    #[arg(long)]
    survivors: bool,
    /// Also plant the mutants of finders.txt
    #[arg(long)]
    caught: bool,
    /// Print the rules that report each quirk and each mutant, as finders.txt has them
    #[arg(long)]
    finders: bool,
    /// Run the core's unit tests on each mutant that survives its hunt
    #[arg(long)]
    unit_tests: bool,
    /// Build in the dev profile, which builds faster and runs slower
    #[arg(long)]
    dev: bool,
    /// More arguments for `trial hunt`, such as `--jobs 1`
    #[arg(last = true)]
    hunt_arguments: Vec<String>,
}

fn main() {
    let mut arguments = Arguments::parse();
    let limit = arguments.trials.map(|trials| format!("--trials={trials}"));
    arguments.hunt_arguments.extend(limit);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folder = root.join("target/mutants");
    let mut sites = sites::find(&root.join("broker-core/src"));
    if !arguments.files.is_empty() {
        sites.retain(|site| {
            arguments
                .files
                .iter()
                .any(|word| site.file.to_string_lossy().contains(word))
        });
    }
    println!(
        "building {} mutants of {} sites, seed {}",
        arguments.count,
        sites.len(),
        arguments.seed
    );
    let (program, mutants) = loop {
        let mut mutants = draw::draw(&sites, arguments.seed, arguments.count.into(), arguments.operations);
        if arguments.survivors {
            draw::add(&sites, survivors::harmful(), &mut mutants);
        }
        if arguments.caught {
            draw::add(&sites, finders::listed("mutant"), &mut mutants);
        }
        match copy::build(&root, &folder, arguments.dev, &mutants) {
            Ok(program) => break (program, mutants),
            Err(broken) => {
                println!("drawing others for those that do not compile: {broken:?}");
                sites.retain(|site| !broken.contains(&site.id));
            }
        }
    };
    if arguments.unit_tests {
        let failed = copy::failing_tests(&folder, None);
        assert!(failed.is_empty(), "unit tests fail without a mutant: {failed:?}");
    }
    let hunter = Hunter {
        program,
        folder,
        seconds: arguments.hunt,
        arguments: arguments.hunt_arguments,
    };
    let baseline = hunter.baseline();
    let is_selected = |site: &sites::Site| arguments.only.is_empty() || arguments.only.contains(&site.id);
    let selected = mutants.iter().enumerate().filter(|(_, site)| is_selected(site));
    if arguments.finders {
        return finders::print(&hunter, &baseline, selected);
    }
    let mut results = Vec::new();
    for (switch, site) in selected {
        let end = hunter.hunt(switch, &baseline);
        println!(
            "{switch:>3} {} {}:{}: {}\n    {end}",
            site.id,
            site.file.display(),
            site.line,
            site.change
        );
        if arguments.unit_tests && !matches!(end, HuntOutcome::Found { .. }) {
            match copy::failing_tests(&hunter.folder, Some(switch)).first() {
                Some(test) => println!("    fails the unit test {test}"),
                None => println!("    PASSES the unit tests"),
            }
        }
        results.push((site, end));
    }
    println!("\n{}", score::table(&results));
}
