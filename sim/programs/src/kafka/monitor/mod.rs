//! Derives trace events from a real cluster: which node leads, what each replica has, and what is committed.
//!
//! `watcher` reports which logs have changed, and `segments` reads them. `metadata` replays the metadata log.
//! `partition` tracks the replicas of one partition, `groups` the members of consumer groups, `commits` their offsets,
//! and `share_groups` the members and stored state of share groups.

mod commits;
mod fields;
mod groups;
mod metadata;
mod partition;
mod segments;
mod share_groups;
mod syncs;
#[cfg(test)]
mod tests;
mod watcher;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use broker_core::broker::Roles;
use broker_core::config::{KafkaVersion, TopicConfig};
use broker_core::protocol::{Request, Response};
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{NodeId, TopicName, TopicPartition};

use crate::kafka::cluster::{Cluster, METADATA_FOLDER};
use groups::Groups;
use metadata::Metadata;
use partition::Partition;
use segments::Log;
use share_groups::ShareGroups;
use syncs::Syncs;
pub use syncs::UnsyncedFrom;
use watcher::{Folder, Watcher};

/// Events in causal order, each with its node.
type Derived = Vec<(NodeId, Event)>;

/// Observes a real cluster, and derives the events that the model would report.
///
/// Call [`Monitor::read_logs`] while the nodes are not executing, and always before [`Monitor::response`]: a response
/// may acknowledge what its node has just written.
pub struct Monitor {
    watcher: Watcher,
    syncs: Syncs,
    metadata: Metadata,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// The partition stored in each folder. Looking it up by the folder's name would be wrong once the topic has been
    /// recreated.
    folders: BTreeMap<Folder, TopicPartition>,
    groups: Groups,
    share_groups: ShareGroups,
    derived: Derived,
}

impl Monitor {
    /// Creates a monitor. It watches no node until [`Monitor::disk_formatted`] gives it the node's log directory.
    pub fn new(cluster: &Cluster) -> io::Result<Monitor> {
        let voters = cluster.nodes.iter().filter(|node| node.roles != Roles::Broker);
        let mut monitor = Monitor::with(voters.map(|node| node.id), cluster.config.topic_defaults())?;
        monitor.groups.commits.ignores_timed_out = cluster.config.version == KafkaVersion::V3_9;
        Ok(monitor)
    }

    fn with(voters: impl Iterator<Item = NodeId>, topic_defaults: TopicConfig) -> io::Result<Monitor> {
        Ok(Monitor {
            watcher: Watcher::new()?,
            syncs: Syncs::default(),
            metadata: Metadata::new(voters, topic_defaults),
            partitions: BTreeMap::new(),
            folders: BTreeMap::new(),
            groups: Groups::default(),
            share_groups: ShareGroups::default(),
            derived: Vec::new(),
        })
    }

    /// Call when a node gets a new log directory. Forgets the node's former logs, and watches the directory.
    pub fn disk_formatted(&mut self, node: NodeId, directory: &Path) -> io::Result<()> {
        self.metadata.forget_log(node);
        self.folders.retain(|folder, _| folder.node != node);
        self.partitions
            .values_mut()
            .for_each(|partition| partition.forget_replica(node));
        self.watcher.watch_node(node, directory)
    }

    /// Call when a node's process has been started.
    pub fn started(&mut self, node: NodeId) {
        for partition in self.partitions.values_mut() {
            partition.recover(node, &mut self.derived);
        }
    }

    /// Call when a node's process has ended.
    pub fn ended(&mut self, node: NodeId) -> io::Result<()> {
        self.visit_logs(node, Log::scan_files)
    }

    /// Call when a power loss has undone writes of a node whose process has [ended](Monitor::ended).
    ///
    /// The logs are reported as recovered immediately, because another replica may be elected before this node is back,
    /// and the checks then need to know which replicas still have a record.
    pub fn power_lost(&mut self, node: NodeId) -> io::Result<()> {
        self.visit_logs(node, Log::lose_power)?;
        self.started(node);
        self.metadata.check_durable()
    }

    fn visit_logs(&mut self, node: NodeId, visit: fn(&mut Log, &Path) -> io::Result<()>) -> io::Result<()> {
        for (folder, path) in self.watcher.folders_of(node) {
            let log = if folder.name == METADATA_FOLDER {
                self.metadata.log_mut(node)
            } else {
                let id = self.folders.get(&folder);
                id.and_then(|id| self.partitions.get_mut(id)?.log_mut(node))
            };
            if let Some(log) = log {
                visit(log, &path)?;
            }
        }
        Ok(())
    }

    /// Reads what the nodes have written since the last call.
    pub fn read_logs(&mut self, unsynced_from: UnsyncedFrom<'_>) -> io::Result<()> {
        let mut changes = self.watcher.changes()?;
        changes.written.extend(self.syncs.ended(unsynced_from));
        for (folder, path) in changes
            .written
            .iter()
            .filter(|(folder, _)| folder.name == METADATA_FOLDER)
        {
            let unsynced_bytes = self.syncs.unsynced_bytes(folder, path, unsynced_from)?;
            for (node, event) in self.metadata.read(folder.node, path, unsynced_bytes)? {
                self.apply_metadata(node, event);
            }
        }
        for folder in changes.removed {
            if let Some(partition) = self.folders.remove(&folder).and_then(|id| self.partitions.get_mut(&id)) {
                partition.remove_replica(folder.node, &mut self.derived);
            }
        }
        for (folder, path) in changes.written {
            self.read_replica(folder, &path, unsynced_from)?;
        }
        if let Some(min_isr) = self.metadata.min_isr(TopicName::CONSUMER_OFFSETS) {
            let commits = &mut self.groups.commits;
            commits.serve_replicated(&self.partitions, min_isr, &mut self.derived);
        }
        Ok(())
    }

    fn apply_metadata(&mut self, node: NodeId, event: Event) {
        self.derived.push((node, event.clone()));
        match event {
            Event::PartitionChanged(state) => {
                let partition = self
                    .partitions
                    .entry(state.partition)
                    .or_insert_with(|| Partition::new(state.clone()));
                partition.set_state(state, &mut self.derived);
            }
            Event::TopicDeleted(deleted) => self.partitions.retain(|id, _| id.topic != deleted.topic),
            _ => {}
        }
    }

    fn read_replica(&mut self, folder: Folder, path: &Path, unsynced_from: UnsyncedFrom<'_>) -> io::Result<()> {
        let Some(id) = self
            .folders
            .get(&folder)
            .copied()
            .or_else(|| self.partition_named(&folder.name))
        else {
            return Ok(());
        };
        let node = folder.node;
        let unsynced_bytes = if self.metadata.flushes_each(id.topic) {
            self.syncs.unsynced_bytes(&folder, path, unsynced_from)?
        } else {
            0
        };
        self.folders.insert(folder, id);
        let Some(partition) = self.partitions.get_mut(&id) else {
            return Ok(());
        };
        let is_offsets_topic = self.metadata.topic(TopicName::CONSUMER_OFFSETS) == Some(id.topic);
        let is_share_state = self.metadata.topic(TopicName::SHARE_GROUP_STATE) == Some(id.topic);
        for (node, event) in partition.read(node, path, unsynced_bytes)? {
            self.derived.push((node, event.clone()));
            if let Event::Appended(append) = event
                && append.role == ReplicaRole::Leader
            {
                let out = &mut self.derived;
                if is_offsets_topic {
                    self.groups.appended(node, &append, &self.metadata, out);
                    self.share_groups.offsets_appended(node, &append, out);
                } else if is_share_state {
                    let unknown = || io::Error::other("__share_group_state has a record of an unknown format");
                    self.share_groups
                        .state_appended(node, &append, out)
                        .ok_or_else(unknown)?;
                }
            }
        }
        Ok(())
    }

    /// The partition of a folder such as `orders-0`. `None` for a folder that awaits deletion, whose name has a suffix.
    fn partition_named(&self, folder: &str) -> Option<TopicPartition> {
        let (topic, index) = folder.rsplit_once('-')?;
        Some(TopicPartition::new(self.metadata.topic(topic)?, index.parse().ok()?))
    }

    /// Call when a client's request has reached a node.
    pub fn request(&mut self, node: NodeId, request: &Request) {
        match request {
            Request::ShareGroupHeartbeat(heartbeat) => self.share_groups.request(heartbeat),
            _ => self.groups.request(node, request, &mut self.derived),
        }
    }

    /// Call when a node has responded to a client.
    pub fn response(&mut self, node: NodeId, request: &Request, response: &Response) {
        let out = &mut self.derived;
        match (request, response) {
            (Request::Produce(request), Response::Produce(response)) => {
                for (id, batch) in &request.partitions {
                    let result = response.partitions.iter().find(|result| result.partition == *id);
                    // Before version 13, Produce has no topic ids, and so can succeed in a recreated topic.
                    let id = self.metadata.successor(*id).unwrap_or(*id);
                    if let Some((partition, result)) = self.partitions.get_mut(&id).zip(result) {
                        partition.produced(node, request.acks, batch, result, out);
                    }
                }
            }
            (_, Response::Fetch(response)) => {
                for result in response.partitions.iter().filter(|result| result.error.is_ok()) {
                    if let Some(partition) = self.partitions.get_mut(&result.partition) {
                        partition.commit(node, result.high_watermark, out);
                        partition.raise_start(node, result.log_start_offset, out);
                    }
                }
            }
            (_, Response::ShareFetch(response)) => {
                // A ShareFetch response has no high watermark, but only committed records can be acquired.
                for result in &response.partitions {
                    if let Some((partition, last)) =
                        self.partitions.get_mut(&result.partition).zip(result.records.last())
                    {
                        partition.commit(node, last.next_offset(), out);
                    }
                }
            }
            (Request::ShareGroupHeartbeat(request), Response::ShareGroupHeartbeat(response)) => {
                self.share_groups.response(node, request, response, out);
            }
            (_, Response::DeleteRecords(response)) => {
                for (id, result) in &response.partitions {
                    if let Some((partition, start)) = self.partitions.get_mut(id).zip(result.ok()) {
                        partition.raise_start(node, start, out);
                    }
                }
            }
            _ => self.groups.response(node, request, response, out),
        }
    }

    /// Takes the events since the last call in causal order, each with its node.
    pub fn take(&mut self) -> Vec<(NodeId, Event)> {
        std::mem::take(&mut self.derived)
    }
}
