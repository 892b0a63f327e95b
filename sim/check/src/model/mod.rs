//! What the rules know about the cluster: nodes, partitions, replicas, the metadata quorum, and what is committed.
//!
//! Only the `apply` modules change the model, and they report no findings. Rules get it by shared reference.

pub(crate) mod activity;
mod apply;
mod apply_log;
mod apply_replication;
pub(crate) mod blame;
mod change;
pub(crate) mod clients;
pub(crate) mod clocks;
mod commands;
pub(crate) mod committed_log;
mod configs;
mod context;
mod damage;
pub(crate) mod disks;
pub(crate) mod disturbances;
pub(crate) mod external;
mod forgetting;
pub(crate) mod format;
pub(crate) mod groups;
pub(crate) mod guarantee;
pub(crate) mod indexes;
pub(crate) mod keys;
mod late_expansion;
pub(crate) mod limit_settings;
mod limits;
pub(crate) mod locate;
mod losses;
pub(crate) mod names;
mod namesakes;
pub(crate) mod nodes;
pub(crate) mod observations;
mod partition;
mod positions;
pub(crate) mod quorum;
mod quorum_archive;
pub(crate) mod reads;
mod reassignments;
pub(crate) mod records;
mod recovery;
mod replica;
pub(crate) mod replica_log;
pub(crate) mod replica_set;
pub(crate) mod send_counts;
pub(crate) mod sends;
pub(crate) mod sent_keys;
mod sequences;
pub(crate) mod share;
pub(crate) mod sizes;
mod stale_epochs;
mod transaction_index;
pub(crate) mod transactions;
pub(crate) mod uid_set;
pub(crate) mod versions;
pub(crate) mod wire;
pub(crate) mod witness;

use core::time::Duration;

use broker_core::config::BrokerConfig;
use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::types::{BrokerEpoch, NodeId, TopicId, TopicPartition};
use sim_events::history::{At, SimTime};

use crate::contract::Contract;
use activity::Activity;
pub(crate) use change::*;
use clients::Clients;
pub(crate) use committed_log::{Commit, CommittedLog};
use configs::Configs;
pub(crate) use context::{CLOCK_SKEW_MS, Context};
pub(crate) use damage::{Extent, Harm, NO_END};
use external::External;
use forgetting::Forgetting;
use groups::Groups;
use guarantee::TopicGuarantee;
use limits::Limits;
pub(crate) use nodes::{DiskLoss, NodeName, Nodes};
pub(crate) use partition::*;
use positions::Positions;
pub(crate) use quorum::{Quorum, Voter};
use reads::Reads;
pub(crate) use records::uids_of;
pub(crate) use recovery::Recovered;
pub(crate) use replica::*;
pub(crate) use replica_log::{
    Batch, RecoveredBatch, ReplicaLog, bytes, chain, count_below, has_offset_in_epoch, originals, span,
};
pub(crate) use replica_set::ReplicaSet;
use sends::Sends;
use share::Shares;
use transactions::Transactions;
use wire::Wire;
pub(crate) use witness::{Evidence, NoteKind, Notes};

/// A topic of the scenario.
pub(crate) struct Topic {
    pub name: String,
    /// The topic's settings and what they guarantee.
    pub guarantee: TopicGuarantee,
    /// The partition count that the scenario declares. `None` for an undeclared topic.
    pub partitions: Option<u32>,
    /// The indexes in [`Model::partitions`] of all partitions that ever had this topic name, in ascending order.
    logs: Vec<usize>,
}

/// The state of the cluster and its clients, as derived from events.
pub(crate) struct Model {
    /// The scenario's topics, then others as they are created.
    pub topics: Vec<Topic>,
    /// Indexes into `topics`, by name.
    topic_indexes: IndexedMap<String, usize>,
    /// Every partition that has appeared in an event, in order of first appearance.
    pub partitions: Activity<Partition>,
    indexes: IndexedMap<TopicPartition, usize>,
    pub ids: SortedMap<TopicId, usize>,
    configs: Configs,
    /// Client quotas and replication throttles.
    pub limits: Limits,
    /// The indexes of the partitions that each node has ever led.
    ever_led: SortedMap<NodeId, SortedSet<usize>>,
    /// The indexes of the deleted partitions.
    deleted: Vec<usize>,
    /// When each client first received metadata with each topic id. Tracked only once some topic has been deleted.
    learned: SortedMap<(NodeId, TopicId), SimTime>,
    /// The data losses whose consequences `assess_losses` has yet to record, as (time of the loss, partition index).
    unassessed: Vec<(At, usize)>,
    /// The sequence numbers that each producer has used in each partition.
    numberings: IndexedMap<(NodeId, TopicPartition), sequences::Numbering>,
    /// The newest registration of each broker.
    pub brokers: SortedMap<NodeId, Registration>,
    /// The brokers that an administrator has unregistered.
    pub unregistered: SortedSet<NodeId>,
    /// The id of the offsets topic, once it exists.
    pub offsets_topic: Option<TopicId>,
    pub quorum: Quorum,
    /// The network traffic.
    pub wire: Wire,
    pub sends: Sends,
    pub forgetting: Forgetting,
    pub reads: Reads,
    pub clients: Clients,
    pub groups: Groups,
    pub positions: Positions,
    pub shares: Shares,
    pub transactions: Transactions,
    /// Replaces `reads`, `clients` and `groups` in a trial that is judged from the wire.
    pub external: External,
    pub contract: Contract,
    /// The brokers' settings.
    pub config: BrokerConfig,
    /// An upper bound for a few consecutive round trips.
    pub round_trips: Duration,
}

/// A broker as the controller knows it.
#[derive(Clone, Copy)]
pub(crate) struct Registration {
    pub epoch: BrokerEpoch,
    /// When the broker registered.
    pub since: At,
    /// When the broker was last fenced or unfenced.
    pub changed: At,
    /// A fenced broker may neither lead nor join ISRs.
    pub fenced: bool,
}

impl Model {
    /// The display name of a partition.
    pub fn label(&self, partition: TopicPartition) -> String {
        self.find(partition)
            .map_or_else(|| partition.to_string(), |partition| partition.label.clone())
    }

    /// The name of the topic that has or had this id.
    pub fn topic_name(&self, id: TopicId) -> Option<&str> {
        Some(&self.topics[*self.ids.get(&id)?].name)
    }

    pub fn new(contract: &Contract) -> Model {
        let topics = contract.topics.iter().map(|topic| Topic {
            name: topic.name.clone(),
            guarantee: TopicGuarantee::of(&topic.config, &contract.config),
            partitions: Some(topic.partitions),
            logs: Vec::new(),
        });
        Model {
            topics: topics.collect(),
            topic_indexes: contract
                .topics
                .iter()
                .map(|topic| topic.name.clone())
                .zip(0..)
                .collect(),
            partitions: Activity::new(),
            indexes: IndexedMap::new(),
            deleted: Vec::new(),
            learned: SortedMap::new(),
            unassessed: Vec::new(),
            numberings: IndexedMap::new(),
            ids: SortedMap::new(),
            ever_led: SortedMap::new(),
            brokers: SortedMap::new(),
            unregistered: SortedSet::new(),
            offsets_topic: None,
            config: contract.config.clone(),
            round_trips: contract.round_trips,
            quorum: Quorum::new(contract),
            wire: Wire::default(),
            sends: Sends::new(contract),
            forgetting: Forgetting::default(),
            reads: Reads::default(),
            clients: Clients::default(),
            groups: Groups::new(contract),
            positions: Positions::default(),
            shares: Shares::default(),
            transactions: Transactions::default(),
            external: External::new(contract),
            configs: Configs::default(),
            limits: Limits::default(),
            contract: contract.clone(),
        }
    }

    /// The partition's index in [`Model::partitions`]. Adds the partition if it is new.
    #[inline]
    pub fn partition_index(&mut self, id: TopicPartition) -> usize {
        self.index_of(id).unwrap_or_else(|| self.add_partition(id))
    }

    #[cold]
    fn add_partition(&mut self, id: TopicPartition) -> usize {
        let index = self.partitions.len();
        let partition = Partition::new(id, self);
        self.indexes.insert(id, index);
        if let Some(topic) = partition.topic {
            self.topics[topic].logs.push(index);
        }
        self.partitions.push(partition);
        self.note_recreation(index);
        index
    }

    /// The partition with this id, if it has appeared in any event.
    pub fn find(&self, id: TopicPartition) -> Option<&Partition> {
        Some(&self.partitions[self.index_of(id)?])
    }

    /// The partition's index in [`Model::partitions`], if it is known.
    pub fn index_of(&self, id: TopicPartition) -> Option<usize> {
        self.indexes.get(&id).copied()
    }

    /// The partitions of the topic with this name, including deleted topics of the same name.
    pub fn partitions_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Partition> {
        self.partitions_at(self.topic_indexes.get(topic).copied())
    }

    /// Like [`Model::partitions_of`], given the topic's index in [`Model::topics`].
    fn partitions_at(&self, topic: Option<usize>) -> impl Iterator<Item = &Partition> {
        let logs = topic.map_or(&[][..], |topic| &self.topics[topic].logs);
        logs.iter().map(|index| &self.partitions[*index])
    }

    /// The partition with this id, which is added if it is new.
    #[inline]
    pub fn partition(&mut self, id: TopicPartition) -> &mut Partition {
        let partition_index = self.partition_index(id);
        &mut self.partitions[partition_index]
    }

    pub fn is_fenced(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.fenced) || self.unregistered.contains(&broker)
    }

    /// The live replicas that lead on `node`, except those of idle and deleted partitions.
    pub fn active_leaders<'a>(&'a self, node: NodeId, nodes: &'a Nodes) -> impl Iterator<Item = ReplicaRef<'a>> {
        let led = self.ever_led.get(&node).into_iter().flatten();
        led.filter_map(move |index| {
            let partition = self
                .partitions
                .if_active(*index)
                .filter(|partition| partition.deleted.is_none())?;
            let replica = partition.replica_on(node)?;
            (replica.leading.is_some() && partition.is_live(replica.slot, nodes)).then_some(replica)
        })
    }

    /// Whether the topic of a partition was deleted.
    pub fn is_deleted(&self, partition: TopicPartition) -> bool {
        self.find(partition)
            .is_some_and(|partition| partition.deleted.is_some())
    }
}

/// The item at `index`. If the list is too short, it is first extended with default values.
#[inline]
pub(crate) fn get_or_grow<T: Default>(list: &mut Vec<T>, index: usize) -> &mut T {
    if list.len() <= index {
        list.resize_with(index + 1, T::default);
    }
    &mut list[index]
}
