//! Generates scenario files like those that users write: Kafka's default timers, common settings, and one to four
//! faults. Half of the files combine a mishap (a loss or duplicate that Kafka allows) with retries, dead letters or
//! transactions.
//!
//! The swarms shorten Kafka's timers, and so miss the false alarms that these files find. About one file in 110 has
//! a true violation, such as a poll that outlasts its transaction. Rates are low to keep trials cheap.

mod autoscalers;
mod clients;
mod cluster;
mod faults;
mod libraries;
mod mishaps;
mod sound;
mod table;

use broker_core::random::Random;

use mishaps::Mishap;
pub use sound::sound_scenario;
use table::Table;

/// The share of consumer groups that have an autoscaler.
const AUTOSCALED: f64 = 0.15;

/// Generates the scenario file for `number`, which is also the seed of its single trial.
pub fn scenario(number: u64) -> String {
    generate(number, None, AUTOSCALED)
}

/// Like [`scenario`], but the clients model different libraries, each with its defaults or a few settings under that
/// library's names.
pub fn scenario_with_libraries(number: u64) -> String {
    generate(number, Some(Random::new(number, "client libraries")), 0.0)
}

/// Generates a file in which every consumer group that can have an autoscaler has one. One file in four mixes
/// libraries.
pub fn scenario_with_autoscalers(number: u64) -> String {
    let libraries = (number % 4 == 3).then(|| Random::new(number, "client libraries"));
    generate(number, libraries, 1.0)
}

/// Generates a file for the [laws](crate::laws): a fault-free period, then one incident, with 65 s of load after the
/// incident starts. The incident is one fault or a mishap. One file in eight has a further fault, and one in eight
/// mixes libraries.
pub fn scenario_with_incident(number: u64) -> String {
    let mut generator = Generator::new(Random::new(number, "scenario with an incident"), None);
    generator.libraries = generator.chance(0.125).then(|| Random::new(number, "client libraries"));
    generator.file.mishap = generator.sometimes(0.3, &Mishap::ALL);
    let start = generator.pick(&[35, 37, 40]);
    generator.file.incident = Some(start);
    generator.file.duration = start + 65;
    let warm_start = generator.chance(0.8);
    format!("warm_start = {warm_start}\n{}", generator.text(number, AUTOSCALED))
}

fn generate(number: u64, libraries: Option<Random>, autoscaled: f64) -> String {
    let mut generator = Generator::new(Random::new(number, "ordinary scenario"), libraries);
    generator.file.mishap = generator.sometimes(0.5, &Mishap::ALL);
    generator.file.duration = match generator.file.mishap {
        Some(_) => generator.pick(&[45, 60, 60, 90]),
        None => generator.pick(&[30, 45, 60, 60, 60, 90, 120]),
    };
    generator.text(number, autoscaled)
}

struct Generator {
    random: Random,
    /// The random source for choosing client libraries and their settings. `None` if all clients are Java's.
    libraries: Option<Random>,
    file: Outline,
    /// The generated tables, each with the key of the list that it belongs to.
    tables: Vec<(&'static str, Table)>,
}

/// A summary of what has been generated so far, for later tables to refer to.
#[derive(Default)]
struct Outline {
    /// The duration of the load, in seconds.
    duration: u64,
    /// The second at which the first fault begins, if the file must have no fault before it.
    incident: Option<u64>,
    mishap: Option<Mishap>,
    brokers: u64,
    min_isr: u64,
    has_spare_broker: bool,
    has_one_voter: bool,
    has_zones: bool,
    has_share_groups: bool,
    has_service: bool,
    has_backpressure: bool,
    /// The topics that producers write to.
    inputs: Vec<Topic>,
    /// The topics that workers write to, each with the name of those workers.
    outputs: Vec<(String, &'static str)>,
    /// The clients that faults can target, such as `client shop/1`.
    clients: Vec<String>,
    /// Each group with its number of workers.
    groups: Vec<(&'static str, u64)>,
    transactional_ids: Vec<String>,
}

#[derive(Clone)]
struct Topic {
    name: String,
    partitions: u64,
    replicas: u64,
    allows_deletion: bool,
}

impl Generator {
    fn new(random: Random, libraries: Option<Random>) -> Generator {
        Generator {
            random,
            libraries,
            file: Outline::default(),
            tables: Vec::new(),
        }
    }

    fn text(mut self, seed: u64, autoscaled: f64) -> String {
        let cluster = self.cluster();
        self.inputs();
        self.readers();
        match self.file.incident {
            Some(start) => self.incident(start),
            None => self.faults(),
        }
        self.autoscalers(autoscaled);

        let mut lines = vec![
            format!("duration = \"{}s\"", self.file.duration),
            format!("seeds = \"{seed}..{}\"", seed + 1),
            format!("cluster = {cluster:?}"),
        ];
        lines.extend(self.lists());
        lines.join("\n") + "\n"
    }

    /// Formats the tables as TOML, with one array for each list that is not empty.
    fn lists(&self) -> impl Iterator<Item = String> {
        let lists = [
            "topics",
            "producers",
            "consumers",
            "workers",
            "services",
            "faults",
            "measures",
        ];
        lists.into_iter().filter_map(|list| {
            let tables = self.tables.iter().filter(|(name, _)| *name == list);
            let rows: Vec<String> = tables.map(|(_, table)| format!("  {table:?},\n")).collect();
            (!rows.is_empty()).then(|| format!("{list} = [\n{}]", rows.concat()))
        })
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.random.chance(probability)
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        pick(&mut self.random, values)
    }

    /// Picks one of `values` with this probability, and otherwise returns `None`.
    fn sometimes<T: Clone>(&mut self, probability: f64, values: &[T]) -> Option<T> {
        self.chance(probability).then(|| self.pick(values))
    }

    fn input(&mut self) -> Topic {
        pick(&mut self.random, &self.file.inputs)
    }
}

fn pick<T: Clone>(random: &mut Random, values: &[T]) -> T {
    values[random.below(values.len() as u64) as usize].clone()
}
