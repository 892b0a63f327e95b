//! Turns the nemesis's random values into the targets of one fault.

use broker_core::protocol::ApiKey;

use super::{Ends, FaultContext, InstanceGroup, Messages, Target, TopicSummary};

/// The random values for one fault, and the nodes that it may affect.
pub struct Draw<'a> {
    pub scenario: &'a FaultContext,
    /// Every broker and controller.
    pub nodes: &'a [Target],
    /// The nodes that no overlapping fault is known to affect.
    pub free: &'a [Target],
    /// The number of nodes that overlapping faults affect.
    pub busy: u32,
    /// How many more nodes may be affected at the same time.
    pub capacity: u32,
    /// Random bits that choose the target.
    pub target_bits: u64,
    /// Random bits that choose the other end, or a kind of target.
    pub other_bits: u64,
    /// The fault's severity, from 0 to 1.
    pub severity: f64,
}

impl Draw<'_> {
    /// The id of a random broker.
    pub(super) fn broker(&self) -> u32 {
        self.scenario.broker_ids[below(self.target_bits, self.scenario.brokers.into()) as usize]
    }

    /// A random node. Half of the draws target a role: a partition's leader or follower, or the active controller. A
    /// role can resolve to any node, so it is drawn only while no other node is affected. Faults drawn later may still
    /// overlap with it.
    pub fn node(&self) -> Option<Target> {
        let aimed = below(self.other_bits, 100);
        let topics = &self.scenario.topics;
        if self.busy > 0 || aimed >= 50 || topics.is_empty() {
            return pick(self.free, self.target_bits);
        }
        let topic = &topics[below(self.target_bits, topics.len() as u64) as usize];
        let bits = self.target_bits.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let partition = below(bits, u64::from(topic.partitions)) as i32;
        Some(match aimed {
            0..30 => Target::LeaderOf(topic.name.clone(), partition),
            30..40 if topic.replication_factor > 1 => Target::FollowerOf(topic.name.clone(), partition),
            _ => Target::Controller,
        })
    }

    /// Two different nodes. No overlapping fault affects the first.
    pub fn two_nodes(&self) -> Option<(Target, Target)> {
        let first = pick(self.free, self.target_bits)?;
        let others: Vec<Target> = self.nodes.iter().filter(|node| **node != first).cloned().collect();
        let second = pick(&others, self.other_bits)?;
        Some((first, second))
    }

    /// Between `min` and `max` unaffected nodes, limited by `capacity`.
    pub fn some_nodes(&self, min: usize, max: usize) -> Option<Vec<Target>> {
        let max = max.min(self.capacity as usize).min(self.free.len());
        let count = min + below(self.other_bits, max.checked_sub(min)? as u64 + 1) as usize;
        let first = below(self.target_bits, self.free.len() as u64) as usize;
        Some(self.free.iter().cycle().skip(first).take(count).cloned().collect())
    }

    /// Picks the requests or responses of a common API, between two nodes that use it.
    pub fn messages(&self) -> Option<Messages> {
        let topic = pick(&self.scenario.topics, self.target_bits)?;
        let bits = self.other_bits.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let partition = below(bits, u64::from(topic.partitions)) as i32;
        let leader = || Target::LeaderOf(topic.name.clone(), partition);
        let follower = || Target::FollowerOf(topic.name.clone(), partition);
        let mut exchanges = vec![
            (follower(), leader(), ApiKey::Fetch),
            (leader(), Target::Controller, ApiKey::AlterPartition),
            (leader(), Target::Controller, ApiKey::BrokerHeartbeat),
            (follower(), Target::Controller, ApiKey::Fetch),
            (Target::All, Target::All, ApiKey::Vote),
            (Target::Controller, Target::All, ApiKey::BeginQuorumEpoch),
        ];
        let of_clients = [ApiKey::Produce, ApiKey::Fetch, ApiKey::Metadata];
        let of_workers = [
            ApiKey::Fetch,
            ApiKey::JoinGroup,
            ApiKey::SyncGroup,
            ApiKey::Heartbeat,
            ApiKey::ConsumerGroupHeartbeat,
            ApiKey::OffsetCommit,
            ApiKey::OffsetFetch,
        ];
        let clients: Vec<InstanceGroup> = self.scenario.clients().cloned().collect();
        for (programs, apis) in [(&clients, &of_clients[..]), (&self.scenario.workers, &of_workers)] {
            if let Some(client) = pick(programs, bits) {
                let client = Target::Client(format!("{}/1", client.name));
                exchanges.extend(apis.iter().map(|api| (client.clone(), Target::All, *api)));
            }
        }
        self.one_way_of(exchanges)
    }

    /// Picks the requests or responses of any API that has a sender in the scenario.
    pub fn any_messages(&self) -> Option<Messages> {
        let exchange = |api: &ApiKey| Some((self.sender(*api)?, Target::All, *api));
        self.one_way_of(ApiKey::ALL.iter().filter_map(exchange).collect())
    }

    /// Picks the requests or responses of an API that transactions use.
    pub fn transaction_messages(&self) -> Option<Messages> {
        const APIS: [ApiKey; 7] = [
            ApiKey::InitProducerId,
            ApiKey::AddPartitionsToTxn,
            ApiKey::Produce,
            ApiKey::AddOffsetsToTxn,
            ApiKey::TxnOffsetCommit,
            ApiKey::EndTxn,
            ApiKey::WriteTxnMarkers,
        ];
        let exchange = |api| Some((self.transactional_sender(api)?, Target::All, api));
        self.one_way_of(APIS.into_iter().filter_map(exchange).collect())
    }

    /// Picks requests or responses between a real program and the brokers. The APIs that the program uses are not known
    /// yet.
    pub fn program_messages(&self) -> Option<Messages> {
        const APIS: [ApiKey; 9] = [
            ApiKey::Produce,
            ApiKey::Produce,
            ApiKey::Produce,
            ApiKey::Fetch,
            ApiKey::Heartbeat,
            ApiKey::OffsetCommit,
            ApiKey::OffsetCommit,
            ApiKey::TxnOffsetCommit,
            ApiKey::EndTxn,
        ];
        let program = self.program(self.scenario.programs.iter())?;
        self.one_way_of(APIS.map(|api| (program.clone(), Target::All, api)).into())
    }

    /// A sender of requests of this transaction API, if the scenario has one.
    fn transactional_sender(&self, api: ApiKey) -> Option<Target> {
        let FaultContext {
            transactional, workers, ..
        } = self.scenario;
        let program = self.program(transactional.iter())?;
        match api {
            ApiKey::WriteTxnMarkers => Some(Target::All),
            // Sometimes match any server, since partition leaders also send this request, to verify or add a partition.
            ApiKey::AddPartitionsToTxn if below(self.other_bits, 2) == 0 => Some(Target::All),
            ApiKey::AddOffsetsToTxn | ApiKey::TxnOffsetCommit => {
                self.program(transactional.iter().filter(|group| workers.contains(group)))
            }
            _ => Some(program),
        }
    }

    /// A sender of requests of this API, if the scenario has one.
    fn sender(&self, api: ApiKey) -> Option<Target> {
        let FaultContext {
            producers,
            consumers,
            workers,
            ..
        } = self.scenario;
        let reader = || self.program(consumers.iter().chain(workers));
        match api {
            ApiKey::ApiVersions | ApiKey::Metadata => self.client(),
            ApiKey::Produce | ApiKey::InitProducerId => self.program(producers.iter()),
            ApiKey::Fetch if below(self.other_bits, 2) == 0 => self.one_of(self.free),
            ApiKey::Fetch | ApiKey::ListOffsets | ApiKey::OffsetForLeaderEpoch => reader(),
            ApiKey::FindCoordinator
            | ApiKey::JoinGroup
            | ApiKey::SyncGroup
            | ApiKey::Heartbeat
            | ApiKey::LeaveGroup
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::OffsetCommit
            | ApiKey::OffsetFetch => self.worker(),
            ApiKey::BrokerHeartbeat => Some(Target::Broker(self.broker())),
            // These requests are rare, and any node may be the next to send or forward one.
            ApiKey::BrokerRegistration
            | ApiKey::AlterPartition
            | ApiKey::AllocateProducerIds
            | ApiKey::Vote
            | ApiKey::BeginQuorumEpoch
            | ApiKey::EndQuorumEpoch
            | ApiKey::CreateTopics
            | ApiKey::CreatePartitions
            | ApiKey::DeleteTopics => Some(Target::All),
            ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn
            | ApiKey::EndTxn
            | ApiKey::WriteTxnMarkers
            | ApiKey::TxnOffsetCommit => self.transactional_sender(api),
            // Only admin clients send the other requests, and the nemesis does not target them.
            _ => None,
        }
    }

    /// Picks one of `exchanges`, each a (client, server, API), and then either its requests or its responses.
    fn one_way_of(&self, exchanges: Vec<(Target, Target, ApiKey)>) -> Option<Messages> {
        let index = (self.severity * 2.0 * exchanges.len() as f64) as usize;
        let (from, to, api) = exchanges.into_iter().nth(index / 2)?;
        let response = index % 2 == 1;
        let ends = if response {
            Ends { from: to, to: from }
        } else {
            Ends { from, to }
        };
        Some(Messages { ends, api, response })
    }

    /// A random worker.
    pub fn worker(&self) -> Option<Target> {
        self.program(self.scenario.workers.iter())
    }

    /// A random producer, consumer or worker.
    pub fn client(&self) -> Option<Target> {
        self.program(self.scenario.clients().chain(&self.scenario.workers))
    }

    /// A random worker or instance of `[[programs]]`.
    pub fn worker_or_program(&self) -> Option<Target> {
        self.program(self.scenario.workers.iter().chain(&self.scenario.programs))
    }

    /// A random producer, consumer, worker or instance of `[[programs]]`.
    pub fn client_or_program(&self) -> Option<Target> {
        let simulated = self.scenario.clients().chain(&self.scenario.workers);
        self.program(simulated.chain(&self.scenario.programs))
    }

    /// A random topic.
    pub fn topic(&self) -> Option<TopicSummary> {
        self.one_of(&self.scenario.topics)
    }

    /// A random element of `all`, or `None` if it is empty.
    pub fn one_of<T: Clone>(&self, all: &[T]) -> Option<T> {
        pick(all, self.target_bits)
    }

    fn program<'a>(&self, groups: impl Iterator<Item = &'a InstanceGroup>) -> Option<Target> {
        let programs = groups.flat_map(|group| {
            let name = |number: u32| Target::Client(format!("{}/{number}", group.name));
            (1..=group.count).map(name)
        });
        self.one_of(&programs.collect::<Vec<_>>())
    }
}

fn pick<T: Clone>(from: &[T], bits: u64) -> Option<T> {
    from.get(below(bits, from.len() as u64) as usize).cloned()
}

/// Maps 64 random bits to a number in `0..bound`.
pub fn below(bits: u64, bound: u64) -> u64 {
    ((u128::from(bits) * u128::from(bound)) >> 64) as u64
}
