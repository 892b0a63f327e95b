//! Trials of a user's own code.

use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;

use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::{self, quirk_hint};
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::sources::Sources;
use sim_world::program::{Env, Instances, OwnProgram};

use crate::sweep::summary::Notes;
use crate::trace::History;
use crate::trial::user_checks::{UserChecks, View};

/// Runs your own programs against a simulated cluster. A scenario describes the cluster, load, faults and expectations.
/// Your programs run beside the scenario's clients, each on its own simulated node.
///
/// ```
/// use std::time::Duration;
/// use sim::ConsumerConfig;
/// use sim::Trial;
///
/// let trial = Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
/// let trial = trial.program("reader", |env| async move {
///     let mut consumer = env.consumer(ConsumerConfig::default());
///     consumer.assign([("orders", 0)]);
///     let _ = consumer.poll(Duration::from_secs(1)).await;
/// });
/// trial.run(7).assert_pass();
/// trial.sweep(0..3).assert_pass();
/// ```
///
/// A failure prints the command that reproduces it: `TRIAL_SEED=7 cargo test billing_survives`. With that variable set,
/// [`Trial::sweep`] runs only that seed, and every trial with that seed prints its faults, findings and verdict, and
/// keeps its files. `TRIAL_FOLLOW=billing/1` also prints the events of one client, group, partition or record
/// (`uid:17`), between `TRIAL_SINCE` and `TRIAL_UNTIL`.
#[derive(Debug)]
pub struct Trial {
    source: ScenarioSource,
    pub(super) programs: Vec<OwnProgram>,
    pub(super) checks: UserChecks,
    quirks: Vec<String>,
    name: Option<String>,
    pub(super) test: Option<String>,
    pub(super) out: Option<PathBuf>,
    pub(super) keep: Keep,
    pub(super) is_strict: bool,
}

/// The trial's scenario. Text is parsed only once all programs are known, because its faults may name them.
#[derive(Debug)]
enum ScenarioSource {
    Text(String),
    Read(Box<Scenario>),
}

/// Selects the trials whose files are kept: the parsed scenario, the run record and the plots.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Keep {
    /// Keep no files.
    Nothing,
    /// Keep the files of failed trials. A sweep keeps the first three of each signature.
    #[default]
    Failures,
    /// Keep the files of every trial.
    Everything,
}

impl Trial {
    /// Creates a trial of `scenario`.
    #[must_use]
    pub fn new(scenario: Scenario) -> Trial {
        Trial::with_source(ScenarioSource::Read(Box::new(scenario)))
    }

    /// Creates a trial from the text of a scenario file. Its faults can target your programs by name (`client
    /// billing/1`).
    #[must_use]
    pub fn from_toml(text: &str) -> Trial {
        Trial::with_source(ScenarioSource::Text(text.to_owned()))
    }

    fn with_source(source: ScenarioSource) -> Trial {
        Trial {
            source,
            programs: Vec::new(),
            checks: UserChecks::default(),
            quirks: Vec::new(),
            name: None,
            test: running_test(),
            out: None,
            keep: Keep::default(),
            is_strict: true,
        }
    }

    /// Adds a program, which faults and reports call `<name>/1`. `main` is called when it starts, and again after each
    /// restart.
    #[must_use]
    pub fn program<F>(self, name: &str, main: impl Fn(Env) -> F + Send + Sync + 'static) -> Trial
    where
        F: Future<Output = ()> + 'static,
    {
        self.programs(name, Instances::default(), main)
    }

    /// Adds several instances of a program: `<name>/1`, `<name>/2`, …
    #[must_use]
    pub fn programs<F>(
        mut self,
        name: &str,
        instances: Instances,
        main: impl Fn(Env) -> F + Send + Sync + 'static,
    ) -> Trial
    where
        F: Future<Output = ()> + 'static,
    {
        let main = Arc::new(main);
        let main = move |env: Env| {
            let main = Arc::clone(&main);
            async move {
                env.clock.topics_exist().await;
                main(env).await;
            }
        };
        self.programs.push(OwnProgram::new(name.to_owned(), instances, main));
        self
    }

    /// Declares that the last added program is the consumer group `group`, and must process every record of `topics`.
    /// It must not commit past a record that is still in progress, and the trial ends only when it has processed
    /// everything.
    ///
    /// # Panics
    /// When no program was added.
    #[must_use]
    pub fn drains(mut self, group: &str, topics: &[&str]) -> Trial {
        let program = self.programs.last_mut().expect("`drains` stands behind a program");
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        program.drains = Some((group.to_owned(), topics));
        self
    }

    /// Adds a user-defined check, which is called with the whole history at the end of each trial. An error that it
    /// returns is a violation with the signature `own: <name>`. A panic is a violation too (`panic: <place>`).
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// let trial = trial.check("every order is processed once", |history| {
    ///     for order in history.acked() {
    ///         let times = history.processed().filter(|(_, sent)| sent.uid == order.uid).count();
    ///         if times != 1 {
    ///             return Err(format!("order {:?} of {} was processed {times} times", order.key, order.by));
    ///         }
    ///     }
    ///     Ok(())
    /// });
    /// trial.run(0).assert_pass();
    /// ```
    #[must_use]
    pub fn check(
        mut self,
        name: &str,
        check: impl Fn(&History) -> Result<(), String> + Send + Sync + 'static,
    ) -> Trial {
        self.checks.check(name, check);
        self
    }

    /// Adds a user-defined check that is called after each event, so that its finding has the time of the first
    /// violation. Keep it fast, since a trial may have a hundred thousand events: test [`View::event`] before you scan
    /// the history.
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// use sim::Happened;
    ///
    /// let trial = trial.invariant("nothing is processed before its second attempt", |view| match &view.event.what {
    ///     Happened::Ended(work, _) if work.attempt < 2 => Err(format!("{work} was, by {}", view.event.who)),
    ///     _ => Ok(()),
    /// });
    /// trial.run(0).assert_pass();
    /// ```
    #[must_use]
    pub fn invariant(
        mut self,
        name: &str,
        invariant: impl Fn(&View<'_>) -> Result<(), String> + Send + Sync + 'static,
    ) -> Trial {
        self.checks.invariant(name, invariant);
        self
    }

    /// Plants a known bug in the simulated brokers or clients (`trial list` names them all). Use it to verify that your
    /// test notices that bug.
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// let trial = trial.quirk("truncate-to-high-watermark");
    /// trial.run(0).assert_pass(); // no election, nothing to truncate
    /// ```
    ///
    /// # Panics
    /// When no quirk has this name.
    #[must_use]
    pub fn quirk(mut self, name: &str) -> Trial {
        let known = broker_core::config::Quirks::default().enable(name);
        if let Err(unknown) = known {
            panic!("{unknown}\n  hint: {}", quirk_hint(name));
        }
        self.quirks.push(name.to_owned());
        self
    }

    /// Sets the name used in messages and for the folder of the trial's files. The default is the name of the running
    /// test.
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// let trial = trial.named("billing/one-instance");
    /// assert_eq!(trial.name(), "billing/one-instance");
    /// ```
    #[must_use]
    pub fn named(mut self, name: &str) -> Trial {
        self.name = Some(name.to_owned());
        self
    }

    /// Writes the files of trials to `<dir>/<name>/<seed>/` instead of `target/trial/<name>/<seed>/`.
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// # let scratch = std::env::temp_dir().join(format!("trial-doc-out-{}", std::process::id()));
    /// use sim::Keep;
    ///
    /// let run = trial.named("calm").out(&scratch).keep(Keep::Everything).run(7);
    /// assert!(scratch.join("calm/7/record.json").exists());
    /// # std::fs::remove_dir_all(&scratch).unwrap();
    /// ```
    #[must_use]
    pub fn out(mut self, dir: impl Into<PathBuf>) -> Trial {
        self.out = Some(dir.into());
        self
    }

    /// Selects the trials whose files are kept. The default is [`Keep::Failures`].
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// use sim::Keep;
    ///
    /// trial.keep(Keep::Nothing).sweep(0..2).assert_pass();
    /// ```
    #[must_use]
    pub fn keep(mut self, keep: Keep) -> Trial {
        self.keep = keep;
        self
    }

    /// Lets `assert_pass` succeed even if a requirement was not checked, like `--no-strict`.
    #[must_use]
    pub fn no_strict(mut self) -> Trial {
        self.is_strict = false;
        self
    }

    /// The trial's name.
    #[must_use]
    pub fn name(&self) -> String {
        let of_test = || self.test.as_ref().map(|test| test.replace("::", "/"));
        let name = self.name.clone().or_else(of_test);
        name.unwrap_or_else(|| "trial".to_owned())
    }

    /// Lets the last added program read this file, or all files in this folder, such as test fixtures. Access to other
    /// files is refused; [`sim_world::program`] lists the restrictions.
    ///
    /// # Panics
    /// When no program was added.
    #[must_use]
    pub fn reads(mut self, path: impl Into<PathBuf>) -> Trial {
        let program = self.programs.last_mut().expect("`reads` stands behind a program");
        program.readable.push(path.into());
        self
    }

    /// Returns the parsed scenario, with the trial's name and quirks applied.
    ///
    /// # Errors
    /// If the scenario's text is invalid. The error lists every problem.
    pub fn scenario(&self) -> Result<Scenario, ScenarioError> {
        self.parse().map(|(scenario, _)| scenario)
    }

    /// The name of each program, and its number of instances.
    pub(super) fn program_counts(&self) -> Vec<(String, u32)> {
        let programs = self.programs.iter();
        programs
            .map(|program| (program.name.clone(), program.instances.count))
            .collect()
    }

    pub(super) fn parse(&self) -> Result<(Scenario, Notes), ScenarioError> {
        let (mut scenario, notes) = match &self.source {
            ScenarioSource::Read(scenario) => ((**scenario).clone(), Notes::default()),
            ScenarioSource::Text(text) => {
                sim_scenario::secrets::hide_in_file(text);
                let parsed = parse::parse_sources(
                    "trial",
                    Sources::one("the scenario of the trial", text),
                    &self.program_counts(),
                )?;
                let notes = Notes::of(&parsed.scenario, &parsed.marks);
                (parsed.scenario, notes)
            }
        };
        scenario.name = self.name();
        for quirk in &self.quirks {
            scenario.quirks.retain(|known| known != quirk);
            scenario.quirks.push(quirk.clone());
        }
        scenario.quirk_set = parse::quirk_set(&scenario.quirks);
        Ok((scenario, notes))
    }
}

/// The name of the running test, which the test harness gives to its thread. `None` with `--test-threads=1`, where
/// tests run on the main thread.
#[expect(
    clippy::disallowed_methods,
    reason = "the name of the test stands in messages and paths alone"
)]
fn running_test() -> Option<String> {
    let thread = std::thread::current();
    thread.name().filter(|name| *name != "main").map(str::to_owned)
}
