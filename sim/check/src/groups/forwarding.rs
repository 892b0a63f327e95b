//! Copies in retry and dead-letter topics: hop-before-commit, duplicate-hop, provenance and early-retry.

use std::collections::BTreeMap;

use broker_core::sorted::sort_by_key;
use broker_core::types::{NodeId, Offset};
use sim_events::history::{Entry, Processing, What};
use sim_scenario::scenario::WorkerProgram;

use super::skipping::{copy_topics, early_commit_clause};
use crate::Finish;
use crate::model::groups::Group;
use crate::model::groups::copies::RecordCopy;
use crate::model::groups::work::Flags;
use crate::model::sends::Outcome;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Context, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

#[derive(Default)]
pub(crate) struct Forwarding;

impl Rule for Forwarding {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn process_begun(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, processing: &Processing) {
        if let Some(copy) = processing.uid.and_then(|uid| model.groups.copies.get(uid))
            && let Some(due) = copy.hop.not_before.filter(|due| ctx.at.time < *due)
            && !only_watches(model, ctx.node, group, copy)
        {
            let (node, attempt, now) = (ctx.name(), processing.attempt, ctx.at.time);
            let category = "a record was retried before its back-off had elapsed";
            report(
                ctx,
                model,
                copy,
                (Check::EarlyRetry, Classification::Violation, category),
                || {
                    Evidence::from(format!(
                        "{node} started attempt {attempt} at {now}, but it was not due before {due}"
                    ))
                    .alone()
                },
            );
        }
    }

    #[inline]
    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        if let What::SendsOk(ok) = &entry.what
            && !model.groups.copies.is_empty()
        {
            for copy in ok.uids.iter().filter_map(|uid| model.groups.copies.get(*uid)) {
                check_acked(ctx, model, copy);
            }
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        let (sends, copies) = (&model.sends, &model.groups.copies);
        let mut stored: Vec<&RecordCopy> = copies.all().filter(|copy| model.has_taken_effect(copy.uid)).collect();
        sort_by_key(&mut stored, |copy| copy.at);
        let mut attempts = BTreeMap::new();
        for copy in stored {
            let ctx = &mut ctx.earlier(copy.at);
            if let Some(flaw) = flaw(model, copy) {
                report(
                    ctx,
                    model,
                    copy,
                    (
                        Check::Provenance,
                        Classification::Violation,
                        "a copy does not match its headers",
                    ),
                    || flaw.into(),
                );
            }
            // After data loss, another record may be read from the same offset, so the origin is part of the key.
            if let Some(first) = attempts.insert((copy.group, copy.hop.from, copy.hop.origin, copy.hop.attempts), copy)
            {
                report_duplicate(ctx, model, first, copy);
            }
        }
        let topics: Vec<&str> = model.groups.workers.all.iter().flat_map(copy_topics).collect();
        for send in sends
            .in_topics(&topics)
            .filter(|send| !send.is_probe && send.location().is_some() && copies.get(send.uid).is_none())
        {
            let category = "a record in a retry or dead-letter topic is not a copy";
            let count = Count::record(send.uid);
            ctx.earlier(send.invoked).counted_finding(
                Check::Provenance,
                Classification::Violation,
                category,
                &Notes::default(),
                count,
                || {
                    format!(
                        "uid {} in {} has no headers that name its origin",
                        send.uid.0,
                        sends.topic(send)
                    )
                },
            );
        }
    }
}

/// Whether a worker reads another group's retry record without being a retry worker, and so need not honour its
/// backoff.
fn only_watches(model: &Model, node: NodeId, group: &Group, copy: &RecordCopy) -> bool {
    let workers = model.groups.workers.of(node);
    !copy.is_retry_of(group.index)
        && workers.is_some_and(|workers| !matches!(workers.program, WorkerProgram::RetryTopic { .. }))
}

/// The flags of the record that a copy was made from.
fn source_flags(group: &Group, copy: &RecordCopy) -> Flags {
    let (partition, offset): (_, Offset) = copy.hop.from;
    let state = group.work.of(partition).and_then(|progress| progress.state(offset));
    state.map_or(Flags::default(), |state| state.flags)
}

/// Checks that a copy is acknowledged before its source's offset is committed.
fn check_acked(ctx: &mut Context<'_>, model: &Model, copy: &RecordCopy) {
    let group = copy.group.map(|group| &model.groups.list()[group]);
    let Some(group) = group.filter(|group| source_flags(group, copy).has(Flags::COMMITTED_EARLY)) else {
        return;
    };
    let (partition, offset) = copy.hop.from;
    let is_retry = group.offsets.was_retried(partition, offset.next()..);
    let mut commits = group.offsets.of(partition);
    let past = commits.find_map(|commit| commit.offset.filter(|end| *end > offset));
    let clause = if group.commits_on_delivery(model, partition, offset) {
        Some(Clause::BackgroundCommit)
    } else if past
        .is_some_and(|end| model.may_be_old_position(partition, end, group.offsets.requested_at(partition, end)))
    {
        Some(Clause::RecreatedTopic)
    } else {
        early_commit_clause(model.groups.workers.of(ctx.node), is_retry)
    };
    let class = clause.map_or(Classification::Violation, Classification::from);
    let at = ctx.at;
    let sender = ctx.name();
    let category = "an offset was committed before the record's copy was acknowledged";
    report(ctx, model, copy, (Check::HopBeforeCommit, class, category), || {
        Evidence::from(format!(
            "group {} committed past that offset before the copy was acknowledged",
            group.id
        ))
        .and(group.offsets.line(model, copy.hop.from.0, at))
        .because(at, format!("{sender} received the ack for uid {}", copy.uid.0))
    });
}

fn report_duplicate(ctx: &mut Context<'_>, model: &Model, first: &RecordCopy, copy: &RecordCopy) {
    let group = copy.group.map(|group| &model.groups.list()[group]);
    let attempts = model.transaction_of(first.uid).zip(model.transaction_of(copy.uid));
    let class = if let Some((group, (one, other))) = group.zip(attempts) {
        model.classify_input(group.index, copy.hop.from.0, copy.hop.from.1, &[one, other])
    } else if first.by != copy.by || group.is_none_or(|group| source_flags(group, copy).has(Flags::REPROCESSED)) {
        Clause::Rebalance.into()
    } else if model
        .sends
        .find(first.uid)
        .is_some_and(|send| matches!(send.outcome, Outcome::Ok(..)))
    {
        Classification::Violation
    } else {
        Clause::ForwardUnacknowledged.into()
    };
    let nodes = ctx.nodes;
    report(
        ctx,
        model,
        copy,
        (Check::DuplicateHop, class, "one attempt was forwarded twice"),
        || Evidence::from(format!("uid {} is a copy of the same attempt", first.uid.0)).and([first.line(nodes)]),
    );
}

/// Describes how a copy contradicts its headers, if it does.
fn flaw(model: &Model, copy: &RecordCopy) -> Option<String> {
    let (hop, attempts, copies) = (&copy.hop, copy.hop.attempts, &model.groups.copies);
    let Some(origin) = model.sends.find(hop.origin) else {
        return Some("its origin was never sent".to_owned());
    };
    // After data loss, it is unknown which record was read at the source offset.
    let log = model
        .find(hop.from.0)
        .filter(|log| !log.is_damaged(Harm::LostRecords.at(hop.from.1)));
    let source = log.map(|log| {
        let uid = log.committed_log.at(hop.from.1)?.uid?;
        Some(
            copies
                .get(uid)
                .map_or((uid, 0), |source| (source.hop.origin, source.hop.attempts)),
        )
    });
    let (limit, is_one_by_one) = match model.groups.workers.of(copy.by.0).map(|workers| &workers.program) {
        Some(WorkerProgram::RetryTopic { attempts, .. }) => (Some(*attempts), true),
        Some(WorkerProgram::BlockingRetry { attempts, .. }) => (Some(*attempts), false),
        _ => (None, false),
    };
    Some(match (source, copy.attempt, limit) {
        _ if copies.get(hop.origin).is_some() => "its origin is a copy itself".to_owned(),
        _ if origin.payload != model.sends.find(copy.uid)?.payload => {
            "its payload differs from the original's".to_owned()
        }
        (Some(None), ..) => "there is no record at that offset".to_owned(),
        (Some(Some((other, _))), ..) if other != hop.origin => {
            format!("the record at that offset belongs to uid {}", other.0)
        }
        (Some(Some((_, before))), ..) if attempts <= before || is_one_by_one && attempts != before + 1 => {
            format!("its attempt count is {attempts}, and that of its source is {before}")
        }
        (_, Some(attempt), _) if attempt != attempts => {
            format!("its attempt count is {attempts}, but its sender was at attempt {attempt}")
        }
        (.., Some(limit)) if hop.dead_letter != (attempts >= limit) => {
            let outcome = if hop.dead_letter {
                "dead-lettered"
            } else {
                "sent for another retry"
            };
            format!("it was {outcome} after {attempts} of {limit} attempts")
        }
        _ => return None,
    })
}

/// Reports a finding about a copy, counted against the original record.
fn report(
    ctx: &mut Context<'_>,
    model: &Model,
    copy: &RecordCopy,
    (check, class, category): (Check, Classification, &str),
    evidence: impl FnOnce() -> Evidence,
) {
    let (nodes, none, (from, offset)) = (ctx.nodes, Notes::default(), copy.hop.from);
    let notes = copy.group.map_or(&none, |group| &model.groups.list()[group].notes);
    ctx.counted_finding(check, class, category, notes, Count::record(copy.hop.origin), || {
        let mut evidence = evidence();
        let (uid, origin, label) = (copy.uid.0, copy.hop.origin.0, model.label(from));
        evidence.text = format!(
            "uid {uid}, a copy of uid {origin} from offset {offset} of {label}: {}",
            evidence.text
        );
        evidence.on(from).and([copy.line(nodes)])
    });
}
