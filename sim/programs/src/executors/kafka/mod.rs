//! Runs a scenario on real Kafka nodes.

pub mod obstacles;
pub mod unjudged;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use broker_core::config::KafkaVersion;
use broker_core::trace::{Event, QuorumRole};
use broker_core::types::{NodeId, TopicId, TopicName};
use sim_events::history::{At, Entry, Observer, SimTime};
use sim_runner::load::files;
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::trial::{Wanted, on_fresh_thread};
use sim_scenario::nemesis;
use sim_scenario::scenario::{Evidence, Scenario};
use sim_world::world::external::{self, GatewayLocation};

use crate::executors::virtual_time::VirtualTime;
use crate::kafka::{Cluster, Installation, Layout};
use unjudged::measure_obstacle;

/// The minimum time that a finding's triggered faults (`when`) get to fire. Shrinking ends a trial just after they have
/// fired on the simulated brokers, which may be too early for real nodes.
const TRIGGER_WINDOW: Duration = Duration::from_secs(5);

pub struct OnKafka {
    pub kafka: Installation,
    pub time: VirtualTime,
}

impl OnKafka {
    /// Runs one node to create the installation's JVM class archive, unless it has one. Calls `on_start` before the
    /// run.
    pub fn warm_up(&self, on_start: impl FnOnce()) -> io::Result<()> {
        self.kafka.archive_classes(|kafka| {
            on_start();
            let mut text = include_str!("warm-up.toml").to_owned();
            if !kafka.is_at_least(KafkaVersion::V4_1) {
                text = text.replace("[cluster]", "[cluster]\nversion = \"3.9\"");
            }
            let loaded = files::text_for_real_clients("warm-up", &text);
            let scenario = loaded.expect("the built-in scenario is valid").scenario;
            let executor = OnKafka {
                kafka,
                time: self.time.clone(),
            };
            match executor
                .execute(&scenario, 0, Wanted::default())?
                .outcome
                .judgement
                .signature
            {
                Some(failure) => Err(io::Error::other(format!(
                    "a first trial with one node failed: {failure}"
                ))),
                None => Ok(()),
            }
        })
    }
}

impl Executor for OnKafka {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn cancel(&self) {
        self.time.cancel();
    }

    fn execute(&self, scenario: &Scenario, seed: u64, requested: Wanted<'_>) -> io::Result<Finished> {
        let case = case_on_kafka(scenario, seed);
        let layout = layout(&case, drawing_seed(scenario, seed));
        let cluster = Cluster::new(&self.kafka, &case, layout).map_err(io::Error::other)?;
        self.time.on_kafka(cluster, &case, seed, requested)
    }
}

/// The seed for the random settings, faults and replica placement. A saved finding always uses its original seed for
/// these, so that running it with another `seed` varies only the timing.
pub fn drawing_seed(scenario: &Scenario, seed: u64) -> u64 {
    scenario.failure.as_ref().map_or(seed, |failure| failure.seed)
}

/// The concrete scenario that `seed` runs on real Kafka, with all random choices made.
pub fn case_on_kafka(scenario: &Scenario, seed: u64) -> Scenario {
    let seed = drawing_seed(scenario, seed);
    let drawn = scenario.case(seed);
    let mut case = Scenario::clone(&drawn);
    case.faults = nemesis::plan(&case, seed);
    case.nemesis = None;
    if case.failure.is_some() {
        let triggered = case.faults.iter().filter(|planned| planned.timing.when.is_some());
        case.duration = triggered
            .map(|planned| planned.at + TRIGGER_WINDOW)
            .fold(case.duration, Duration::max);
    }
    case.evidence = Evidence::Wire;
    case.measures
        .retain(|measure| measure_obstacle(&drawn, measure).is_none());
    case.at_least.clear();
    case.counts_at_least.clear();
    case
}

/// Boots the model to learn where it places the replicas of the scenario's topics, and which controller it elects.
fn layout(scenario: &Scenario, seed: u64) -> Layout {
    let location = GatewayLocation {
        host: String::new(),
        ports: Vec::new(),
        ends_with_duration: true,
        searches_stores: false,
    };
    let (_, observer) = on_fresh_thread(|| external::boot(scenario, seed, &location, LayoutObserver::default()));
    observer.layout
}

#[derive(Default)]
struct LayoutObserver {
    names: BTreeMap<TopicId, TopicName>,
    layout: Layout,
}

impl Observer for LayoutObserver {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        match event {
            Event::TopicCreated(created) => _ = self.names.insert(created.topic, created.name.clone()),
            Event::PartitionChanged(state) => {
                let Some(name) = self.names.get(&state.partition.topic) else {
                    return;
                };
                let partitions = self.layout.placement.entry(name.clone()).or_default();
                if partitions.len() == state.partition.partition.0 as usize {
                    partitions.push(state.replicas.clone());
                }
            }
            Event::BrokerChanged(change) if !change.fenced => {
                self.layout.opens_at.get_or_insert(at.time.since(SimTime(0)));
            }
            Event::QuorumRoleChanged(change) if change.role == QuorumRole::Leader => {
                self.layout.controller = Some(node)
            }
            _ => {}
        }
    }

    fn entry(&mut self, _: &Entry) {}

    fn settled(&self, _: At) -> Result<(), Vec<String>> {
        Ok(())
    }
}
