//! `service_down`: a service rejects the workers' calls.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault};
use crate::toml_file::keys::Type;
use crate::toml_file::writer::text;

pub const ENTRY: Entry = Entry {
    key: kind(
        "service_down",
        Type::String,
        "makes every call to one of the simulated `[[services]]` fail without effect",
    ),
    allows: "attempts fail, as with a worker's `failure`. Records that wait in a retry topic are overtaken by later \
             records with the same key (`retry-key-order`)",
    examples: &["\"ledger\""],
    read: |value| Some(ServiceDown(value.text()?.to_owned()).into()),
    drawn: &[
        weight("service_down", "0", "let a service refuse all calls for a while")
            .on_workers(|draw| Some(ServiceDown(draw.one_of(&draw.scenario.services)?).into())),
    ],
};

/// Makes every call to the named service fail without side effects.
#[derive(Clone, PartialEq, Debug)]
pub struct ServiceDown(pub String);

impl FaultKind for ServiceDown {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        text(&self.0)
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("service {} down", self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.service_exists(&self.0))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let Some(refused_before) = world.close_service(&self.0) else {
            return Applied::Nothing;
        };
        let (service, closed) = (self.0.clone(), self.0.clone());
        active_fault::with_effect(
            move |world| world.refused(&service) > refused_before,
            move |world| world.open_service(&closed),
        )
    }
}
