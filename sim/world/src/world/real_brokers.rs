//! The messages that the world exchanges with the gateway when its servers are real Kafka nodes. The logic is in
//! `external`.

use std::sync::mpsc::{self, Receiver, Sender};

use broker_core::config::ConfigChange;
use broker_core::disk::DiskError;
use broker_core::machine::{Input, Instant, Machine, Now, Output, RequestId};
use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{ClientId, NodeId, TopicName};
use sim_events::history::SimTime;

use super::NodeFactory;

/// An event that the gateway reports. A `link` is the world's number for a client's connection to a node.
#[derive(Clone, Debug, Hash)]
pub enum BrokerEvent {
    /// A real client has sent a `request` on its `connection`. The gateway keeps the bytes under this `id`.
    Requested {
        connection: u64,
        id: RequestId,
        request: Request,
    },
    /// A node has sent the `response` to the request with this `id`.
    Responded {
        link: u64,
        id: RequestId,
        response: Response,
    },
    /// A node has closed a connection.
    Closed { link: u64 },
    /// A broker has opened its port for clients.
    Listening(NodeId),
    /// An event inferred from a node's files or responses.
    Event(NodeId, Event),
    /// A new topic needs a config that Kafka cannot set by itself.
    ConfigNeeded(TopicName, (String, ConfigChange)),
}

/// A command to the gateway about a real Kafka node.
#[derive(Debug)]
pub enum BrokerCommand {
    /// Connect to a `broker`, for a client that `is_real` or else has this `client_id`.
    Connect {
        link: u64,
        broker: NodeId,
        is_real: bool,
        client_id: Option<ClientId>,
    },
    /// Log in as this `user`, before the connection's first request.
    LogIn { link: u64, user: String },
    /// Pass a `request` to the node, now that it has crossed the simulated network.
    Forward { link: u64, id: RequestId, request: Request },
    /// Tell the node that the client has closed the connection.
    Close { link: u64 },
    /// The request with this `id` is finished. Pass its response, if any, to the real client.
    Finish { connection: u64, id: RequestId },
    /// Replace a node's disk with an empty one.
    Wipe(NodeId),
}

/// The world's state about real nodes.
pub(super) struct RealBrokers {
    /// The inputs that the nodes' stand-ins have received.
    pub inputs: Receiver<(NodeId, Input)>,
    /// The gateway's process number for the first node. It comes after the numbers of the queries.
    pub first_process: usize,
    /// When each node was last started.
    pub started: SortedMap<usize, SimTime>,
    /// For each node, the last incarnation in which its disk failed, and the error.
    pub disk_errors: SortedMap<usize, (u32, DiskError)>,
}

impl RealBrokers {
    /// Also returns the factory that creates the nodes' stand-in state machines.
    pub fn new(first_process: usize) -> (RealBrokers, NodeFactory) {
        let (sender, inputs) = mpsc::channel();
        let factory: NodeFactory = Box::new(move |new| {
            Box::new(StandIn {
                id: new.id,
                inputs: sender.clone(),
                is_new: true,
            })
        });
        (
            RealBrokers {
                inputs,
                first_process,
                started: SortedMap::new(),
                disk_errors: SortedMap::new(),
            },
            factory,
        )
    }
}

/// Replaces a broker's state machine, so that links, pauses and faults treat a real node like a simulated one.
struct StandIn {
    id: NodeId,
    inputs: Sender<(NodeId, Input)>,
    is_new: bool,
}

impl Machine for StandIn {
    fn handle(&mut self, _: Now, input: Input) {
        self.inputs
            .send((self.id, input))
            .expect("the world outlives its machines");
    }

    fn poll(&mut self) -> Option<Output> {
        std::mem::take(&mut self.is_new).then_some(Output::Listen { is_open: false })
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}
