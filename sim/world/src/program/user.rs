//! Programs that users write.

use core::fmt;
use core::time::Duration;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use broker_core::config::{ConsumerConfig, ProducerConfig};
use sim_scenario::scenario::{CommitMode, WorkerGroup, WorkerProgram};

use super::env::Env;

/// A program's entry point.
pub type Main = Arc<dyn Fn(Env) -> Pin<Box<dyn Future<Output = ()>>> + Send + Sync>;

/// A user's program, and how many instances of it run.
#[derive(Clone)]
pub struct OwnProgram {
    /// The instances are `<name>/1`, `<name>/2`, …
    pub name: String,
    /// How many instances run, and when.
    pub instances: Instances,
    /// The consumer group that the instances belong to, and the topics that they must fully process by the end of the
    /// trial.
    pub drains: Option<(String, Vec<String>)>,
    /// The real files and folders that the program may read.
    pub readable: Vec<PathBuf>,
    /// The entry point of each instance.
    pub main: Main,
}

/// How many instances of a program run, and when they start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Instances {
    /// The number of instances.
    pub count: u32,
    /// The start time of the first instance. No instance starts before the scenario's topics exist.
    pub start: Duration,
    /// The delay between the starts of consecutive instances.
    pub stagger: Duration,
}

impl Default for Instances {
    /// A single instance, which starts at the beginning of the trial.
    fn default() -> Instances {
        Instances {
            count: 1,
            start: Duration::ZERO,
            stagger: Duration::ZERO,
        }
    }
}

impl Instances {
    /// `count` instances that all start at the beginning of the trial.
    #[must_use]
    pub fn of(count: u32) -> Instances {
        Instances {
            count,
            ..Instances::default()
        }
    }

    /// When instance `number` (from 1) starts.
    pub(super) fn start_of(&self, number: u32) -> Duration {
        self.start + self.stagger * (number - 1)
    }
}

impl OwnProgram {
    /// A program that drains no topics and reads no files.
    pub fn new<F: Future<Output = ()> + 'static>(
        name: String,
        instances: Instances,
        main: impl Fn(Env) -> F + Send + Sync + 'static,
    ) -> OwnProgram {
        OwnProgram {
            name,
            instances,
            drains: None,
            readable: Vec::new(),
            main: Arc::new(move |env| Box::pin(main(env))),
        }
    }

    /// Describes `drains` as a worker group, so that the program is checked like a scenario's workers.
    pub fn promise(&self) -> Option<WorkerGroup> {
        let (group, topics) = self.drains.clone()?;
        Some(WorkerGroup {
            autoscale: None,
            assumed_library: false,
            share: None,
            name: self.name.clone(),
            count: self.instances.count,
            zone: None,
            group,
            topics,
            pattern: None,
            program: WorkerProgram::Plain,
            commit: CommitMode::After,
            commit_last_record: false,
            transactions: None,
            processing: Duration::ZERO,
            failure: 0.0,
            poison: 0.0,
            service: None,
            start: self.instances.start,
            stagger: self.instances.stagger,
            stop: None,
            states_reset: false,
            consumer: ConsumerConfig::default(),
            producer: ProducerConfig::default(),
        })
    }
}

impl fmt::Debug for OwnProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.instances.count, self.name)
    }
}
