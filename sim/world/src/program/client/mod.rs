//! The client libraries: state machines that talk to the cluster, and know nothing about programs.

mod admin;
pub(crate) mod commands;
mod lag;
mod mailbox;
mod moves;

use broker_core::client::consumer::Consumer;
use broker_core::client::producer::Producer;
use broker_core::client::share::ShareConsumer;
use broker_core::config::{ConsumerConfig, KafkaVersion, ProducerConfig, Quirks};
use broker_core::machine::Machine;
use broker_core::random::Random;
use broker_core::types::GroupId;
use sim_events::history::{ShareEvent, ShareStep, What};
use sim_scenario::scenario::{TransactionalIds, Transactions};

use crate::address::Bootstrap;
use crate::codec_time::CODECS;
pub(crate) use admin::Admin;
pub(crate) use lag::LagProbe;
pub(crate) use mailbox::Mailbox;
pub(crate) use moves::Move;

/// The producer config for one incarnation of a built-in program. Appends a random suffix to the transactional id if
/// the scenario asks for random ids.
pub(crate) fn config_for_run(
    mut config: ProducerConfig,
    spec: Option<&Transactions>,
    random: &mut Random,
) -> ProducerConfig {
    if let Some(id) = &mut config.transactional_id
        && spec.is_some_and(|spec| spec.id == TransactionalIds::Random)
    {
        *id = format!("{id}-{:016x}", random.next_u64());
    }
    config
}

/// The state machine of a client.
pub(crate) enum ClientMachine {
    Producer(Box<Producer>),
    Consumer(Box<Consumer>),
    Share(Box<ShareConsumer>),
    Admin(Box<Admin>),
    Lag(Box<LagProbe>),
    Real(Box<Mailbox>),
}

impl ClientMachine {
    #[inline]
    pub(crate) fn as_machine(&mut self) -> &mut dyn Machine {
        match self {
            ClientMachine::Producer(machine) => &mut **machine,
            ClientMachine::Consumer(machine) => &mut **machine,
            ClientMachine::Share(machine) => &mut **machine,
            ClientMachine::Admin(machine) => &mut **machine,
            ClientMachine::Lag(machine) => &mut **machine,
            ClientMachine::Real(machine) => &mut **machine,
        }
    }
}

/// The arguments common to all clients. Each constructor returns the client, and the history event that records its
/// config.
pub(crate) struct NewClient {
    pub(crate) bootstrap: Bootstrap,
    /// The deliberate defects to enable in the client.
    pub(crate) quirks: Quirks,
    pub(crate) version: KafkaVersion,
    pub(crate) random: Random,
}

impl NewClient {
    pub(crate) fn producer(self, config: &ProducerConfig) -> (ClientMachine, Option<What>) {
        let machine = Producer::new(config.clone(), self.bootstrap, self.random)
            .with_version(self.version)
            .with_quirks(self.quirks)
            .with_codecs(CODECS);
        (
            ClientMachine::Producer(Box::new(machine)),
            Some(What::ProducerOpened(config.clone().into())),
        )
    }

    pub(crate) fn share_consumer(self, group: GroupId, config: ConsumerConfig) -> (ClientMachine, Option<What>) {
        let machine =
            ShareConsumer::new(group.clone(), config.clone(), self.bootstrap, self.random).with_codecs(CODECS);
        let step = ShareStep::Opened(config.into());
        (
            ClientMachine::Share(Box::new(machine)),
            Some(What::Share(Box::new(ShareEvent { group, step }))),
        )
    }

    pub(crate) fn consumer(self, config: ConsumerConfig) -> (ClientMachine, Option<What>) {
        let machine = Consumer::new(config.clone(), self.bootstrap, self.random)
            .with_quirks(self.quirks)
            .with_codecs(CODECS);
        (
            ClientMachine::Consumer(Box::new(machine)),
            Some(What::ConsumerOpened(config.into())),
        )
    }
}
