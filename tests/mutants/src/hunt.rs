//! Runs `trial hunt` with one mutant switched on, and reads its trials as they end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use serde::Deserialize;

/// A hunt that reports no trial for this long counts as stuck. Swarm trials normally take less than a second.
const STUCK_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the first trial. A hunt first loads every swarm, and slow loading on a busy machine must not count
/// as a finding.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// The memory limit of a hunt, since a mutant may allocate without bound.
const MEMORY_KIB: u64 = 8 << 20;

/// The settings for hunting mutants.
pub struct Hunter {
    /// The path of the `trial` binary that was built with the switches.
    pub program: PathBuf,
    /// The copy of the repository.
    pub folder: PathBuf,
    /// The time budget of each hunt.
    pub seconds: u32,
    /// More arguments for `trial hunt`.
    pub arguments: Vec<String>,
}

/// The results of the hunt without a mutant.
pub struct Baseline {
    /// Keyed by scenario name and seed.
    trials: BTreeMap<(String, u64), Trial>,
    reached: BTreeSet<usize>,
}

/// One trial's line in the `--json` output.
#[derive(Deserialize)]
struct Trial {
    scenario: String,
    seed: u64,
    as_expected: bool,
    signature: Option<String>,
    digest: String,
    #[serde(default)]
    violated_rules: BTreeMap<String, BTreeSet<String>>,
}

/// The outcome of hunting one mutant.
pub enum HuntOutcome {
    Found {
        time: Duration,
        trials: usize,
        by: String,
    },
    /// `compared` counts the trials that the baseline also ran, and `changed` counts those among them whose digest
    /// differs.
    Survived {
        trials: usize,
        compared: usize,
        changed: usize,
    },
    NotReached,
}

/// A `trial` process, which is killed when this is dropped.
struct Running {
    child: Child,
    trials: Receiver<Trial>,
}

impl Hunter {
    /// Hunts without a mutant, and prints what fails.
    pub fn baseline(&self) -> Baseline {
        let running = self.start_hunt(None);
        let by_case = |trial: Trial| ((trial.scenario.clone(), trial.seed), trial);
        let trials: BTreeMap<_, _> = running.trials.iter().map(by_case).collect();
        let log = fs::read_to_string(self.folder.join("hunt.log")).expect("the hunt has written it");
        assert!(!trials.is_empty(), "the hunt ran no trial:\n{log}");
        println!("without a mutant: {} trials in {} s", trials.len(), self.seconds);
        for trial in trials.values().filter(|trial| !trial.as_expected) {
            println!("fails without a mutant: {trial}");
        }
        let switch = |line: &str| line.strip_prefix("reached mutant ")?.parse().ok();
        Baseline {
            trials,
            reached: log.lines().filter_map(switch).collect(),
        }
    }

    /// Hunts until a trial fails that passes without the mutant.
    #[allow(
        clippy::disallowed_types,
        clippy::disallowed_methods,
        reason = "it measures real time"
    )]
    pub fn hunt(&self, switch: usize, baseline: &Baseline) -> HuntOutcome {
        // The baseline never reached this mutant. A hunt is identical to the baseline until it reaches its mutant, so
        // it would not reach it either.
        if !baseline.reached.contains(&switch) {
            return HuntOutcome::NotReached;
        }
        let (started, mut running) = (std::time::Instant::now(), self.start_hunt(Some(switch)));
        let (mut trials, mut compared, mut changed) = (0, 0, 0);
        loop {
            let next = running
                .trials
                .recv_timeout(if trials == 0 { START_TIMEOUT } else { STUCK_TIMEOUT });
            let time = started.elapsed();
            let by = match next {
                Ok(trial) => {
                    trials += 1;
                    let original = baseline.trials.get(&(trial.scenario.clone(), trial.seed));
                    compared += usize::from(original.is_some());
                    changed += usize::from(original.is_some_and(|original| original.digest != trial.digest));
                    if trial.as_expected
                        || !original.map_or_else(|| self.passes(&trial), |original| original.as_expected)
                    {
                        continue;
                    }
                    trial.to_string()
                }
                Err(RecvTimeoutError::Timeout) => "a trial that does not end".to_owned(),
                Err(RecvTimeoutError::Disconnected)
                    if time.as_secs() < self.seconds.into() && trials < baseline.trials.len() =>
                {
                    format!(
                        "a hunt that ended early ({})",
                        running.child.wait().expect("it was started")
                    )
                }
                Err(RecvTimeoutError::Disconnected) => {
                    return HuntOutcome::Survived {
                        trials,
                        compared,
                        changed,
                    };
                }
            };
            return HuntOutcome::Found { time, trials, by };
        }
    }

    /// The rules that detect a mutant over a full hunt. Only trials that pass without the mutant count.
    pub fn finders(&self, switch: usize, baseline: &Baseline) -> BTreeSet<String> {
        if !baseline.reached.contains(&switch) {
            return BTreeSet::new();
        }
        self.start_hunt(Some(switch)).finders(|trial| {
            let original = baseline.trials.get(&(trial.scenario.clone(), trial.seed));
            original.is_some_and(|original| original.as_expected)
        })
    }

    /// The rules that detect a quirk in the first seeds of its scenario.
    pub fn quirk_finders(&self, quirk: &str) -> BTreeSet<String> {
        let scenario = format!("shipped:history/{quirk}");
        let arguments = [
            &scenario,
            "--quirk",
            quirk,
            "--seeds",
            "0..4",
            "--no-fail-fast",
            "--no-keep",
        ];
        self.start("run", &arguments, None).finders(|_| true)
    }

    /// Whether a trial passes without a mutant.
    fn passes(&self, trial: &Trial) -> bool {
        let (scenario, seeds) = (
            format!("shipped:{}", trial.scenario),
            format!("{}..{}", trial.seed, trial.seed + 1),
        );
        let running = self.start("run", &[&scenario, "--seeds", &seeds], None);
        let original = running
            .trials
            .recv()
            .expect("`trial run` reports its trial; see run.log");
        if !original.as_expected {
            println!("fails without a mutant: {original}");
        }
        original.as_expected
    }

    fn start_hunt(&self, switch: Option<usize>) -> Running {
        let time = format!("{}s", self.seconds);
        let mut arguments = vec!["shipped:swarm", "--for", &time, "--no-shrink", "--no-plots"];
        arguments.extend(self.arguments.iter().map(String::as_str));
        self.start("hunt", &arguments, switch)
    }

    /// Starts `trial COMMAND`, with its files in `COMMAND.out` and its standard error in `COMMAND.log`.
    fn start(&self, command: &str, arguments: &[&str], switch: Option<usize>) -> Running {
        let [out, log] = ["out", "log"].map(|ending| self.folder.join(command).with_extension(ending));
        // Remove the output directory, because `trial` would resume from it.
        if out.exists() {
            fs::remove_dir_all(&out).expect("the folder can be removed");
        }
        let mut child = Command::new("sh")
            .args(["-c", &format!("ulimit -d {MEMORY_KIB}; exec \"$0\" \"$@\"")])
            .arg(&self.program)
            .arg(command)
            .args(arguments)
            .args(["--json", "--out"])
            .arg(out)
            .env(
                "TRIAL_MUTANT",
                switch.map_or(String::new(), |switch| switch.to_string()),
            )
            .stdout(Stdio::piped())
            .stderr(File::create(log).expect("the copy can be written to"))
            .spawn()
            .expect("it was built");
        let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let mut parsed = lines
            .map_while(Result::ok)
            .filter_map(|line| serde_json::from_str(&line).ok());
        let (sender, trials) = mpsc::channel();
        std::thread::Builder::new()
            .spawn(move || parsed.try_for_each(|trial| sender.send(trial).ok()))
            .expect("the system has threads");
        Running { child, trials }
    }
}

impl Running {
    /// The rules that the selected trials violate, each as `rule/check`.
    fn finders(&self, is_selected: impl Fn(&Trial) -> bool) -> BTreeSet<String> {
        /// The number of failures to read. More failures rarely add a rule, and a failing trial can be slow.
        const MAX_FAILURES: usize = 12;
        let first = self.trials.recv_timeout(START_TIMEOUT).into_iter();
        let trials = first.chain(std::iter::from_fn(|| self.trials.recv_timeout(STUCK_TIMEOUT).ok()));
        let failed = trials.filter(|trial| !trial.as_expected && is_selected(trial));
        let violated = failed.take(MAX_FAILURES).flat_map(|trial| trial.violated_rules);
        violated
            .flat_map(|(check, rules)| rules.into_iter().map(move |rule| format!("{rule}/{check}")))
            .collect()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Display for Trial {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let signature = self.signature.as_deref().unwrap_or("a failure");
        write!(f, "{signature} ({}, seed {})", self.scenario, self.seed)
    }
}

impl Display for HuntOutcome {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            HuntOutcome::Found { time, trials, by } => {
                write!(f, "found after {:.1} s, in trial {trials}: {by}", time.as_secs_f64())
            }
            HuntOutcome::Survived {
                trials,
                compared,
                changed,
            } => {
                write!(
                    f,
                    "SURVIVED {trials} trials: reached, and changed {changed} of the {compared} that were compared"
                )
            }
            HuntOutcome::NotReached => f.write_str("SURVIVED: never reached"),
        }
    }
}
