//! Command-line arguments.

pub mod diagnose;
pub mod hunt;
pub mod live;

use core::time::Duration;
use std::ffi::OsString;
use std::path::PathBuf;

use broker_core::config::Quirks;
use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand};
use sim_engine::follow::Moment;
use sim_engine::load::shipped;

use super::exit::Exit;
use super::filter::Filter;
use super::shard::Shard;
use super::vary::Vary;
use crate::overrides::Overrides;
pub use sim_engine::sweep::seed::{Seed, SeedError, SeedRange};
use sim_history::units;
use sim_scenario::toml_file::kafka_keys::librdkafka::Client;

use diagnose::{ShrinkArgs, WhyArgs};
use hunt::HuntArgs;
use live::{ExecArgs, FaultArgs, ServeArgs};

/// The scenario's file name when `trial init` is given a folder, or nothing.
pub const SCENARIO_FILE: &str = "scenario.toml";

/// Simulates a Kafka-like cluster: each seed is one trial, and any trial can be replayed from its seed.
#[derive(Parser, Debug)]
#[command(name = "trial", version, after_help = Exit::MEANINGS, disable_help_subcommand = true)]
pub struct CommandLine {
    /// What to do.
    #[command(subcommand)]
    pub verb: Verb,
}

impl CommandLine {
    /// Also returns the command that follows `--exec` and `--`. Without that flag, `--` may come before a file.
    pub fn parse_with_command(arguments: &[OsString]) -> Result<(CommandLine, Vec<OsString>), clap::Error> {
        let dashes = arguments.iter().position(|argument| argument == "--");
        if let Some((own, command)) = dashes.map(|index| arguments.split_at(index))
            && own.iter().any(|argument| argument == "--exec")
            && let Ok(line) = CommandLine::try_parse_from(own)
        {
            return Ok((line, command[1..].to_vec()));
        }
        CommandLine::try_parse_from(arguments).map(|line| (line, Vec::new()))
    }
}

/// The arguments of `trial init`.
#[derive(Args, Debug)]
pub struct InitArgs {
    /// The file to write, or a folder for `scenario.toml`
    #[arg(default_value = SCENARIO_FILE)]
    pub path: PathBuf,
    /// Take the settings from Kafka's properties, a Compose or .env file, Spring Boot's YAML or properties, or
    /// Strimzi's resources; may be repeated.
    /// KIND is `broker`, `topic`, `producer` or `consumer`, for a file whose settings do not tell.
    /// With `--exec`: take names, ports, variables, databases and start order from a Compose file
    #[arg(long, value_name = "[KIND=]FILE")]
    pub from: Vec<PathBuf>,
    /// The active profiles of Spring and Compose [default: those that the files activate]
    #[arg(long, requires = "from", value_name = "NAME", value_delimiter = ',')]
    pub profile: Vec<String>,
    /// Whose names and defaults the files of producers and consumers have [default: by the names that they use]
    #[arg(long, requires = "from", value_parser = Client::NAMES, ignore_case = true, conflicts_with = "exec")]
    pub client: Option<String>,
    /// Run the service after `--` a few times, and write a scenario with its topics, its program and its pipeline
    #[arg(long)]
    pub exec: bool,
    /// Send it the records of this JSON Lines file [default: records with guessed fields]
    #[arg(long, requires = "exec", value_name = "FILE")]
    pub records: Option<PathBuf>,
    /// Run it on the host's clock, as a service needs that uses an outside database
    #[arg(long, requires = "exec", conflicts_with = "from")]
    pub real_time: bool,
    /// Create this topic, for a service that never names it to the brokers; may be repeated
    #[arg(long, requires = "exec", value_name = "NAME", value_delimiter = ',')]
    pub topic: Vec<String>,
    /// Run this script in its SQL database before it starts; may be repeated
    #[arg(long, requires = "exec", value_name = "FILE")]
    pub sql: Vec<String>,
    /// Also run this shell command under this host name, such as an API that it calls; may be repeated
    #[arg(long, requires = "exec", value_name = "NAME=COMMAND")]
    pub program: Vec<String>,
    /// The Compose service that the command starts [default: the one with its command or name, or the only built one]
    #[arg(long, requires = "exec", requires = "from", value_name = "NAME")]
    pub service: Option<String>,
}

/// What to do.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Write a commented starter scenario, with the schema for editors beside it
    Init(InitArgs),
    /// Run scenario files, or all scenarios in folders
    Run(RunArgs),
    /// Replay one trial
    Replay(ReplayArgs),
    /// Reduce a failed trial to a small scenario file that fails in the same way
    Shrink(ShrinkArgs),
    /// Find which faults and settings a failure needs, and from which moment it was likely
    Why(WhyArgs),
    /// Search scenarios for failures within a budget, shrink them, and report coverage
    Hunt(HuntArgs),
    /// Run a cluster in real time that any Kafka client can connect to, until Ctrl-C
    Serve(ServeArgs),
    /// Run a command, or a scenario's programs, against such a cluster under faults, and judge it from the wire
    Exec(ExecArgs),
    /// Inject or heal a fault in a running `serve` or `exec`, or show its state
    Fault(FaultArgs),
    /// Merge the summaries of a run's shards
    Merge(MergeArgs),
    /// Draw the reports of a stored run or trial again, and export its series and its trace
    Report(ReportArgs),
    /// Check what this host allows for real programs, and print the remedies
    Doctor {
        /// Print one JSON object to stdout; all else goes to stderr
        #[arg(long)]
        json: bool,
    },
    /// Print shell completions
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
    /// List scenarios, checks, quirks and faults
    List {
        /// Scenario files or folders [default: scenarios, if it exists]
        paths: Vec<PathBuf>,
        /// Use the built-in scenarios; PATHS then select them by name or folder
        #[arg(long)]
        shipped: bool,
        /// Select scenarios by substring, by glob (`*`, `?`) on the whole name, or by `check:NAME` (those that expect,
        /// forbid, allow or bound it). A leading `!` excludes. Repeatable: any match selects, any exclusion wins
        #[arg(short = 'E', long = "filter", value_name = "FILTER")]
        filters: Vec<Filter>,
    },
    /// Explain a check, quirk, fault, scenario, verdict or term, or a key, setting or value of a scenario file
    Explain {
        /// A name: `lost-write`, `R3`, `truncate-to-high-watermark`, `kill`, `cluster.brokers`, `acks`, `retry-topic`, `two-elections`
        name: String,
    },
    /// Print the JSON Schema of scenario files, for editors (see `trial explain schema`)
    Schema,
    /// Plant each known bug, and measure which check finds it and how soon
    Quirks(QuirksArgs),
    /// Find the highest rate that a scenario's design sustains, and its bottleneck
    Capacity(CapacityArgs),
    /// Validate scenario files, and warn about likely mistakes
    Lint {
        /// Scenario files or folders
        #[arg(required = true)]
        paths: Vec<PathBuf>,
    },
}

/// `trial report`
#[derive(Args, Debug)]
pub struct ReportArgs {
    /// The folder of a run, or of one trial
    #[arg(default_value = "trial-runs/latest", value_name = "DIR")]
    pub folder: PathBuf,
    /// Also write each trial's series to `series.csv`
    #[arg(long)]
    pub csv: bool,
    /// Also write each trial's events to `trace.json`, which Perfetto opens
    #[arg(long)]
    pub perfetto: bool,
    /// Print only errors
    #[arg(short, long)]
    pub quiet: bool,
}

/// `trial run`
#[derive(Args, Debug)]
pub struct RunArgs {
    /// Scenario files or folders
    #[arg(required_unless_present = "shipped")]
    pub paths: Vec<PathBuf>,
    /// Use the built-in scenarios; PATHS then select them by name or folder
    #[arg(long)]
    pub shipped: bool,
    /// Select scenarios by substring, by glob (`*`, `?`) on the whole name, or by `check:NAME` (those that expect,
    /// forbid, allow or bound it). A leading `!` excludes. Repeatable: any match selects, any exclusion wins
    #[arg(short = 'E', long = "filter", value_name = "FILTER")]
    pub filters: Vec<Filter>,
    /// One seed for every scenario: decimal, hex (0x…) or a 40-digit commit id [default: the scenario's own seeds]
    #[arg(long, conflicts_with = "seeds", value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Sweep the seeds from A up to, but not including, B. An interrupted sweep resumes
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// Number of trials to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    #[command(flatten)]
    pub sweep: SweepArgs,
    /// Wall-time limit per trial (`10m`): a longer one is aborted as inconclusive. If its code never yields, the
    /// command exits [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub wall_limit: Option<Duration>,
    /// Output folder [default: trial-runs/TIME, for a sweep trial-runs/sweeps/HASH]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Shrink the first kept failure of each signature, for at most this long in all; `0s` disables [default: `2m` with
    /// `--profile ci`, else `0s`]
    #[arg(long, value_name = "TIME", value_parser = units::duration)]
    pub shrink_for: Option<Duration>,
    /// Keep the files of at most N failing trials, and at most 10 per signature, besides each scenario's first trial
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub keep_at_most: u64,
    /// Do not draw the SVG and PNG plots of kept trials, which takes longer than most trials. Reports are still written
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print the details of passing scenarios too, as a run of a single scenario does
    #[arg(long, short)]
    pub verbose: bool,
    /// Write the files of passing trials too
    #[arg(long)]
    pub keep: bool,
    /// Write the files of failing trials only, and not those of each scenario's first
    #[arg(long, conflicts_with = "keep")]
    pub no_keep: bool,
    /// Report coverage: how many trials reached each kind of fact and each error code, and which kinds of facts none
    /// did
    #[arg(long)]
    pub reached: bool,
    /// Check determinism by rerunning one trial in N in a second process; 0 disables. Skipped in runs under 25 trials
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub verify_every: u64,
}

/// What `run` and `exec` share.
#[derive(Args, Debug, Default)]
pub struct SweepArgs {
    /// Run shard m of n; `trial merge` combines the shards' summaries
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Keep running new seeds, round-robin over scenarios, for this long: `10m`
    #[arg(long = "for", value_name = "TIME", value_parser = time, conflicts_with_all = ["seed", "seeds"])]
    pub time: Option<Duration>,
    /// Stop at the first failure
    #[arg(long, overrides_with = "no_fail_fast")]
    pub fail_fast: bool,
    /// Keep going after failures [default]
    #[arg(long, overrides_with = "fail_fast")]
    pub no_fail_fast: bool,
    #[command(flatten)]
    pub publish: PublishArgs,
    /// Output style: `ci` writes results and `junit.xml` to `trial-runs/ci` (or `--out`), prints lines instead of a
    /// progress bar, and on GitHub Actions adds annotations and a job summary
    #[arg(long, value_name = "NAME", value_enum)]
    pub profile: Option<Profile>,
    /// Print only the summary
    #[arg(long, short)]
    pub quiet: bool,
}

/// Where results go besides the terminal.
#[derive(Args, Clone, PartialEq, Eq, Debug, Default)]
pub struct PublishArgs {
    /// Write JUnit XML: a test suite per folder, a test case per scenario
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Append a Markdown summary, e.g. to `$GITHUB_STEP_SUMMARY`
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
    /// Print a GitHub Actions annotation for each failed scenario
    #[arg(long)]
    pub annotations: bool,
}

/// `trial merge`
#[derive(Args, Debug)]
pub struct MergeArgs {
    /// The folders of the shards (their `--out`)
    #[arg(required = true)]
    pub folders: Vec<PathBuf>,
    /// Require all shards of `--shard m/N`: skip folders without a summary, and exit with at least 2 if a shard is missing
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub shards: Option<u16>,
    /// Print the details of passing scenarios too
    #[arg(long, short)]
    pub verbose: bool,
    /// Where the merged summary goes, with the files of the first trial of each failure
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub publish: PublishArgs,
}

/// A set of defaults.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Profile {
    /// For CI systems.
    Ci,
}

fn time(text: &str) -> Result<Duration, String> {
    match units::duration(text) {
        Ok(Duration::ZERO) => Err("give a time above zero".to_owned()),
        Ok(time) => Ok(time),
        Err(why) => Err(format!("{why}; {}", units::TIMES)),
    }
}

/// Where to look for the scenarios of PATHS: with `--shipped`, among the built-in ones.
#[must_use]
pub fn places(paths: &[PathBuf], shipped: bool) -> Vec<PathBuf> {
    match paths {
        paths if !shipped => paths.to_vec(),
        [] => vec![shipped::path("")],
        filters => filters
            .iter()
            .map(|filter| shipped::path(&filter.to_string_lossy()))
            .collect(),
    }
}

/// `trial quirks`
#[derive(Args, Debug)]
pub struct QuirksArgs {
    /// Names of quirks [default: all]
    #[arg(value_parser = PossibleValuesParser::new(Quirks::ALL.iter().map(|(name, _)| *name)), hide_possible_values = true)]
    pub names: Vec<String>,
    /// How many times to repeat the search with new seeds
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub rounds: u64,
    /// Number of trials to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

/// `trial capacity`
#[derive(Args, Debug)]
pub struct CapacityArgs {
    /// The scenario file, or `shipped:NAME`. All producer rates are scaled together; measures with `below` must hold
    pub file: PathBuf,
    /// Compare several designs: `brokers=3..12` (inclusive), `partitions=6,12,24`, `workers=1,2,4`
    #[arg(long, value_name = "WHAT=NUMBERS")]
    pub vary: Option<Vary>,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: the scenario's first]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// How long the load of each trial lasts, in simulated time [default: `duration` of the file, but at least 12 s]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub duration: Option<Duration>,
    /// Number of designs to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Report what this check finds, but do not fail on it; repeatable
    #[arg(long, value_name = "CHECK")]
    pub allow: Vec<String>,
    /// Where the plot goes
    #[arg(long, value_name = "DIR", default_value = "trial-runs/capacity")]
    pub out: PathBuf,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
}

/// `trial replay`
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The scenario file, `shipped:NAME`, or the folder of a trial of `serve` or `exec`
    pub file: PathBuf,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: that of a shrunk file]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run the file's real programs, in virtual time, or the command after `--`. Without it, no command of a file is
    /// run
    #[arg(long)]
    pub exec: bool,
    /// Do not draw the SVG and PNG plots of kept trials, which takes longer than most trials. Reports are still written
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// How many more seeds to try if a finding's programs no longer give the recorded trial
    #[arg(long, value_name = "N", default_value_t = 8, requires = "exec")]
    pub nearby: u16,
    /// Run the trial in a second process too, and compare the two
    #[arg(long)]
    pub verify: bool,
    /// Print every event
    #[arg(long)]
    pub trace: bool,
    /// Print the events from this step or time on: `5000`, `12s`
    #[arg(long, value_name = "STEP|TIME")]
    pub since: Option<Moment>,
    /// Print the events up to this step or time, then stop without a verdict: `5000`, `12s`
    #[arg(long, value_name = "STEP|TIME", conflicts_with = "verify")]
    pub until: Option<Moment>,
    /// Print only the events of a node (`broker 2`, `checkout/1`), all clients with a name (`checkout`), a partition
    /// (`orders/0`), a group (`billing`), or records: `key:customer-17`, `orders/0@3046`, `uid:3047`
    #[arg(long, value_name = "WHAT")]
    pub follow: Option<String>,
    /// Wall-time limit (`10m`): a longer trial is aborted as inconclusive [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub wall_limit: Option<Duration>,
    /// Write the trial's files to this folder
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Print one JSON object to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print only the verdict
    #[arg(long, short)]
    pub quiet: bool,
}
