//! Short runs of a draft.

use core::time::Duration;
use std::collections::BTreeSet;
use std::{env, fs};

use broker_core::protocol::Record;
use reports::escape::{file_name, terminal};
use sim_engine::observers::observation::{Client, Observation};
use sim_engine::runner::Wanted;
use sim_engine::sweep::executor::{Executor, Finished};
use sim_engine::sweep::keep::Store;
use sim_scenario::scenario::Time;
use tempfile::TempDir;

use super::draft::Draft;
use super::error::{Error, failed};
use crate::live::RealTime;
use crate::plan::PlanError;
use crate::programs;
use crate::virtual_time::VirtualTime;
use crate::voice::Voice;

pub(super) struct Runner<'a> {
    pub voice: &'a mut Voice,
    /// See [`VirtualTime::is_exploring`].
    pub is_exploring: bool,
    folder: TempDir,
    runs: usize,
}

pub(super) struct Run {
    pub finished: Finished,
    pub observation: Observation,
    /// The service under test.
    pub client: Client,
    /// How long inputs were sent.
    pub duration: Duration,
}

impl<'a> Runner<'a> {
    pub fn new(voice: &'a mut Voice) -> Result<Runner<'a>, Error> {
        let folder = tempfile::tempdir().map_err(failed("create a folder in", &env::temp_dir()))?;
        Ok(Runner {
            voice,
            is_exploring: true,
            folder,
            runs: 0,
        })
    }

    /// Runs a draft just long enough to learn from it. `purpose` is printed.
    pub fn run(&mut self, draft: &Draft, purpose: &str) -> Result<Run, Error> {
        // Until the service reads a topic, nothing says when it is ready.
        let seconds = if draft.inputs.is_empty() { 15 } else { 6 };
        self.run_for(draft.duration(seconds), draft, purpose)
    }

    /// The service is not restarted, so that its first failure ends the run.
    pub fn run_for(&mut self, duration: Duration, draft: &Draft, purpose: &str) -> Result<Run, Error> {
        self.runs += 1;
        self.voice.remark(format!("run {}: {}", self.runs, terminal(purpose)));
        self.voice.flush();
        let file = self.folder.path().join("draft.toml");
        fs::write(&file, draft.text(duration, "30s")).map_err(failed("write", &file))?;
        let time = if draft.is_real_time { Time::Real } else { Time::Virtual };
        let mut scenario = programs::load_in(time, &file, &[], &[])?.scenario;
        scenario.programs[0].restart = None;
        let finished = if draft.is_real_time {
            let store = Store::at(&self.folder.path().join(self.runs.to_string()));
            RealTime::quiet(&store).execute(&scenario, 0, Wanted::default())
        } else {
            let mut executor = VirtualTime::new()?;
            executor.is_exploring = self.is_exploring;
            executor.execute(&scenario, 0, Wanted::default())
        };
        let mut finished = finished.map_err(PlanError::Host)?;
        let observation = *finished.outcome.observation.take().unwrap_or_default();
        let client = observation.clients.get(&format!("{}/1", draft.hosts.service().name));
        let client = client.cloned().unwrap_or_default();
        Ok(Run {
            finished,
            observation,
            client,
            duration,
        })
    }
}

impl Run {
    /// The first records that were sent to these topics.
    pub fn records(&self, topics: &BTreeSet<String>) -> Vec<&Record> {
        topics
            .iter()
            .filter_map(|topic| self.observation.records.get(topic))
            .flatten()
            .collect()
    }

    /// What a program printed.
    pub fn output(&self, program: &str) -> String {
        self.log(&format!("{}-1.log", file_name(program)))
    }

    pub fn sink_output(&self) -> String {
        self.log("sink.1.log")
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
