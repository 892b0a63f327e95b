//! rebalance-storm: a group of programs does not keep rebalancing without a cause.

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId};
use sim_events::history::{At, Entry, Environment, What};

use crate::model::witness::{Line, Subject};
use crate::model::{Context, Evidence, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

/// The number of times that a member must be removed and another must join to count as a storm.
const ROUNDS: usize = 5;

/// Counting restarts at each fault, start or exit, so that a rebalance caused by one is not counted.
#[derive(Default)]
pub(crate) struct RebalanceStorms {
    groups: SortedMap<GroupId, Churn>,
}

#[derive(Default)]
struct Churn {
    joined: SortedSet<MemberId>,
    /// The last removal, until another member joins.
    removal: Option<Line>,
    rounds: Vec<Line>,
}

impl Rule for RebalanceStorms {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn entry(&mut self, _: &mut Context<'_>, _: &Model, entry: &Entry) {
        if matches!(&entry.what, What::Environment(event) if !matches!(event, Environment::Disk(_))) {
            self.groups.clear();
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if model.contract.real_clients.is_empty() {
            return;
        }
        match event {
            Event::MemberRemoved(event) => {
                let Some(churn) = self.groups.get_mut(&event.group) else {
                    return;
                };
                if churn.joined.remove(&event.member) {
                    let text = format!(
                        "member {} was removed because {}",
                        event.member,
                        sim_events::describe::removal(event.cause)
                    );
                    churn.removal = Some(Line { at: ctx.at, text });
                }
            }
            Event::MemberChanged(event) => {
                let churn = self.groups.entry(event.group.clone()).or_default();
                if churn.joined.insert(event.member.clone())
                    && let Some(removal) = churn.removal.take()
                {
                    churn.rounds.push(removal);
                    if churn.rounds.len() == ROUNDS {
                        report(ctx, model, &event.group, &churn.rounds);
                    }
                }
            }
            _ => {}
        }
    }
}

fn report(ctx: &mut Context<'_>, model: &Model, group: &GroupId, rounds: &[Line]) {
    let (since, last): (At, _) = (rounds[0].at, &rounds[ROUNDS - 1].text);
    let mut users = model.external.claims.users(group);
    if users.any(|node| model.contract.is_service(node) && !ctx.is_program_excused(model, node, since.time)) {
        let subject = Subject {
            nodes: model.external.claims.users(group).collect(),
            ..Subject::during(since..ctx.at)
        };
        let category = "a group keeps rebalancing without a fault";
        ctx.bare_violation(Check::RebalanceStorm, category, || {
            let text = format!(
                "group {group} lost a member and rebalanced {ROUNDS} times since {}; last, {last}",
                since.time
            );
            Evidence::from(text).and(rounds.iter().cloned()).about(subject)
        });
    }
}
