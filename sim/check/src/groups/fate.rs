//! Why a group lags when the cluster is not to blame: overload, slow-poll and idle-group. One such finding takes the place
//! of the L7, L8 and L9 that it explains.

use broker_core::config::millis;
use broker_core::sorted::SortedSet;
use broker_core::types::{GroupId, NodeId};

use crate::Finish;
use crate::deadline::slack;
use crate::history::{At, Entry, Environment, SimTime, What};
use crate::liveness::flow::Flow;
use crate::liveness::wait::{Fate, On, Wait};
use crate::model::clients::BUSY;
use crate::model::groups::{Group, Groups};
use crate::model::nodes::Nodes;
use crate::model::witness::Evidence;
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::units::show_duration;
use crate::verdict::{Check, Clause, Finding, Unit, Worded, with_way_out};

const IDLE: &str = "a group processes nothing";

impl Groups {
    /// Why these waits, all of one group, were never met, if the cluster is not to blame.
    pub fn fate(&self, id: &GroupId, waits: &[&Wait], (model, nodes): (&Model, &Nodes), now: At) -> Option<Fate> {
        let is_deserted = |wait: &&Wait| {
            let topic = match wait.on {
                On::Group(_, Some(partition)) => {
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
            return Some(Fate::Gone);
        }
        let (group, waits_for) = (self.named(&id.0)?, &waits.first()?.text);
        let found = |check: Check, shape: &str, at: At, evidence: String| {
            Some(Fate::Found(Box::new(Finding {
                check,
                ruling: Worded::Violation,
                clause: None,
                shape: shape.to_owned(),
                evidence: with_way_out(format!("{evidence}; {waits_for}"), check.way_out()),
                at,
                witness: group.notes.witness(Check::L7, at, &mut Evidence::default(), nodes),
            })))
        };
        let is_withheld = |wait: &&Wait| matches!(wait.on, On::Group(_, Some(of)) if group.members.is_withheld(of));
        if group.members.has_static_returned && waits.iter().all(is_withheld) {
            return Some(Fate::Found(Box::new(Finding {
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
            let (interval, records) = (
                show_duration(millis(consumer.max_poll_interval_ms)),
                consumer.max_poll_records,
            );
            let evidence = format!(
                "members of group {id} were evicted {} times after the faults ended, because processing a poll of up to \
                 {records} records took longer than max.poll.interval.ms ({interval})",
                evictions.len()
            );
            return found(
                Check::SlowPoll,
                "members are evicted because they poll too late",
                *second,
                evidence,
            );
        }
        if !group.utilization.has_begun {
            return found(
                Check::IdleGroup,
                IDLE,
                now,
                format!("no member of group {id} ever started to process a record"),
            );
        }
        // Several sets of workers in one group may read the same topics.
        let topics: SortedSet<&str> = self.workers.of_group(id).flat_map(|of| of.subscription()).collect();
        let all: Vec<&Partition> = topics
            .into_iter()
            .flat_map(|topic| model.partitions_of(topic))
            .collect();
        // A busy member shares its time between all of its partitions. Those of other members do not count.
        let busy: SortedSet<NodeId> = waits
            .iter()
            .map(|wait| busy_owner(group, wait, nodes, now.time))
            .collect::<Option<_>>()?;
        let is_theirs = |of: &&Partition| {
            group
                .owners
                .owner(nodes, of.id)
                .is_some_and(|owner| busy.contains(&owner))
        };
        let theirs: Vec<&Partition> = all.iter().copied().filter(is_theirs).collect();
        let rate = group
            .utilization
            .rate(theirs.iter().map(|partition| partition.id), now.time);
        let flow = Flow::to(theirs.iter().copied());
        if flow.rate() <= rate {
            return Some(Fate::CatchingUp(rate));
        }
        let who = match theirs.len() == all.len() {
            true => id.to_string(),
            false => busy
                .iter()
                .map(|node| nodes.named(*node).to_string())
                .collect::<Vec<_>>()
                .join(", "),
        };
        Some(Fate::Found(Box::new(flow.overload(&who, rate, waits_for, now))))
    }
}

/// The owner of the partition that is waited for, if it works all the time and makes progress.
fn busy_owner(group: &Group, wait: &Wait, nodes: &Nodes, now: SimTime) -> Option<NodeId> {
    let (On::Group(_, Some(partition)), Check::L8 | Check::L9) = (&wait.on, wait.check) else {
        return None;
    };
    let (owner, utilization) = (group.owners.owner(nodes, *partition)?, &group.utilization);
    let makes_progress = utilization.makes_progress(*partition, now)
        || (group.owners.all(nodes)).any(|(other, of)| of.node == owner && utilization.may_be_in_one_fetch(other, now));
    (makes_progress && utilization.share(owner, now) >= BUSY).then_some(owner)
}

/// A group of user-defined programs need not drain its topics, but it polls something of what is written to its
/// partitions after the last fault.
#[derive(Default)]
pub(crate) struct IdleGroups {
    /// When a fault last began or ended.
    quiet_since: At,
}

impl Rule for IdleGroups {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn before_entry(&mut self, scene: &mut Scene<'_>, _: &Model, entry: &Entry) {
        match &entry.what {
            What::Environment(Environment::Started) if scene.nodes.down_since(scene.node).is_none() => {}
            What::Environment(Environment::Ended | Environment::Healed | Environment::Disk(_)) => {}
            What::Environment(_) => self.quiet_since = scene.at,
            _ => {}
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        let (nodes, until) = (scene.nodes, scene.ago(slack::RECOVERY));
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
            scene.violation(Check::IdleGroup, IDLE, &group.notes, || {
                let records = Unit::Records.show(missed.iter().map(|(count, ..)| count).sum());
                let (id, name, label, since) = (&group.id, nodes.named(owner.node), &partition.label, owner.since.time);
                let text = format!("group {id} received none of the {records} written to its partitions, although {name} has owned {label} since {since}");
                with_way_out(text, Check::IdleGroup.way_out())
            });
        }
    }
}
