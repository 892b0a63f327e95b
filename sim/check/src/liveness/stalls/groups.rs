//! Stalls of group coordinators.

use broker_core::config::millis;
use broker_core::types::{GroupEpoch, MemberId, NodeId};
use sim_events::history::SimTime;

use super::{Stall, StallDescription, scan};
use crate::deadline::{Obligations, Scope};
use crate::kafka::Change;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Weakness};

#[derive(Default)]
pub(crate) struct GroupStalls(Obligations<Expected>);

/// A step that a coordinator is expected to take. The first field is the index of the group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Expected {
    /// A rebalance. The member count and the coordinator's term are included so that a change of either restarts the
    /// deadline: the group may wait for each dead member in turn, and a new coordinator restarts every session timeout.
    Rebalance(usize, GroupEpoch, Option<usize>, u32),
    Removal(usize, MemberId, SimTime),
}

impl Stall for Expected {
    fn describe<'a>(&self, model: &'a Model, _: &Context<'_>) -> StallDescription<'a> {
        let (kind, index, awaited) = match self {
            Expected::Rebalance(index, epoch, ..) => {
                let kind = (
                    Check::L7,
                    "a rebalance does not complete although no program holds it up",
                );
                (kind, index, format!("the rebalance of epoch {epoch} to complete"))
            }
            Expected::Removal(index, member, heard) => {
                let kind = (Check::G6, "a member that is silent stays in its group");
                (
                    kind,
                    index,
                    format!("the removal of member {member}, last heard at {heard},"),
                )
            }
        };
        let group = &model.groups.list()[*index];
        StallDescription {
            kind,
            client: None,
            waiter: format!("group {}", group.id),
            awaited,
            notes: Some(&group.notes),
            reads: None,
        }
    }

    fn class(&self, model: &Model, ctx: &Context<'_>) -> Classification {
        match self {
            Expected::Rebalance(index, ..)
                if model.groups.list()[*index].is_left_to_classic_members(model, ctx.nodes) =>
            {
                Weakness::ClassicMembersStall.into()
            }
            _ => Classification::Violation,
        }
    }
}

impl Rule for GroupStalls {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, awaited: &[NodeId], _hindered: &[NodeId]) {
        scan(&mut self.0, (ctx, model), |scan| {
            for (index, group) in model.groups.list().iter().enumerate() {
                if !scan.has_coordinator(group) {
                    continue;
                }
                for (member, heard, session) in group.silent(scan.ctx.at.time) {
                    scan.expect_progress(
                        Expected::Removal(index, member.clone(), heard),
                        Scope::Everyone,
                        session,
                    );
                }
                let Some(epoch) = group.rebalance() else { continue };
                let members: Vec<_> = model.wire.clients.members(scan.ctx.nodes, &group.id).collect();
                if members
                    .iter()
                    .all(|(node, _)| awaited.contains(node) && scan.is_unhindered(*node))
                {
                    let backoffs = members
                        .iter()
                        .map(|(_, client)| client.timing.backoffs)
                        .max()
                        .unwrap_or_default();
                    // The initial rebalance delay restarts for each member that joins.
                    let delay =
                        millis(model.config.group_initial_rebalance_delay_ms).saturating_mul(members.len() as u32 + 1);
                    let mut budget = group.longest_session() + delay + backoffs;
                    budget += group
                        .futile_auto_commits(model, scan.ctx.nodes)
                        .into_values()
                        .max()
                        .unwrap_or_default();
                    if Change::AssignmentsSpaced.applies(&model.config) && !group.members.is_classic {
                        // The group may override the assignment interval, up to the maximum.
                        budget += millis(model.config.group_consumer_max_assignment_interval_ms);
                    }
                    scan.expect_progress(
                        Expected::Rebalance(index, epoch, group.member_count(), group.members.term),
                        Scope::Everyone,
                        budget,
                    );
                }
            }
        });
    }
}
