//! Why a group lags when the cluster is not to blame: overload, slow-poll and idle-group. Such a finding replaces the
//! L7, L8 and L9 findings that it explains.

use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, NodeId};
use reports::units::show_duration;
use sim_events::history::{At, Entry, Environment, SimTime, What};
use sim_scenario::scenario::WorkerProgram;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::name_of;

use crate::Finish;
use crate::client_libraries::poll_limit;
use crate::deadline::slack;
use crate::liveness::flow::{Flow, may_be_one_round};
use crate::liveness::wait::{LagCause, Wait, WaitTarget};
use crate::model::groups::{Group, Groups};
use crate::model::nodes::Nodes;
use crate::model::witness::Evidence;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Clause, Finding, Unit, Worded, with_advice};

const IDLE: &str = "a group processes nothing";

impl Groups {
    /// Explains why one group's `waits` were never met, if the cluster is not to blame. A wait that began only recently
    /// (`is_young`) needs no explanation, as when a busy member keeps feeding the retry partition of an idle one.
    pub fn diagnose(
        &self,
        id: &GroupId,
        waits: &[&Wait],
        is_young: impl Fn(&Wait) -> bool,
        (model, nodes): (&Model, &Nodes),
        now: At,
    ) -> Option<LagCause> {
        // A group that is scaled to zero needs no explanation beyond its waits.
        if self.workers.at_zero(id).is_some() {
            return None;
        }
        let is_deserted = |wait: &&Wait| {
            let topic = match wait.target {
                WaitTarget::Group(_, Some(partition)) => {
                    model.find(partition).and_then(|of| Some(&model.topics[of.topic?].name))
                }
                _ => None,
            };
            let members = self.workers.members_of(id);
            let readers =
                members.filter(|(_, of)| topic.is_none_or(|topic| of.subscription().any(|name| name == topic)));
            let mut readers = readers.peekable();
            readers.peek().is_some() && readers.all(|(node, _)| model.clients.has_failed_by_itself(node))
        };
        if waits.iter().all(is_deserted) {
            return Some(LagCause::Gone);
        }
        let (group, waits_for) = (self.named(&id.0)?, &waits.first()?.text);
        let found = |check: Check, category: &str, at: At, evidence: String, advice: Option<&str>| {
            Some(LagCause::Found(Box::new(Finding {
                check,
                ruling: Worded::Violation,
                clause: None,
                shape: category.to_owned(),
                evidence: with_advice(format!("{evidence}; {waits_for}"), advice),
                at,
                witness: group.notes.witness(Check::L7, at, &mut Evidence::default(), nodes),
            })))
        };
        let is_withheld =
            |wait: &&Wait| matches!(wait.target, WaitTarget::Group(_, Some(of)) if group.members.is_withheld(of));
        if group.members.has_static_returned && waits.iter().all(is_withheld) {
            return Some(LagCause::Found(Box::new(Finding {
                check: Check::L7,
                ruling: Clause::SecondRebalanceMissed.into(),
                clause: Some(Clause::SecondRebalanceMissed),
                shape: "revoked partitions were never reassigned".to_owned(),
                evidence: waits_for.clone(),
                at: now,
                witness: group.notes.witness(Check::L7, now, &mut Evidence::default(), nodes),
            })));
        }
        if let evictions @ [_, second, ..] = &group.utilization.slow_polls[..] {
            let consumer = &self.workers.of_group(id).next()?.consumer;
            let (limit, setting) = poll_limit(consumer);
            let poll = match consumer.max_poll_records {
                1 => "one record".to_owned(),
                records => format!("a poll of up to {records} records"),
            };
            let evidence = format!(
                "members of group {id} were evicted {} times after the faults ended, because processing {poll} took \
                 longer than {setting} ({})",
                evictions.len(),
                show_duration(limit)
            );
            let library_name = |key| name_of(Kind::Consumer, consumer.trial_client, key);
            let records = library_name("max.poll.records").filter(|_| consumer.max_poll_records > 1);
            let mut ways_out = Vec::from_iter(records.map(|records| format!("lower {records}, ")));
            if library_name("max.poll.interval.ms")
                .or(library_name("trial.rebalance.timeout.ms"))
                .is_some()
            {
                ways_out.push(format!("raise {setting}, or "));
            }
            let advice = ways_out.concat() + "do less work per record";
            return found(
                Check::SlowPoll,
                "members are evicted because they poll too late",
                *second,
                evidence,
                Some(&advice),
            );
        }
        if !group.utilization.has_begun {
            return found(
                Check::IdleGroup,
                IDLE,
                now,
                format!("no member of group {id} ever started to process a record"),
                Check::IdleGroup.way_out(),
            );
        }
        // Several sets of workers in one group may read the same topics.
        let topics: SortedSet<&str> = self.workers.of_group(id).flat_map(|of| of.subscription()).collect();
        let all: Vec<&Partition> = topics
            .into_iter()
            .flat_map(|topic| model.partitions_of(topic))
            .collect();
        // A busy member divides its time among all of its own partitions, so only those count towards its load.
        let mut busy = SortedMap::new();
        for wait in waits {
            match busy_member(model, nodes, group, wait, now.time) {
                Some((node, rate)) => _ = busy.insert(node, rate),
                None if is_young(wait) => {}
                None => return None,
            }
        }
        if busy.is_empty() {
            return None;
        }
        let is_theirs = |of: &&Partition| {
            group
                .owners
                .owner(nodes, of.id)
                .is_some_and(|owner| busy.contains_key(&owner))
        };
        let theirs: Vec<&Partition> = all.iter().copied().filter(is_theirs).collect();
        let rate = busy.values().sum();
        let flow = Flow::to(theirs.iter().copied());
        if flow.rate() <= rate {
            return Some(LagCause::CatchingUp(rate));
        }
        let who = match theirs.len() == all.len() {
            true => id.to_string(),
            false => busy
                .keys()
                .map(|node| nodes.named(*node).to_string())
                .collect::<Vec<_>>()
                .join(", "),
        };
        Some(LagCause::Found(Box::new(flow.overload(&who, rate, waits_for, now))))
    }
}

/// The member that a wait depends on, with its rate in records per second, if it is constantly busy and making
/// progress.
fn busy_member(model: &Model, nodes: &Nodes, group: &Group, wait: &Wait, now: SimTime) -> Option<(NodeId, f64)> {
    let workers = &model.groups.workers;
    let with_rate = |node| {
        let retrying = match workers.of(node)?.program {
            WorkerProgram::BlockingRetry { attempts, backoff, .. } => backoff.saturating_mul(attempts),
            _ => Duration::ZERO,
        };
        Some((node, group.utilization.busy_rate(node, retrying, now)?))
    };
    let owned = match wait.target {
        WaitTarget::Group(_, Some(partition)) if wait.check != Check::L7 => {
            group.owners.owner(nodes, partition).zip(Some(partition))
        }
        _ => None,
    };
    let Some((owner, partition)) = owned else {
        // A rebalance waits for each member's next poll, and so does a new assignment in the consumer protocol. A
        // worker that was removed from the group also rejoins only at its next poll.
        let must_rejoin = |node: NodeId| {
            let mut ids = group.members.certain().map(|(id, _)| id);
            matches!(wait.target, WaitTarget::Group(_, None)) && !ids.any(|id| group.owners.node_of(id) == Some(node))
        };
        let delays_assignment = |node: &NodeId| {
            group.rebalance().is_some()
                || (!group.members.is_classic || must_rejoin(*node)) && group.utilization.is_in_long_poll(*node, now)
        };
        let members = workers.members_of(&group.id).map(|(node, _)| node);
        return members.filter(delays_assignment).find_map(with_rate);
    };
    let (current, records) = group.utilization.run(owner)?;
    let fetch_bytes = workers.of(owner)?.consumer.max_partition_fetch_bytes;
    if current != partition && !may_be_one_round(model.find(current)?, records, fetch_bytes) {
        return None;
    }
    with_rate(owner)
}

/// A group of user-defined programs need not drain its topics, but it must poll at least some of the records written to
/// its partitions after the last fault.
#[derive(Default)]
pub(crate) struct IdleGroups {
    /// When a fault last began or ended.
    quiet_since: At,
}

impl Rule for IdleGroups {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn before_entry(&mut self, ctx: &mut Context<'_>, _: &Model, entry: &Entry) {
        match &entry.what {
            What::Environment(Environment::Started) if ctx.nodes.down_since(ctx.node).is_none() => {}
            What::Environment(Environment::Ended | Environment::Healed | Environment::Disk(_)) => {}
            What::Environment(_) => self.quiet_since = ctx.at,
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        let (nodes, until) = (ctx.nodes, ctx.ago(slack::RECOVERY));
        for group in model
            .groups
            .list()
            .iter()
            .filter(|group| !group.work.is_reported && !group.work.has_polled)
        {
            let missed = group.owners.all(nodes).filter_map(|(partition, owner)| {
                let partition = model.find(partition)?;
                let count = Flow::between(partition, owner.since.max(self.quiet_since), until);
                (count > 0).then_some((count, partition, owner))
            });
            let missed: Vec<_> = missed.collect();
            let Some((_, partition, owner)) = missed.first().filter(|_| end.cut_off.is_none()) else {
                continue;
            };
            ctx.violation(Check::IdleGroup, IDLE, &group.notes, || {
                let records = Unit::Records.show(missed.iter().map(|(count, ..)| count).sum());
                let (id, name, label, since) = (&group.id, nodes.named(owner.node), &partition.label, owner.since.time);
                let text = format!("group {id} received none of the {records} written to its partitions, although {name} has owned {label} since {since}");
                with_advice(text, Check::IdleGroup.way_out())
            });
        }
    }
}
