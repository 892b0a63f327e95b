//! Records a trial: the digest, the history, and in a replay a trace line for every event.

use std::hash::Hasher;

use broker_core::digest::DigestHasher;
use broker_core::machine::{ConnectionId, Input, RequestId};
use broker_core::protocol::Request;
use broker_core::trace::{self, Event};
use broker_core::types::{MemberId, NodeId, TopicId, TopicName};
use sim_events::describe::{Describer, Names};
use sim_events::history::{At, Entry, Environment, NOWHERE, SimTime, What};

use super::engine::World;
use super::event::Kind;

/// Emits a trace line if the trial is traced. Costs one branch if not.
macro_rules! say {
    ($world:expr, $level:ident, $node:expr, $($text:tt)+) => {
        if $world.trace {
            rarely(|| {
                let text = format!($($text)+);
                let (step, time, node) = ($world.step, SimTime($world.now).precise(), $world.name_of($node));
                tracing::$level!(target: $crate::traced::WORLD, step, %time, node = %node, message = %text);
            });
        }
    };
}

/// Runs `work` out of line, so that its code does not bloat the caller.
#[cold]
#[inline(never)]
fn rarely(work: impl FnOnce()) {
    work();
}

impl World<'_> {
    pub(super) fn at(&self) -> At {
        At {
            step: self.step,
            time: SimTime(self.now),
        }
    }

    /// Counts a delivered event and folds it into the digest.
    pub(super) fn count(&mut self, kind: Kind, node: NodeId, body: impl FnOnce(&mut DigestHasher)) {
        self.step += 1;
        self.digest.write_u64(self.now);
        // An event without a node is hashed as 0, to keep stored digests valid.
        let id = if node == NOWHERE { 0 } else { node.0 };
        self.digest.write_u64(u64::from(id) << 8 | kind as u64);
        body(&mut self.digest);
        if !matches!(kind, Kind::Input) {
            say!(self, trace, node, "{}", kind.description());
        }
    }

    /// Traces an input that is about to be handled.
    pub(super) fn trace_input(&self, node: NodeId, input: &Input) {
        say!(self, trace, node, "{}", Describer(self).input(node, input));
    }

    /// Traces a request that a node sends.
    #[inline(always)]
    pub(super) fn trace_request(&self, from: usize, connection: ConnectionId, id: RequestId, body: &Request) {
        let node = || self.nodes[from].id;
        say!(
            self,
            trace,
            node(),
            "{}",
            Describer(self).sent_request(node(), connection, id, body)
        );
    }

    /// Traces why a node halts.
    pub(super) fn trace_halt(&self, node: NodeId, reason: &broker_core::machine::HaltReason) {
        say!(self, debug, node, "{}", Describer(self).halt(reason));
    }

    /// Handles an event that a state machine reports about itself.
    #[inline(always)]
    pub(super) fn report_event(&mut self, index: usize, event: Event) {
        if !self.shared.unread.is_empty() {
            self.follow_positions(index, &event);
        }
        // Fast path for the events that come with every batch or commit, and change nothing in the world.
        let is_routine = matches!(
            event,
            Event::Appended(_)
                | Event::HighWatermarkChanged(_)
                | Event::FollowerFetched(_)
                | Event::ProduceAnswered(_)
                | Event::FetchServed(_)
                | Event::BatchSent(_)
                | Event::BatchCompleted(_)
                | Event::OffsetCommitted(_)
        );
        if !is_routine || self.external.is_some() || self.watch.is_needed {
            return self.act_on_event(index, event);
        }
        let node = self.nodes[index].id;
        say!(self, debug, node, "{}", Describer(self).event(&event));
        self.observer.event(self.at(), node, event);
    }

    #[inline(never)]
    fn act_on_event(&mut self, index: usize, event: Event) {
        let node = self.nodes[index].id;
        self.cluster.observe(node, &event);
        if let Event::PartitionChanged(payload) = &event
            && let Some(recreated) = self.cluster.recreated(payload.partition.topic)
        {
            self.shared.recreate(payload.partition.topic, recreated);
        }
        if self.external.is_some() {
            self.observe_external(&event);
        }
        if self.watch.is_needed {
            for fault in self.watch.observe(&self.cluster, node, &event) {
                self.trigger(fault);
            }
        }
        say!(self, debug, node, "{}", Describer(self).event(&event));
        let flushed = match event {
            // This event holds a whole log, so deliver it immediately instead of buffering it.
            Event::LogRecovered(_) => {
                let at = self.at();
                return self.observer.caught_up().event(at, node, &event);
            }
            Event::Flushed(trace::Flushed { partition, end }) => Some((partition, end)),
            Event::ClientThrottled(ref payload) => {
                self.mute(index, payload);
                None
            }
            // Drop the event unless the disk really has synced the vote. Without the event, the checks see that the
            // vote was cast before it was durable.
            Event::VoteStored(_) if self.nodes[index].durable_votes == 0 => return,
            Event::VoteStored(_) => {
                self.nodes[index].durable_votes -= 1;
                None
            }
            _ => None,
        };
        self.observer.event(self.at(), node, event);
        if let Some((partition, end)) = flushed
            && let Some(from) = self.nodes[index].not_durable(partition, end)
        {
            self.observer.not_durable(self.at(), node, partition, from..end);
        }
    }

    /// Passes the segments on a node's disk to the observer.
    pub(super) fn report_disk(&mut self, index: usize) {
        let node = &self.nodes[index];
        self.observer
            .caught_up()
            .scan_segments(node.id, &mut node.disk.read_segments());
    }

    /// Records in the history what the environment did to a node.
    pub(super) fn note(&mut self, index: usize, what: Environment) {
        let node = &self.nodes[index];
        let (process, incarnation) = (node.id, node.incarnation);
        self.write(process, incarnation, What::Environment(what));
    }

    /// Records in the history a change of the environment that concerns no single node.
    pub(super) fn note_everywhere(&mut self, what: Environment) {
        self.write(NOWHERE, 0, What::Environment(what));
    }

    pub(super) fn write(&mut self, process: NodeId, incarnation: u32, what: What) {
        let at = self.at();
        self.forward(&mut vec![Entry {
            at,
            process,
            incarnation,
            what,
        }]);
    }

    /// Passes the history entries that programs and their clients have written to the observer.
    #[inline]
    pub(super) fn forward_entries(&mut self) {
        if self.shared.entries.is_empty() {
            return;
        }
        if self.observer.is_from_wire {
            // A trial that is judged from wire traffic ignores what happens inside clients.
            self.shared.overdue.clear();
            return self.shared.entries.clear();
        }
        for (uid, due) in self.shared.overdue.drain(..) {
            self.observer.overdue(uid, due);
        }
        let mut entries = std::mem::take(&mut self.shared.entries);
        self.forward(&mut entries);
        self.shared.entries = entries;
    }

    /// Moves history entries to the observer.
    fn forward(&mut self, entries: &mut Vec<Entry>) {
        for entry in &*entries {
            self.memory += size_of_entry(entry);
            if !matches!(&entry.what, What::Environment(what) if what.is_detail()) {
                say!(self, debug, entry.process, "{}", Describer(self).what(&entry.what));
            }
        }
        self.observer.entries(entries);
    }

    // ---- names

    fn name_of(&self, node: NodeId) -> String {
        match node {
            NOWHERE => "simulator".to_owned(),
            _ => self.nodes[self.slot(node)].name.clone(),
        }
    }
}

impl Names for World<'_> {
    fn node(&self, node: NodeId) -> String {
        self.name_of(node)
    }

    fn topic(&self, topic: TopicId) -> Option<TopicName> {
        self.cluster.name(topic).cloned()
    }

    fn member(&self, member: &MemberId) -> Option<NodeId> {
        self.cluster.member(member)
    }

    fn peer(&self, node: NodeId, connection: ConnectionId) -> Option<NodeId> {
        Some(self.peer_of(self.slot(node), connection))
    }
}

/// The approximate size of a history entry in memory, in bytes.
#[inline]
fn size_of_entry(entry: &Entry) -> u64 {
    let more = match &entry.what {
        What::SendInvoked(sent) => sent.key.as_ref().map_or(0, |key| key.len()),
        What::SendsOk(ok) => size_of_val(&ok.uids[..]),
        What::Polled(records) => size_of_val(&records[..]),
        _ => 0,
    };
    (size_of::<Entry>() + more) as u64
}
