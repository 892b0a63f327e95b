//! What a rule is, and the events that it can subscribe to.

use core::ops::Range;

use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};

use crate::Finish;
use crate::contract::Contract;
use crate::history::{Entry, Link, Neglect, Traffic};
use crate::model::{Model, Scene};
use crate::rules::{Rules, each_rule};

/// The evidence that a rule needs. Each tier includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Tier {
    /// Requests and responses.
    Requests,
    /// The facts that brokers and controllers trace, and their disks. This is all there is for an external client.
    Brokers,
    /// The inside of Trial's own clients and programs.
    Clients,
}

/// Declares each hook as a no-op method of [`Rule`], and as a method of [`Rules`] that calls it on every enabled rule.
/// The calls are static, so a rule costs nothing for the hooks that it leaves out.
macro_rules! hooks {
    ($($(#[$doc:meta])* fn $hook:ident($($arg:ident: $type:ty),* $(,)?);)*) => {
        /// One guarantee of Kafka, or a few that share their state.
        ///
        /// A rule implements the hooks that it needs. It reads the model, keeps what only it needs in its own fields,
        /// and reports to the scene. Unless a hook says otherwise, the model already reflects the event.
        #[allow(unused_variables)]
        pub(crate) trait Rule: Default {
            /// The evidence that it needs.
            const EVIDENCE: Tier;

            /// Its state at the start of a trial.
            fn new(contract: &Contract) -> Self {
                Self::default()
            }

            $($(#[$doc])* #[inline] fn $hook(&mut self, scene: &mut Scene<'_>, $($arg: $type),*) {})*
        }

        // A hook may have no subscriber.
        #[allow(unused_variables)]
        impl Rules {
            $(#[inline] pub fn $hook(&mut self, scene: &mut Scene<'_>, $($arg: $type),*) {
                each_rule!(self.$hook(scene, $($arg),*));
            })*
        }
    };
}

hooks! {
    /// A node traced a fact, which the model does not reflect yet.
    fn before_fact(model: &Model, event: &Event);
    /// A node traced a fact. For frequent facts a hook of their own is cheaper.
    fn fact(model: &Model, event: &Event);
    /// The history has a new entry, which the model does not reflect yet.
    fn before_entry(model: &Model, entry: &Entry);
    /// The history has a new entry.
    fn entry(model: &Model, entry: &Entry);
    /// Something happened on a connection. The scene's node is its client.
    fn traffic(model: &Model, link: Link, traffic: Traffic<'_>);
    /// About a second has passed. Programs wait for the `awaited` consumers, and a fault affects the `hindered` nodes.
    fn tick(model: &Model, awaited: &[NodeId], hindered: &[NodeId]);
    /// The trial has ended.
    fn finish(model: &Model, end: &Finish<'_>);
    /// A node was woken this often within a second without doing anything.
    fn spins(model: &Model, wakes: u32);
    /// A node mishandled a request of this client.
    fn neglected(model: &Model, client: NodeId, how: Neglect);
    /// A node reported offsets as flushed that its disk has not synced.
    fn not_durable(model: &Model, partition: TopicPartition, offsets: &Range<Offset>);
}
