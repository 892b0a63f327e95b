//! The state that a cluster must reach once the faults have ended: L1, L2, L5 and L8. Transactions add L6, and groups L7
//! and L9.

use broker_core::config::AutoOffsetReset;
use broker_core::types::NodeId;
use sim_events::history::At;
use sim_scenario::scenario::ConsumerGroup;

use super::flow::{Flow, may_be_one_round};
use super::wait::{LagCause, Wait, WaitTarget};
use crate::model::nodes::Nodes;
use crate::model::reads::Stream;
use crate::model::{Model, Partition};
use crate::verdict::Check;

/// The cluster at one moment of the settle period.
#[derive(Clone, Copy)]
pub(crate) struct Settling<'a> {
    pub model: &'a Model,
    pub nodes: &'a Nodes,
    pub now: At,
}

impl<'a> Settling<'a> {
    /// The unmet conditions. Empty when the cluster has recovered and drained.
    pub fn waits(self) -> Vec<Wait> {
        let Settling { model, nodes, .. } = self;
        let mut waits = Vec::from_iter(
            model
                .quorum
                .waits_for(nodes)
                .map(|text| Wait::new(Check::L1, WaitTarget::Quorum, text)),
        );
        let down = nodes
            .down()
            .map(|node| (node, format!("{} is not running", nodes.named(node))));
        waits.extend(down.map(|(node, text)| Wait::new(Check::L8, WaitTarget::Node(node), text)));
        let partitions = || model.partitions.iter().filter(|partition| model.exists(partition));
        partitions().for_each(|partition| self.replicas(partition, &mut waits));
        // Pending sends count only with simulated clients: the wire does not show whether a client has given up on one.
        if let Some(oldest) = model.sends.oldest_pending().filter(|_| !model.contract.is_from_wire) {
            let text = format!("{} sends have not completed", model.sends.pending());
            waits.push(Wait {
                since: model.sends.sends.at(oldest).invoked,
                ..Wait::new(Check::L5, WaitTarget::Send(oldest), text)
            });
        }
        waits.extend(
            model
                .sends
                .unreached(nodes)
                // Skip fenced producers, which are allowed to stop sending.
                .filter(|(_, send)| {
                    !model
                        .transactions
                        .fenced
                        .contains(&model.sends.nodes[model.sends.sends.at(*send).program as usize])
                })
                .map(|(text, send)| Wait::new(Check::L5, WaitTarget::Send(send), text)),
        );
        waits.extend(partitions().filter_map(|partition| self.consumers(partition, |_| false)));
        model.groups.waits(nodes, model, &mut waits);
        super::share::waits(model, nodes, &mut waits);
        super::transactions::waits(model, nodes, &mut waits);
        waits
    }

    /// Adds waits unless the partition has a leader that has committed everything, and all replicas are in sync.
    fn replicas(self, partition: &Partition, waits: &mut Vec<Wait>) {
        let (Some(state), label) = (&partition.state, &partition.label) else {
            return;
        };
        let wait = |check, text| Wait::new(check, WaitTarget::Partition(partition.index), text);
        let leader = state
            .leader
            .filter(|slot| partition.is_live(*slot, self.nodes))
            .map(|slot| &partition.replicas[slot]);
        let Some(leader) = leader.filter(|leader| leader.leading.is_some() && leader.epoch == state.leader_epoch)
        else {
            let cause = match partition.has_elr && state.electable().len() == 0 {
                true if state.elr.len() > 0 => {
                    ": its only eligible replicas were dropped by a reassignment, so it needs an unclean election"
                }
                true => {
                    ": a change of min.insync.replicas has cleared its eligible replicas, so it needs an unclean election"
                }
                false => "",
            };
            return waits.push(wait(Check::L2, format!("{label} has no active leader{cause}")));
        };
        let (end, high_watermark) = (leader.replica_log.end(), leader.high_watermark);
        if high_watermark < end {
            let since = partition
                .append_of(high_watermark, self.now)
                .map_or(At::default(), |append| append.at);
            let text = format!("the high watermark of {label} is {high_watermark} of {end}");
            waits.push(Wait {
                since,
                ..wait(Check::L2, text)
            });
        }
        for slot in state.replicas.iter() {
            let missing = match () {
                // An administrator has unregistered this broker.
                () if self.model.unregistered.contains(&partition.replicas[slot].node) => continue,
                () if !partition.is_live(slot, self.nodes) => "has not opened its replica of",
                () if !partition.holds_all(slot) => "lacks committed records of",
                () if !state.isr.contains(slot) => "is not in the ISR of",
                () => continue,
            };
            waits.push(wait(
                Check::L8,
                format!("{} {missing} {label}", self.nodes.named(partition.replicas[slot].node)),
            ));
        }
    }

    /// The scenario's consumers that assign themselves partitions.
    fn readers(self) -> impl Iterator<Item = &'a ConsumerGroup> {
        let contract = &self.model.contract;
        contract
            .consumers
            .iter()
            .filter(|reader| reader.start < contract.duration)
    }

    /// The read streams of the consumers' current processes.
    pub(super) fn streams(self) -> impl Iterator<Item = &'a Stream> {
        self.model
            .reads
            .streams()
            .iter()
            .filter(move |stream| stream.process_incarnation == self.nodes.incarnation(stream.node))
    }

    /// A wait unless all group-less consumers have read the partition to its end or are excused. Partitions that were
    /// added later are exempt.
    pub(super) fn consumers(self, partition: &Partition, is_excused: impl Fn(&Stream) -> bool) -> Option<Wait> {
        let topic = &self.model.topics[partition.topic?];
        let reads =
            |reader: &&ConsumerGroup| reader.topic == topic.name && finds_position(reader.config.auto_offset_reset);
        let expected = self.readers().filter(reads).count();
        if expected == 0
            || topic
                .partitions
                .is_some_and(|initial| partition.id.partition.0 >= initial as i32)
        {
            return None;
        }
        let done = self
            .streams()
            .filter(|stream| {
                stream.partition == partition.index && (is_drained(stream, partition) || is_excused(stream))
            })
            .count();
        (done < expected).then(|| {
            let text = format!(
                "{done} of {expected} consumers have read {} up to {}",
                partition.label,
                partition.committed_log.end()
            );
            Wait::new(Check::L8, WaitTarget::Reader(partition.index), text)
        })
    }

    /// Why the slowest lagging consumer of a partition lags, provided that all lagging consumers are constantly busy.
    pub(super) fn lag_cause_of_reader(self, index: usize, waits_for: &str) -> Option<(NodeId, LagCause)> {
        let Settling { model, nodes, now } = self;
        let partition = &model.partitions[index];
        let lagging = self
            .streams()
            .filter(|stream| stream.partition == index && !is_drained(stream, partition));
        let rates = lagging.map(|&Stream { node, .. }| {
            let reader = self.readers().find(|reader| nodes.is_instance_of(node, &reader.name))?;
            let rate = model.clients.busy_rate(node, reader.processing, now)?;
            let fetch_bytes = reader.config.max_partition_fetch_bytes;
            let awaits_turn = model.clients.received(node).all(|(other, records)| {
                model
                    .find(other)
                    .is_some_and(|other| may_be_one_round(other, records, fetch_bytes))
            });
            (awaits_turn || model.clients.is_progressing(node, partition.id, now)).then_some((rate, node))
        });
        let (rate, node) = rates
            .collect::<Option<Vec<_>>>()?
            .into_iter()
            .min_by(|a, b| a.0.total_cmp(&b.0))?;
        // A consumer divides its time among all partitions that it reads.
        let flow = Flow::to(
            self.streams()
                .filter(|stream| stream.node == node)
                .map(|stream| &model.partitions[stream.partition]),
        );
        let lag_cause = match flow.rate() > rate {
            true => LagCause::Found(Box::new(flow.overload(
                &nodes.named(node).to_string(),
                rate,
                waits_for,
                now,
            ))),
            false => LagCause::CatchingUp(rate),
        };
        Some((node, lag_cause))
    }
}

/// Whether a consumer with this policy is sure to get a position. With `by_duration`, it has none as long as no record
/// is recent enough.
pub(crate) fn finds_position(policy: AutoOffsetReset) -> bool {
    matches!(policy, AutoOffsetReset::Earliest | AutoOffsetReset::Latest)
}

fn is_drained(stream: &Stream, partition: &Partition) -> bool {
    stream
        .next()
        .is_some_and(|next| partition.is_drained(next, stream.isolation))
        && (stream.is_paused || !stream.is_overtaken(partition))
}
