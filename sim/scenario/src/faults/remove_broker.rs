//! `remove_broker`: a drained broker leaves the cluster.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, BROKER_ID, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError};

pub const ENTRY: Entry = Entry {
    key: kind(
        "remove_broker",
        BROKER_ID,
        "waits until the broker with this id has no replicas, shuts it down for good, and unregisters it",
    ),
    allows: "nothing",
    examples: &["4"],
    read: |value| Some(RemoveBroker(value.count()?).into()),
    drawn: &[
        weight("remove_broker", "0", "remove a broker once it has no replicas").on_others(|draw| {
            let fault = RemoveBroker(draw.broker());
            let is_possible = fault.problems(Duration::ZERO, draw.scenario).is_empty();
            is_possible.then(|| Fault::from(fault))
        }),
    ],
};

/// Takes the broker with this id out of the cluster.
#[derive(Clone, PartialEq, Debug)]
pub struct RemoveBroker(pub u32);

impl FaultKind for RemoveBroker {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.0.to_string()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("remove broker {}", self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let broker = self.0;
        let too_wide = scenario
            .topics
            .iter()
            .find(|topic| u32::from(topic.replication_factor) >= scenario.brokers);
        let is_possible = match too_wide {
            _ if scenario.is_voter(broker) => Err((
                format!("broker {broker} is a voter of the metadata quorum, which cannot change"),
                "set `dedicated_controllers = 3` in `[cluster]`, or remove a broker that does not vote".to_owned(),
            )),
            Some(topic) => Err((
                format!(
                    "`{}` needs all {} brokers for its replicas",
                    topic.name, scenario.brokers
                ),
                "declare `spare_brokers` in `[cluster]`, and start them with `add_brokers`".to_owned(),
            )),
            None => Ok(()),
        };
        ValidationError::of(
            ENTRY.key.name,
            scenario.target_exists(&Target::Broker(broker)).and(is_possible),
        )
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a removed broker does not come back", "remove `for`, or use `stop`"))
    }

    fn waits(&self, world: &dyn Primitives) -> bool {
        !world.is_drained(self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        Applied::at_once_if(world.remove_broker(self.0))
    }
}
