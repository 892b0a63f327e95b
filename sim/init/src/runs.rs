//! Short runs of a draft.

use core::time::Duration;
use std::collections::BTreeSet;
use std::{env, fs};

use reports::escape::{file_name, terminal};
use sim_engine::observers::observation::{Client, Observation, Refused};
use sim_engine::runner::Wanted;
use sim_engine::sweep::executor::{Executor, Finished};
use sim_engine::sweep::keep::Store;
use sim_history::requests::{RequestOutcome, RequestResult};
use sim_programs::LoadError;
use sim_programs::programs;
use sim_programs::real_time::RealTime;
use sim_programs::virtual_time::VirtualTime;
use sim_scenario::scenario::{Request, Time};
use tempfile::TempDir;

use super::draft::{Draft, Purpose};
use super::error::{Error, failed};
use crate::Console;

pub(super) struct Runner<'a> {
    pub console: &'a mut dyn Console,
    folder: TempDir,
    runs: usize,
}

pub(super) struct Run {
    pub finished: Finished,
    pub observation: Observation,
    /// From the first input to the end of the scenario's duration.
    pub duration: Duration,
}

impl<'a> Runner<'a> {
    pub fn new(console: &'a mut dyn Console) -> Result<Runner<'a>, Error> {
        let folder = tempfile::tempdir().map_err(failed("create a folder in", &env::temp_dir()))?;
        Ok(Runner {
            console,
            folder,
            runs: 0,
        })
    }

    /// `summary` is printed.
    pub fn run(&mut self, draft: &Draft, purpose: Purpose, summary: &str) -> Result<Run, Error> {
        self.runs += 1;
        self.console.remark(format!("run {}: {}", self.runs, terminal(summary)));
        self.console.flush();
        let file = self.folder.path().join("draft.toml");
        fs::write(&file, draft.text(purpose)).map_err(failed("write", &file))?;
        let time = if draft.is_real_time { Time::Real } else { Time::Virtual };
        let mut scenario = programs::load_in(time, &file, &[], &[])?.scenario;
        // The first failure of a single service ends the run. Several may rely on restarts to get going.
        if draft.hosts.has_one_command() && (purpose != Purpose::Check || draft.gap.is_some()) {
            scenario.programs[0].restart = None;
        }
        for program in scenario
            .programs
            .iter_mut()
            .filter(|program| program.database.is_some())
        {
            program.capture = purpose == Purpose::Explore && !draft.is_real_time;
        }
        let finished = if draft.is_real_time {
            let store = Store::at(&self.folder.path().join(self.runs.to_string()));
            RealTime::quiet(&store).execute(&scenario, 0, Wanted::default())
        } else {
            let mut executor = VirtualTime::new()?;
            executor.is_exploring = purpose != Purpose::Check;
            executor.execute(&scenario, 0, Wanted::default())
        };
        let mut finished = finished.map_err(LoadError::Host)?;
        let observation = *finished.outcome.observation.take().unwrap_or_default();
        Ok(Run {
            finished,
            observation,
            duration: scenario.duration.saturating_sub(Duration::from_secs(draft.start())),
        })
    }
}

/// The `billing` of `billing/1`.
pub(super) fn program_of(instance: &str) -> &str {
    instance.rsplit_once('/').map_or(instance, |(program, _)| program)
}

impl Run {
    /// Each instance, with the name of its program.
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

    pub fn has_reached_cluster(&self) -> bool {
        self.clients().any(|(_, client)| !client.steps.is_empty())
    }

    /// The addresses at which the user's programs were refused.
    pub fn refusals(&self) -> impl Iterator<Item = &Refused> {
        let all = self.observation.refused.iter();
        all.filter(|refused| program_of(&refused.program) != Request::HOST)
    }

    /// How one of the user's programs has failed, fit for a terminal.
    pub fn failure(&self) -> Option<String> {
        let mut programs = self.clients().filter(|(name, _)| *name != Request::HOST);
        let (name, (_, failure)) = programs.find_map(|(name, client)| Some((name, client.last_failure.as_ref()?)))?;
        let mut lines = failure.lines();
        let how = lines.next().unwrap_or_default();
        let printed = sim_check::error_line(lines)
            .map(sim_check::log_message)
            .map(|line| format!(" after printing `{line}`"));
        Some(terminal(&format!("{name} {how}{}", printed.unwrap_or_default())))
    }

    /// The load's requests that were accepted, and its others.
    pub fn load_results(&self) -> (Vec<&RequestResult>, Vec<&RequestResult>) {
        let results = self
            .observation
            .requests
            .iter()
            .filter(|result| result.name == super::load::NAME);
        results.partition(|result| result.outcome == RequestOutcome::Accepted)
    }

    /// What a program printed.
    pub fn output(&self, program: &str) -> String {
        self.log(&format!("{}-1.log", file_name(program)))
    }

    pub fn capture(&self, program: &str) -> String {
        self.log(&format!("{}-1.capture.log", file_name(program)))
    }

    pub fn received(&self, stub: &str) -> String {
        self.log(&format!("state/stubs/{stub}.jsonl"))
    }

    pub fn sink_output(&self, pipeline: usize) -> String {
        self.log(&format!("sink.{}.log", pipeline + 1))
    }

    fn log(&self, name: &str) -> String {
        let bytes = self
            .finished
            .scratch
            .as_ref()
            .and_then(|scratch| fs::read(scratch.folder.join(name)).ok());
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    }
}
