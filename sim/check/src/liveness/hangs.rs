//! Workers that hang on a record because of a `slow_program` fault. Healing does not shorten work that has already
//! begun.

use broker_core::types::NodeId;
use sim_scenario::scenario::WorkerGroup;
use sim_scenario::toml_file::libraries::title;

use super::settling::Settling;
use super::wait::{Wait, WaitTarget};
use crate::client_libraries::{Behaviour, NEVER_MS};
use crate::model::groups::Group;
use crate::verdict::Check;

impl Settling<'_> {
    /// Whether a worker began its record before the heal, and the scenario's faults can make it take this long.
    pub(super) fn is_hung(self, group: &Group, node: NodeId) -> bool {
        let model = self.model;
        let (Some(workers), Some((begun, records))) =
            (model.groups.workers.of(node), group.utilization.in_progress(node))
        else {
            return false;
        };
        let slowdown = model.contract.program_slowdown;
        let longest = workers.processing.as_secs_f64() * f64::from(records) * slowdown;
        slowdown > 1.0
            && model.external.healed.is_some_and(|healed| begun <= healed.time)
            && self.now.time.since(begun).as_secs_f64() <= longest
    }

    /// Describes a hung member of the group that a wait is for.
    pub(super) fn hung_member(self, wait: &Wait) -> Option<String> {
        let WaitTarget::Group(id, _) = &wait.target else {
            return None;
        };
        let group = self.model.groups.named(&id.0)?;
        let mut members = self.model.groups.workers.members_of(id);
        let (node, workers) = members.find(|(node, _)| self.is_hung(group, *node))?;
        let (begun, _) = group.utilization.in_progress(node)?;
        let mut text = format!(
            "{} has been processing one record since {begun}",
            self.nodes.named(node)
        );
        if stays_when_hung(workers) {
            let library = title(workers.consumer.trial_client);
            text += &format!(", and {library} keeps sending its heartbeats: give the handler a timeout of its own");
        }
        Some(text)
    }

    /// Whether hung members explain a wait that no timer will end.
    pub(super) fn is_held_by_hung_members(self, wait: &Wait) -> bool {
        let Settling { model, nodes, .. } = self;
        let WaitTarget::Group(id, partition) = &wait.target else {
            return false;
        };
        let Some(group) = model.groups.named(&id.0) else {
            return false;
        };
        let is_hung = |node: NodeId| self.is_hung(group, node);
        let members = || model.groups.workers.members_of(id);
        if !members().any(|(node, _)| is_hung(node)) {
            return false;
        }
        // A hung member that is out of its group never rejoins, so expect only the working members to be in it.
        let Some(partition) = partition else {
            let working = members().filter(|(node, _)| !is_hung(*node)).count();
            return group.members.may_be_stable() && group.member_count() >= Some(working);
        };
        let owners = group.owners.live(nodes, *partition).map(|owner| owner.node);
        let (hung, working): (Vec<_>, Vec<_>) = owners.partition(|node| is_hung(*node));
        if hung.is_empty() {
            let topic = model.find(*partition).and_then(|log| log.topic);
            let topic = topic.map(|topic| model.topics[topic].name.as_str());
            let mut readers = members().filter(|(_, workers)| workers.subscription().any(|name| Some(name) == topic));
            return working.is_empty() && readers.all(|(node, _)| is_hung(node));
        }
        // A member that the coordinator has replaced releases its partitions only when its handler returns.
        let may_have_successor = wait.check == Check::L7;
        working.len() <= usize::from(may_have_successor)
            && hung
                .into_iter()
                .all(|node| model.groups.workers.of(node).is_some_and(stays_when_hung))
    }
}

/// Whether these workers stay in their group indefinitely while their program hangs.
fn stays_when_hung(workers: &WorkerGroup) -> bool {
    workers.consumer.max_poll_interval_ms >= NEVER_MS
        || Behaviour::HeartbeatsWhileHung.applies_to(workers.consumer.trial_client)
}
