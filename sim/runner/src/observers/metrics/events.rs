//! Routes the events and history entries of a running trial to the parts of a [`Gatherer`].

use broker_core::protocol::Response;
use broker_core::trace::{self, Event, StartCause};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_check::view::View;
use sim_events::history::{
    At, Entry, Environment, Link, PolledRecord, SeekInvoked, SendFailed, SendUnknown, SendsOk, SimTime, Traffic, What,
};
use sim_scenario::scenario::measures::Quantity;

use super::steps::Steps;
use super::{Gatherer, MAX_BUCKETS};

impl Gatherer {
    pub fn wants_stored(&self) -> bool {
        self.is_detailed
    }

    #[inline]
    pub fn traffic(&mut self, model: View<'_>, at: At, link: Link, traffic: Traffic<'_>) {
        if !self.is_detailed {
            return;
        }
        if !self.zones.is_empty() {
            self.count_cross_zone(at, link, traffic);
        }
        if let Traffic::Responded(_, Response::Produce(body)) = traffic {
            let errors = body.partitions.iter().filter(|result| !result.error.is_ok()).count() as u64;
            if errors > 0 && !model.sends_only_probes(link.client) {
                self.count_work(at.time, link.client, Quantity::ProduceErrors, errors);
            }
        }
    }

    pub fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        let time = self.hardware_time(at.time);
        let stored = self.disks.entry(node).or_default();
        stored.bytes.set(time, bytes as i64);
        stored.segments.set(time, segments as i64);
    }

    pub fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        let time = self.hardware_time(at.time);
        let totals = self.network.entry(node).or_default();
        totals[0].set(time, received as i64);
        totals[1].set(time, sent as i64);
    }

    /// The time at which to record a change in disk or network usage. These change constantly, even in an idle cluster,
    /// so the time is rounded up to the end of its bucket unless a measure reads them. The bucket width only ever
    /// doubles.
    fn hardware_time(&mut self, time: SimTime) -> SimTime {
        let Some(width) = &mut self.hardware_bucket else {
            return time;
        };
        while time.0 > *width * MAX_BUCKETS as u64 {
            *width *= 2;
        }
        SimTime(time.0.next_multiple_of(*width))
    }

    #[inline]
    pub fn event(&mut self, model: View<'_>, at: At, node: NodeId, event: &Event) {
        let is_frequent = matches!(
            event,
            Event::Appended(_) | Event::HighWatermarkChanged(_) | Event::FollowerFetched(_) | Event::OffsetCommitted(_)
        );
        // The most frequent events matter only while partitions are being reassigned.
        if !is_frequent || !self.moves.is_empty() {
            self.other_event(model, at, node, event);
        }
    }

    #[inline(never)]
    fn other_event(&mut self, model: View<'_>, at: At, node: NodeId, event: &Event) {
        if !self.moves.is_empty() || matches!(event, Event::PartitionReassigning(_) | Event::LogStartRaised(_)) {
            self.move_event(model, at.time, node, event);
        }
        match event {
            Event::PartitionChanged(payload) if self.is_detailed => {
                self.health.changed(at.time, payload);
            }
            Event::TopicDeleted(payload) => {
                self.health.topic_deleted(at.time, payload);
            }
            Event::BatchSent(payload) if payload.attempt > 1 && !model.sends_only_probes(node) => {
                self.count_work(at.time, node, Quantity::ProduceRetries, payload.records.into());
            }
            Event::FetchServed(payload) if payload.stable.is_some() => {
                if let Some(program) = self.names.clients.get(&payload.reader) {
                    self.consumers.entry(*program).or_default().reads_committed = true;
                }
            }
            Event::ClientThrottled(payload) if self.is_detailed => {
                self.throttles
                    .entry(payload.client)
                    .or_default()
                    .add(at.time, payload.delay);
            }
            Event::LogStartRaised(payload) if matches!(payload.cause, StartCause::Age | StartCause::Size) => {
                self.disks.entry(node).or_default().deleted(at.time);
            }
            Event::TopicCreated(trace::TopicCreated { name, topic, .. }) => {
                self.names.topics.entry(*topic).or_insert_with(|| name.clone());
            }
            // A consumer's lag counts from when it has a position, even if it never receives a record.
            Event::PositionReset(trace::PositionReset { partition, to, .. }) => {
                self.position(at.time, node, *partition, *to, *to);
            }
            Event::SharePartitionChanged(payload) => self.share_event(model, at.time, node, payload),
            Event::GroupChanged(_) | Event::MemberChanged(_) | Event::MemberRemoved(_) => {
                self.consumer_groups.event(at.time, event);
            }
            _ => {}
        }
    }

    pub fn entry(&mut self, model: View<'_>, entry: &Entry) {
        let time = entry.at.time;
        match &entry.what {
            What::SendInvoked(record) if !record.is_probe => {
                self.sends.sent(time, entry.process, record);
                self.count_work(time, entry.process, Quantity::Sent, 1);
            }
            What::SendsOk(ok) => self.acked(model, time, entry.process, ok),
            What::SendFailed(SendFailed { uid, partition, .. }) if !model.is_probe(*uid) => {
                self.sends.failed(model, time, *uid, *partition);
                self.count_work(time, entry.process, Quantity::Failed, 1);
            }
            What::SendUnknown(SendUnknown { uid, partition, .. }) if !model.is_probe(*uid) => {
                self.sends.failed(model, time, *uid, *partition);
                self.count_work(time, entry.process, Quantity::Unknown, 1);
            }
            What::Polled(records) => self.polled(model, time, entry.process, records),
            What::SeekInvoked(SeekInvoked { partition, to }) => {
                self.position(time, entry.process, *partition, *to, *to)
            }
            What::ProcessEnded(ended) => self.consumer_groups.ended(model, time, ended),
            What::Share(event) => self.share_entry(model, entry, event),
            What::Environment(event) => {
                if matches!(event, Environment::Killed) {
                    self.sends.end_transaction(time, entry.process);
                }
                self.environment(time, entry.process, event);
            }
            What::Transaction(event) => self.sends.transaction_step(time, entry.process, &event.step),
            What::SendInvoked(_)
            | What::ProducerOpened(_)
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
            | What::SeekToInvoked(_)
            | What::Paused(_)
            | What::Transformed(_)
            | What::Exchange(_)
            | What::ServiceCalled(_) => {}
        }
    }

    fn move_event(&mut self, model: View<'_>, time: SimTime, node: NodeId, event: &Event) {
        match event {
            Event::PartitionReassigning(event) => self.moves.announced(event),
            Event::PartitionChanged(event) => self.moves.changed(time, event, model.committed_end(event.partition).0),
            Event::Appended(event) => self
                .moves
                .copied(time, event.partition, node, event.batch.next_offset()),
            Event::HighWatermarkChanged(event) => self.moves.committed(time, event.partition, event.to),
            Event::LogStartRaised(event) => self.moves.start_raised(time, event.partition, event.to),
            Event::TopicDeleted(event) => self.moves.topic_deleted(time, event.topic),
            _ => {}
        }
    }

    pub(super) fn count_work(&mut self, time: SimTime, process: NodeId, what: Quantity, count: u64) {
        if !self.is_detailed && !matches!(what, Quantity::Sent | Quantity::Consumed) {
            return;
        }
        let program = self.names.clients.get(&process).copied();
        let total = self.work.entry((what, program)).or_default();
        // Figures need only the time of a program's first record.
        if self.is_detailed || total.last() == 0 {
            total.count(time, count);
        }
    }

    fn acked(&mut self, model: View<'_>, time: SimTime, process: NodeId, ok: &SendsOk) {
        self.sends.acked(model, time, ok);
        if self.is_detailed {
            let count = ok.uids.iter().filter(|uid| !model.is_probe(**uid)).count();
            self.count_work(time, process, Quantity::Acked, count as u64);
        }
    }

    fn polled(&mut self, model: View<'_>, time: SimTime, process: NodeId, records: &[PolledRecord]) {
        let for_programs = records.iter().filter(|record| !record.is_probe);
        self.count_work(time, process, Quantity::Consumed, for_programs.clone().count() as u64);
        if let Some(program) = self.names.clients.get(&process) {
            let received = &mut self.consumers.entry(*program).or_default().received;
            for record in for_programs {
                received.add(model, time, record);
            }
        }
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            let (first, last) = (run[0], run[run.len() - 1]);
            self.position(time, process, first.partition, first.offset, last.offset.next());
        }
    }

    fn position(&mut self, time: SimTime, process: NodeId, partition: TopicPartition, from: Offset, to: Offset) {
        if let Some(program) = self.names.clients.get(&process) {
            let positions = &mut self.consumers.entry(*program).or_default().positions;
            let position = positions.entry(partition).or_insert_with(|| Steps::starting_at(from.0));
            // On the wire, a rewind shows only in the next fetch response, which may also deliver the whole backlog.
            // Record the rewind a nanosecond earlier, so that the backlog appears as lag.
            if from.0 < position.last() {
                position.set(SimTime(time.0.saturating_sub(1)), from.0);
            }
            position.set(time, to.0);
        }
    }

    fn environment(&mut self, time: SimTime, node: NodeId, event: &Environment) {
        match event {
            Environment::RequestEnded(result) => self.requests.add(time, result),
            Environment::Healed => self.healed = Some(time),
            Environment::Scaled(scaling) => self.pods.set(&scaling.workers, time, scaling.pods),
            Environment::ScaledAway { pods } => {
                if let Some(workers) = self.names.program(node) {
                    self.pods.set(workers, time, *pods);
                }
            }
            _ => {}
        }
        self.bands.environment(time, node, event, &self.names);
    }
}
