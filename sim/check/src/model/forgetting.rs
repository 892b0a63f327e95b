//! Frees the model's data about records that retention has deleted, to limit the memory of long trials.
//!
//! A batch has *settled* when its sends have completed, every replica that could serve it has deleted it, and no
//! consumer holds it. The rules then judge it as they would at the end of the trial. After that, a record is forgotten
//! if nothing about it is unusual: it is in the log once, at its acknowledged offset, and every group that began it has
//! finished it.
//!
//! If a forgotten record turns up again, the trial is inconclusive. It never passes for lack of evidence.

use std::collections::BTreeSet;

use broker_core::protocol::Acks;
use broker_core::types::Offset;
use sim_events::history::Uid;
use sim_scenario::scenario::{CommitMode, WorkerGroup};

use super::records::Stage;
use super::sends::{Outcome, Send};
use super::{Batch, Model, Nodes, Partition};

#[derive(Default)]
pub(crate) struct Forgetting {
    /// The number of sends at the last attempt to forget records.
    attempted_at: usize,
    /// Why the trial is inconclusive, if a forgotten record came back.
    pub missed: Option<String>,
}

/// Records that must not be forgotten, because findings about other records may refer to them.
#[derive(Default)]
struct Pins {
    uids: BTreeSet<Uid>,
    /// The pinned locations, as (partition index, offset).
    offsets: BTreeSet<(usize, Offset)>,
}

impl Forgetting {
    /// Makes the trial inconclusive, because the record at `offset` or an earlier copy of it was forgotten.
    #[cold]
    pub(super) fn miss(&mut self, partition: &Partition, offset: Offset) {
        self.missed.get_or_insert_with(|| {
            format!(
                "a deleted record came back after the checks had forgotten it: see offset {offset} of {}; \
                 lower `rate` or raise `retention.ms`",
                partition.label
            )
        });
    }
}

impl Model {
    /// Whether it is time for another attempt to forget records. Each attempt scans all kept records, so the interval
    /// grows with their number.
    pub(crate) fn start_forgetting(&mut self) -> bool {
        let sends = &self.sends.sends;
        let interval = self
            .contract
            .forget_every
            .map(|interval| interval.max(sends.count() / 6));
        // Never forget with user programs, which may forward a record at any later time.
        let is_due = interval.is_some_and(|interval| sends.end() >= self.forgetting.attempted_at + interval)
            && !self.contract.has_user_programs;
        if is_due {
            self.forgetting.attempted_at = sends.end();
        }
        is_due
    }

    /// How many of a partition's batches have settled.
    pub(crate) fn settled_batches(&self, partition: &Partition, nodes: &Nodes) -> usize {
        let committed_log = &partition.committed_log;
        let Some(state) = partition.state.as_ref().filter(|_| self.may_forget(partition)) else {
            return 0;
        };
        let may_serve = |slot: &usize| {
            partition.is_live(*slot, nodes)
                || state.electable().contains(*slot)
                || state.elr.contains(*slot)
                || partition.guarantee.may_elect_unclean && state.replicas.contains(*slot)
        };
        let starts = (0..partition.replicas.len())
            .filter(may_serve)
            .map(|slot| partition.replicas[slot].replica_log.start);
        let streams = self.reads.streams().iter();
        let streams = streams.filter(|stream| {
            stream.partition == partition.index && nodes.is_incarnation_up(stream.node, stream.process_incarnation)
        });
        let groups = self.groups.list().iter();
        let groups = groups.filter(|group| group.owners.live(nodes, partition.id).next().is_some());
        let end = starts
            .chain(streams.filter_map(|stream| stream.oldest_in_use()))
            .chain(groups.filter_map(|group| Some(group.work.of(partition.id)?.frontier())))
            .fold(partition.deleted_below, Offset::min);
        let has_ended = |batch: &&Batch| {
            let mut sends = committed_log
                .records
                .between(batch.base, batch.next)
                .filter_map(|record| self.sends.find(record.uid?));
            sends.all(|send| send.outcome != Outcome::Pending)
        };
        let deleted = committed_log.batches[committed_log.located..]
            .iter()
            .take_while(|batch| batch.next <= end);
        committed_log.located + deleted.take_while(has_ended).count()
    }

    /// Whether a partition's records may be forgotten. The rules for transactions, compaction, share groups, forwarding
    /// and recreated topics need every record at the end.
    fn may_forget(&self, partition: &Partition) -> bool {
        let Some(topic) = partition.topic.map(|index| &self.topics[index].name) else {
            return false;
        };
        let needs_records = |workers: &WorkerGroup| {
            let outputs = workers.program.output_topics();
            let is_plain = outputs.is_empty() && !workers.is_share() && workers.commit != CommitMode::Transaction;
            outputs.contains(&topic.as_str()) || !is_plain && workers.topics.contains(topic)
        };
        partition.deleted_below > Offset::ZERO
            && !partition.is_internal
            && partition.committed_log.keys.is_none()
            && partition.committed_log.transactions.is_empty()
            && !self.contract.workers.iter().any(needs_records)
            && !self.shares.dead_letter_topics.contains(topic)
            && self.predecessors(partition).next().is_none()
    }

    /// Forgets the ordinary records that have been matched to their sends (located), together with those sends.
    pub(crate) fn forget_located(&mut self) {
        let pins = self.pins();
        let mut forgotten = Vec::new();
        for index in 0..self.partitions.len() {
            let Some(last) = self.partitions[index].committed_log.located.checked_sub(1) else {
                continue;
            };
            let partition = &mut self.partitions[index];
            let end = partition.committed_log.batches[last].next;
            let groups = Vec::from_iter(
                self.groups
                    .list()
                    .iter()
                    .filter_map(|group| group.work.of(partition.id)),
            );
            partition.committed_log.records.forget(end, |offset, uid| {
                let is_settled = !pins.uids.contains(&uid)
                    && !pins.offsets.contains(&(index, offset))
                    && groups.iter().all(|progress| progress.is_settled(offset));
                let send = self.sends.index_of(uid).filter(|_| is_settled);
                forgotten.extend(send);
                send.is_some()
            });
            self.groups.forget_work(partition, end);
        }
        self.sends.forget(forgotten);
    }

    fn pins(&self) -> Pins {
        let mut pins = Pins::default();
        let program_count = self.sends.nodes.len();
        // The latest record by partition and program. It is pinned because the next record is compared with it.
        let mut latest = vec![None; self.partitions.len() * program_count];
        let mut last_located = None;
        let located_ends = Vec::from_iter(self.partitions.iter().map(|partition| {
            partition.committed_log.batches[..partition.committed_log.located]
                .last()
                .map_or(Offset::ZERO, |batch| batch.next)
        }));
        for send in self.sends.sends.values() {
            if let Some((partition, _)) = send.location() {
                latest[partition * program_count + send.program as usize] = Some(send.uid);
                last_located = last_located.max(Some(send.uid));
                if self.is_as_acknowledged(send) {
                    continue;
                }
                pins.uids.insert(send.uid);
            }
            let named = self.sends.ack(send).and_then(|ack| Some((ack.partition, ack.offset?)));
            pins.offsets
                .extend(named.filter(|(partition, offset)| *offset < located_ends[*partition]));
        }
        for stream in self.reads.streams() {
            let offsets = stream.last_poll.start.0..stream.last_poll.end.min(located_ends[stream.partition]).0;
            pins.offsets
                .extend(offsets.map(|offset| (stream.partition, Offset(offset))));
        }
        pins.uids.extend(latest.into_iter().flatten());
        for partition in self.partitions.iter().filter(|partition| !partition.is_internal) {
            for (offset, record) in partition
                .committed_log
                .records
                .kept()
                .filter(|(_, record)| record.uid <= last_located)
            {
                let location = record.uid.and_then(|uid| self.sends.find(uid)?.location());
                if location.is_some_and(|first| first != (partition.index, offset) || record.stage != Stage::Located) {
                    pins.uids.extend(record.uid);
                }
            }
            for (offset, record) in partition
                .committed_log
                .lost_versions
                .iter()
                .flat_map(|lost| lost.records.kept())
            {
                pins.uids.extend(record.uid);
                pins.offsets.insert((partition.index, offset));
            }
        }
        pins
    }

    /// Whether a located send succeeded and is at its acknowledged offset. With `acks=0`, there is no offset to
    /// compare.
    fn is_as_acknowledged(&self, send: Send) -> bool {
        self.sends.ack(send).is_some_and(|ack| match ack.offset {
            Some(offset) => send.location() == Some((ack.partition, offset)),
            None => ack.acks == Acks::None,
        })
    }

    /// The approximate number of bytes that the model keeps for records and batches.
    pub(crate) fn bytes(&self) -> usize {
        /// The bytes for each record of a share group, each copy and each output.
        const DETAILS: usize = 128;
        /// The bytes for a batch's summary, append and commit.
        const BATCH: usize = 120;
        let partitions = self.partitions.iter().map(|partition| {
            let committed_log = &partition.committed_log;
            let shares = self
                .shares
                .groups
                .values()
                .filter(|group| group.partitions.contains_key(&partition.id));
            let details = shares.count() * committed_log.end().0 as usize;
            let keys = committed_log.keys.as_ref().map_or(0, |keys| keys.bytes());
            let lost: usize = committed_log
                .lost_versions
                .iter()
                .map(|lost| lost.records.bytes())
                .sum();
            let summaries =
                committed_log.batches.len() * (BATCH + size_of::<super::Batch>() * partition.replicas.len());
            committed_log.records.bytes() + lost + summaries + keys + details * DETAILS
        });
        let work = self.groups.list().iter().map(|group| group.work.bytes());
        let forwarded = self.groups.copies.all().count() + self.transactions.outputs.len();
        self.sends.bytes() + partitions.chain(work).sum::<usize>() + forwarded * DETAILS
    }
}
