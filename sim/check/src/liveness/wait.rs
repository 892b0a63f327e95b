//! What clients and the trial wait for.

use broker_core::types::{GroupId, NodeId, TopicPartition, TransactionalId};
use sim_events::history::At;
use sim_events::words;

use crate::model::Model;
use crate::model::nodes::Nodes;
use crate::model::witness::Line;
use crate::verdict::{Check, Finding};

/// Something that is missing before the trial has settled.
pub(crate) struct Wait {
    pub check: Check,
    /// The present state, in words.
    pub text: String,
    pub on: On,
    /// When it began at the latest; the start of the trial if that is not known.
    pub since: At,
}

/// What a wait depends on. The numbers are indexes in the model.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum On {
    Quorum,
    /// A node that is down.
    Node(NodeId),
    Partition(usize),
    /// A group, and the partition if it is about a single one.
    Group(GroupId, Option<TopicPartition>),
    Send(usize),
    /// The consumers that have assigned themselves a partition.
    Reader(usize),
    Transaction(TransactionalId),
}

impl Wait {
    pub(crate) fn new(check: Check, on: On, text: String) -> Wait {
        let since = At::default();
        Wait { check, text, on, since }
    }
}

/// Why a group or a consumer lags although the cluster works.
pub(crate) enum Fate {
    /// All of its workers have failed, which is a finding of its own.
    Gone,
    /// This finding explains it.
    Found(Box<Finding>),
    /// It would have caught up, at this many records a second.
    CatchingUp(f64),
}

/// The last error that a client received.
pub(super) fn last_error(model: &Model, nodes: &Nodes, client: NodeId) -> Option<Line> {
    let (at, server, api, error) = model.wire.clients.get(client)?.last_error?;
    let (client, server, error) = (nodes.named(client), nodes.named(server), words::error_name(error));
    let text = format!("{server} answered a {api:?} request of {client} with {error}");
    Some(Line { at, text })
}
