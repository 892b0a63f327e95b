//! Routes the facts and the history of a running trial to the parts of [`Metrics`].

use broker_core::protocol::{RecordBatch, Response};
use broker_core::trace::{self, Event, ReplicaRole, StartCause};
use broker_core::types::{NodeId, Offset, TopicName, TopicPartition};

use super::Metrics;
use super::progress::Progress;
use super::steps::Steps;
use crate::history::{
    At, Entry, Environment, Link, Observer, PolledRecord, SendFailed, SendUnknown, SendsOk, SimTime, Sought, Traffic,
    What,
};
use crate::scenario::measures::Quantity;

impl Observer for Metrics {
    fn wants_stored(&self) -> bool {
        self.is_detailed
    }

    #[inline]
    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if !self.is_detailed {
            return;
        }
        self.count_cross_zone(at, link, traffic);
        if let Traffic::Answered(_, Response::Produce(body)) = traffic {
            for _ in body.partitions.iter().filter(|result| !result.error.is_ok()) {
                self.did(at.time, link.client, Quantity::ProduceErrors, 1);
            }
        }
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        let stored = self.disks.entry(node).or_default();
        stored.bytes.set(at.time, bytes as i64);
        stored.segments.set(at.time, segments as i64);
    }

    fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        let totals = self.network.entry(node).or_default();
        totals[0].set(at.time, received as i64);
        totals[1].set(at.time, sent as i64);
    }

    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        if !self.moves.is_empty() || matches!(event, Event::PartitionReassigning(_) | Event::LogStartRaised(_)) {
            self.move_fact(at.time, node, event);
        }
        let groups = &mut self.consumer_groups;
        self.commits
            .fact(at.time, node, event, &mut |commit| groups.committed(at.time, commit));
        match event {
            Event::HighWatermarkChanged(trace::HighWatermarkChanged {
                partition,
                role: ReplicaRole::Leader,
                to,
                ..
            }) => {
                self.high_watermark(at.time, *partition, *to);
            }
            Event::Appended(fact) if fact.role == ReplicaRole::Leader => self.appended(fact.partition, &fact.batch),
            Event::PartitionChanged(fact) if self.is_detailed => {
                self.health.changed(at.time, fact);
            }
            Event::TopicDeleted(fact) => {
                self.health.topic_deleted(at.time, fact);
            }
            Event::BatchSent(fact) if fact.attempt > 1 => {
                self.did(at.time, node, Quantity::ProduceRetries, fact.records.into());
            }
            Event::BecameLeader(fact) => self.last_stable_offset(at.time, fact.partition, None),
            Event::LastStableOffsetChanged(fact) => {
                let is_behind = fact.last_stable_offset < fact.high_watermark;
                self.last_stable_offset(at.time, fact.partition, is_behind.then_some(fact.last_stable_offset));
            }
            Event::FetchServed(fact) if fact.stable.is_some() => {
                if let Some(program) = self.names.clients.get(&fact.reader) {
                    self.consumers.entry(*program).or_default().reads_committed = true;
                }
                self.consumer_groups.reads_committed(fact.reader);
            }
            Event::ClientThrottled(fact) if self.is_detailed => {
                self.throttles.entry(fact.client).or_default().add(at.time, fact.delay);
            }
            Event::LogStartRaised(trace::LogStartRaised {
                cause: StartCause::Age | StartCause::Size,
                ..
            }) => {
                self.disks.entry(node).or_default().deleted(at.time);
            }
            Event::TopicCreated(trace::TopicCreated { name, topic, .. }) => {
                self.names.topics.entry(*topic).or_insert_with(|| name.clone());
            }
            // A consumer that has a position is behind from then on, even if it never gets a record.
            Event::PositionReset(trace::PositionReset { partition, to, .. }) => {
                self.position(at.time, node, *partition, *to, *to);
                self.consumer_groups.fact(at.time, node, event);
            }
            Event::SharePartitionChanged(fact) => self.share_fact(at.time, node, fact),
            Event::GroupChanged(_)
            | Event::PartitionsAssigned(_)
            | Event::PartitionsRevoked(_)
            | Event::PartitionsLost(_)
            | Event::MemberChanged(_)
            | Event::MemberRemoved(_) => self.consumer_groups.fact(at.time, node, event),
            _ => {}
        }
    }

    fn entry(&mut self, entry: &Entry) {
        let time = entry.at.time;
        match &entry.what {
            What::SendInvoked(record) if record.is_probe => {
                self.probes.insert(record.uid);
            }
            What::SendInvoked(record) => {
                self.last_uid = self.last_uid.max(record.uid);
                self.sends.sent(time, entry.process, record);
                self.did(time, entry.process, Quantity::Sent, 1);
            }
            What::SendsOk(ok) => self.acked(time, entry.process, ok),
            What::SendFailed(SendFailed { uid, partition, .. }) if !self.probes.contains(uid) => {
                self.sends.failed(time, *uid, partition.map(|id| id.partition));
                self.did(time, entry.process, Quantity::Failed, 1);
            }
            What::SendUnknown(SendUnknown { uid, partition, .. }) if !self.probes.contains(uid) => {
                self.sends.failed(time, *uid, partition.map(|id| id.partition));
                self.did(time, entry.process, Quantity::Unknown, 1);
            }
            What::Polled(records) => self.polled(time, entry.process, records),
            What::Sought(Sought { partition, to }) => self.position(time, entry.process, *partition, *to, *to),
            What::ProcessEnded(ended) => self.consumer_groups.ended(time, ended, self.last_uid),
            What::Share(event) => self.share_entry(entry, event),
            What::Environment(event) => {
                if matches!(event, Environment::Killed) {
                    self.sends.end_transaction(time, entry.process);
                }
                self.environment(time, entry.process, event);
            }
            What::Transaction(event) => self.sends.transaction_step(time, entry.process, &event.step),
            What::ProducerOpened(_)
            | What::ConsumerOpened(_)
            | What::ConsumerClosed(_)
            | What::BufferHeld(_)
            | What::Notified(_)
            | What::ConsumerFailed(_)
            | What::SendFailed(_)
            | What::SendUnknown(_)
            | What::ProcessBegun(_)
            | What::CommitInvoked(_)
            | What::CommitEnded(_)
            | What::SoughtTo(_)
            | What::Paused(_)
            | What::Transformed(_)
            | What::Exchange(_)
            | What::ServiceCalled(_) => {}
        }
    }
}

impl Metrics {
    fn high_watermark(&mut self, time: SimTime, partition: TopicPartition, to: Offset) {
        if let Some(progress) = self.progress(partition) {
            progress.reach(time, to);
        }
    }

    /// The progress of a partition, unless its topic is internal.
    fn progress(&mut self, partition: TopicPartition) -> Option<&mut Progress> {
        let is_internal = self
            .names
            .topics
            .get(&partition.topic)
            .is_some_and(TopicName::is_internal);
        if partition == TopicPartition::CLUSTER_METADATA || is_internal {
            return None;
        }
        Some(self.committed.entry(partition).or_default())
    }

    fn appended(&mut self, partition: TopicPartition, batch: &RecordBatch) {
        self.has_transactions |= batch.is_transactional();
        if self.has_transactions
            && let Some(progress) = self.progress(partition)
        {
            progress.transactions.append(batch);
        }
    }

    fn last_stable_offset(&mut self, time: SimTime, partition: TopicPartition, behind_at: Option<Offset>) {
        if self.has_transactions
            && let Some(progress) = self.progress(partition)
        {
            progress.transactions.hold_back(time, behind_at);
        }
    }

    fn move_fact(&mut self, time: SimTime, node: NodeId, event: &Event) {
        match event {
            Event::PartitionReassigning(fact) => self.moves.announced(fact),
            Event::PartitionChanged(fact) => {
                let committed = self.committed.get(&fact.partition).map_or(0, Progress::high_watermark);
                self.moves.changed(time, fact, committed);
            }
            Event::Appended(fact) => self.moves.copied(time, fact.partition, node, fact.batch.next_offset()),
            Event::HighWatermarkChanged(fact) => self.moves.committed(time, fact.partition, fact.to),
            Event::LogStartRaised(fact) => self.moves.start_raised(time, fact.partition, fact.to),
            Event::TopicDeleted(fact) => self.moves.topic_deleted(time, fact.topic),
            _ => {}
        }
    }

    pub(super) fn did(&mut self, time: SimTime, process: NodeId, what: Quantity, count: u64) {
        if !self.is_detailed && !matches!(what, Quantity::Sent | Quantity::Consumed) {
            return;
        }
        if matches!(what, Quantity::ProduceErrors | Quantity::ProduceRetries) && self.only_probes(process) {
            return;
        }
        let program = self.names.clients.get(&process).copied();
        let total = self.work.entry((what, program)).or_default();
        if !self.is_detailed {
            // Figures need only the time of a program's first record.
            if total.last() == 0 {
                total.count(time, count);
            }
            return;
        }
        total.count(time, count);
        match what {
            Quantity::Sent => self.pending.update(time, process, |pending| pending + count),
            Quantity::Acked | Quantity::Failed | Quantity::Unknown => {
                self.pending
                    .update(time, process, |pending| pending.saturating_sub(count));
            }
            _ => {}
        }
    }

    /// Whether all that a producer can still be sending is probes.
    fn only_probes(&self, process: NodeId) -> bool {
        !self.probes.is_empty() && self.pending.of(process) == 0
    }

    fn acked(&mut self, time: SimTime, process: NodeId, ok: &SendsOk) {
        let mut count = ok.uids.len() as u64;
        if !self.probes.is_empty() {
            for (nth, _) in ok.uids.iter().enumerate().filter(|(_, uid)| self.probes.contains(uid)) {
                count -= 1;
                if let Some(offset) = ok.offset(nth) {
                    self.committed.entry(ok.partition).or_default().has_probe(offset);
                }
            }
        }
        self.sends.acked(time, ok);
        self.did(time, process, Quantity::Acked, count);
    }

    fn polled(&mut self, time: SimTime, process: NodeId, records: &[PolledRecord]) {
        let mut count = records.len() as u64;
        for probe in records.iter().filter(|record| record.is_probe) {
            count -= 1;
            self.committed
                .entry(probe.partition)
                .or_default()
                .has_probe(probe.offset);
        }
        self.did(time, process, Quantity::Consumed, count);
        if let Some(program) = self.names.clients.get(&process) {
            let received = &mut self.consumers.entry(*program).or_default().received;
            for record in records.iter().filter(|record| !record.is_probe) {
                received.add(time, record.partition.topic, record.uid, self.last_uid);
            }
        }
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            let (first, last) = (run[0], run[run.len() - 1]);
            self.position(time, process, first.partition, first.offset, last.offset.next());
        }
    }

    fn position(&mut self, time: SimTime, process: NodeId, partition: TopicPartition, from: Offset, to: Offset) {
        if let Some(program) = self.names.clients.get(&process) {
            let begin = || {
                // The wire shows no reset of a position.
                self.consumer_groups.began(process, partition, from);
                Steps::starting_at(from.0)
            };
            let positions = &mut self.consumers.entry(*program).or_default().positions;
            positions.entry(partition).or_insert_with(begin).set(time, to.0);
        }
    }

    fn environment(&mut self, time: SimTime, node: NodeId, event: &Environment) {
        if matches!(
            event,
            Environment::Killed
                | Environment::PowerLost { .. }
                | Environment::DiskReplaced { .. }
                | Environment::Halted
                | Environment::DamageFound
                | Environment::DiskFailed { .. }
                | Environment::DiskFull { .. }
                | Environment::Ended
                | Environment::Failed(_)
                | Environment::Panicked { .. }
        ) {
            self.consumer_groups.died(time, node);
            self.pending.update(time, node, |_| 0);
        }
        match event {
            Environment::RequestEnded(result) => self.requests.add(time, result),
            Environment::Healed => self.healed = Some(time),
            _ => {}
        }
        self.bands.environment(time, node, event, &self.names);
    }
}
