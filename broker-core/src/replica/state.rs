//! The inputs that determine a replica's role: the partition's committed state, and what is known about the other
//! brokers.

use alloc::vec::Vec;
use core::time::Duration;

use crate::protocol::Codecs;
use crate::sorted::SortedMap;
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};

/// A partition's state as the controller committed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionState {
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    /// Incremented on every change of this state.
    pub partition_epoch: PartitionEpoch,
}

/// The broker-wide state that a partition needs besides its own.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    /// This broker.
    pub id: NodeId,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max: Duration,
    /// The registered, unfenced brokers, with their broker epochs.
    pub unfenced: &'a SortedMap<NodeId, BrokerEpoch>,
    pub codecs: Codecs,
}
