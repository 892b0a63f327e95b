//! Graceful shutdown, as after SIGTERM (Kafka `BrokerServer.shutdown`, then `ControllerServer.shutdown`).
//!
//! | step | what happens | until |
//! |---|---|---|
//! | leaders move | heartbeats set `want_shut_down`; the controller moves the broker's leaderships, removes it from the ISRs and keeps it out of them | the controller sets `should_shut_down`, or the timeout passes |
//! | flushing | the broker closes its listener and the connections to it; high watermarks and logs are flushed | everything is on disk |
//! | marking | the broker epoch is written to `.kafka_cleanshutdown` (KIP-966) | the write completes |
//! | end | a controller that leads the quorum resigns | immediate |
//!
//! With `controlled.shutdown.enable=false` the first step is skipped, and the controller notices only that the
//! heartbeats stop.

use alloc::boxed::Box;
use core::time::Duration;

use bytes::Bytes;

use super::{Identity, Running};
use crate::disk::FileName;
use crate::machine::{Context, HaltReason, Instant};
use crate::replica::Replicas;
use crate::types::BrokerEpoch;

/// How long a broker waits for its leaderships to move (`BrokerServer.shutdown`).
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The current step of a node's shutdown.
pub(super) enum Shutdown {
    LeadersMove {
        give_up_at: Instant,
    },
    /// The broker role keeps only its replicas, until they are flushed.
    Flushing {
        replicas: Box<Replicas>,
        broker_epoch: Option<BrokerEpoch>,
    },
    Marking,
    Done,
}

/// Parses the broker epoch in a `.kafka_cleanshutdown` file. The file is never removed: after the next registration its
/// epoch is simply stale.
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

    pub fn flushing(&mut self) -> Option<&mut Replicas> {
        match self {
            Shutdown::Flushing { replicas, .. } => Some(replicas),
            _ => None,
        }
    }
}

impl Running {
    /// Starts a graceful shutdown. Does nothing if one is already in progress.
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
            let give_up_at = ctx.now + CONTROLLED_SHUTDOWN_TIMEOUT;
            self.shutdown = Some(Shutdown::LeadersMove { give_up_at });
        } else {
            self.begin_flushing(ctx);
        }
    }

    /// Whether the broker listener is permanently closed. A controller listener in the same process stays open.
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

    /// Advances the shutdown as far as possible.
    #[cold]
    pub(super) fn continue_shutdown(&mut self, ctx: &mut Context<'_>) -> Result<(), HaltReason> {
        if let Some(Shutdown::LeadersMove { give_up_at }) = &self.shutdown {
            let may_shut_down = self
                .broker
                .as_ref()
                .is_none_or(|broker| broker.lifecycle.may_shut_down());
            if may_shut_down || *give_up_at <= ctx.now {
                self.begin_flushing(ctx);
            }
        }
        if let Some(Shutdown::Flushing { replicas, broker_epoch }) = &self.shutdown
            && replicas.is_flushed()
        {
            // A broker that has not registered keeps the file from its previous run, which is still valid.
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
