//! `add_brokers`: spare brokers join the cluster.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "add_brokers",
        Type::Whole(1, 100),
        "starts this many of the cluster's `spare_brokers`, in their order. They have no replicas until \
         `reassign` or a new partition gives them some",
    ),
    allows: "nothing",
    examples: &["1"],
    read: |value| Some(AddBrokers(value.count()?).into()),
    drawn: &[weight("add_brokers", "0", "start a spare broker")
        .on_others(|draw| (draw.scenario.spare_brokers > 0).then(|| AddBrokers(1).into()))],
};

/// Starts this many spare brokers, or as many as are left.
#[derive(Clone, PartialEq, Debug)]
pub struct AddBrokers(pub u32);

impl FaultKind for AddBrokers {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.0.to_string()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        match self.0 {
            1 => "add a broker".to_owned(),
            count => format!("add {count} brokers"),
        }
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let (requested, spare) = (self.0, scenario.spare_brokers);
        let message = format!("`add_brokers` is {requested}, but `spare_brokers` is {spare}");
        let hint = format!("set `spare_brokers = {requested}` in `[cluster]`");
        Vec::from_iter((requested > spare).then(|| ValidationError::new(ENTRY.key.name, message, hint)))
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a broker stays", "remove `for`; `remove_broker` takes one out again"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let added = (0..self.0).filter(|_| world.add_broker()).count();
        Applied::at_once_if(added > 0)
    }
}
