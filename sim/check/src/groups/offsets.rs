//! Committed offsets are durable (lost-committed-offset), and expire only as Kafka specifies (G5).

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, OffsetCommitted, OffsetsFetched};
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::units::{show_duration, show_seconds};
use sim_events::history::{At, CommitEnded, SimTime};

use super::{after_state_loss, fencing, show_offset};
use crate::deadline::slack;
use crate::kafka::Change;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::groups::coordinators::Term;
use crate::model::groups::offsets::OffsetCommit;
use crate::model::wire::Exchange;
use crate::model::witness::Evidence;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

/// A coordinator returns the last committed offset, once it is replicated.
#[derive(Default)]
pub(crate) struct FetchedOffsets;

impl Rule for FetchedOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let Event::OffsetsFetched(OffsetsFetched { partitions, .. }) = event else {
            return;
        };
        let (node, id, at) = (ctx.name(), &group.id, ctx.at);
        if let Some((log, leading)) = group
            .log(model)
            .and_then(|log| log.led_by(ctx.node, at.time, ctx.nodes))
            && log.high_watermark < leading.start
        {
            let category = "a coordinator responded before what it had loaded was replicated";
            ctx.violation(Check::LostCommittedOffset, category, &group.notes, || {
                let (loaded, replicated) = (leading.start, log.high_watermark);
                format!(
                    "{node} loaded the log of group {id} up to offset {loaded}, but its high watermark is {replicated}"
                )
            });
        }
        for &(partition, offset) in partitions {
            let Some(valid) = valid_offsets(ctx, model, group, term, partition) else {
                continue;
            };
            let category = match offset {
                None if !valid.contains(&offset) => "a coordinator returned no offset although one was committed",
                Some(_) if !valid.contains(&offset) => {
                    "a coordinator returned an offset other than the last committed one"
                }
                Some(offset) if !is_replicated(model, group, partition, offset) => {
                    "a coordinator returned an offset before its commit was replicated"
                }
                _ => continue,
            };
            ctx.violation(Check::LostCommittedOffset, category, &group.notes, || {
                let (returned, label) = (show_offset(offset), model.label(partition));
                let why = match valid.contains(&offset) {
                    true => "that commit is not replicated yet".to_owned(),
                    false => format!("{} is committed", show_offset(valid[0])),
                };
                let text = format!("{node} returned {returned} for {label} to group {id}, but {why}");
                Evidence::from(text)
                    .on(partition)
                    .and(group.offsets.lines(model, partition, at).take(3))
            });
        }
    }
}

/// The offsets that a coordinator may return now: the newest in its own log, then any that were replaced only recently,
/// since a response may wait for replication. `None` if they are unknown.
pub(super) fn valid_offsets(
    ctx: &Context<'_>,
    model: &Model,
    group: &Group,
    term: Option<Term>,
    partition: TopicPartition,
) -> Option<Vec<Option<Offset>>> {
    let Some(term) = term else {
        return Some(vec![group.position(partition)]);
    };
    let mut valid = Vec::new();
    for commit in group.offsets.of(partition).rev() {
        if commit.term != term.number {
            // Give up if another coordinator deleted the offset: no event shows whether this log has that deletion.
            commit.offset?;
            if !commit.is_on(model, term.node) {
                continue;
            }
        }
        valid.push(commit.offset);
        if ctx.at.time.since(commit.at.time) > slack::RECOVERY && !may_be_ignored(ctx, model, term, commit) {
            return Some(valid);
        }
    }
    valid.push(None);
    (!group.offsets.is_incomplete(partition)).then_some(valid)
}

/// Whether a commit may have timed out at this coordinator. Kafka 3.9 ignores such a commit until the coordinator
/// reloads.
fn may_be_ignored(ctx: &Context<'_>, model: &Model, term: Term, commit: &OffsetCommit) -> bool {
    if Change::TimedOutCommitsApplied.applies(&model.config) || commit.term != term.number || commit.offset.is_none() {
        return false;
    }
    let until = commit.replicated_at(model).unwrap_or(ctx.at);
    let waited = ctx.nodes.clocks.elapsed(term.node, commit.at.time, until.time);
    // Timers are rounded to milliseconds.
    waited + millis(1) >= millis(model.config.offsets_commit_timeout_ms)
}

fn is_replicated(model: &Model, group: &Group, partition: TopicPartition, offset: Offset) -> bool {
    let mut commits = group.offsets.of(partition).rev();
    commits.any(|commit| commit.offset == Some(offset) && commit.is_replicated(model))
        || group.offsets.is_incomplete(partition)
}

/// A coordinator stores only offsets that consumers commit (G3), and replicates them before acknowledging.
#[derive(Default)]
pub(crate) struct CommittedOffsets {
    /// By consumer: the commits, with their send times, that reached a coordinator whose stale metadata may lack their
    /// partitions. Each stays until the consumer receives the response to a later commit of the same offset.
    premature: SortedMap<NodeId, SortedMap<(TopicPartition, Offset), SimTime>>,
}

impl CommittedOffsets {
    fn is_premature(&self, consumer: NodeId, partition: TopicPartition, offset: Offset) -> bool {
        let commits = self.premature.get(&consumer);
        commits.is_some_and(|commits| commits.contains_key(&(partition, offset)))
    }
}

impl Rule for CommittedOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn control_request_read(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange) {
        if let Some(Request::OffsetCommit(commit)) = exchange.request()
            && model.wire.applied.is_behind(ctx, exchange.link.server)
        {
            let premature = self.premature.entry(ctx.node).or_default();
            for (partition, committed) in &commit.partitions {
                let sent = premature.entry((*partition, committed.offset)).or_default();
                *sent = exchange.sent.max(*sent);
            }
        }
    }

    fn control_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, exchange: &Exchange, _: &Response) {
        let Some(Request::OffsetCommit(commit)) = exchange.request() else {
            return;
        };
        let Some(premature) = self.premature.get_mut(&ctx.node) else {
            return;
        };
        for (partition, committed) in &commit.partitions {
            let key = (*partition, committed.offset);
            if premature.get(&key).is_some_and(|sent| *sent < exchange.sent) {
                premature.remove(&key);
            }
        }
    }

    #[inline]
    fn offset_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        _: &Commit,
        event: &OffsetCommitted,
    ) {
        check_requested(ctx, model, group, event);
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, _: Option<Term>, event: &Event) {
        if let Event::TxnOffsetCommitted(payload) = event {
            check_requested(ctx, model, group, &payload.commit);
        }
    }

    fn commit_ended(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, commit: &CommitEnded) {
        for &(partition, offset) in &commit.offsets {
            // An error for a deleted topic does not prevent the offsets of other topics from being stored.
            let must_be_stored = commit.error.is_ok()
                || commit.error == ErrorCode::UnknownTopicOrPartition
                    && model.find(partition).is_some()
                    && !self.is_premature(ctx.node, partition, offset)
                    && !model.may_be_confused(partition, ctx.ago(slack::RECOVERY));
            if must_be_stored
                && !model
                    .namesakes(partition)
                    .any(|of| is_replicated(model, group, of, offset))
            {
                let node = ctx.name();
                let at = ctx.at;
                let category = "a commit was acknowledged before it was replicated";
                ctx.violation(Check::LostCommittedOffset, category, &group.notes, || {
                    let (id, label) = (&group.id, model.label(partition));
                    let text = format!(
                        "{node} of group {id} completed its commit of offset {offset} of {label}, which is not replicated in the offsets topic"
                    );
                    Evidence::from(text).on(partition).and(group.offsets.lines(model, partition, at).take(3))
                });
            }
        }
    }
}

fn check_requested(ctx: &mut Context<'_>, model: &Model, group: &Group, event: &OffsetCommitted) {
    let may_be_requested = |partition| group.offsets.may_be_requested(partition, event.offset);
    if !model.groups.is_reset(event) && !model.namesakes(event.partition).any(may_be_requested) {
        let category = "an offset was stored that nobody had committed";
        ctx.violation(Check::G3, category, &group.notes, || {
            format!("{}, which no consumer had requested", fencing::accepted(model, event))
        });
    }
}

/// An offset is removed only with its topic, or after it was unused for `offsets.retention.minutes`.
#[derive(Default)]
pub(crate) struct OffsetExpiry;

impl Rule for OffsetExpiry {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let at = ctx.at;
        let evidence = |partition, why: &str| {
            let text = format!(
                "group {} lost its committed offset of {} {why}",
                group.id,
                model.label(partition)
            );
            Evidence::from(text)
                .on(partition)
                .and(group.offsets.line(model, partition, at))
        };
        let partition = match event {
            Event::OffsetExpired(event) => event.partition,
            Event::OffsetDeleted(event) if !event.is_requested && !model.is_deleted(event.partition) => {
                let category = "an offset was deleted although its topic exists";
                return ctx.violation(Check::G5, category, &group.notes, || {
                    evidence(event.partition, "although the topic exists")
                });
            }
            _ => return,
        };
        let mut commits = group.offsets.of(partition).rev();
        let commit = commits.find(|commit| {
            commit.is_on(model, ctx.node) && !term.is_some_and(|term| may_be_ignored(ctx, model, term, commit))
        });
        // The consumer protocol measures retention from each commit, the classic protocol from when the group became
        // empty.
        let empty_since = group.members.empty_since.filter(|_| group.members.is_classic);
        let used = commit.map(|commit| empty_since.or(commit.inherited).unwrap_or(commit.at));
        // Allow for clock skew: one coordinator timestamps a commit, and another may expire it.
        let replicas = group
            .log(model)
            .into_iter()
            .flat_map(|log| &log.replicas)
            .map(|replica| replica.node);
        let clocks = ctx.nodes.clocks.error(replicas, used.unwrap_or_default().time, at.time);
        let tolerance = slack::TICK + Duration::from_millis(clocks.spread().cast_unsigned());
        let retention = retention(model);
        if let Some(used) = used.filter(|used| at.time.since(used.time) + tolerance < retention) {
            // If the newest commit was lost, the expired one was an older commit.
            let class = after_state_loss(model, group, used, at);
            ctx.finding(Check::G5, class, "an offset expired too early", &group.notes, || {
                let (age, retention) = (show_seconds(at.time.since(used.time)), show_duration(retention));
                evidence(
                    partition,
                    &format!("{age} after its last use, but the retention is {retention}"),
                )
            });
        } else if term.is_none_or(|term| term.is_newest)
            && (group.owners.live(ctx.nodes, partition).last())
                .is_some_and(|owner| !group.members.was_removed(&owner.member))
        {
            let category = "an offset expired while it was in use";
            ctx.violation(Check::G5, category, &group.notes, || {
                evidence(partition, "while a member owned the partition")
            });
        }
    }
}

fn retention(model: &Model) -> Duration {
    Duration::from_secs(model.config.offsets_retention_minutes.saturating_mul(60))
}

/// A coordinator that is loaded when it learns of a topic's deletion removes the topic's offsets.
#[derive(Default)]
pub(crate) struct DeletedTopicOffsets {
    /// The offsets that must be deleted, keyed by group index and partition, with when and on which node the
    /// coordinator learned of the topic's deletion.
    pending: SortedMap<(usize, TopicPartition), (At, NodeId)>,
}

impl Rule for DeletedTopicOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let Event::TopicDeleted(payload) = event else { return };
        let coordinators = &model.groups.coordinators;
        for group in model.groups.list() {
            let Some(term) = coordinators.term(ctx, coordinators.partition_of(&group.id)) else {
                continue;
            };
            for partition in group.offsets.partitions() {
                let newest = group
                    .offsets
                    .of(partition)
                    .rfind(|commit| !may_be_ignored(ctx, model, term, commit));
                if partition.topic == payload.topic && newest.is_some_and(|commit| commit.is_on(model, term.node)) {
                    self.pending.insert((group.index, partition), (ctx.at, term.node));
                }
            }
        }
    }

    #[inline]
    fn offset_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        _: &Commit,
        event: &OffsetCommitted,
    ) {
        // Carrying an offset over to a recreated topic also deletes the old one.
        if group.inherited(model, event).is_some() {
            self.tick(ctx, model, &[], &[]);
        }
    }

    fn group_event(&mut self, _: &mut Context<'_>, _: &Model, group: &Group, _: Option<Term>, event: &Event) {
        if let Event::OffsetDeleted(payload) = event {
            self.pending.remove(&(group.index, payload.partition));
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for ((group, partition), (learned, node)) in core::mem::take(&mut self.pending) {
            let group = &model.groups.list()[group];
            let could_append = |log: &Partition| {
                let leader = log.led_by(node, learned.time, ctx.nodes);
                leader.is_some_and(|(_, leading)| {
                    leading.isr_since < learned.time && leading.isr.len() >= log.effective_min_isr()
                })
            };
            if group.log(model).is_some_and(could_append) {
                let (node, id, label) = (ctx.nodes.named(node), &group.id, model.label(partition));
                ctx.violation(
                    Check::G5,
                    "a coordinator kept an offset of a deleted topic",
                    &group.notes,
                    || {
                        Evidence::from(format!("{node} kept the offset of group {id} for the deleted {label}"))
                            .on(partition)
                            .because(learned, format!("{node} learned of the deletion"))
                    },
                );
            }
        }
    }
}
