//! What the world exchanges with the gateway when its servers are real Kafka nodes. `external` acts on it.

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

/// What the gateway reports. A `link` is the world's number for a client's connection to a node.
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
    /// A node's files or responses have shown a fact.
    Fact(NodeId, Event),
    /// A new topic lacks a config that Kafka cannot give it by itself.
    ConfigNeeded(TopicName, (String, ConfigChange)),
}

/// What the gateway has to do.
#[derive(Debug)]
pub enum BrokerOrder {
    /// Connect to a `broker`, for a client that `is_real` or else has this `client_id`.
    Connect {
        link: u64,
        broker: NodeId,
        is_real: bool,
        client_id: Option<ClientId>,
    },
    /// Log in as this `user`, before the connection's first request.
    LogIn { link: u64, user: String },
    /// Hand the node a `request` that has crossed the network.
    Forward { link: u64, id: RequestId, request: Request },
    /// Tell the node that the client has closed the connection.
    Close { link: u64 },
    /// The request with this `id` is finished. Hand the real client its response, if it has one.
    Finish { connection: u64, id: RequestId },
    /// Replace a node's disk with an empty one.
    Wipe(NodeId),
}

/// The world's state about real nodes.
pub(super) struct RealBrokers {
    /// What has reached the nodes' stand-ins.
    pub inputs: Receiver<(NodeId, Input)>,
    /// The number that the gateway has for the first node's process. It follows those of the queries.
    pub first_process: usize,
    /// When each node was last started.
    pub started: SortedMap<usize, SimTime>,
    /// The last run of each node in which its disk failed, and how.
    pub disk_errors: SortedMap<usize, (u32, DiskError)>,
}

impl RealBrokers {
    /// Also returns what makes the nodes' machines.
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

/// Takes the place of a broker's machine, so that links, pauses and faults treat a real node like a simulated one.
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
