//! A partition is revoked before it is reassigned (G4), and a stable group has every partition exactly once (G2).

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{GroupEpoch, TopicPartition};
use sim_events::history::At;

use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::witness::Evidence;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling, Weakness};

#[derive(Default)]
pub(crate) struct Assignments;

impl Rule for Assignments {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let (Event::MemberChanged(fact), Some(Term { is_newest: true, .. })) = (event, term) else {
            return;
        };
        let (members, nodes) = (&group.members, scene.nodes);
        let had = members.get(&fact.member).map_or(&[][..], |member| &member.assigned);
        for partition in fact
            .assigned
            .iter()
            .filter(|new| !members.is_classic && !had.contains(new))
        {
            let holder = members.certain().find(|(id, other)| {
                let is_same = **id == fact.member || other.instance.is_some() && other.instance == fact.instance;
                !is_same && (other.assigned.contains(partition) || other.revoking.contains(partition))
            });
            let Some((holder, _)) = holder else { continue };
            let mut ruling = Ruling::Violation;
            // Such an upgrade restates the targets from before the downgrade, which say nothing of who owns what now.
            if members.upgraded_early_at == members.upgraded_at && members.upgraded_in == Some(fact.epoch) {
                let is_owned = group
                    .owners
                    .live(nodes, *partition)
                    .any(|owner| owner.member == *holder);
                if !is_owned || !group.owners.is_running(nodes, &fact.member) {
                    continue;
                }
                ruling = Weakness::UpgradeAfterDowngrade.into();
            }
            let shape = "a partition was assigned before its owner had revoked it";
            scene.rule(Check::G4, ruling, shape, &group.notes, || {
                let (new, old) = (group.owners.name(nodes, &fact.member), group.owners.name(nodes, holder));
                let (id, epoch, label) = (&group.id, fact.epoch, model.label(*partition));
                let text = format!("group {id} assigned {label} to {new} in epoch {epoch} while {old} still held it");
                Evidence::from(text).on(*partition)
            });
        }
    }

    fn group_settled(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, at: At, epoch: GroupEpoch) {
        let (id, nodes, scene) = (&group.id, scene.nodes, &mut scene.earlier(at));
        let mut owners = SortedMap::new();
        for (member, partition) in
            (group.members.certain()).flat_map(|(id, of)| of.assigned.iter().map(move |of| (id, *of)))
        {
            if let Some(other) = owners.insert(partition, member) {
                scene.violation(Check::G2, "a partition is assigned twice", &group.notes, || {
                    let (one, other) = (group.owners.name(nodes, other), group.owners.name(nodes, member));
                    let label = model.label(partition);
                    format!("group {id} became stable in epoch {epoch} with {label} assigned to both {one} and {other}")
                });
            }
        }
        // A cooperative rebalance of the classic protocol withholds a moving partition for one generation.
        for partition in owners
            .keys()
            .filter(|of| !group.members.is_classic && group.members.upgraded_in != Some(epoch) && of.partition.0 > 0)
        {
            let previous = TopicPartition::new(partition.topic, partition.partition.0 - 1);
            if !owners.contains_key(&previous) {
                violation!(scene, group, Check::G2 => "a partition is assigned to nobody",
                    "became stable in epoch {epoch} without an owner for {}", model.label(previous));
            }
        }
    }
}
