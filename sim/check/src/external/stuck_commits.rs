//! stuck-commit: a group keeps receiving a partition's records, but never commits again.
//!
//! A group is reported only if its lag is more than twice the number of records that it usually commits at a time.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::IsolationLevel;
use broker_core::sorted::SortedSet;
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::history::SimTime;

use super::quiet::Quiet;
use super::stalls::{Stalls, last_progress};
use crate::deadline::slack;
use crate::model::external::{Claim, Delivery};
use crate::model::witness::Subject;
use crate::model::{Context, Evidence, Model, Notes};
use crate::verdict::{Check, Clause};

const CATEGORY: &str = "a group never commits again";
/// Just above the longest common commit interval, which is Kafka Connect's 60 s.
const INTERVAL: Duration = Duration::from_secs(65);
/// The minimum number of uncommitted records. Fewer may just be the rest of a batch.
const RECORDS: i64 = 10;
/// The minimum time that the uncommitted records must span, because a program may check its commit timer only when a
/// record arrives.
const SPAN: Duration = Duration::from_secs(5);

/// The partitions whose owners have had nothing left to do but commit, for longer than any common commit interval.
pub(super) type Overdue = SortedSet<(GroupId, TopicPartition)>;

pub(super) fn overdue(ctx: &Context<'_>, model: &Model, quiet: &Quiet, stalls: &Stalls) -> Overdue {
    let external = &model.external;
    let progress = last_progress(model).unwrap_or_default();
    let mut overdue = Overdue::new();
    for claim in external.claims.all().filter(|claim| claim.uncommitted(model).is_some()) {
        let node = claim.node;
        let key = (claim.group.clone(), claim.partition);
        // The program was last busy at its last write. If it wrote nothing since its last delivery, it may still be
        // working, so use the last progress of any program instead.
        let mut calls = external.handling.calls.all().iter();
        let write = calls.rfind(|call| {
            model.groups.workers.is_one_program(call.client, node)
                && (call.is_producer_call() || call.is_to_dependency())
        });
        let deliveries = external.handling.deliveries.get(&claim.partition);
        let delivered = deliveries
            .and_then(|all| all.iter().rfind(|delivery| delivery.node == node))
            .map(|delivery| delivery.at);
        let worked = match write {
            Some(write) if Some(write.sent) > delivered => write.sent.min(progress),
            _ => progress,
        };
        let busy = external
            .reads
            .committed
            .get(&key)
            .map_or(worked, |(_, at)| worked.max(*at));
        if model.contract.is_service(node)
            && ctx.nodes.is_up(node)
            && ctx.at.time.since(busy.time) >= INTERVAL.max(stalls.budget(model, node))
            && quiet.length(ctx, model, node) >= INTERVAL
        {
            overdue.insert(key);
        }
    }
    overdue
}

/// Reports the overdue partitions that were not committed during shutdown either.
pub(super) fn report(ctx: &mut Context<'_>, model: &Model, overdue: &Overdue) {
    for claim in model.active_and_paused_claims().0 {
        if overdue.contains(&(claim.group.clone(), claim.partition))
            && claim.is_committing(model)
            && !claim.is_self_fed(model)
            && let Some(evidence) = evidence(ctx, model, claim)
        {
            ctx.finding(
                Check::StuckCommit,
                Clause::Suspected.into(),
                CATEGORY,
                &Notes::default(),
                || evidence,
            );
        }
    }
}

fn evidence(ctx: &Context<'_>, model: &Model, claim: &Claim) -> Option<Evidence> {
    let handling = &model.external.handling;
    let partition = claim.uncommitted(model)?;
    let committed = claim.committed(model).unwrap_or_default();
    let members = SortedSet::from_iter(model.external.claims.users(&claim.group));
    // A program need not retry a commit that failed because of a fault, if no further record arrives.
    let mut commits = handling.commits(claim.partition);
    let has_tried = commits.any(|(offset, call)| offset > committed && members.contains(&call.client));
    let recovery = if has_tried { slack::BACK_OFF } else { slack::PROGRESS };
    let is_undisturbed = |delivery: &Delivery| {
        let since = SimTime::after(delivery.at.time.since(SimTime::after(recovery)));
        !ctx.nodes.disturbances.had_fault(since, delivery.at.time)
    };
    let deliveries = Vec::from_iter(handling.deliveries.get(&claim.partition)?.iter().filter(|delivery| {
        members.contains(&delivery.node) && delivery.offsets.end > committed && is_undisturbed(delivery)
    }));
    let first = deliveries.first()?.at;
    let last = deliveries.last()?.at;
    let offsets = deliveries
        .iter()
        .flat_map(|delivery| delivery.offsets.start.max(committed).0..delivery.offsets.end.0);
    let is_record = |offset: &i64| {
        let record = partition.committed_log.at(Offset(*offset));
        record.is_some_and(|record| record.is_due(IsolationLevel::ReadCommitted))
    };
    let received = BTreeSet::from_iter(offsets.filter(is_record)).len() as i64;
    // A program that commits every N records may count per partition or across all partitions.
    let siblings = model.external.claims.all().filter(|other| other.group == claim.group);
    let advances = siblings.filter_map(|other| {
        let usual = model.external.reads.usual_advance(&other.group, other.partition);
        usual.or(other.committed(model).map(|offset| offset.0))
    });
    let lag = partition.committed_log.end().0 - committed.max(partition.deleted_below).0;
    if received < RECORDS || lag <= 2 * advances.max().unwrap_or_default() || last.time.since(first.time) < SPAN {
        return None;
    }
    let name = ctx.nodes.named(claim.node);
    let attempts = if has_tried {
        "its later commits failed"
    } else {
        "it never asked to commit a higher offset"
    };
    let text = format!(
        "{}. {name} went on receiving records until {}, and {attempts}. Every restart repeats those records",
        claim.lag(model)?,
        last.time
    );
    let subject = Subject {
        nodes: vec![claim.node],
        partitions: [claim.partition].into(),
        summary: Some(format!(
            "{name} went on reading {}, and never committed past offset {committed}",
            partition.label
        )),
        ..Subject::during(first..last)
    };
    Some(Evidence::from(text).about(subject))
}
