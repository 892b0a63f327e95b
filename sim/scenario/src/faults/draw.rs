//! What the nemesis has drawn for one fault.

use broker_core::protocol::ApiKey;

use super::{Ends, Messages, Programs, Surroundings, Target, TopicShape};

/// The draws of one fault, and the nodes that it may affect.
pub struct Draw<'a> {
    /// The scenario.
    pub scenario: &'a Surroundings,
    /// Every broker and controller.
    pub nodes: &'a [Target],
    /// Those that no fault affects meanwhile, as far as that is known.
    pub free: &'a [Target],
    /// How many nodes other faults affect meanwhile.
    pub busy: u32,
    /// How many more may be affected.
    pub room: u32,
    /// Random bits that choose somebody.
    pub who: u64,
    /// Random bits that choose the other end, or a kind of target.
    pub other: u64,
    /// How bad it is, from 0 to 1.
    pub degree: f64,
}

impl Draw<'_> {
    /// The id of any broker.
    pub(super) fn broker(&self) -> u32 {
        self.scenario.broker_ids[below(self.who, self.scenario.brokers.into()) as usize]
    }

    /// One node. Half of them are aimed at: a partition's leader or follower, or the active controller. Those may be any
    /// node, so they are drawn only while no other is affected; faults drawn later may still overlap them.
    pub fn node(&self) -> Option<Target> {
        let aimed = below(self.other, 100);
        let topics = &self.scenario.topics;
        if self.busy > 0 || aimed >= 50 || topics.is_empty() {
            return pick(self.free, self.who);
        }
        let topic = &topics[below(self.who, topics.len() as u64) as usize];
        let bits = self.who.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let partition = below(bits, u64::from(topic.partitions)) as i32;
        Some(match aimed {
            0..30 => Target::LeaderOf(topic.name.clone(), partition),
            30..40 if topic.replication_factor > 1 => Target::FollowerOf(topic.name.clone(), partition),
            _ => Target::Controller,
        })
    }

    /// Two different nodes, of which the first is free.
    pub fn two_nodes(&self) -> Option<(Target, Target)> {
        let first = pick(self.free, self.who)?;
        let others: Vec<Target> = self.nodes.iter().filter(|node| **node != first).cloned().collect();
        let second = pick(&others, self.other)?;
        Some((first, second))
    }

    /// From `least` to `most` free nodes, as far as there is room for them.
    pub fn some_nodes(&self, least: usize, most: usize) -> Option<Vec<Target>> {
        let most = most.min(self.room as usize).min(self.free.len());
        let count = least + below(self.other, most.checked_sub(least)? as u64 + 1) as usize;
        let first = below(self.who, self.free.len() as u64) as usize;
        Some(self.free.iter().cycle().skip(first).take(count).cloned().collect())
    }

    /// The requests of one of the most common APIs, or its responses, between two that talk to each other.
    pub fn messages(&self) -> Option<Messages> {
        let topic = pick(&self.scenario.topics, self.who)?;
        let bits = self.other.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let partition = below(bits, u64::from(topic.partitions)) as i32;
        let leader = || Target::LeaderOf(topic.name.clone(), partition);
        let follower = || Target::FollowerOf(topic.name.clone(), partition);
        let mut talks = vec![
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
        let clients: Vec<Programs> = self.scenario.clients().cloned().collect();
        for (programs, apis) in [(&clients, &of_clients[..]), (&self.scenario.workers, &of_workers)] {
            if let Some(client) = pick(programs, bits) {
                let client = Target::Client(format!("{}/1", client.name));
                talks.extend(apis.iter().map(|api| (client.clone(), Target::All, *api)));
            }
        }
        self.one_way_of(talks)
    }

    /// The same of any API, between any that speak it.
    pub fn any_messages(&self) -> Option<Messages> {
        let talk = |api: &ApiKey| Some((self.sender(*api)?, Target::All, *api));
        self.one_way_of(ApiKey::ALL.iter().filter_map(talk).collect())
    }

    /// The same of an API that transactions use.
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
        let talk = |api| Some((self.transactional_sender(api)?, Target::All, api));
        self.one_way_of(APIS.into_iter().filter_map(talk).collect())
    }

    /// The same between a real program and the brokers. Nobody knows yet which APIs it uses.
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

    /// Somebody who sends requests of an API for transactions, if the scenario has any.
    fn transactional_sender(&self, api: ApiKey) -> Option<Target> {
        let Surroundings {
            transactional, workers, ..
        } = self.scenario;
        let program = self.program(transactional.iter())?;
        match api {
            ApiKey::WriteTxnMarkers => Some(Target::All),
            // Leaders send it too, to verify or add a partition.
            ApiKey::AddPartitionsToTxn if below(self.other, 2) == 0 => Some(Target::All),
            ApiKey::AddOffsetsToTxn | ApiKey::TxnOffsetCommit => {
                self.program(transactional.iter().filter(|group| workers.contains(group)))
            }
            _ => Some(program),
        }
    }

    /// Somebody who sends requests of an API, if the scenario has one.
    fn sender(&self, api: ApiKey) -> Option<Target> {
        let Surroundings {
            producers,
            consumers,
            workers,
            ..
        } = self.scenario;
        let reader = || self.program(consumers.iter().chain(workers));
        match api {
            ApiKey::ApiVersions | ApiKey::Metadata => self.client(),
            ApiKey::Produce | ApiKey::InitProducerId => self.program(producers.iter()),
            ApiKey::Fetch if below(self.other, 2) == 0 => self.one_of(self.free),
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
            // These are rare, and nobody knows which node will send or forward the next.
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
            // Only administrators send the others, and the nemesis does not target them.
            _ => None,
        }
    }

    /// The requests or the responses of one of these: who asks, who answers, and by which API.
    fn one_way_of(&self, talks: Vec<(Target, Target, ApiKey)>) -> Option<Messages> {
        let place = (self.degree * 2.0 * talks.len() as f64) as usize;
        let (from, to, api) = talks.into_iter().nth(place / 2)?;
        let response = place % 2 == 1;
        let ends = if response {
            Ends { from: to, to: from }
        } else {
            Ends { from, to }
        };
        Some(Messages { ends, api, response })
    }

    /// A worker.
    pub fn worker(&self) -> Option<Target> {
        self.program(self.scenario.workers.iter())
    }

    /// A producer, a consumer or a worker.
    pub fn client(&self) -> Option<Target> {
        self.program(self.scenario.clients().chain(&self.scenario.workers))
    }

    /// A worker, or an instance of `[[programs]]`.
    pub fn worker_or_program(&self) -> Option<Target> {
        self.program(self.scenario.workers.iter().chain(&self.scenario.programs))
    }

    /// A producer, a consumer, a worker, or an instance of `[[programs]]`.
    pub fn client_or_program(&self) -> Option<Target> {
        let simulated = self.scenario.clients().chain(&self.scenario.workers);
        self.program(simulated.chain(&self.scenario.programs))
    }

    /// A topic.
    pub fn topic(&self) -> Option<TopicShape> {
        self.one_of(&self.scenario.topics)
    }

    /// One of these, unless there are none.
    pub fn one_of<T: Clone>(&self, all: &[T]) -> Option<T> {
        pick(all, self.who)
    }

    fn program<'a>(&self, groups: impl Iterator<Item = &'a Programs>) -> Option<Target> {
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

/// A number below `bound` out of 64 random bits.
pub fn below(bits: u64, bound: u64) -> u64 {
    ((u128::from(bits) * u128::from(bound)) >> 64) as u64
}
