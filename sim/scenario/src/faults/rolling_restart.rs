//! `rolling_restart`: workers or brokers are stopped one after the other.

use core::time::Duration;

use reports::units::show_duration;

use super::kind_keys::kind;
use super::stop::Stop;
use super::stop_in_sync::StopInSync;
use super::{Applied, Entry, Fault, FaultContext, FaultKind, PlannedFault, Primitives, Target, ValidationError};
use crate::toml_file::keys::Default::*;
use crate::toml_file::keys::{Rule, Section, Type, key};
use crate::toml_file::reader::{self, Table};
use crate::toml_file::writer::{duration, text};

pub const ENTRY: Entry = Entry {
    key: kind("rolling_restart", Type::Table(&SECTION), SECTION.meaning),
    allows: "everything that `stop` allows, for each process in turn",
    examples: &[
        "{ workers = \"billing\", every = \"8s\", down = \"1s\" }",
        "{ brokers = true, wait_for_isr = false, every = \"8s\", down = \"1s\" }",
    ],
    read,
    drawn: &[],
};

const SECTION: Section = Section {
    name: "faults.rolling_restart",
    meaning: "stops and restarts the brokers, or one group of workers or real programs, one at a time",
    rules: &[
        Rule::AtLeastOne(&["workers", "brokers"]),
        Rule::Excludes("wait_for_isr", &["workers"]),
    ],
    keys: &[
        key(
            "workers",
            Type::String,
            Words("none"),
            "the name of the workers or real programs",
        ),
        key(
            "brokers",
            Type::Boolean,
            Value("false"),
            "all brokers, instead of workers",
        ),
        key(
            "wait_for_isr",
            Type::Boolean,
            Value("true"),
            "stop a broker only when no other is down and no partition is under-replicated",
        ),
        key(
            "every",
            Type::PositiveDuration,
            Value("\"10s\""),
            "the time from one stop to the next",
        ),
        key(
            "down",
            Type::PositiveDuration,
            Value("\"2s\""),
            "how long each is down, counted from its shutdown request",
        ),
    ],
};

/// Stops and restarts a group's programs, or the brokers, one at a time.
#[derive(Clone, PartialEq, Debug)]
pub struct RollingRestart {
    pub of: RestartScope,
    /// The interval between two consecutive stops.
    pub every: Duration,
    /// How long each process is down, counted from its shutdown request.
    pub down: Duration,
}

/// The processes that a rolling restart covers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RestartScope {
    /// The instances of the named group of workers or programs.
    Workers(String),
    /// All brokers, in order of their numbers.
    Brokers {
        /// Whether each stop waits until every ISR is complete.
        wait_for_isr: bool,
    },
}

impl RollingRestart {
    /// The number of processes to restart.
    fn count(&self, scenario: &FaultContext) -> u32 {
        match &self.of {
            RestartScope::Workers(name) => {
                let group = scenario
                    .workers
                    .iter()
                    .chain(&scenario.programs)
                    .find(|group| group.name == *name);
                group.map_or(0, |group| group.count)
            }
            RestartScope::Brokers { .. } => scenario.brokers,
        }
    }

    /// The fault that stops the process with this number, counted from 1.
    fn stop(&self, number: u32, scenario: &FaultContext) -> Fault {
        let broker = || Target::Broker(scenario.broker_ids[number as usize - 1]);
        match &self.of {
            RestartScope::Workers(name) => Stop(Target::Client(format!("{name}/{number}"))).into(),
            RestartScope::Brokers { wait_for_isr: true } => StopInSync(broker()).into(),
            RestartScope::Brokers { wait_for_isr: false } => Stop(broker()).into(),
        }
    }
}

impl FaultKind for RollingRestart {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let of = match &self.of {
            RestartScope::Workers(workers) => format!("workers = {}", text(workers)),
            RestartScope::Brokers { wait_for_isr } => format!("brokers = true, wait_for_isr = {wait_for_isr}"),
        };
        format!(
            "{{ {of}, every = {}, down = {} }}",
            duration(self.every),
            duration(self.down)
        )
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        match &self.of {
            RestartScope::Workers(workers) => format!("rolling restart of {workers}"),
            RestartScope::Brokers { .. } => "rolling restart of the brokers".to_owned(),
        }
    }

    fn problems(&self, at: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut found = match &self.of {
            RestartScope::Workers(name) => ValidationError::of("rolling_restart.workers", scenario.workers_exist(name)),
            RestartScope::Brokers { .. } => Vec::new(),
        };
        let rounds = self.count(scenario).saturating_sub(1);
        let end = at + self.every * rounds + self.down;
        if end > scenario.duration && at < scenario.duration {
            let message = format!(
                "the rolling restart ends at {}, after the end of the scenario",
                show_duration(end)
            );
            found.push(ValidationError::new(
                ENTRY.key.name,
                message,
                "begin earlier, or restart faster",
            ));
        }
        found
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a rolling restart has its own times", "remove `for`"))
    }

    /// Only one broker is down at a time.
    fn affects(&self, _: u32) -> (u32, Vec<Target>) {
        match self.of {
            RestartScope::Brokers { .. } => (1, Vec::new()),
            RestartScope::Workers(_) => (0, Vec::new()),
        }
    }

    fn series(&self, at: Duration, scenario: &FaultContext) -> Option<Vec<PlannedFault>> {
        let stop = |number: u32| {
            let at = at.saturating_add(self.every.saturating_mul(number - 1));
            PlannedFault::once(at, Some(at.saturating_add(self.down)), self.stop(number, scenario))
        };
        Some((1..=self.count(scenario)).map(stop).collect())
    }

    fn apply(&self, _: &mut dyn Primitives) -> Applied {
        unreachable!("the plan has a stop for each")
    }
}

fn read(value: &reader::Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let of = read_scope(&table);
    let time = |name: &str, default| table.get(name).map_or(Some(default), |value| value.duration());
    let every = time("every", Duration::from_secs(10));
    let down = time("down", Duration::from_secs(2));
    let restart = RollingRestart {
        of: of?,
        every: every?,
        down: down?,
    };
    Some(restart.into())
}

/// Reads whether the restart covers workers or brokers.
fn read_scope(table: &Table<'_>) -> Option<RestartScope> {
    let workers = table.get("workers").map(|value| value.text().map(str::to_owned));
    let brokers = table.get("brokers").map(|value| value.boolean());
    let wait_for_isr = table.get("wait_for_isr");
    match (workers, brokers) {
        (Some(name), None | Some(Some(false))) => {
            if let Some(value) = wait_for_isr {
                return value.reject(
                    "workers wait for no ISR",
                    "remove `wait_for_isr`, or write `brokers = true`",
                );
            }
            name.map(RestartScope::Workers)
        }
        (None, Some(Some(true))) => {
            let wait_for_isr = wait_for_isr.map_or(Some(true), |value| value.boolean())?;
            Some(RestartScope::Brokers { wait_for_isr })
        }
        (_, Some(None)) => None,
        (Some(_), Some(_)) => {
            let hint = "write a `[[faults]]` for each";
            table.reject(
                "a rolling restart is of workers or of brokers, but this one is of both",
                hint,
            )
        }
        (None, None | Some(Some(false))) => {
            let hint = "add `workers = \"<name>\"`, or `brokers = true`";
            table.reject("the rolling restart does not say of what", hint)
        }
    }
}
