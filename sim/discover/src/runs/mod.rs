//! Runs a draft scenario briefly, and gives access to the run's observations and logs.

mod journal;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, fs};

use reports::escape::{file_name, terminal};
use sim_events::requests::{RequestOutcome, RequestResult};
use sim_programs::executors::real_time::RealTime;
use sim_programs::executors::virtual_time::VirtualTime;
use sim_programs::{LoadError, programs};
use sim_runner::observers::observation::{Client, Observation, Refused};
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::sweep::keep::Store;
use sim_runner::trial::Wanted;
use sim_scenario::scenario::{Request, Scenario, Time};
use tempfile::TempDir;

use super::draft::{Draft, Purpose};
use super::error::{Error, failed};
use super::group::GroupExt;
use super::load;
use crate::Console;
pub(crate) use journal::Journal;

pub(super) struct Runner<'a> {
    pub console: &'a mut dyn Console,
    pub journal: &'a Journal,
    pub runs: usize,
    interrupted: Arc<AtomicBool>,
    folder: TempDir,
}

pub(super) struct Run {
    pub finished: Finished,
    pub observation: Observation,
    /// The time from the first input to the end of the scenario's `duration`.
    pub duration: Duration,
    /// The programs whose restart policy was suspended.
    pub unrestarted: BTreeSet<String>,
    /// The executor's warnings. They are held back, since the next run may remove their cause.
    pub warnings: BTreeSet<String>,
}

impl<'a> Runner<'a> {
    pub fn new(
        journal: &'a Journal,
        interrupted: Arc<AtomicBool>,
        console: &'a mut dyn Console,
    ) -> Result<Runner<'a>, Error> {
        let folder = tempfile::tempdir().map_err(failed("create a folder in", &env::temp_dir()))?;
        Ok(Runner {
            console,
            journal,
            runs: 0,
            interrupted,
            folder,
        })
    }

    /// Prints `summary`, and runs a draft. The draft is saved to the journal before the run, and the logs after it.
    pub fn run(&mut self, draft: &Draft, purpose: Purpose, summary: &str) -> Result<Run, Error> {
        if purpose != Purpose::Measure {
            self.journal.keep_draft(draft)?;
        }
        self.runs += 1;
        self.console
            .progress(format!("run {}: {}", self.runs, terminal(summary)));
        self.console.flush();
        let mut scenario = self.load(draft, purpose)?;
        // Disable restarts in the first run: on an empty cluster, a program may crash once for each missing topic, and
        // each restart costs a cold start.
        let mut unrestarted = BTreeSet::new();
        if self.runs == 1 && draft.topics.is_empty() {
            for program in &mut scenario.programs {
                if program.restarts() && !program.is_server() && !draft.is_job(&program.name) {
                    program.restart = None;
                    unrestarted.insert(program.name.clone());
                }
            }
        }
        let interrupted = Arc::clone(&self.interrupted);
        let withheld = Arc::default();
        let finished = if draft.is_real_time {
            let store = Store::at(&self.folder.path().join(self.runs.to_string()));
            RealTime {
                interrupted,
                ..RealTime::quiet(&store)
            }
            .execute(&scenario, 0, Wanted::default())
        } else {
            let mut executor = VirtualTime::new()?.warm();
            executor.interrupted = interrupted;
            executor.fingerprints_findings = false;
            executor.withheld = Arc::clone(&withheld);
            executor.is_exploring = !draft.is_full(purpose) || purpose == Purpose::Wait;
            executor.execute(&scenario, 0, Wanted::default())
        };
        let mut finished = finished.map_err(LoadError::Host)?;
        let mut run = Run {
            observation: *finished.outcome.observation.take().unwrap_or_default(),
            finished,
            unrestarted,
            duration: scenario.duration.saturating_sub(draft.start()),
            warnings: withheld.lock().expect("no holder panics").drain(..).collect(),
        };
        // Ignore the failures of a retried job, which may fail until its tables exist. The load only begins once it has
        // succeeded.
        for (name, client) in &mut run.observation.clients {
            let name = program_of(name);
            let is_retried = scenario
                .programs
                .iter()
                .any(|program| program.name == name && program.restarts());
            if draft.is_job(name) && is_retried && run.observation.healed.is_some() {
                client.last_failure = None;
                client.early_exit = Some(None);
            }
        }
        self.journal.keep_logs(self.runs, draft, &run)?;
        if self.interrupted.load(Ordering::Relaxed) {
            return Err(Error::Interrupted);
        }
        Ok(run)
    }

    fn load(&self, draft: &Draft, purpose: Purpose) -> Result<Scenario, Error> {
        let file = self.folder.path().join("draft.toml");
        fs::write(&file, draft.text(purpose)).map_err(failed("write", &file))?;
        let time = if draft.is_real_time { Time::Real } else { Time::Virtual };
        let mut scenario = programs::load_in(time, &file, &[], &[])?.scenario;
        // Delete the file at once: it contains the samples' secrets, which must not stay behind if `init` is killed.
        fs::remove_file(&file).map_err(failed("remove", &file))?;
        // With a single service, let its first failure end the run. Several services may rely on restarts to come up.
        if draft.hosts.has_one_command() && draft.pipelines.is_empty() {
            scenario.programs[0].restart = None;
        }
        for program in &mut scenario.programs {
            program.capture = program.database.is_some() && purpose.is_analyzed() && !draft.is_real_time;
        }
        Ok(scenario)
    }
}

/// The program name of an instance: `billing` for `billing/1`.
pub(super) fn program_of(instance: &str) -> &str {
    instance.rsplit_once('/').map_or(instance, |(program, _)| program)
}

impl Run {
    /// The observations of each instance, with the name of its program.
    pub fn clients(&self) -> impl Iterator<Item = (&str, &Client)> {
        self.observation
            .clients
            .iter()
            .map(|(name, client)| (program_of(name), client))
    }

    pub fn programs(&self, test: impl Fn(&Client) -> bool) -> BTreeSet<String> {
        let chosen = self.clients().filter(|(_, client)| test(client));
        chosen.map(|(name, _)| name.to_owned()).collect()
    }

    pub fn callers(&self, server: &str) -> BTreeSet<String> {
        self.programs(|client| client.calls.keys().any(|call| program_of(&call.server) == server))
    }

    pub fn has_reached_cluster(&self, instance: &str) -> bool {
        self.observation
            .clients
            .get(instance)
            .is_some_and(|client| !client.steps.is_empty())
    }

    /// The time at which the first input was due.
    pub fn start(&self) -> Duration {
        Duration::from_nanos(self.observation.healed.map_or(0, |time| time.0)).saturating_sub(self.duration)
    }

    /// The connections of the user's programs that were refused.
    pub fn refusals(&self) -> impl Iterator<Item = &Refused> {
        let all = self.observation.refused.iter();
        all.filter(|refused| program_of(&refused.program) != Request::HOST)
    }

    /// Describes the failure of one of the user's programs, if any, escaped for a terminal.
    pub fn failure(&self) -> Option<String> {
        self.failure_of(|program| program != Request::HOST)
    }

    pub fn failure_of(&self, is_chosen: impl Fn(&str) -> bool) -> Option<String> {
        let mut programs = self.clients().filter(|(name, _)| is_chosen(name));
        let (name, (_, failure)) = programs.find_map(|(name, client)| Some((name, client.last_failure.as_ref()?)))?;
        let mut lines = failure.lines();
        let how = lines.next().unwrap_or_default();
        let printed = sim_check::error_line(lines)
            .map(sim_check::log_message)
            .map(|line| format!(" after printing `{line}`"));
        Some(terminal(&format!("{name} {how}{}", printed.unwrap_or_default())))
    }

    /// The results of the load's requests, as (accepted, not accepted).
    pub fn load_results(&self) -> (Vec<&RequestResult>, Vec<&RequestResult>) {
        let results = self
            .observation
            .requests
            .iter()
            .filter(|result| result.name == load::NAME);
        results.partition(|result| result.outcome == RequestOutcome::Accepted)
    }

    /// The last request that was not accepted. The unchanged sample is preferred, since the user wrote it.
    pub fn last_refusal(&self) -> Option<&RequestResult> {
        let refusals = self
            .observation
            .requests
            .iter()
            .filter(|result| result.outcome != RequestOutcome::Accepted);
        refusals.max_by_key(|result| result.name == load::CONTROL)
    }

    /// The error that a program printed most often, if more than `threshold` times, escaped for a terminal.
    pub fn repeated_error(&self, threshold: usize) -> Option<String> {
        let mut errors = BTreeMap::new();
        for (program, name) in self.log_names() {
            for line in self.log(&name).lines().map(sim_check::log_message) {
                if sim_check::programs::names::has_word(&line, "error exception failed cannot unable could") {
                    // Strip hex digits and spaces, since times and ids differ from line to line.
                    let pattern = line.replace(|letter: char| letter.is_ascii_hexdigit() || letter == ' ', "");
                    let (count, _) = errors.entry((program, pattern)).or_insert((0, line.trim().to_owned()));
                    *count += 1;
                }
            }
        }
        let ((program, _), (count, line)) = errors.into_iter().max_by_key(|(_, (count, _))| *count)?;
        (count > threshold.max(1)).then(|| terminal(&format!("{program} printed {count} times: {line}")))
    }

    /// The program name and log file name of each instance.
    pub fn log_names(&self) -> impl Iterator<Item = (&str, String)> {
        let instances = self.observation.clients.keys().filter_map(|name| name.rsplit_once('/'));
        instances.map(|(program, number)| (program, format!("{}-{number}.log", file_name(program))))
    }

    /// The output of a program's first instance.
    pub fn output(&self, program: &str) -> String {
        self.log(&format!("{}-1.log", file_name(program)))
    }

    pub fn capture(&self, program: &str) -> String {
        self.log(&format!("{}-1.capture.log", file_name(program)))
    }

    pub fn received(&self, stub: &str) -> String {
        self.log(&format!("state/stubs/{stub}.jsonl"))
    }

    /// The contents of each of the draft's databases. Their sinks are numbered after the draft's pipelines.
    pub fn listings(&self, draft: &Draft) -> impl Iterator<Item = String> {
        let numbers = (draft.held().count() + 1..).take(draft.hosts.databases().count());
        numbers.map(|number| self.log(&format!("sink.{number}.log")))
    }

    pub fn log(&self, name: &str) -> String {
        let bytes = self
            .finished
            .scratch
            .as_ref()
            .and_then(|scratch| fs::read(scratch.folder.join(name)).ok());
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    }
}
