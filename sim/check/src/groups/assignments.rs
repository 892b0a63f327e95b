//! A partition is revoked before it is reassigned (G4), and a stable group has every partition exactly once (G2).

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{GroupEpoch, TopicPartition};
use sim_events::history::At;

use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::witness::Evidence;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Weakness};

#[derive(Default)]
pub(crate) struct Assignments;

impl Rule for Assignments {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let (Event::MemberChanged(payload), Some(Term { is_newest: true, .. })) = (event, term) else {
            return;
        };
        let (members, nodes) = (&group.members, ctx.nodes);
        let had = members.get(&payload.member).map_or(&[][..], |member| &member.assigned);
        for partition in payload
            .assigned
            .iter()
            .filter(|new| !members.is_classic && !had.contains(new))
        {
            let holder = members.certain().find(|(id, other)| {
                let is_same = **id == payload.member || other.instance.is_some() && other.instance == payload.instance;
                !is_same && (other.assigned.contains(partition) || other.revoking.contains(partition))
            });
            let Some((holder, _)) = holder else { continue };
            let mut class = Classification::Violation;
            // An upgrade to the consumer protocol right after a downgrade restores outdated target assignments. So
            // check whether the holder really still owns the partition.
            if members.upgraded_early_at == members.upgraded_at && members.upgraded_in == Some(payload.epoch) {
                let is_owned = group
                    .owners
                    .live(nodes, *partition)
                    .any(|owner| owner.member == *holder);
                if !is_owned || !group.owners.is_running(nodes, &payload.member) {
                    continue;
                }
                class = Weakness::UpgradeAfterDowngrade.into();
            }
            let category = "a partition was assigned before its owner had revoked it";
            ctx.finding(Check::G4, class, category, &group.notes, || {
                let (new, old) = (
                    group.owners.name(nodes, &payload.member),
                    group.owners.name(nodes, holder),
                );
                let (id, epoch, label) = (&group.id, payload.epoch, model.label(*partition));
                let text = format!("group {id} assigned {label} to {new} in epoch {epoch} while {old} still held it");
                Evidence::from(text).on(*partition)
            });
        }
    }

    fn group_settled(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, at: At, epoch: GroupEpoch) {
        let (id, nodes, ctx) = (&group.id, ctx.nodes, &mut ctx.earlier(at));
        let mut owners = SortedMap::new();
        for (member, partition) in
            (group.members.certain()).flat_map(|(id, of)| of.assigned.iter().map(move |of| (id, *of)))
        {
            if let Some(other) = owners.insert(partition, member) {
                ctx.violation(Check::G2, "a partition is assigned twice", &group.notes, || {
                    let (one, other) = (group.owners.name(nodes, other), group.owners.name(nodes, member));
                    let label = model.label(partition);
                    format!("group {id} became stable in epoch {epoch} with {label} assigned to both {one} and {other}")
                });
            }
        }
        // Check for gaps only in the consumer protocol: a classic cooperative rebalance leaves a moving partition
        // unassigned for one generation.
        for partition in owners
            .keys()
            .filter(|of| !group.members.is_classic && group.members.upgraded_in != Some(epoch) && of.partition.0 > 0)
        {
            let previous = TopicPartition::new(partition.topic, partition.partition.0 - 1);
            if !owners.contains_key(&previous) {
                violation!(ctx, group, Check::G2 => "a partition is assigned to nobody",
                    "became stable in epoch {epoch} without an owner for {}", model.label(previous));
            }
        }
    }
}
