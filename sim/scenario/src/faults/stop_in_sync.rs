//! `stop_in_sync`: shuts a server down gracefully once the cluster is healthy.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::stop::stop;
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stop_in_sync",
        Type::Target,
        "like `stop`, but waits until no broker is down and no partition is under-replicated",
    ),
    allows: "everything that `stop` allows",
    examples: &["\"leader of orders/0\""],
    read: |value| target::read(value).map(|target| StopInSync(target).into()),
    drawn: &[
        weight("stop_in_sync", "0", "stop a node once no partition is under-replicated")
            .on_nodes(|draw| Some(StopInSync(draw.node()?).into())),
    ],
};

/// Asks a broker or controller to shut down gracefully as soon as no server is down or stopping, and every ISR is
/// complete. The wait does not shorten the fault.
#[derive(Clone, PartialEq, Debug)]
pub struct StopInSync(pub Target);

impl FaultKind for StopInSync {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stop {} in sync", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, _: &FaultContext) -> Vec<ValidationError> {
        match self.0 {
            Target::Client(_) => vec![ValidationError::new(
                ENTRY.key.name,
                format!("`{}` is no broker", self.0),
                "a program waits for no ISR: use `stop`",
            )],
            _ => Vec::new(),
        }
    }

    fn condition(&self) -> Option<fn(&dyn Primitives) -> bool> {
        Some(|world| world.is_in_sync())
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        stop(world, &self.0)
    }
}
