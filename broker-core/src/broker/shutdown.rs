//! Graceful shutdown, as after SIGTERM (Kafka `BrokerServer.shutdown`, then `ControllerServer.shutdown`).
//!
//! | step | what happens | until |
//! |---|---|---|
//! | leaders move | heartbeats say `want_shut_down`; the controller gives the broker's leaderships to others, takes it out of the ISRs and lets nobody take it back in | the controller says `should_shut_down`, or patience ends |
//! | flushing | the broker closes its listener and the connections to it; high watermarks and logs are written out | the disk has all of it |
//! | marking | the broker epoch is written to `.kafka_cleanshutdown` (KIP-966) | the disk has answered |
//! | end | a controller that leads the quorum resigns | at once |
//!
//! With `controlled.shutdown.enable=false` the first step is left out: the controller learns of the end from the silence
//! that follows.

use alloc::boxed::Box;
use core::time::Duration;

use bytes::Bytes;

use super::{Identity, Running};
use crate::disk::FileName;
use crate::machine::{Context, HaltReason, Instant};
use crate::replica::Replicas;
use crate::types::BrokerEpoch;

/// How long a broker waits for its leaders to move (`BrokerServer.shutdown`).
const PATIENCE: Duration = Duration::from_secs(5 * 60);

/// How far a node is on its way out.
pub(super) enum Shutdown {
    LeadersMove {
        give_up_at: Instant,
    },
    /// What is left of the broker.
    Flushing {
        replicas: Box<Replicas>,
        broker_epoch: Option<BrokerEpoch>,
    },
    Marking,
    Done,
}

/// The epoch in a `.kafka_cleanshutdown` file. The file is never removed: after the next registration it names an old epoch.
pub(super) fn previous_broker_epoch(file: &[u8]) -> Option<BrokerEpoch> {
    Some(BrokerEpoch(i64::from_be_bytes(file.try_into().ok()?)))
}

impl Shutdown {
    pub fn deadline(&self) -> Option<Instant> {
        match self {
            Shutdown::LeadersMove { give_up_at } => Some(*give_up_at),
            _ => None,
        }
    }

    /// The replicas that are being flushed.
    pub fn flushing(&mut self) -> Option<&mut Replicas> {
        match self {
            Shutdown::Flushing { replicas, .. } => Some(replicas),
            _ => None,
        }
    }
}

impl Running {
    /// The process is asked to end. To be asked twice changes nothing.
    #[cold]
    pub(super) fn begin_shutdown(&mut self, ctx: &mut Context<'_>, identity: &Identity) {
        if self.shutdown.is_some() {
            return;
        }
        let controlled = identity.config.controlled_shutdown_enable;
        let moves = self
            .broker
            .as_mut()
            .is_some_and(|broker| controlled && broker.lifecycle.begin_controlled_shutdown(ctx));
        if moves {
            let give_up_at = ctx.now + PATIENCE;
            self.shutdown = Some(Shutdown::LeadersMove { give_up_at });
        } else {
            self.begin_flushing(ctx);
        }
    }

    /// Whether the broker's listener is closed for good. That of a controller in the same process stays open.
    pub(super) fn has_stopped_serving(&self) -> bool {
        self.shutdown.is_some() && self.broker.is_none()
    }

    fn begin_flushing(&mut self, ctx: &mut Context<'_>) {
        if self.broker.is_some() {
            self.close_broker_listener(ctx);
        }
        self.shutdown = Some(self.broker.take().map_or(Shutdown::Done, |broker| {
            let (mut replicas, broker_epoch) = (Box::new(broker.replicas), broker.lifecycle.broker_epoch());
            replicas.shut_down(ctx);
            Shutdown::Flushing { replicas, broker_epoch }
        }));
    }

    /// Takes the next steps that are possible.
    #[cold]
    pub(super) fn continue_shutdown(&mut self, ctx: &mut Context<'_>) -> Result<(), HaltReason> {
        if let Some(Shutdown::LeadersMove { give_up_at }) = &self.shutdown {
            let may_go = self
                .broker
                .as_ref()
                .is_none_or(|broker| broker.lifecycle.may_shut_down());
            if may_go || *give_up_at <= ctx.now {
                self.begin_flushing(ctx);
            }
        }
        if let Some(Shutdown::Flushing { replicas, broker_epoch }) = &self.shutdown
            && replicas.is_flushed()
        {
            // A broker that has not registered leaves the file of its last run, which still holds.
            self.shutdown = Some(broker_epoch.map_or(Shutdown::Done, |epoch| {
                let bytes = Bytes::copy_from_slice(&epoch.0.to_be_bytes());
                ctx.out.replace_file(FileName::CleanShutdown, bytes);
                Shutdown::Marking
            }));
        }
        if let Some(Shutdown::Done) = self.shutdown {
            self.quorum.shut_down(ctx);
            return Err(HaltReason::Stopped);
        }
        Ok(())
    }
}
