//! `unavailable-partition`: clients stall because a partition that they need is unavailable. Kafka allows this, and the
//! finding explains the cause.

use broker_core::config::millis;
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::units::show_seconds;
use sim_events::describe;
use sim_events::history::At;

use crate::Finish;
use crate::client_libraries::Behaviour;
use crate::deadline::slack;
use crate::model::nodes::Nodes;
use crate::model::quorum::QuorumOutage;
use crate::model::reads::Stream;
use crate::model::transactions::ids::Id;
use crate::model::witness::Evidence;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Weakness};

/// Why a partition is unavailable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unavailable {
    NoLeader,
    /// The leader is down or paused, and the controller has not replaced it.
    LeaderAway,
    UnderMinIsr,
    /// The high watermark waits for a follower that no controller can remove from the ISR.
    FollowerAway,
}

impl Unavailable {
    pub fn of(model: &Model, partition: &Partition, nodes: &Nodes) -> Option<Unavailable> {
        let state = partition.state.as_ref().filter(|_| partition.deleted.is_none())?;
        match state.leader {
            None => Some(Unavailable::NoLeader),
            Some(leader) if !nodes.is_awake(partition.replicas[leader].node) => Some(Unavailable::LeaderAway),
            Some(_) if state.isr.len() < partition.effective_min_isr() => Some(Unavailable::UnderMinIsr),
            Some(_)
                if state
                    .isr
                    .iter()
                    .all(|slot| nodes.is_awake(partition.replicas[slot].node)) =>
            {
                None
            }
            Some(_) => model.quorum.outage(nodes).and(Some(Unavailable::FollowerAway)),
        }
    }

    /// The controller quorum's outage, if a working controller could have made the partition available again.
    pub fn quorum_outage(self, model: &Model, nodes: &Nodes, partition: &Partition) -> Option<QuorumOutage> {
        let replicas = partition.state.as_ref()?.replicas.iter();
        let awake = replicas
            .filter(|slot| nodes.is_awake(partition.replicas[*slot].node))
            .count();
        let needed = match self {
            // No other replica needs to be awake: a working controller would at least have fenced the dead broker.
            Unavailable::LeaderAway | Unavailable::FollowerAway => 0,
            Unavailable::NoLeader => 1,
            Unavailable::UnderMinIsr => partition.effective_min_isr(),
        };
        if awake < needed as usize {
            None
        } else {
            model.quorum.outage(nodes)
        }
    }

    /// Describes the reason, as in `orders/0 had no leader`.
    pub fn describe(self, partition: &Partition, quorum: Option<QuorumOutage>) -> String {
        let label = &partition.label;
        let state = match self {
            Unavailable::NoLeader => format!("{label} had no leader"),
            Unavailable::LeaderAway => format!("the leader of {label} was down or paused and was not replaced"),
            Unavailable::FollowerAway => format!("a follower of {label} was down or paused and stayed in the ISR"),
            Unavailable::UnderMinIsr => format!("the ISR of {label} was smaller than min.insync.replicas"),
        };
        match quorum {
            Some(outage) => format!("{state} while {outage}"),
            None => state,
        }
    }
}

/// Reports the outages that clients had to wait through, unless they were as short as an ordinary failover.
#[derive(Default)]
pub(crate) struct Outages(SortedMap<usize, Outage>);

struct Outage {
    /// The first tick at which the outage was seen. `last` is the latest.
    first: At,
    last: At,
    /// The most severe controller quorum outage that prolonged this outage.
    quorum: Option<QuorumOutage>,
    /// Set at the first tick at which the outage has outlasted a failover and a client is waiting.
    report: Option<Report>,
}

struct Report {
    /// What clients could not do, and why.
    summary: String,
    /// A description of the replicas' state.
    replicas: String,
    at: At,
}

impl Rule for Outages {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        let (at, nodes) = (ctx.at, ctx.nodes);
        let failover = millis(model.config.broker_session_timeout_ms) + slack::RECOVERY;
        let mut check = |(index, partition): (usize, &Partition)| {
            let Some(reason) = Unavailable::of(model, partition, nodes) else {
                return;
            };
            let outage = self.0.entry(index).or_insert(Outage {
                first: at,
                last: at,
                quorum: None,
                report: None,
            });
            outage.last = at;
            outage.quorum = outage.quorum.max(reason.quorum_outage(model, nodes, partition));
            if outage.report.is_none()
                && at.time.since(outage.first.time) > failover
                && let Some(harm) = impact(model, nodes, index, reason)
            {
                // An earlier controller election explains a late failover, since a new controller restarts every
                // broker's session timeout.
                let quorum = match reason {
                    Unavailable::LeaderAway => outage.quorum,
                    _ => reason.quorum_outage(model, nodes, partition),
                };
                let summary = format!("{harm}, because {}", reason.describe(partition, quorum));
                outage.report = Some(Report {
                    summary,
                    replicas: replicas(model, nodes, partition),
                    at,
                });
            }
        };
        // An idle partition can be unavailable only if a broker is down or paused, so otherwise skip the idle ones.
        match model.brokers.keys().all(|broker| nodes.is_awake(*broker)) {
            true => model.partitions.active().for_each(&mut check),
            false => model.partitions.iter().enumerate().for_each(&mut check),
        }
        self.0.retain(|index, outage| {
            if outage.last != at {
                outage.conclude(ctx, &model.partitions[*index]);
            }
            outage.last == at
        });
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for (index, outage) in &self.0 {
            outage.conclude(ctx, &model.partitions[*index]);
        }
    }
}

impl Outage {
    fn conclude(&self, ctx: &mut Context<'_>, partition: &Partition) {
        let Some(Report { summary, replicas, at }) = &self.report else {
            return;
        };
        let (since, lasted) = (self.first.time, show_seconds(self.last.time.since(self.first.time)));
        let category = match partition.is_internal {
            _ if partition.is_transaction_log => "a partition of __transaction_state was unavailable",
            true => "a group's partition of the offsets topic was unavailable",
            false => "a partition was unavailable to its clients",
        };
        let class = Classification::allowed(Clause::PartitionUnavailable, summary);
        ctx.earlier(*at)
            .finding(Check::UnavailablePartition, class, category, &partition.notes, || {
                Evidence::from(format!(
                    "{summary} ({replicas}); it was unavailable for at least {lasted} from {since}"
                ))
                .because(
                    *at,
                    format!("clients were still waiting for {} to become available", partition.label),
                )
            });
    }
}

/// Describes what clients cannot do during a partition's outage. `None` if no client needs the partition.
fn impact(model: &Model, nodes: &Nodes, index: usize, reason: Unavailable) -> Option<String> {
    let partition = &model.partitions[index];
    if partition.is_transaction_log {
        let is_used = |id: &&Id| {
            let mut producers = model
                .wire
                .clients
                .iter()
                .filter_map(|(node, _)| model.wire.clients.producer(node));
            id.log == index && producers.any(|config| config.transactional_id.as_deref() == Some(&id.name.0))
        };
        let id = model.transactions.ids.values().find(is_used)?;
        return Some(format!(
            "{} could not begin or end a transaction",
            describe::transactional_id(&id.name)
        ));
    }
    if partition.is_internal {
        let groups = model.groups.list().iter().filter(|group| {
            group.log(model).is_some_and(|log| log.id == partition.id)
                && model.wire.clients.members(nodes, &group.id).next().is_some()
        });
        let groups: Vec<String> = groups.map(|group| format!("group {}", group.id)).collect();
        return (!groups.is_empty()).then(|| format!("{} could not commit offsets or rebalance", groups.join(" and ")));
    }
    let topic = &model.topics[partition.topic?].name;
    let is_read =
        model.reads.streams().iter().any(|stream| {
            stream.partition == index && nodes.is_incarnation_up(stream.node, stream.process_incarnation)
        });
    let is_written = model
        .sends
        .oldest_of_each()
        .any(|(_, send)| *model.sends.topic(model.sends.sends.at(send)).0 == **topic);
    (is_read || is_written).then(|| match reason {
        Unavailable::UnderMinIsr | Unavailable::FollowerAway => "no record could be committed".to_owned(),
        Unavailable::NoLeader | Unavailable::LeaderAway => "clients could neither produce nor consume".to_owned(),
    })
}

/// Describes the state of each replica: `its only replica: broker 2 down`.
pub(super) fn replicas(model: &Model, nodes: &Nodes, partition: &Partition) -> String {
    let Some(state) = &partition.state else {
        return String::new();
    };
    let describe = |slot: usize| {
        let node = partition.replicas[slot].node;
        let condition = match model.brokers.get(&node) {
            _ if !nodes.is_up(node) => "down",
            _ if !nodes.is_awake(node) => "paused",
            Some(registration) if registration.fenced => "fenced",
            _ if state.isr.contains(slot) => "in sync",
            _ if state.elr.contains(slot) => "eligible",
            _ => "out of sync",
        };
        format!("{} {condition}", nodes.named(node))
    };
    let replicas: Vec<String> = state.replicas.iter().map(describe).collect();
    format!(
        "{}: {}",
        if replicas.len() == 1 {
            "its only replica"
        } else {
            "its replicas"
        },
        replicas.join(", ")
    )
}

/// Describes a corrupt batch in the leader's log, which neither consumers nor followers can read past.
pub(super) fn corrupt_leader(partition: &Partition, nodes: &Nodes) -> Option<String> {
    let leader = &partition.replicas[partition.state.as_ref()?.leader?];
    let offset = leader
        .replica_log
        .damaged
        .iter()
        .filter(|offset| **offset >= leader.replica_log.start)
        .min()?;
    Some(format!(
        "{} leads {} with a corrupt batch at offset {offset}",
        nodes.named(leader.node),
        partition.label
    ))
}

/// The weakness of Kafka that keeps a consumer from making progress, if any.
pub(super) fn held_up_by(model: &Model, stream: &Stream) -> Option<Weakness> {
    let consumer = model.wire.clients.consumer(stream.node)?;
    if consumer
        .committed_epochs
        .is_stalled(model.partitions[stream.partition].id)
        && !Behaviour::SkipsValidation.applies_to(consumer.config.trial_client)
    {
        return Some(Weakness::CommittedEpochStall);
    }
    awaits_missed_watermark(model, stream).then_some(Weakness::MissedHighWatermark)
}

/// Whether a consumer has read all that a follower exposes after missing a high watermark (`missed-high-watermark`).
fn awaits_missed_watermark(model: &Model, stream: &Stream) -> bool {
    let partition = &model.partitions[stream.partition];
    let mut leaders = partition.leaders.values().rev();
    let Some(leader) = leaders.next().filter(|leader| leaders.next() == Some(leader)) else {
        return false;
    };
    let end = partition.committed_log.end();
    let leading = partition.replicas[*leader].leading.as_ref();
    let consumer = model.wire.clients.consumer(stream.node);
    model.config.replica_selector_class.is_some()
        && consumer.is_some_and(|consumer| consumer.config.client_rack.is_some())
        && leading.is_some_and(|leading| partition.committed_log.end_at(leading.since) == end)
        && partition.replicas.iter().any(|replica| {
            replica.leading.is_none()
                && replica.replica_log.end() == end
                && replica.high_watermark < end
                && stream.next() == Some(replica.high_watermark)
        })
}
