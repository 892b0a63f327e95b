//! Records that were deleted before a consumer read them.

use broker_core::config::{IsolationLevel, millis};
use broker_core::protocol::OffsetSpec;
use broker_core::sorted::SortedMap;
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{NodeId, Offset};
use reports::numbers::counted;
use reports::units::show_duration;
use sim_events::history::PolledRecord;

use crate::contract::Contract;
use crate::model::reads::Poll;
use crate::model::records::tally;
use crate::model::{CLOCKS, Listed, Model, Nodes, Partition, Scene, grown};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause};

/// deleted-unread: a consumer's position was deleted, or it starts at the earliest offset and that is no longer 0.
#[derive(Default)]
pub(crate) struct DeletedUnread {
    /// By the partition's index: the offset after the last record that each node has polled.
    polled: Vec<SortedMap<NodeId, Offset>>,
}

impl Rule for DeletedUnread {
    const EVIDENCE: Tier = Tier::Clients;

    fn polled(&mut self, scene: &mut Scene<'_>, _: &Model, records: &[PolledRecord], poll: &Poll) {
        let polled = grown(&mut self.polled, poll.partition).entry(scene.node).or_default();
        *polled = records.last().map_or(*polled, |last| last.offset.next().max(*polled));
    }

    fn position_reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        let Some(partition) = model.find(fact.partition).filter(|of| of.deleted_below > Offset::ZERO) else {
            return;
        };
        let is_earliest = |listed: &Listed| (listed.spec, listed.offset) == (OffsetSpec::Earliest, fact.to);
        let from = match (fact.cause, fact.from) {
            (ResetCause::OutOfRange, Some(from)) => from,
            (ResetCause::NoPosition, _) if partition.listed.iter().any(is_earliest) => {
                // An earlier run of it, or another member of its group, may have read some without committing.
                let group = group_of(&model.contract, scene.node);
                let is_peer = |node| node == scene.node || group.is_some() && group_of(&model.contract, node) == group;
                let polled = grown(&mut self.polled, partition.index).iter();
                let of_peers = polled.filter_map(|(node, offset)| is_peer(*node).then_some(*offset));
                of_peers.max().unwrap_or_default()
            }
            _ => return,
        };
        report(scene, partition, from, fact.to, model.reads.isolation(scene.node));
    }
}

/// The name of the consumers with which a node shares its partitions.
fn group_of(contract: &Contract, node: NodeId) -> Option<&str> {
    let (name, _) = contract.names.get(&node)?.split_once('/')?;
    let workers = contract.workers.iter().find(|workers| workers.name == name);
    Some(workers.map_or(name, |workers| &workers.group))
}

/// Reports the deleted records from offset `from` on, which the scene's consumer skips to continue at `to`.
fn report(scene: &mut Scene<'_>, partition: &Partition, from: Offset, to: Offset, isolation: IsolationLevel) {
    let start = partition.deleted_below;
    let deleted = (from.0..).zip(partition.ledger.records.between(from, start));
    let unread = deleted.filter(|(_, record)| record.is_for_programs(isolation));
    let Some((first, _)) = unread.clone().next() else {
        return;
    };
    let (_, count) = tally(unread.clone().map(|(_, record)| record));
    let (node, label, ruling) = (scene.name(), &partition.label, Clause::DeletionIgnoresConsumers.into());
    let (nodes, shape) = (scene.nodes, "records were deleted before a consumer had read them");
    scene.rule_counting(Check::DeletedUnread, ruling, shape, &partition.notes, count, || {
        let records = counted(unread.count() as u64, "record");
        let cause = old_timestamps(nodes, partition, Offset(first)).unwrap_or_default();
        format!("{label}: {node} missed {records} between offset {first} and the log start offset {start}, and continues at {to}{cause}")
    });
}

/// Says so if the record at `offset` expired early because its timestamp was already old when it was committed.
fn old_timestamps(nodes: &Nodes, partition: &Partition, offset: Offset) -> Option<String> {
    let (ledger, keeps) = (&partition.ledger, partition.promise.retention_ms.get()?);
    let index = ledger.count_below(offset);
    let timestamp = ledger.batches[index].timestamp.0;
    let age = u64::try_from(nodes.wall(ledger.commits.at(index).at.time).0 - timestamp).ok()?;
    (timestamp >= 0 && age > (keeps / 2).max(CLOCKS as u64)).then(|| {
        let unit = if age < 3_600_000 { 1_000 } else { 60_000 };
        let age = show_duration(millis((age + unit / 2) / unit * unit));
        format!(
            "; their timestamps were already {age} old when they were committed, and retention.ms={keeps} counts from the \
             timestamp (check the producer's clock and units, or use message.timestamp.type=LogAppendTime)"
        )
    })
}
