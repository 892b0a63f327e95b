//! deliveries-exhausted, missing-dead-letter, deleted-unread, poll-skip: reports the records that a share group never
//! accepted, each with its cause. Also checks the contents of dead letters.

use broker_core::config::AutoOffsetReset;
use broker_core::protocol::{AcknowledgeType, ErrorCode, RecordState};
use broker_core::trace::{RecordCause, SharePartitionChange};
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::describe::error_name;
use sim_events::history::SimTime;

use super::{RETRIES, was_calm};
use crate::Finish;
use crate::deadline::Scope;
use crate::model::share::{Action, DeadLetter, Ending, ShareGroup, SharePartition, offsets};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Unit};

const NO_LETTER: (Check, &str) = (
    Check::MissingDeadLetter,
    "a record was archived without its dead letter",
);

#[derive(Default)]
pub(crate) struct ShareOutcomes {
    /// The reason why the trial cannot count as a pass, although there is no finding against the programs.
    pub undecided: Option<String>,
    pub unchecked: Vec<String>,
}

impl Rule for ShareOutcomes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        let SharePartitionChange::Records(change) = change else {
            return;
        };
        let name = ctx.name();
        if change.cause == RecordCause::DeadLettered
            && let Some(offset) =
                offsets(change.first_offset, change.last_offset).find(|offset| !share.has_dead_letter(model, *offset))
        {
            share.violation(ctx, model, offset, NO_LETTER, || {
                format!("{name} archived offset {offset} before a dead letter for it was committed")
            });
        }
    }

    fn dead_letter_appended(&mut self, ctx: &mut Context<'_>, model: &Model, log: TopicPartition, letter: &DeadLetter) {
        let offset = letter.offset;
        let share = model
            .shares
            .find(&letter.group, letter.partition)
            .filter(|_| !model.contract.has_real_brokers);
        let Some((share, record)) = share.and_then(|share| Some((share, share.record(offset)?))) else {
            return;
        };
        let archiving = record.steps.iter().find(|step| {
            matches!(step.action, Action::Changed { state: RecordState::Archiving, count, .. } if Some(count) == letter.delivery_count)
        });
        let settings = archiving.and_then(|step| model.share_settings_since(&share.group, step.node, step.at.time));
        let source = share.log(model);
        let original = source
            .committed_log
            .at(offset)
            .filter(|_| !model.contract.is_from_wire && !share.is_reused(model, offset));
        let is_readable = |since| {
            original.is_some_and(|original| original.visible && !original.is_removed)
                && offset >= source.deleted_below
                && source.deleted.is_none()
                && was_calm(ctx, Scope::Servers, since, RETRIES)
        };
        let category = match (archiving, settings) {
            (None, _) => "a dead letter stands for no rejected or exhausted delivery",
            (_, Some(settings)) if letter.has_content && !settings.copies_records => {
                "a dead letter has a copy that is not enabled"
            }
            (Some(step), Some(settings))
                if settings.copies_records && !letter.has_content && is_readable(step.at.time) =>
            {
                "a dead letter lacks the copy of its record"
            }
            _ if letter.uid.is_some() && original.is_some_and(|original| original.uid != letter.uid) => {
                "a dead letter has the value of another record"
            }
            _ => return,
        };
        share.violation(ctx, model, offset, (Check::Provenance, category), || {
            format!("{} has a wrong dead letter for offset {offset}", model.label(log))
        });
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for (id, group) in &model.shares.groups {
            for share in group.partitions.values() {
                report_endings(ctx, model, group, share);
            }
            self.note_idleness(model, id, group);
        }
    }
}

impl ShareOutcomes {
    /// Notes a group of real consumers that received nothing. They get no error, so the trial would otherwise pass
    /// without having tested them.
    fn note_idleness(&mut self, model: &Model, id: &GroupId, group: &ShareGroup) {
        let is_under_test = group
            .members
            .values()
            .any(|member| model.contract.is_under_test(member.node));
        if group.progress.is_some() || !model.contract.is_from_wire || !is_under_test {
            return;
        }
        let settings = model.share_settings(id);
        let logs = group.topics().into_iter().flat_map(|topic| model.partitions_of(topic));
        let count = logs
            .flat_map(|log| log.committed_log.records.kept())
            .filter(|(_, record)| record.is_for_programs(settings.isolation))
            .count();
        if count == 0 {
            return self
                .unchecked
                .push(format!("share group {id}, whose topics had no records"));
        }
        let why = if settings.reset == AutoOffsetReset::Earliest {
            "a new group needs two heartbeats to get its partitions, so keep its members polling"
        } else {
            "a new group starts at the end, unless `[[groups]]` sets share.auto.offset.reset to earliest"
        };
        let records = Unit::Records.show(count as u64);
        self.undecided.get_or_insert(format!(
            "share group {id} received nothing of the {records} in its topics: {why}"
        ));
    }
}

fn report_endings(ctx: &mut Context<'_>, model: &Model, group: &ShareGroup, share: &SharePartition) {
    let settings = model.share_settings(&share.group);
    let log = share.log(model);
    for (offset, _) in log.committed_log.records.kept() {
        let ending = share.ending(model, offset).filter(|_| {
            let committed = share.committed(model, offset);
            committed.is_some_and(|record| record.is_for_programs(settings.isolation))
        });
        let Some((at, ending)) = ending else { continue };
        let ctx = &mut ctx.earlier(at);
        if matches!(ending, Ending::Rejected | Ending::Exhausted(_)) {
            check_dead_letter(ctx, model, share, offset);
        }
        let (check, category, clause) = match ending {
            _ if share.record(offset).is_some_and(|record| record.successes > 0) => continue,
            Ending::Accepted | Ending::Rejected => continue,
            Ending::Exhausted(_) => (
                Check::DeliveriesExhausted,
                "a record used up its deliveries",
                Clause::DeliveryLimit,
            ),
            Ending::Deleted => (
                Check::DeletedUnread,
                "records were deleted before a share group had finished them",
                Clause::DeletionIgnoresConsumers,
            ),
            Ending::BeforeStart(_) | Ending::ResetAgain(_)
                if settings.reset == AutoOffsetReset::Latest && group.altered.is_none() =>
            {
                (
                    Check::PollSkip,
                    "a share group started after records",
                    Clause::ResetToLatest,
                )
            }
            Ending::BeforeStart(_) | Ending::ResetAgain(_) => continue,
        };
        share.report(ctx, model, offset, (check, category), clause.into(), || {
            format!("offset {offset} {}", share.describe(offset, ending))
        });
    }
}

/// Checks that an archived record has its dead letter. `context` must be set to the time when the record was archived.
fn check_dead_letter(ctx: &mut Context<'_>, model: &Model, share: &SharePartition, offset: Offset) {
    let (Some(topic), Some(record)) = (
        model.share_settings(&share.group).dead_letter_topic,
        share.record(offset),
    ) else {
        return;
    };
    let since = record.steps.first().map_or(SimTime(0), |step| step.at.time);
    let is_gap = record
        .steps
        .iter()
        .any(|step| step.action == Action::Requested(AcknowledgeType::Gap));
    if share.has_dead_letter(model, offset) || is_gap || model.share_settings_changed(&share.group) > since {
        return;
    }
    let prefix = &model.config.errors_deadletterqueue_topic_name_prefix;
    let log = model
        .partitions_of(topic)
        .find(|log| log.created <= Some(since) && log.deleted.is_none_or(|at| at > ctx.at));
    let error = record.steps.iter().rev().find_map(|step| match step.action {
        Action::Changed {
            cause: RecordCause::DeadLetterFailed(error),
            ..
        } => Some(error),
        _ => None,
    });
    let obstacle = match log {
        _ if !topic.starts_with(prefix) => Some(format!("the name {topic} does not start with `{prefix}`")),
        None => Some(format!("{topic} did not exist")),
        Some(log) if !log.guarantee.errors_deadletterqueue_group_enable || log.guarantee.since > since => {
            Some(format!("{topic} lacked errors.deadletterqueue.group.enable"))
        }
        Some(_) if error == Some(ErrorCode::MessageTooLarge) || !was_calm(ctx, Scope::Servers, since, RETRIES) => {
            Some(error.map_or("a fault hit the brokers".to_owned(), |error| {
                format!("the write failed with {}", error_name(error))
            }))
        }
        Some(_) => None,
    };
    let class = obstacle.as_ref().map_or(Classification::Violation, |why| {
        Classification::allowed(Clause::DeadLetterUnwritable, why)
    });
    share.report(ctx, model, offset, NO_LETTER, class, || {
        let why = obstacle.map(|why| format!(", because {why}")).unwrap_or_default();
        format!("offset {offset} was archived without a dead letter in {topic}{why}")
    });
}
