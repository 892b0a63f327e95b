//! What clients and the trial wait for.

use broker_core::types::{GroupId, NodeId, TopicPartition, TransactionalId};
use sim_events::describe;
use sim_events::history::At;

use crate::model::Model;
use crate::model::nodes::Nodes;
use crate::model::witness::Line;
use crate::verdict::{Check, Finding};

/// An unmet condition that keeps the trial from settling.
pub(crate) struct Wait {
    pub check: Check,
    /// A description of the current state.
    pub text: String,
    pub target: WaitTarget,
    /// The latest time at which the wait may have begun, or the start of the trial if unknown.
    pub since: At,
}

/// What a wait depends on. The numbers are indexes of the model's partitions and sends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum WaitTarget {
    Quorum,
    /// A node that is down.
    Node(NodeId),
    Partition(usize),
    /// A group, with a partition if the wait concerns only that one.
    Group(GroupId, Option<TopicPartition>),
    Send(usize),
    /// The group-less consumers of a partition.
    Reader(usize),
    Transaction(TransactionalId),
}

impl Wait {
    pub(crate) fn new(check: Check, target: WaitTarget, text: String) -> Wait {
        let since = At::default();
        Wait {
            check,
            text,
            target,
            since,
        }
    }
}

/// Why a group or a consumer lags although the cluster works.
pub(crate) enum LagCause {
    /// All of the group's workers have failed, which another rule reports.
    Gone,
    /// This finding explains the lag.
    Found(Box<Finding>),
    /// The reader was catching up, at this many records per second.
    CatchingUp(f64),
}

/// The last error that a client received.
pub(super) fn last_error(model: &Model, nodes: &Nodes, client: NodeId) -> Option<Line> {
    let (at, server, api, error) = model.wire.clients.get(client)?.last_error?;
    let (client, server, error) = (nodes.named(client), nodes.named(server), describe::error_name(error));
    let text = format!("{server} answered a {api:?} request of {client} with {error}");
    Some(Line { at, text })
}
