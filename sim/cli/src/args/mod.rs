//! Command-line arguments.

pub mod diagnose;
pub mod drill;
mod help;
mod hints;
pub mod hunt;
pub mod live;
pub mod mutate;

use core::time::Duration;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;

use broker_core::config::Quirks;
use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand};
use reports::units;
use sim_runner::follow::Moment;
use sim_runner::load::shipped;
pub use sim_runner::sweep::seed::{Seed, SeedError, SeedRange};
use sim_scenario::toml_file::assignment::Assignment;
use sim_scenario::toml_file::libraries::Library;

use super::baseline::BaselineArgs;
use super::conclusion::StrictArgs;
use super::filter::Filter;
use super::grid::Axis;
use super::shard::Shard;
use super::vary::Vary;
use crate::overrides::Overrides;
use diagnose::{ConfirmArgs, ShrinkArgs, WhyArgs};
use drill::DrillArgs;
use hunt::HuntArgs;
use live::{FaultArgs, ServeArgs};
use mutate::MutateArgs;

/// The scenario's file name when `trial init` is given a folder, or nothing.
pub const SCENARIO_FILE: &str = "scenario.toml";

/// Simulates a Kafka cluster under load and faults, and checks Kafka's guarantees. A scenario is a TOML file that
/// describes the cluster, its clients and the faults. A trial is one run of a scenario with one random seed.
#[derive(Parser, Debug)]
#[command(name = "trial", version)]
#[command(help_template = help::template(), after_help = help::epilogue(), mut_subcommands = help::group_flags)]
pub struct CommandLine {
    /// What to do.
    #[command(subcommand)]
    pub verb: TrialCommand,
}

impl CommandLine {
    /// Parses the arguments, and also returns the user's command that follows `--exec` and `--`. Without `--exec`, `--`
    /// may come before a file instead.
    pub fn parse_with_command(arguments: &[OsString]) -> Result<(CommandLine, Vec<OsString>), clap::Error> {
        let dashes = arguments.iter().position(|argument| argument == "--");
        if let Some((trial_args, command)) = dashes.map(|index| arguments.split_at(index))
            && trial_args.iter().any(|argument| argument == "--exec")
            && let Ok(line) = CommandLine::try_parse_from(trial_args)
        {
            return Ok((line, command[1..].to_vec()));
        }
        let subcommand = arguments
            .get(1)
            .and_then(|subcommand| subcommand.to_str())
            .unwrap_or_default();
        let line = CommandLine::try_parse_from(arguments).map_err(|error| hints::with_tip(error, subcommand))?;
        Ok((line, Vec::new()))
    }
}

/// The arguments of `trial init`.
#[derive(Args, Debug)]
pub struct InitArgs {
    /// The file to write, or a folder for `scenario.toml`
    #[arg(default_value = SCENARIO_FILE)]
    pub path: PathBuf,
    /// Take the settings from Kafka's properties, a Compose or .env file, Spring Boot's YAML or properties, Strimzi's
    /// or KEDA's resources, or the `--describe` output of Kafka's tools, or a folder of them; may be repeated. KIND is
    /// `broker`, `topic`, `producer` or `consumer`, for a file whose kind is not clear from its settings. With
    /// `--exec`: take the services of a Compose file, which run from their images unless you give a command
    #[arg(long, value_name = "[KIND=]FILE")]
    pub from: Vec<PathBuf>,
    /// The active profiles of Spring and Compose [default: those that the files activate]
    #[arg(long = "active-profile")]
    #[arg(requires = "from", value_name = "NAME", value_delimiter = ',')]
    pub profile: Vec<String>,
    /// The library of the producers and consumers, unless a client id or a file names another [default: inferred from
    /// client ids and from the names of settings, or else java]
    #[arg(long, requires = "from", value_parser = Library::NAMES.to_vec(), ignore_case = true, conflicts_with = "exec")]
    pub client: Option<String>,
    /// Run the service after `--` and each `--program` a few times, and write a scenario with a pipeline for each hop
    #[arg(long)]
    pub exec: bool,
    /// Send this request: a `curl` command, which is parsed and never run, or an .http file. May be repeated: the last
    /// request is the load, and earlier ones log in or create what it needs
    #[arg(long, requires = "exec", value_name = "CURL|FILE")]
    pub request: Vec<String>,
    /// Send the service the records of this file, in JSON Lines or a JSON array [default: records with guessed fields]
    #[arg(long, requires = "exec", value_name = "FILE")]
    pub records: Option<PathBuf>,
    /// Run the service in real time instead of virtual time, for example because it uses an external database
    #[arg(long, requires = "exec", conflicts_with = "from")]
    pub real_time: bool,
    /// Create this topic, if the service's requests do not reveal its name; may be repeated
    #[arg(long, requires = "exec", value_name = "NAME", value_delimiter = ',')]
    pub topic: Vec<String>,
    /// Run this script in each SQL database, or in the named one, before the programs start; may be repeated
    #[arg(long, requires = "exec", value_name = "[SERVER[/DATABASE]=]FILE")]
    pub sql: Vec<String>,
    /// Run COMMAND after the databases and before the applications, with SERVICE's variables and image; may be repeated
    #[arg(long, requires = "exec", value_name = "[SERVICE=]COMMAND")]
    pub migrate: Vec<String>,
    /// Insert seed data with this SQL script, once the programs are ready; may be repeated
    #[arg(long, requires = "exec", value_name = "[SERVER[/DATABASE]=]FILE")]
    pub seed_sql: Vec<String>,
    /// Insert seed data with COMMAND, once the programs are ready; may be repeated
    #[arg(long, requires = "exec", value_name = "[SERVICE=]COMMAND")]
    pub seed_command: Vec<String>,
    /// Run COMMAND as the Compose service or under the host name NAME; may be repeated
    #[arg(long, requires = "exec", value_name = "NAME=COMMAND")]
    pub program: Vec<String>,
    /// The Compose service that the command starts [default: the one with its command or name, or the only built one]
    #[arg(long, requires = "exec", requires = "from", value_name = "NAME")]
    pub service: Option<String>,
}

/// The arguments of `trial play`.
#[derive(Args, Debug)]
pub struct PlayArgs {
    /// The scenario file, or `shipped:NAME`. It is never changed [default: the tour]
    pub file: Option<PathBuf>,
    /// The seed to begin with [default: the scenario's first]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// The port on 127.0.0.1 [default: a free one]
    #[arg(long, value_name = "N")]
    pub port: Option<u16>,
    /// Only print the address, and do not open a browser
    #[arg(long)]
    pub no_open: bool,
}

/// What to do.
#[derive(Subcommand, Debug)]
pub enum TrialCommand {
    /// Write a scenario: a commented example, or one from your settings or your service
    Init(InitArgs),
    /// Run scenario files or folders; with `--exec`, run their real programs too
    Run(RunArgs),
    /// Watch a scenario in the browser, and change its faults and settings there
    Play(PlayArgs),
    /// Find which standard failures a cluster survives, and verify a cure for each weakness
    Drill(DrillArgs),
    /// Find which weakened settings a suite would not notice, and write the missing scenarios
    Mutate(MutateArgs),
    /// Repeat one trial from its seed or its recording, and print what happened
    Replay(ReplayArgs),
    /// Reduce a failed trial to a small scenario file that fails in the same way
    Shrink(ShrinkArgs),
    /// Find which faults and settings cause a failure, by leaving each one out
    Why(WhyArgs),
    /// Run a scenario or a finding on real Apache Kafka nodes
    Confirm(ConfirmArgs),
    /// Search for failures within a budget, and shrink each one
    Hunt(HuntArgs),
    /// Run a cluster in real time that any Kafka client can connect to, until Ctrl-C
    Serve(ServeArgs),
    /// Start or end a fault in a running cluster, or print its state
    Fault(FaultArgs),
    /// Combine the results of a run, drill or hunt that was split with `--shard`
    Merge(MergeArgs),
    /// Regenerate the HTML reports of a stored run, and export its metrics and events
    Report(ReportArgs),
    /// Print the minimal ACLs that the programs of a stored run needed
    Acls {
        /// The folder of a run whose scenario has an `authorizer`
        #[arg(default_value = "trial-runs/latest")]
        folder: PathBuf,
    },
    /// Check whether this machine can run real programs, and say what to fix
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
    /// List scenarios, checks, faults and quirks (known bugs that can be planted)
    List {
        /// Scenario files or folders, or one of `checks`, `faults` and `quirks` [default: scenarios, if it exists]
        paths: Vec<PathBuf>,
        /// Use the built-in scenarios; PATHS then select them by name or folder
        #[arg(long)]
        shipped: bool,
        /// Select scenarios by a part of their name (`crash`), a glob (`tour/0*`), or a check that they name
        /// (`check:lost-write`). A leading `!` excludes. If repeated, a scenario must match one filter and no exclusion
        #[arg(short = 'E', long = "filter", value_name = "FILTER")]
        filters: Vec<Filter>,
    },
    /// Explain a Kafka term, or a name from the output or a scenario, such as `lag` or `lost-write`
    Explain {
        /// A term (`consumer group`, `seed`), label (`peak lag`), signature (`forbid: lost`), check (`lost-write`),
        /// fault (`kill`), key (`cluster.brokers`), Kafka setting (`acks`), value (`retry-topic`), quirk
        /// (`truncate-to-high-watermark`) or built-in scenario (`two-elections`)
        #[arg(required = true)]
        name: Vec<String>,
    },
    /// Print the JSON Schema of scenario files, for editors (see `trial explain schema`)
    Schema,
    /// Test the checks: plant each known bug, and count the trials until a check finds it
    Quirks(QuirksArgs),
    /// Find the highest produce rate that a scenario's cluster sustains, and the bottleneck
    Capacity(CapacityArgs),
    /// Validate scenario files, and warn about likely mistakes
    Lint {
        /// Scenario files or folders
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        /// Print one JSON object per error, warning or note to stdout; all else goes to stderr
        #[arg(long)]
        json: bool,
    },
}

/// `trial report`
#[derive(Args, Debug)]
pub struct ReportArgs {
    /// The folder of a run, or of one trial
    #[arg(default_value = "trial-runs/latest", value_name = "DIR")]
    pub folder: PathBuf,
    /// Also write each trial's metrics over time to `series.csv`
    #[arg(long)]
    pub csv: bool,
    /// Also write each trial's events to `trace.json`, which Perfetto opens
    #[arg(long)]
    pub perfetto: bool,
    /// Also write the metrics of all kept trials to this file, for Prometheus
    #[arg(long, value_name = "FILE")]
    pub openmetrics: Option<PathBuf>,
    /// Do not draw the SVG and PNG plots of trials that have none
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub baseline: BaselineArgs,
    #[command(flatten)]
    pub strict: StrictArgs,
    /// Print only errors, and the comparison with a baseline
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
    /// Select scenarios by a part of their name (`crash`), a glob (`tour/0*`), or a check that they name
    /// (`check:lost-write`). A leading `!` excludes. If repeated, a scenario must match one filter and no exclusion
    #[arg(short = 'E', long = "filter", value_name = "FILTER")]
    pub filters: Vec<Filter>,
    /// Run the scenarios' real programs, or the command after `--`, in virtual time on Linux and in real
    /// time elsewhere. Without this flag, commands in a file are never run
    #[arg(long, conflicts_with_all = ["no_keep", "keep_at_most", "verify_every"])]
    pub exec: bool,
    /// Run the programs in real time, for example because they use outside servers. A seed then does not repeat a trial
    #[arg(long, requires = "exec")]
    pub real_time: bool,
    /// The address that brokers listen on in real time. There is no authentication unless the scenario has `[security]`
    #[arg(long, requires = "real_time", value_name = "IP", default_value = "127.0.0.1")]
    pub bind: IpAddr,
    /// The host that clients are told to connect to in real time [default: that of --bind]
    #[arg(long, requires = "real_time", value_name = "HOST", value_parser = live::host)]
    pub advertise: Option<String>,
    /// One seed for every scenario: decimal, hex (0x…) or a 40-digit commit id [default: the scenario's own seeds]
    #[arg(long, conflicts_with = "seeds", value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Run the seeds from A up to, but not including, B. Without `--exec`, the same command resumes an interrupted run
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// Number of trials to run in parallel [default: the number of cores, or four times that in real time]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    #[command(flatten)]
    pub sweep: SweepArgs,
    /// Abort a trial as inconclusive after this much real time, such as `10m`. If the trial hangs and cannot be
    /// aborted, the whole command exits [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub wall_limit: Option<Duration>,
    /// Output folder [default: trial-runs/TIME, or trial-runs/sweeps/HASH with --seeds]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Spend up to this long on shrinking one trial of each kind of failure; `0s` disables [default: `2m` with
    /// `--profile ci`, else `0s`]
    #[arg(long, value_name = "TIME", value_parser = units::duration)]
    pub shrink_for: Option<Duration>,
    /// Keep the files of at most N failing trials in total, and of at most 10 for each kind of failure
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub keep_at_most: u64,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// Run with each value of a key, such as `workers.billing.count=2,3,6` or `cluster.brokers=3..5` (inclusive).
    /// If repeated, run every combination, up to 256
    #[arg(long, value_name = "KEY=VALUES")]
    pub vary: Vec<Axis>,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
    /// Print the details and the warnings of passing scenarios too
    #[arg(long, short)]
    pub verbose: bool,
    /// Keep the files of every trial, including those that pass
    #[arg(long)]
    pub keep: bool,
    /// Keep only the files of failing trials. By default, each scenario's first trial is kept too
    #[arg(long, conflicts_with = "keep")]
    pub no_keep: bool,
    /// Report coverage: how many trials reached each kind of event and each error code, and which events never occurred
    #[arg(long)]
    pub reached: bool,
    /// Check determinism by rerunning every Nth trial in a second process; 0 disables. A run needs at least N or 25
    /// trials for this, whichever is less
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub verify_every: u64,
}

/// The arguments that control a sweep of many seeds.
#[derive(Args, Debug, Default)]
pub struct SweepArgs {
    /// Run only part m of n, such as `2/8`, to split a run over machines; `trial merge` combines the results
    #[arg(long, value_name = "m/n")]
    pub shard: Option<Shard>,
    /// Run this many trials of each scenario: the same as `--seeds 0..N`
    #[arg(long, value_name = "N", conflicts_with_all = ["seed", "seeds", "time"])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub trials: Option<u64>,
    /// Keep running new seeds of each scenario in turn for this long, such as `10m`
    #[arg(long = "for", value_name = "TIME", value_parser = time, conflicts_with_all = ["seed", "seeds"])]
    pub time: Option<Duration>,
    /// Stop at the first failure
    #[arg(long, overrides_with = "no_fail_fast")]
    pub fail_fast: bool,
    /// Keep going after failures [default]
    #[arg(long, overrides_with = "fail_fast")]
    pub no_fail_fast: bool,
    #[command(flatten)]
    pub baseline: BaselineArgs,
    #[command(flatten)]
    pub strict: StrictArgs,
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

/// The destinations of results, besides the terminal.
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
    /// Expect N shards. Missing ones are listed, and make an otherwise successful merge exit with 2
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub shards: Option<u16>,
    /// Print the details of passing scenarios too
    #[arg(long, short)]
    pub verbose: bool,
    /// Output folder for the merged summary, and for the first trial of each kind of failure
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub strict: StrictArgs,
    #[command(flatten)]
    pub publish: PublishArgs,
}

/// A set of defaults.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Profile {
    // A doc comment would switch `--help` to clap's long layout, which is twice as long.
    Ci,
}

fn time(text: &str) -> Result<Duration, String> {
    match units::duration(text) {
        Ok(Duration::ZERO) => Err("give a time above zero".to_owned()),
        Ok(time) => Ok(time),
        Err(why) => Err(format!("{why}; {}", units::TIMES)),
    }
}

/// The paths in which to look for scenarios. With `--shipped`, `paths` select among the built-in ones.
pub fn scenario_paths(paths: &[PathBuf], shipped: bool) -> Vec<PathBuf> {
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
    /// Repeat the search for several sizes: `brokers=3..12` (inclusive), `partitions=6,12,24` or `workers=1,2,4`
    #[arg(long, value_name = "WHAT=NUMBERS")]
    pub vary: Option<Vary>,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: the scenario's first]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Try the rate that was found with the seeds from A up to, but not including, B [default: 10, from --seed on]
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// Change a key of the scenario, as in `trial run`; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub assignments: Vec<Assignment>,
    /// How long the load of each trial lasts, in simulated time [default: `duration` of the file, but at least 12 s]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub duration: Option<Duration>,
    /// Number of `--vary` values, or else of seeds, to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Report what this check finds, but do not fail on it; may be repeated
    #[arg(long, value_name = "CHECK")]
    pub allow: Vec<String>,
    /// Output folder for the plot
    #[arg(long, value_name = "DIR", default_value = "trial-runs/capacity")]
    pub out: PathBuf,
    /// Print one JSON object per trial to stdout; all else goes to stderr
    #[arg(long)]
    pub json: bool,
}

/// `trial replay`
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The scenario file, `shipped:NAME`, or the folder of a trial of `serve` or `run --exec`
    pub file: PathBuf,
    /// The seed: decimal, hex (0x…) or a 40-digit commit id [default: $TRIAL_SEED, or the seed that `trial shrink`
    /// wrote into the file]
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// The digest of the trial to reproduce. The replay reports if its digest differs
    #[arg(long, value_name = "HEX", value_parser = sim_runner::sweep::seed::digest)]
    pub digest: Option<u64>,
    /// Run the scenario's real programs, or the command after `--`, in virtual time. Without this flag, commands in the
    /// file are never run
    #[arg(long)]
    pub exec: bool,
    /// Skip the SVG and PNG plots, to save time. The HTML reports still have their charts
    #[arg(long)]
    pub no_plots: bool,
    #[command(flatten)]
    pub overrides: Overrides,
    /// If the programs have changed so that the seed no longer repeats the stored trial, try this many more seeds
    #[arg(long, value_name = "N", default_value_t = crate::nearby::Nearby::SEEDS, requires = "exec")]
    pub nearby: u16,
    /// Run the trial in a second process too, and compare the two
    #[arg(long)]
    pub verify: bool,
    /// Print every event
    #[arg(long)]
    pub trace: bool,
    /// Print the events from this step number (`5000`) or simulated time (`12s`) on
    #[arg(long, value_name = "STEP|TIME")]
    pub since: Option<Moment>,
    /// Print the events up to this step number (`5000`) or simulated time (`12s`), then stop without a verdict
    #[arg(long, value_name = "STEP|TIME", conflicts_with = "verify")]
    pub until: Option<Moment>,
    /// Print only the events of a broker (`broker 2`), client (`checkout/1`), group (`billing`) or partition
    /// (`orders/0`). Or follow records, by key (`key:key-617`), offset (`orders/0@3024`) or the number in a finding
    /// (`uid:3025`)
    #[arg(long, value_name = "WHAT")]
    pub follow: Option<String>,
    /// Write a CSV file with one row for each record and group: its times, its outcome and the cause. The trial may
    /// have up to 1,000,000 records
    #[arg(long, value_name = "FILE", conflicts_with = "until")]
    pub records: Option<PathBuf>,
    /// Abort the trial as inconclusive after this much real time, such as `10m` [default: no limit]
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
