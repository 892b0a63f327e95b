//! A cause of harm, with the edit of the scenario that should remove it.

use std::rc::Rc;

use broker_core::config::ProducerConfig;
use sim_scenario::scenario::{Scenario, Topic, WorkerGroup};

use crate::results::Cause;

/// It sets values, and never adds to them, so that subjects can share it.
type Edit = Rc<dyn Fn(&mut Scenario)>;

#[derive(Clone)]
pub(crate) struct Cure {
    /// Its `cure` is only a proposal until a rerun has verified it.
    pub cause: Cause,
    edit: Option<Edit>,
}

impl Cure {
    /// A cause for which no cure is known.
    pub fn cause(setting: &str, text: impl Into<String>) -> Cure {
        let cause = Cause {
            setting: setting.to_owned(),
            text: text.into(),
            cure: None,
            price: None,
        };
        Cure { cause, edit: None }
    }

    pub fn by(mut self, change: impl Into<String>, edit: impl Fn(&mut Scenario) + 'static) -> Cure {
        self.cause.cure = Some(change.into());
        self.edit = Some(Rc::new(edit));
        self
    }

    pub fn by_topic(self, name: &str, change: impl Into<String>, edit: impl Fn(&mut Topic) + 'static) -> Cure {
        let name = name.to_owned();
        self.by(change, move |scenario| {
            scenario
                .topics
                .iter_mut()
                .filter(|topic| topic.name == name)
                .for_each(&edit);
        })
    }

    pub fn by_workers(self, name: &str, change: impl Into<String>, edit: impl Fn(&mut WorkerGroup) + 'static) -> Cure {
        let name = name.to_owned();
        self.by(change, move |scenario| {
            scenario
                .workers
                .iter_mut()
                .filter(|workers| workers.name == name)
                .for_each(&edit);
        })
    }

    /// Edits the producers of a `[[producers]]` or `[[workers]]` entry.
    pub fn by_producers(
        mut self,
        name: &str,
        change: impl Into<String>,
        edit: impl Fn(&mut ProducerConfig) + 'static,
    ) -> Cure {
        self.cause.setting = format!("{name}: {}", self.cause.setting);
        let name = name.to_owned();
        self.by(change, move |scenario| {
            for producers in scenario.producers.iter_mut().filter(|producers| producers.name == name) {
                edit(&mut producers.config);
            }
            for workers in scenario.workers.iter_mut().filter(|workers| workers.name == name) {
                edit(&mut workers.producer);
            }
        })
    }

    pub fn price(mut self, price: impl Into<String>) -> Cure {
        self.cause.price = Some(price.into());
        self
    }

    pub fn has_edit(&self) -> bool {
        self.edit.is_some()
    }
}

/// The scenario with all these cures.
pub(crate) fn applied<'a>(scenario: &Scenario, cures: impl IntoIterator<Item = &'a Cure>) -> Scenario {
    let mut cured = scenario.clone();
    for edit in cures.into_iter().filter_map(|cure| cure.edit.as_ref()) {
        edit(&mut cured);
    }
    cured
}
