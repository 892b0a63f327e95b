//! wrong-share-state: the state log contains exactly what leaders wrote, and leaders load exactly what it contains.

use broker_core::protocol::{RecordState, Request, Response, ShareState};
use broker_core::sorted::SortedMap;
use broker_core::trace::{SharePartitionChange, ShareRecordKind, ShareStateWritten};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::SimTime;

use crate::model::share::{Action, ShareExchange, SharePartition, states};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings;
use crate::verdict::{Check, Classification};

/// The affected offset and the category of the finding.
type Flaw = (Offset, &'static str);

#[derive(Default)]
pub(crate) struct StoredState {
    /// The states that each broker has read since it last loaded a share partition, with the leader epoch of each read.
    read: SortedMap<(NodeId, GroupId, TopicPartition), Vec<(LeaderEpoch, ShareState)>>,
}

impl Rule for StoredState {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_stored(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        write: &ShareStateWritten,
    ) {
        let (log, offset) = write.at;
        let subject = || format!("the record at offset {offset} of {}", model.label(log));
        report(ctx, model, share, flaw_of_record(model, share, write), subject);
        if let (ShareRecordKind::Update, Some(stored)) = (write.kind, &share.stored) {
            let limit = model.config.share_coordinator_snapshot_update_records_per_snapshot;
            ctx.observe(settings::SHARE_UPDATES, stored.updates + 1, limit, subject);
        }
    }

    fn share_response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let [client, server] = [exchange.link.client, exchange.link.server].map(|node| ctx.nodes.named(node));
        let subject = || {
            format!(
                "the response of {server} to a request of {client} from {}",
                exchange.sent
            )
        };
        // Only check the current coordinator: a deposed one responds from its stale state.
        let current = |group, partition| {
            let share = model.shares.find(group, partition)?;
            let log = model.find(share.state_log?)?;
            let replica = log.replica_on(exchange.link.server)?;
            (replica.epoch == log.newest_epoch()).then_some(share)
        };
        match (exchange.request, exchange.response) {
            (Request::ReadShareGroupState(request), Response::ReadShareGroupState(response)) => {
                for ((partition, epoch), (_, result)) in request.partitions.iter().zip(&response.partitions) {
                    if let (Some(share), Ok(state)) = (current(&request.group, *partition), result) {
                        report(
                            ctx,
                            model,
                            share,
                            flaw_of_read(share, exchange.sent, *epoch, state),
                            subject,
                        );
                    }
                }
            }
            (Request::WriteShareGroupState(request), Response::WriteShareGroupState(response)) => {
                for ((partition, state), (_, error)) in request.partitions.iter().zip(&response.partitions) {
                    if let Some(share) = current(&request.group, *partition).filter(|_| error.is_ok()) {
                        report(ctx, model, share, flaw_of_write(share, exchange.sent, state), subject);
                    }
                }
            }
            _ => {}
        }
    }

    fn share_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, exchange: ShareExchange<'_>) {
        if let (Request::ReadShareGroupState(request), Response::ReadShareGroupState(response)) =
            (exchange.request, exchange.response)
        {
            for ((partition, epoch), (_, result)) in request.partitions.iter().zip(&response.partitions) {
                let read = self
                    .read
                    .entry((ctx.node, request.group.clone(), *partition))
                    .or_default();
                read.extend(result.iter().map(|state| (*epoch, state.clone())));
            }
        }
    }

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        let SharePartitionChange::Loaded {
            leader_epoch,
            state_epoch,
            start_offset,
            was_reset,
            batches,
        } = change
        else {
            return;
        };
        let read = self
            .read
            .remove(&(ctx.node, share.group.clone(), share.id))
            .unwrap_or_default();
        let is_as_read = read.iter().any(|(epoch, state)| {
            epoch == leader_epoch
                && state.state_epoch == *state_epoch
                && state.start_offset == (!was_reset).then_some(*start_offset)
                && state.batches == *batches
        });
        let name = ctx.name();
        let flaw = (!is_as_read).then_some((*start_offset, "a leader loaded another state than it had read"));
        report(ctx, model, share, flaw, || format!("the state that {name} loaded"));
    }
}

fn flaw_of_record(model: &Model, share: &SharePartition, write: &ShareStateWritten) -> Option<Flaw> {
    let new = &write.state;
    let start = new.start_offset.unwrap_or_default();
    let stored = match (write.kind, &share.stored) {
        (ShareRecordKind::Deleted, _) => {
            let is_expected = share.log(model).deleted.is_some() || model.contract.is_from_wire;
            return (!is_expected).then_some((start, "the state of a partition that exists was deleted"));
        }
        (ShareRecordKind::Initialized, stored) => {
            return (new.state_epoch < stored.as_ref()?.state_epoch).then_some((start, "a state epoch decreased"));
        }
        (_, None) => return Some((start, "state was stored for a partition that is not initialized")),
        (_, Some(stored)) => stored,
    };
    if !new
        .batches
        .is_sorted_by(|one, next| one.last_offset < next.first_offset)
    {
        return Some((start, "stored batches overlap"));
    }
    let is_invented = |(offset, state): &(Offset, _)| {
        stored.records.get(offset) != Some(state) && !was_in_state(share, *offset, *state)
    };
    if let Some((offset, _)) = states(&new.batches).find(is_invented) {
        return Some((offset, "a record was stored in a state that no leader gave it"));
    }
    if write.kind != ShareRecordKind::Snapshot {
        return None;
    }
    let mut kept = states(&new.batches);
    let (offset, _) = stored.records.range(start..).find(|(offset, state)| {
        kept.find(|(other, _)| other >= offset)
            .is_none_or(|(other, new)| other != **offset || new < **state)
    })?;
    Some((*offset, "a snapshot lacks what was stored before it"))
}

fn was_in_state(share: &SharePartition, offset: Offset, stored: (u16, RecordState)) -> bool {
    let Some(record) = share.record(offset).filter(|_| stored.1 != RecordState::Acquired) else {
        return false;
    };
    record.is_summarized
        || record.steps.iter().any(|step| match step.action {
            // After unloading the share partition, a leader finishes its dead letters without emitting events.
            Action::Changed {
                count,
                state: RecordState::Archiving,
                ..
            } => count == stored.0 && stored.1 >= RecordState::Archiving,
            Action::Changed { count, state, .. } => (count, state) == stored,
            _ => false,
        })
}

fn flaw_of_read(share: &SharePartition, sent: SimTime, epoch: LeaderEpoch, read: &ShareState) -> Option<Flaw> {
    let stored = share.stored.as_ref()?;
    let start = read.start_offset.unwrap_or_default();
    if stored.leader_epoch < epoch && stored.initialized < sent {
        return Some((start, "a read did not fence earlier leaders"));
    }
    if stored.leader_epoch > epoch && stored.fenced < sent {
        return Some((start, "a read with a stale leader epoch succeeded"));
    }
    let expected = stored.records.iter().map(|(offset, state)| (*offset, *state));
    let is_equal = (read.start_offset, read.state_epoch) == (stored.start, stored.state_epoch)
        && states(&read.batches).eq(expected);
    (stored.changed < sent && !is_equal).then_some((start, "a read returned another state than the log has"))
}

fn flaw_of_write(share: &SharePartition, sent: SimTime, written: &ShareState) -> Option<Flaw> {
    let stored = share.stored.as_ref().filter(|stored| stored.initialized < sent)?;
    let start = written.start_offset.unwrap_or_default();
    if stored.fenced < sent && (written.leader_epoch < stored.leader_epoch || written.state_epoch < stored.state_epoch)
    {
        return Some((start, "a write with a stale epoch succeeded"));
    }
    let missing = states(&written.batches).find(|(offset, state)| share.lacks(*offset, *state, sent));
    let offset = missing
        .map(|(offset, _)| offset)
        .or((stored.start < written.start_offset).then_some(start))?;
    Some((offset, "a write succeeded, but the committed log does not have it"))
}

fn report(
    ctx: &mut Context<'_>,
    model: &Model,
    share: &SharePartition,
    flaw: Option<Flaw>,
    subject: impl FnOnce() -> String,
) {
    let Some((offset, category)) = flaw else { return };
    // After data loss, pruning may have removed the rest of the state. The coordinator's state is only known again from
    // the next snapshot.
    let snapshot = share.stored.as_ref().map_or(SimTime(0), |stored| stored.snapshot_time);
    if share.after_state_loss(model, snapshot) != Classification::Violation {
        return;
    }
    share.violation(ctx, model, offset, (Check::WrongShareState, category), || {
        let stored = share.stored.as_ref().map_or("nothing".to_owned(), |stored| {
            let record = stored
                .records
                .get(&offset)
                .map(|(count, state)| format!("{state:?} with delivery count {count}"));
            format!(
                "leader epoch {}, state epoch {}, start offset {}, and {} for offset {offset}",
                stored.leader_epoch,
                stored.state_epoch,
                stored.start.unwrap_or(Offset(-1)),
                record.as_deref().unwrap_or("no state")
            )
        });
        format!("{} does not agree with the state log, which has {stored}", subject())
    });
}
