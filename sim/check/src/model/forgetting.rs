//! Frees what a long trial knows of records that retention has deleted.
//!
//! A batch has *settled* when its sends have ended, every replica that could serve it has deleted it, and no consumer
//! holds it. The rules then see it as they would at the end of the trial. After that, a record is forgotten if nothing
//! about it is unusual: it is in the log once, where its ack says, and every group that began it has finished it.
//!
//! Should a forgotten record turn up again, the trial is inconclusive. It never passes for lack of evidence.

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
    /// How many sends there had been at the last attempt.
    attempted_at: usize,
    /// Why the trial cannot pass.
    pub missed: Option<String>,
}

/// What findings about other records may refer to.
#[derive(Default)]
struct Pins {
    uids: BTreeSet<Uid>,
    /// With the index of the partition.
    offsets: BTreeSet<(usize, Offset)>,
}

impl Forgetting {
    /// The record at `offset` cannot be judged, because it or an earlier copy was forgotten.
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
    /// Whether it is time for another attempt. Each reads all that is kept, so they become rarer as that grows.
    pub(crate) fn start_forgetting(&mut self) -> bool {
        let sends = &self.sends.sends;
        let interval = self
            .contract
            .forget_every
            .map(|interval| interval.max(sends.count() / 6));
        // A user's program may forward a record at any later time.
        let is_due = interval.is_some_and(|interval| sends.end() >= self.forgetting.attempted_at + interval)
            && !self.contract.has_user_programs;
        if is_due {
            self.forgetting.attempted_at = sends.end();
        }
        is_due
    }

    /// How many of a partition's batches have settled.
    pub(crate) fn settled_batches(&self, partition: &Partition, nodes: &Nodes) -> usize {
        let ledger = &partition.ledger;
        let Some(state) = partition.state.as_ref().filter(|_| self.may_forget(partition)) else {
            return 0;
        };
        let may_serve = |slot: &usize| {
            partition.is_live(*slot, nodes)
                || state.electable().contains(*slot)
                || state.elr.contains(*slot)
                || partition.promise.may_elect_unclean && state.replicas.contains(*slot)
        };
        let starts = (0..partition.replicas.len())
            .filter(may_serve)
            .map(|slot| partition.replicas[slot].mirror.start);
        let streams = self.reads.streams().iter();
        let streams =
            streams.filter(|stream| stream.partition == partition.index && nodes.is_in_run(stream.node, stream.life));
        let groups = self.groups.list().iter();
        let groups = groups.filter(|group| group.owners.live(nodes, partition.id).next().is_some());
        let end = starts
            .chain(streams.filter_map(|stream| stream.oldest_in_use()))
            .chain(groups.filter_map(|group| Some(group.work.of(partition.id)?.frontier())))
            .fold(partition.deleted_below, Offset::min);
        let has_ended = |batch: &&Batch| {
            let mut sends = ledger
                .records
                .between(batch.base, batch.next)
                .filter_map(|record| self.sends.find(record.uid?));
            sends.all(|send| send.outcome != Outcome::Pending)
        };
        let deleted = ledger.batches[ledger.placed..]
            .iter()
            .take_while(|batch| batch.next <= end);
        ledger.placed + deleted.take_while(has_ended).count()
    }

    /// The rules for transactions, compaction, share groups, forwarding and recreated topics read every record at the end.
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
            && partition.ledger.keys.is_none()
            && partition.ledger.transactions.is_empty()
            && !self.contract.workers.iter().any(needs_records)
            && !self.shares.dead_letter_topics.contains(topic)
            && self.predecessors(partition).next().is_none()
    }

    /// Forgets the placed records about which nothing is unusual, with their sends.
    pub(crate) fn forget_placed(&mut self) {
        let pins = self.pins();
        let mut forgotten = Vec::new();
        for index in 0..self.partitions.len() {
            let Some(last) = self.partitions[index].ledger.placed.checked_sub(1) else {
                continue;
            };
            let partition = &mut self.partitions[index];
            let end = partition.ledger.batches[last].next;
            let groups = Vec::from_iter(
                self.groups
                    .list()
                    .iter()
                    .filter_map(|group| group.work.of(partition.id)),
            );
            partition.ledger.records.forget(end, |offset, uid| {
                let is_settled = !pins.uids.contains(&uid)
                    && !pins.offsets.contains(&(index, offset))
                    && groups.iter().all(|progress| progress.is_settled(offset));
                let send = self.sends.place_of(uid).filter(|_| is_settled);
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
        // By partition and program. The next record is compared with this one.
        let mut latest = vec![None; self.partitions.len() * program_count];
        let mut last_placed = None;
        let placed_ends = Vec::from_iter(self.partitions.iter().map(|partition| {
            partition.ledger.batches[..partition.ledger.placed]
                .last()
                .map_or(Offset::ZERO, |batch| batch.next)
        }));
        for send in self.sends.sends.values() {
            if let Some((partition, _)) = send.location() {
                latest[partition * program_count + send.program as usize] = Some(send.uid);
                last_placed = last_placed.max(Some(send.uid));
                if self.is_as_acknowledged(send) {
                    continue;
                }
                pins.uids.insert(send.uid);
            }
            let named = self.sends.ack(send).and_then(|ack| Some((ack.partition, ack.offset?)));
            pins.offsets
                .extend(named.filter(|(partition, offset)| *offset < placed_ends[*partition]));
        }
        for stream in self.reads.streams() {
            let offsets = stream.last_poll.start.0..stream.last_poll.end.min(placed_ends[stream.partition]).0;
            pins.offsets
                .extend(offsets.map(|offset| (stream.partition, Offset(offset))));
        }
        pins.uids.extend(latest.into_iter().flatten());
        for partition in self.partitions.iter().filter(|partition| !partition.is_internal) {
            for (offset, record) in partition
                .ledger
                .records
                .kept()
                .filter(|(_, record)| record.uid <= last_placed)
            {
                let location = record.uid.and_then(|uid| self.sends.find(uid)?.location());
                if location.is_some_and(|first| first != (partition.index, offset) || record.stage != Stage::Placed) {
                    pins.uids.extend(record.uid);
                }
            }
            for (offset, record) in partition.ledger.versions.iter().flat_map(|lost| lost.records.kept()) {
                pins.uids.extend(record.uid);
                pins.offsets.insert((partition.index, offset));
            }
        }
        pins
    }

    /// Whether a placed send succeeded, and is where its ack says. With `acks=0`, that names no offset.
    fn is_as_acknowledged(&self, send: Send) -> bool {
        self.sends.ack(send).is_some_and(|ack| match ack.offset {
            Some(offset) => send.location() == Some((ack.partition, offset)),
            None => ack.acks == Acks::None,
        })
    }

    /// About how many bytes are kept for records and batches.
    pub(crate) fn bytes(&self) -> usize {
        /// For each record of a share group, each copy, and each output.
        const DETAILS: usize = 128;
        /// A batch's outline, its append and its commit.
        const BATCH: usize = 120;
        let partitions = self.partitions.iter().map(|partition| {
            let ledger = &partition.ledger;
            let shares = self
                .shares
                .groups
                .values()
                .filter(|group| group.partitions.contains_key(&partition.id));
            let details = shares.count() * ledger.end().0 as usize;
            let keys = ledger.keys.as_ref().map_or(0, |keys| keys.bytes());
            let lost: usize = ledger.versions.iter().map(|lost| lost.records.bytes()).sum();
            let outlines = ledger.batches.len() * (BATCH + size_of::<super::Batch>() * partition.replicas.len());
            ledger.records.bytes() + lost + outlines + keys + details * DETAILS
        });
        let work = self.groups.list().iter().map(|group| group.work.bytes());
        let forwarded = self.groups.copies.all().count() + self.transactions.outputs.len();
        self.sends.bytes() + partitions.chain(work).sum::<usize>() + forwarded * DETAILS
    }
}
