//! Tracks the replicas of one partition on real nodes.
//!
//! No file holds a leader's current high watermark, so this module tracks a lower bound. A batch counts as committed
//! once a response says so, or once every replica has it and is in sync. A client sees a record only in a response, so
//! the bound covers all that clients have seen.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use broker_core::protocol::{Acks, ProducePartitionResponse, RecordBatch};
use broker_core::trace::{self, Event, PartitionChanged, ReplicaRole, StartCause, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use super::Derived;
use super::segments::{Log, latest_epoch};

pub(super) struct Partition {
    state: PartitionChanged,
    /// The partition state at the start of each epoch whose leader has not taken over yet.
    elections: BTreeMap<LeaderEpoch, PartitionChanged>,
    /// The newest epoch whose leader has taken over, and that leader.
    leader: Option<(LeaderEpoch, NodeId)>,
    replicas: BTreeMap<NodeId, Replica>,
}

#[derive(Default)]
struct Replica {
    log: Log,
    /// The epoch in which the replica believes that it is the leader, if any.
    leading: Option<LeaderEpoch>,
    start: Offset,
    high_watermark: Offset,
}

impl Partition {
    pub fn new(state: PartitionChanged) -> Partition {
        Partition {
            elections: BTreeMap::from([(state.leader_epoch, state.clone())]),
            state,
            leader: None,
            replicas: BTreeMap::new(),
        }
    }

    pub fn set_state(&mut self, state: PartitionChanged, out: &mut Derived) {
        if state.leader_epoch != self.state.leader_epoch {
            self.elections.insert(state.leader_epoch, state.clone());
        } else if let Some(leader) = state.leader.filter(|_| state.isr != self.state.isr) {
            let change = trace::IsrChanged {
                partition: state.partition,
                leader_epoch: state.leader_epoch,
                partition_epoch: state.partition_epoch,
                isr: state.isr.clone(),
            };
            out.push((leader, Event::IsrChanged(change)));
        }
        self.state = state;
        self.commit_replicated(out);
    }

    /// Reports that a restarted node has recovered the log that its previous process left.
    pub fn recover(&mut self, node: NodeId, out: &mut Derived) {
        let Some(replica) = self.replicas.get_mut(&node) else {
            return;
        };
        replica.leading = None;
        replica.start = replica.start.min(replica.log.end());
        if let Some(lost_from) = replica.log.lost_from.take() {
            replica.high_watermark = replica.high_watermark.min(lost_from);
        }
        let recovered = trace::LogRecovered {
            partition: self.state.partition,
            log_start_offset: replica.start,
            log_end_offset: replica.log.end(),
            cut_bytes: 0,
            batches: replica.log.from(replica.start).to_vec(),
            files: Vec::new(),
        };
        out.push((node, Event::LogRecovered(recovered)));
    }

    pub fn log_mut(&mut self, node: NodeId) -> Option<&mut Log> {
        Some(&mut self.replicas.get_mut(&node)?.log)
    }

    pub fn forget_replica(&mut self, node: NodeId) {
        self.replicas.remove(&node);
    }

    pub fn remove_replica(&mut self, node: NodeId, out: &mut Derived) {
        self.forget_replica(node);
        let partition = self.state.partition;
        out.push((node, Event::ReplicaRemoved(trace::ReplicaRemoved { partition })));
    }

    /// Catches up with the files of a replica.
    pub fn read(&mut self, node: NodeId, folder: &Path, unsynced_bytes: u64) -> io::Result<Derived> {
        let partition = self.state.partition;
        let mut out = Vec::new();
        if !self.replicas.contains_key(&node) {
            self.replica(node);
            self.recover(node, &mut out);
            self.follow(node, Offset::ZERO, &mut out);
        }
        let mut log = std::mem::take(&mut self.replica(node).log);
        let leader = self.leader.and_then(|(_, leader)| self.replicas.get(&leader));
        let change = log.read(folder, leader.map_or(&Log::default(), |leader| &leader.log))?;
        let end = log.end();
        log.unsynced_bytes = unsynced_bytes;
        self.replica(node).log = log;
        if let Some(to) = change.truncated_to {
            let replica = self.replica(node);
            replica.start = replica.start.min(to);
            replica.high_watermark = replica.high_watermark.min(to);
            self.follow(node, to, &mut out);
            let truncated = trace::Truncated {
                partition,
                to,
                leader_epoch: self.state.leader_epoch,
                cause: TruncationCause::DivergingEpoch,
            };
            out.push((node, Event::Truncated(truncated)));
        }
        for batch in change.appended {
            self.lead_if_elected(node, batch.leader_epoch(), batch.base_offset(), &mut out);
            if self
                .replica(node)
                .leading
                .is_some_and(|epoch| epoch != batch.leader_epoch())
            {
                self.follow(node, batch.base_offset(), &mut out);
            }
            let role = self
                .replica(node)
                .leading
                .map_or(ReplicaRole::Follower, |_| ReplicaRole::Leader);
            out.push((node, Event::Appended(trace::Appended { partition, role, batch })));
        }
        if self.elections.values().any(|election| election.leader == Some(node))
            && let Some(epoch) = latest_epoch(folder)
        {
            self.lead_if_elected(node, epoch, end, &mut out);
        }
        self.commit_replicated(&mut out);
        self.raise_start(node, change.start, &mut out);
        Ok(out)
    }

    fn replica(&mut self, node: NodeId) -> &mut Replica {
        self.replicas.entry(node).or_default()
    }

    fn lead_if_elected(&mut self, node: NodeId, epoch: LeaderEpoch, end: Offset, out: &mut Derived) {
        let is_elected = |_: &LeaderEpoch, election: &mut PartitionChanged| election.leader == Some(node);
        let Some((_, election)) = self.elections.extract_if(epoch..=epoch, is_elected).next() else {
            return;
        };
        self.leader = self.leader.max(Some((epoch, node)));
        self.replica(node).leading = Some(epoch);
        let event = trace::BecameLeader {
            partition: election.partition,
            leader_epoch: epoch,
            partition_epoch: election.partition_epoch,
            epoch_start_offset: end,
            high_watermark: self.replica(node).high_watermark,
            isr: election.isr,
            log: Box::default(),
        };
        out.push((node, Event::BecameLeader(event)));
    }

    fn follow(&mut self, node: NodeId, end: Offset, out: &mut Derived) {
        self.replica(node).leading = None;
        let event = trace::BecameFollower {
            partition: self.state.partition,
            leader: self.state.leader.filter(|leader| *leader != node),
            leader_epoch: self.state.leader_epoch,
            log_end_offset: end,
            high_watermark: self.replica(node).high_watermark,
            log: Box::default(),
        };
        out.push((node, Event::BecameFollower(event)));
    }

    /// The current epoch and its leader, if the ISR is large enough and all its members have this batch.
    pub fn leader_if_replicated(&self, batch: &RecordBatch, min_isr: usize) -> Option<(LeaderEpoch, NodeId)> {
        let state = &self.state;
        let has_batch = |node| {
            self.replicas
                .get(node)
                .is_some_and(|replica| replica.log.find(batch).is_some())
        };
        if state.isr.len() < min_isr.min(state.replicas.len()) || !state.isr.iter().all(has_batch) {
            return None;
        }
        Some((state.leader_epoch, state.leader?))
    }

    /// Raises the high watermark to the end of what all replicas have synced, if they are all in the ISR.
    fn commit_replicated(&mut self, out: &mut Derived) {
        let state = &self.state;
        let Some((_, leader)) = self.leader.filter(|(epoch, _)| *epoch == state.leader_epoch) else {
            return;
        };
        let shared_end = |node: &NodeId| {
            let last = self
                .replicas
                .get(node)?
                .log
                .last_synced()
                .filter(|_| state.isr.contains(node))?;
            self.replicas.get(&leader)?.log.find(last).map(RecordBatch::next_offset)
        };
        if let Some(end) = state.replicas.iter().map(shared_end).min().flatten() {
            self.commit(leader, end, out);
        }
    }

    /// Records that `node` has shown a high watermark of at least `to`. If it is a follower, its leader has reached
    /// that too.
    pub fn commit(&mut self, node: NodeId, to: Offset, out: &mut Derived) {
        let Some(reporter) = self.replicas.get(&node) else {
            return;
        };
        let Some((leader_epoch, leader)) = reporter.leading.map(|epoch| (epoch, node)).or(self.leader) else {
            return;
        };
        let last = reporter.log.from(to.plus(-1)).first().cloned();
        let has_all = |replica: &Replica| last.as_ref().is_some_and(|last| replica.log.find(last).is_some());
        let Some(from) = self
            .replicas
            .get(&leader)
            .filter(|leader| has_all(leader))
            .map(|leader| leader.high_watermark)
        else {
            return;
        };
        if from >= to {
            return;
        }
        for replica in self.replicas.values_mut().filter(|replica| has_all(replica)) {
            replica.high_watermark = replica.high_watermark.max(to);
        }
        let event = trace::HighWatermarkChanged {
            partition: self.state.partition,
            role: ReplicaRole::Leader,
            leader_epoch,
            from,
            to,
        };
        out.push((leader, Event::HighWatermarkChanged(event)));
    }

    /// Records that `node` has deleted its records before `to`. This also proves that they were committed.
    pub fn raise_start(&mut self, node: NodeId, to: Offset, out: &mut Derived) {
        let Some(replica) = self.replicas.get_mut(&node).filter(|replica| replica.start < to) else {
            return;
        };
        let from = std::mem::replace(&mut replica.start, to);
        self.commit(node, to, out);
        // The cause is a placeholder, since the files do not reveal why the records were deleted.
        let event = trace::LogStartRaised {
            partition: self.state.partition,
            from,
            to,
            cause: StartCause::Leader,
        };
        out.push((node, Event::LogStartRaised(event)));
    }

    /// Records a node's response to the producer of `batch`.
    pub fn produced(
        &mut self,
        node: NodeId,
        acks: Acks,
        batch: &RecordBatch,
        result: &ProducePartitionResponse,
        out: &mut Derived,
    ) {
        let first = result.base_offset.filter(|_| result.error.is_ok());
        let offsets = first.map(|first| (first, first.plus(batch.last_offset_delta().into())));
        if let Some((_, last)) = offsets.filter(|_| acks == Acks::All) {
            self.commit(node, last.plus(1), out);
        }
        let Some(replica) = self.replicas.get(&node) else {
            return;
        };
        let event = trace::ProduceAnswered {
            partition: self.state.partition,
            acks,
            error: result.error,
            offsets,
            leader_epoch: replica.leading.unwrap_or(LeaderEpoch::NONE),
            high_watermark: replica.high_watermark,
            isr_at_append: self.state.isr.len() as u32,
            min_insync_replicas: 1,
        };
        out.push((node, Event::ProduceAnswered(event)));
    }
}
