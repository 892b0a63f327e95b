//! Fuzz tests. Arbitrary requests in any order must each get a response, without a node panicking or halting. Arbitrary
//! responses must not make a node panic.

use proptest::prelude::*;

use super::*;
use crate::fixtures;
use crate::protocol::arbitrary::Arbitrary;
use crate::protocol::{MetadataResponse, NewTopic};
use crate::types::TopicId;

const DEDICATED: [Roles; 3] = [Roles::Controller, Roles::Broker, Roles::Broker];

/// Longer than any request can wait, including behind earlier requests on its connection.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// The kinds of request to generate.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Senders {
    /// Only the requests that clients send.
    Clients,
    /// Requests between nodes too. A forged quorum epoch can cut a node off from its controller, so a request that
    /// needs a block of producer ids may wait forever. All others must still get a response.
    ClientsAndNodes,
}

#[derive(Clone, Debug)]
enum Action {
    /// Sends a request, from the client or in the name of a peer.
    Send {
        to: u32,
        connection: u64,
        from: u32,
        seed: u64,
    },
    /// A peer opens a connection, perhaps one that is open already.
    Open {
        to: u32,
        connection: u64,
        is_controllers: bool,
    },
    Close {
        at: u32,
        connection: u64,
    },
    Pass(u64),
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        10 => (1..=3u32, 100..104u64, prop_oneof![6 => Just(CLIENT.0), 1 => 1..=4u32], any::<u64>())
            .prop_map(|(to, connection, from, seed)| Action::Send { to, connection, from, seed }),
        1 => (1..=3u32, 100..104u64, any::<bool>())
            .prop_map(|(to, connection, is_controllers)| Action::Open { to, connection, is_controllers }),
        1 => (1..=3u32, 100..104u64).prop_map(|(at, connection)| Action::Close { at, connection }),
        3 => (0..3_000u64).prop_map(Action::Pass),
    ]
}

impl Cluster {
    /// How often `node` has hung up on an inbound connection with this id.
    fn hang_ups(&self, node: u32, connection: u64) -> usize {
        let closed = (node, ConnectionId::Inbound(connection));
        self.hung_up.iter().filter(|hung_up| **hung_up == closed).count()
    }
}

/// A cluster with some existing state for requests to refer to.
fn cluster(roles: [Roles; 3], seed: u64) -> (Cluster, Vec<TopicId>) {
    let config = BrokerConfig {
        offsets_topic_num_partitions: 1,
        offsets_topic_replication_factor: 2,
        ..BrokerConfig::default()
    };
    let mut cluster = Cluster::of(roles, config, Quirks::default(), seed);
    cluster.pass(5 * SECOND);
    let topic = NewTopic::new(TopicName::from("orders"), 2, 2, crate::config::TopicConfig::default());
    let topics = [topic].into();
    cluster.request(2, fixtures::create_topics(topics));
    cluster.find(2, "workers", None);
    let known = MetadataResponse::try_from(cluster.request(2, fixtures::metadata(None))).unwrap();
    let ids: Vec<TopicId> = known.topics.iter().filter_map(|topic| topic.id).collect();
    assert_eq!(ids.len(), 2, "orders and the offsets topic");
    (cluster, ids)
}

fn play(roles: [Roles; 3], seed: u64, senders: Senders, actions: Vec<Action>) -> Result<(), TestCaseError> {
    let (mut cluster, topics) = cluster(roles, seed);
    let mut waiting = SortedMap::new();
    for action in actions {
        match action {
            Action::Send {
                to,
                connection,
                from,
                seed,
            } => {
                let body =
                    Arbitrary(&mut Random::new(seed, "request"), &topics).request(senders == Senders::ClientsAndNodes);
                if from == CLIENT.0 {
                    let is_read = body.expects_response();
                    let may_wait = senders == Senders::ClientsAndNodes && matches!(body, Request::InitProducerId(_));
                    // Use a separate connection, since this request may block all those behind it.
                    let connection = if may_wait { 2_000 + cluster.requests } else { connection };
                    let id = cluster.send_over(connection, to, body.clone());
                    if is_read && !may_wait {
                        let closed = cluster.hang_ups(to, connection);
                        waiting.insert(id, (to, connection, closed, body));
                    }
                } else {
                    // The response goes to a node that never sent this request.
                    cluster.requests += 1;
                    let reply_to = fixtures::reply_to(
                        NodeId(from.min(3)),
                        1_000 + cluster.requests,
                        RequestId(1_000_000 + cluster.requests),
                    );
                    let listener = match body.api_key().is_served_by(Listener::Controller) {
                        true => Listener::Controller,
                        false => Listener::Broker,
                    };
                    cluster.announce(to, reply_to.connection, from, listener);
                    cluster.post(to, None, Input::Request { reply_to, body });
                }
            }
            Action::Open {
                to,
                connection,
                is_controllers,
            } => {
                let opened = Input::Opened {
                    connection: ConnectionId::Inbound(connection),
                    peer: Endpoint::of(CLIENT, Listener::Broker),
                    listener: if is_controllers {
                        Listener::Controller
                    } else {
                        Listener::Broker
                    },
                    client_id: None,
                };
                cluster.post(to, None, opened);
            }
            Action::Close { at, connection } => {
                waiting.retain(|_, (to, over, ..)| (*to, *over) != (at, connection));
                cluster.close(at, connection);
            }
            Action::Pass(millis) => cluster.pass(Duration::from_millis(millis)),
        }
    }
    cluster.pass(MAX_WAIT);
    // A node may close a connection on a request that it cannot serve, which also drops the requests behind it.
    waiting.retain(|id, (to, connection, closed, _)| {
        !cluster.responses.contains_key(id) && cluster.hang_ups(*to, *connection) == *closed
    });
    prop_assert!(waiting.is_empty(), "not answered: {waiting:?}");
    Ok(())
}

/// Forges some of the responses that nodes receive, while clients send arbitrary requests and nodes restart.
fn forge(roles: [Roles; 3], seed: u64) {
    let (mut cluster, topics) = cluster(roles, seed);
    let (mut random, known) = (Random::new(seed, "responses"), topics.clone());
    cluster.forger = Some(Box::new(move |request| {
        let other = random
            .chance(0.05)
            .then(|| Arbitrary(&mut random, &known).request(true));
        let about = other.as_ref().unwrap_or(request);
        random
            .chance(0.3)
            .then(|| Arbitrary(&mut random, &known).response(about))
    }));
    let mut random = Random::new(seed, "requests");
    for connection in 100..160 {
        let node = BROKERS[random.below(3) as usize];
        if random.chance(0.05) {
            cluster.kill(node);
            cluster.start(node);
        }
        cluster.send_over(connection, node, Arbitrary(&mut random, &topics).request(false));
        cluster.pass(SECOND);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_responses(seed in any::<u64>()) {
        forge([Roles::Combined; 3], seed);
        forge(DEDICATED, seed);
    }

    #[test]
    fn clients_of_nodes_that_are_everything(seed in any::<u64>(), actions in proptest::collection::vec(action(), 1..80)) {
        play([Roles::Combined; 3], seed, Senders::Clients, actions)?;
    }

    #[test]
    fn clients_of_nodes_with_one_role(seed in any::<u64>(), actions in proptest::collection::vec(action(), 1..80)) {
        play(DEDICATED, seed, Senders::Clients, actions)?;
    }

    #[test]
    fn anybody_and_nodes_that_are_everything(seed in any::<u64>(), actions in proptest::collection::vec(action(), 1..80)) {
        play([Roles::Combined; 3], seed, Senders::ClientsAndNodes, actions)?;
    }

    #[test]
    fn anybody_and_nodes_with_one_role(seed in any::<u64>(), actions in proptest::collection::vec(action(), 1..80)) {
        play(DEDICATED, seed, Senders::ClientsAndNodes, actions)?;
    }
}
