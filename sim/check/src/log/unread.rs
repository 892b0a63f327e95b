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
use crate::model::records::count_records;
use crate::model::{CLOCK_SKEW_MS, Context, ListedOffset, Model, Nodes, Partition, get_or_grow};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Clause};

/// deleted-unread: a consumer's position was deleted, or it starts at an earliest offset that is no longer 0.
#[derive(Default)]
pub(crate) struct DeletedUnread {
    /// By the partition's index: the offset after the last record that each node has polled.
    polled: Vec<SortedMap<NodeId, Offset>>,
}

impl Rule for DeletedUnread {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn polled(&mut self, ctx: &mut Context<'_>, _: &Model, records: &[PolledRecord], poll: &Poll) {
        let polled = get_or_grow(&mut self.polled, poll.partition)
            .entry(ctx.node)
            .or_default();
        *polled = records.last().map_or(*polled, |last| last.offset.next().max(*polled));
    }

    fn position_reset(&mut self, ctx: &mut Context<'_>, model: &Model, event: &PositionReset) {
        let Some(partition) = model.find(event.partition).filter(|of| of.deleted_below > Offset::ZERO) else {
            return;
        };
        let is_earliest = |listed: &ListedOffset| (listed.spec, listed.offset) == (OffsetSpec::Earliest, event.to);
        let from = match (event.cause, event.from) {
            (ResetCause::OutOfRange, Some(from)) => from,
            (ResetCause::NoPosition, _) if partition.listed.iter().any(is_earliest) => {
                // An earlier run of this consumer, or another member of its group, may have read some records without
                // committing.
                let group = group_of(&model.contract, ctx.node);
                let is_peer = |node| node == ctx.node || group.is_some() && group_of(&model.contract, node) == group;
                let polled = get_or_grow(&mut self.polled, partition.index).iter();
                let of_peers = polled.filter_map(|(node, offset)| is_peer(*node).then_some(*offset));
                of_peers.max().unwrap_or_default()
            }
            _ => return,
        };
        report(ctx, partition, from, event.to, model.reads.isolation(ctx.node));
    }
}

/// The name of the group or consumer set with which a node shares its partitions.
fn group_of(contract: &Contract, node: NodeId) -> Option<&str> {
    let (name, _) = contract.names.get(&node)?.split_once('/')?;
    let workers = contract.workers.iter().find(|workers| workers.name == name);
    Some(workers.map_or(name, |workers| &workers.group))
}

/// Reports the deleted records from offset `from` on, which the context's consumer skips to continue at `to`.
fn report(ctx: &mut Context<'_>, partition: &Partition, from: Offset, to: Offset, isolation: IsolationLevel) {
    let start = partition.deleted_below;
    let deleted = (from.0..).zip(partition.committed_log.records.between(from, start));
    let unread = deleted.filter(|(_, record)| record.is_for_programs(isolation));
    let Some((first, _)) = unread.clone().next() else {
        return;
    };
    let (_, count) = count_records(unread.clone().map(|(_, record)| record));
    let (node, label, class) = (ctx.name(), &partition.label, Clause::DeletionIgnoresConsumers.into());
    let (nodes, category) = (ctx.nodes, "records were deleted before a consumer had read them");
    ctx.counted_finding(Check::DeletedUnread, class, category, &partition.notes, count, || {
        let records = counted(unread.count() as u64, "record");
        let cause = old_timestamps(nodes, partition, Offset(first)).unwrap_or_default();
        format!("{label}: {node} missed {records} between offset {first} and the log start offset {start}, and continues at {to}{cause}")
    });
}

/// An explanation, if the record at `offset` expired early because its timestamp was already old when it was committed.
fn old_timestamps(nodes: &Nodes, partition: &Partition, offset: Offset) -> Option<String> {
    let (committed_log, keeps) = (&partition.committed_log, partition.guarantee.retention_ms.get()?);
    let index = committed_log.count_below(offset);
    let timestamp = committed_log.batches[index].timestamp.0;
    let age = u64::try_from(nodes.wall(committed_log.commits.at(index).at.time).0 - timestamp).ok()?;
    (timestamp >= 0 && age > (keeps / 2).max(CLOCK_SKEW_MS as u64)).then(|| {
        let unit = if age < 3_600_000 { 1_000 } else { 60_000 };
        let age = show_duration(millis((age + unit / 2) / unit * unit));
        format!(
            "; their timestamps were already {age} old when they were committed, and retention.ms={keeps} counts from the \
             timestamp (check the producer's clock and units, or use message.timestamp.type=LogAppendTime)"
        )
    })
}
