//! Stalls of group coordinators.

use broker_core::config::millis;
use broker_core::types::{GroupEpoch, MemberId, NodeId};
use sim_events::history::SimTime;

use super::{Stall, Stalled, survey};
use crate::deadline::{Obligations, Who};
use crate::kafka::Change;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Ruling, Weakness};

#[derive(Default)]
pub(crate) struct GroupStalls(Obligations<Owed>);

/// The first number is the index of a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Owed {
    /// With the number of members: the group may wait in turn for each that is gone. And with its coordinator's term,
    /// because a new coordinator starts every session again.
    Rebalance(usize, GroupEpoch, Option<usize>, u32),
    Removal(usize, MemberId, SimTime),
}

impl Stall for Owed {
    fn describe<'a>(&self, model: &'a Model, _: &Scene<'_>) -> Stalled<'a> {
        let (kind, index, awaited) = match self {
            Owed::Rebalance(index, epoch, ..) => {
                let kind = (
                    Check::L7,
                    "a rebalance does not complete although no program holds it up",
                );
                (kind, index, format!("the rebalance of epoch {epoch} to complete"))
            }
            Owed::Removal(index, member, heard) => {
                let kind = (Check::G6, "a member that is silent stays in its group");
                (
                    kind,
                    index,
                    format!("the removal of member {member}, last heard at {heard},"),
                )
            }
        };
        let group = &model.groups.list()[*index];
        Stalled {
            kind,
            client: None,
            waiter: format!("group {}", group.id),
            awaited,
            notes: Some(&group.notes),
            reads: None,
        }
    }

    fn ruling(&self, model: &Model, scene: &Scene<'_>) -> Ruling {
        match self {
            Owed::Rebalance(index, ..)
                if model.groups.list()[*index].is_left_to_classic_members(model, scene.nodes) =>
            {
                Weakness::ClassicMembersStall.into()
            }
            _ => Ruling::Violation,
        }
    }
}

impl Rule for GroupStalls {
    const EVIDENCE: Tier = Tier::Clients;

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, awaited: &[NodeId], _hindered: &[NodeId]) {
        survey(&mut self.0, (scene, model), |survey| {
            for (index, group) in model.groups.list().iter().enumerate() {
                if !survey.has_coordinator(group) {
                    continue;
                }
                for (member, heard, session) in group.silent(survey.scene.at.time) {
                    survey.owe(Owed::Removal(index, member.clone(), heard), Who::Everyone, session);
                }
                let Some(epoch) = group.rebalance() else { continue };
                let members: Vec<_> = model.wire.clients.members(survey.scene.nodes, &group.id).collect();
                if members
                    .iter()
                    .all(|(node, _)| awaited.contains(node) && survey.is_free(*node))
                {
                    let backoffs = members
                        .iter()
                        .map(|(_, client)| client.timing.backoffs)
                        .max()
                        .unwrap_or_default();
                    // The initial delay starts again for each member that joins.
                    let delay =
                        millis(model.config.group_initial_rebalance_delay_ms).saturating_mul(members.len() as u32 + 1);
                    let mut budget = group.longest_session() + delay + backoffs;
                    budget += group
                        .futile_auto_commits(model, survey.scene.nodes)
                        .into_values()
                        .max()
                        .unwrap_or_default();
                    if Change::AssignmentsSpaced.applies(&model.config) && !group.members.is_classic {
                        // The group may have an interval of its own, up to the maximum.
                        budget += millis(model.config.group_consumer_max_assignment_interval_ms);
                    }
                    survey.owe(
                        Owed::Rebalance(index, epoch, group.member_count(), group.members.term),
                        Who::Everyone,
                        budget,
                    );
                }
            }
        });
    }
}
