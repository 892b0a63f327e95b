//! The information that a host gives a node about itself and its peers.

use alloc::vec::Vec;

use crate::protocol::Codecs;
use crate::types::{Directories, Endpoint, Listeners, NodeId};

/// A node's `process.roles`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum Roles {
    /// Hosts partitions only.
    Broker,
    /// Runs the metadata quorum and the controller only.
    Controller,
    /// Both broker and controller.
    Combined,
}

/// The static description of one server in a cluster. It lists only the voters' endpoints; other brokers' endpoints
/// come from their registrations.
#[derive(Clone, Debug)]
pub struct Server {
    /// Kafka's `node.id`.
    pub id: NodeId,
    pub roles: Roles,
    /// The ids that the data directories were given when they were formatted.
    pub directories: Directories,
    pub listeners: Listeners,
    /// The voters of the metadata quorum, with their controller endpoints (`controller.quorum.voters`).
    pub voters: Vec<(NodeId, Endpoint)>,
    /// The compression codecs that the host supplies.
    pub codecs: Codecs,
}
