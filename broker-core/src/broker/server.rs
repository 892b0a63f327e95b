//! What a host tells a node about itself and its peers.

use alloc::vec::Vec;

use crate::protocol::Codecs;
use crate::types::{Directories, Endpoint, Listeners, NodeId};

/// Which parts a node plays (`process.roles`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum Roles {
    /// Partitions only.
    Broker,
    /// The metadata quorum only.
    Controller,
    /// Both.
    Combined,
}

/// One server of a cluster, and how it finds the others: those that it does not know yet say in their registrations where
/// they listen.
#[derive(Clone, Debug)]
pub struct Server {
    /// Its `node.id`.
    pub id: NodeId,
    /// Its `process.roles`.
    pub roles: Roles,
    /// Its data folders, as they were named when they were formatted.
    pub directories: Directories,
    /// Where it listens (`listeners`).
    pub listeners: Listeners,
    /// The voters of the metadata quorum, and where each listens as a controller (`controller.quorum.voters`).
    pub voters: Vec<(NodeId, Endpoint)>,
    /// How its host compresses records.
    pub codecs: Codecs,
}
