//! A cause of harm, with the operations that should remove it.

use std::rc::Rc;

use broker_core::config::{ConfigChange, ConsumerConfig, ProducerConfig, TopicConfig, TopicSettings};
use sim_scenario::scenario::{Scenario, WorkerGroup};

use crate::clients::Reconfiguration;
use crate::layout::internal_topic;
use crate::operation::{Operation, Setting};
use crate::placement;
use crate::results::{Cause, Harm};
use crate::scope::Scope;

#[derive(Clone)]
pub(crate) struct Cure {
    /// The cause. Its `cure` text is only a proposal until a rerun has verified it.
    pub cause: Cause,
    pub steps: Vec<Step>,
    /// The harm that remains under any settings.
    pub remains: Option<Harm>,
    /// The severity of the setting's value. Higher is worse.
    pub grade: u64,
    /// The name of the clients that have the setting, if it is a client setting.
    pub owner: Option<String>,
}

/// An operation, with its effect on the scenario.
#[derive(Clone)]
pub(crate) struct Step {
    /// The operation. `procedures` later fills in the details from the scenario: current values, replica moves and the
    /// library.
    pub operation: Operation,
    pub scope: Scope,
    /// Applies the step to a scenario. It must set absolute values rather than add to them, so that several subjects
    /// can share the step.
    edit: Rc<dyn Fn(&mut Scenario)>,
}

impl Cure {
    /// A cause for which no cure is known.
    pub fn cause(setting: &str, text: impl Into<String>) -> Cure {
        let cause = Cause {
            setting: setting.to_owned(),
            text: text.into(),
            cure: None,
            price: None,
            advice: None,
            of: None,
            origin: None,
        };
        Cure {
            cause,
            steps: Vec::new(),
            remains: None,
            grade: 0,
            owner: None,
        }
    }

    pub fn graded(mut self, grade: u64) -> Cure {
        self.grade = grade;
        self
    }

    /// Grades a setting for which lower values are worse. The grade stays small enough to be exact as a JSON number.
    pub fn graded_inversely(self, value: u64) -> Cure {
        self.graded((1_u64 << 52).saturating_sub(value))
    }

    pub fn owned_by(mut self, clients: &str) -> Cure {
        self.owner = Some(clients.to_owned());
        self
    }

    /// `advice` completes the sentence "No setting cures this: …".
    pub fn incurable(mut self, harm: Harm, advice: &str) -> Cure {
        self.remains = Some(harm);
        self.advise(format!("No setting cures this: {advice}."))
    }

    /// Sets the advice to give instead of a cure, in full sentences.
    pub fn advise(mut self, advice: impl Into<String>) -> Cure {
        self.cause.advice = Some(advice.into());
        self
    }

    pub fn with(mut self, change: impl Into<String>, steps: impl IntoIterator<Item = Step>) -> Cure {
        self.cause.cure = Some(change.into());
        self.steps.extend(steps);
        self
    }

    /// Adds a step that Kafka's tools cannot perform.
    pub fn by_provisioning(self, change: impl Into<String>, edit: impl Fn(&mut Scenario) + 'static) -> Cure {
        let change = change.into();
        self.with(&change, [Step::provision(&change, edit)])
    }

    /// Adds a step that sets topic configs, each to a number or a boolean.
    pub fn on_topic(self, topic: &str, values: &[(&str, impl ToString)]) -> Cure {
        let assignments = values.iter().map(|(key, value)| format!("{key}={}", value.to_string()));
        self.with(
            Vec::from_iter(assignments).join(", "),
            [Step::alter_topic(topic, values)],
        )
    }

    pub fn by_workers(self, name: &str, change: impl Into<String>, edit: impl Fn(&mut WorkerGroup) + 'static) -> Cure {
        let (change, service) = (change.into(), name.to_owned());
        let step = Step::deploy(name, &change, move |scenario| {
            for workers in scenario.workers.iter_mut().filter(|workers| workers.name == service) {
                edit(workers);
            }
        });
        self.owned_by(name).with(change, [step])
    }

    /// Adds a step that reconfigures the consumers of a `[[workers]]` entry.
    pub fn by_consumers(self, name: &str, change: Reconfiguration<ConsumerConfig>) -> Cure {
        let Reconfiguration { text, settings, edit } = change;
        let cure = self.by_workers(name, text, move |workers| edit(&mut workers.consumer));
        cure.deploying(settings, None)
    }

    /// Adds a step that gives a `[[workers]]` entry at least `count` members.
    pub fn by_members(self, name: &str, change: &str, count: u32) -> Cure {
        let cure = self.by_workers(name, change, move |workers| {
            workers.count = workers.count.max(count);
            if let Some(autoscale) = &mut workers.autoscale {
                autoscale.min_replica_count = autoscale.min_replica_count.max(count);
                autoscale.max_replica_count = autoscale.max_replica_count.max(count);
            }
        });
        cure.deploying(Vec::new(), Some(count))
    }

    /// Sets the changed settings and the member count of the `Deploy` step that was just added.
    fn deploying(mut self, changed: Vec<Setting>, count: Option<u32>) -> Cure {
        if let Some(Operation::Deploy { settings, members, .. }) = self.steps.last_mut().map(|step| &mut step.operation)
        {
            (*settings, *members) = (changed, count);
        }
        self
    }

    /// Adds a step that reconfigures the producers of a `[[producers]]` or `[[workers]]` entry.
    pub fn by_producers(mut self, name: &str, change: Reconfiguration<ProducerConfig>) -> Cure {
        let Reconfiguration { text, settings, edit } = change;
        self.cause.setting = format!("{name}: {}", self.cause.setting);
        let service = name.to_owned();
        let step = Step::deploy(name, &text, move |scenario| {
            for producers in scenario
                .producers
                .iter_mut()
                .filter(|producers| producers.name == service)
            {
                edit(&mut producers.config);
            }
            for workers in scenario.workers.iter_mut().filter(|workers| workers.name == service) {
                edit(&mut workers.producer);
            }
        });
        self.owned_by(name).with(text, [step]).deploying(settings, None)
    }

    pub fn price(mut self, price: impl Into<String>) -> Cure {
        self.cause.price = Some(price.into());
        self
    }

    pub fn has_edit(&self) -> bool {
        !self.steps.is_empty()
    }
}

impl Step {
    pub fn new(operation: Operation, edit: impl Fn(&mut Scenario) + 'static) -> Step {
        let scope = match &operation {
            Operation::Deploy { service, .. } => Scope::Client(service.clone()),
            other => other
                .topic()
                .map_or(Scope::Cluster, |topic| Scope::Topic(topic.to_owned())),
        };
        Step {
            operation,
            scope,
            edit: Rc::new(edit),
        }
    }

    pub fn apply(&self, scenario: &mut Scenario) {
        (self.edit)(scenario);
    }

    pub fn provision(change: &str, edit: impl Fn(&mut Scenario) + 'static) -> Step {
        let change = change.to_owned();
        Step::new(Operation::Provision { change }, edit)
    }

    pub fn deploy(service: &str, change: &str, edit: impl Fn(&mut Scenario) + 'static) -> Step {
        let operation = Operation::Deploy {
            service: service.to_owned(),
            library: String::new(),
            change: change.to_owned(),
            settings: Vec::new(),
            members: None,
        };
        Step::new(operation, edit)
    }

    /// A step that reassigns a topic to `factor` replicas. With `rebalances`, leaders move too, so that new brokers get
    /// their share.
    pub fn reassign(topic: &str, factor: u32, rebalances: bool) -> Step {
        let name = topic.to_owned();
        let operation = Operation::Reassign {
            topic: name.clone(),
            factor,
            from_factor: 0,
            moves: Vec::new(),
        };
        let plan = if rebalances {
            placement::rebalance
        } else {
            placement::fit
        };
        Step::new(operation, move |scenario| {
            placement::assign_replicas(scenario, &name, factor, plan)
        })
    }

    pub fn alter_topic(topic: &str, values: &[(&str, impl ToString)]) -> Step {
        let settings = Vec::from_iter(
            values
                .iter()
                .map(|(key, value)| Setting::new(key, "", value.to_string())),
        );
        let set = |setting: &Setting| (setting.name.clone(), ConfigChange::Set(setting.to.clone()));
        let changes = Vec::from_iter(settings.iter().map(set));
        let name = topic.to_owned();
        let operation = Operation::AlterTopic {
            topic: name.clone(),
            settings,
        };
        Step::new(operation, move |scenario| {
            if let Some(config) = topic_config(scenario, &name)
                && let Ok(changed) = TopicSettings::new(config.clone()).changed(
                    broker_core::config::KafkaVersion::LATEST,
                    &changes,
                    &TopicConfig::default(),
                )
            {
                *config = changed.config;
            }
        })
    }
}

/// A topic's config. A topic that is only listed in `[described]` uses the config of the topic that its `like` names.
fn topic_config<'a>(scenario: &'a mut Scenario, name: &str) -> Option<&'a mut TopicConfig> {
    if name.starts_with("__") {
        return Some(&mut internal_topic(scenario, name).config);
    }
    let position = |name: &str| scenario.topics.iter().position(|topic| topic.name == name);
    let index = position(name).or_else(|| {
        let described = scenario.described.topics.iter().find(|topic| topic.name == name)?;
        position(described.like.as_ref()?)
    })?;
    Some(&mut scenario.topics[index].config)
}

/// The scenario after the operations of all these cures.
pub(crate) fn applied<'a>(scenario: &Scenario, cures: impl IntoIterator<Item = &'a Cure>) -> Scenario {
    let mut steps = Vec::from_iter(cures.into_iter().flat_map(|cure| &cure.steps));
    steps.sort_by_key(|step| (step.operation.phase(), &step.scope));
    steps.dedup_by_key(|step| &step.operation);
    let mut cured = scenario.clone();
    for step in steps {
        step.apply(&mut cured);
    }
    cured
}
