//! A group of programs does not keep rebalancing without a cause: rebalance-storm.

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId};
use sim_events::history::{At, Entry, Environment, What};

use crate::model::witness::{Line, Subject};
use crate::model::{Evidence, Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

/// How many times a member must go and another come.
const ROUNDS: usize = 5;

/// Counts from the last event of the environment. A member that has joined since then belongs to a running process.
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
    const EVIDENCE: Tier = Tier::Brokers;

    fn entry(&mut self, _: &mut Scene<'_>, _: &Model, entry: &Entry) {
        if matches!(&entry.what, What::Environment(event) if !matches!(event, Environment::Disk(_))) {
            self.groups.clear();
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if model.contract.real_clients.is_empty() {
            return;
        }
        match event {
            Event::MemberRemoved(fact) => {
                let Some(churn) = self.groups.get_mut(&fact.group) else {
                    return;
                };
                if churn.joined.remove(&fact.member) {
                    let text = format!(
                        "member {} was removed because {}",
                        fact.member,
                        sim_events::words::removal(fact.cause)
                    );
                    churn.removal = Some(Line { at: scene.at, text });
                }
            }
            Event::MemberChanged(fact) => {
                let churn = self.groups.entry(fact.group.clone()).or_default();
                if churn.joined.insert(fact.member.clone())
                    && let Some(removal) = churn.removal.take()
                {
                    churn.rounds.push(removal);
                    if churn.rounds.len() == ROUNDS {
                        report(scene, model, &fact.group, &churn.rounds);
                    }
                }
            }
            _ => {}
        }
    }
}

fn report(scene: &mut Scene<'_>, model: &Model, group: &GroupId, rounds: &[Line]) {
    let (since, last): (At, _) = (rounds[0].at, &rounds[ROUNDS - 1].text);
    let mut users = model.external.claims.users(group);
    if users.any(|node| model.contract.is_service(node) && !scene.is_program_excused(model, node, since.time)) {
        let subject = Subject {
            nodes: model.external.claims.users(group).collect(),
            ..Subject::during(since..scene.at)
        };
        let shape = "a group keeps rebalancing without a fault";
        scene.finds(Check::RebalanceStorm, shape, || {
            let text = format!(
                "group {group} lost a member and rebalanced {ROUNDS} times since {}; last, {last}",
                since.time
            );
            Evidence::from(text).and(rounds.iter().cloned()).about(subject)
        });
    }
}
