//! Routes each event to the part of the model that it changes. Nothing here reports a finding.

use broker_core::trace::Event;

use super::{Model, Scene};
use crate::history::{Entry, Environment, What};

impl Model {
    /// Applies a fact of the scene's node.
    #[inline]
    pub fn apply(&mut self, scene: &Scene<'_>, event: &Event) {
        if let Event::BecameLeader(fact) = event {
            let index = self.place(fact.partition);
            self.ever_led.entry(scene.node).or_default().insert(index);
        }
    }

    /// Applies an entry of the history.
    #[inline]
    pub fn apply_entry(&mut self, entry: &Entry) {
        if let What::Environment(Environment::BatchDamaged { partition, offset }) = entry.what {
            self.partition(partition).damaged(entry.process, offset);
        }
    }
}
