//! Describes what an unmet condition (a `Wait`) still needs at the end of a trial, and what prevents that.

use broker_core::types::NodeId;

use super::outages::{Unavailable, corrupt_leader, replicas};
use super::settling::Settling;
use super::wait::{Wait, WaitTarget, last_error};
use crate::deadline::slack;
use crate::model::Partition;
use crate::model::witness::{Evidence, Line, Notes, SHOWN, format_witness};
use crate::verdict::{Check, Description};

impl<'a> Settling<'a> {
    pub(super) fn describe(self, wait: &Wait) -> Description<'static> {
        let category = match wait.check {
            Check::L1 => "no single controller after the heal",
            Check::L2 => "a partition did not recover after the heal",
            Check::L5 => "a send did not succeed after the heal",
            Check::L6 => "a transaction did not end after the heal",
            Check::L7 => "a group did not become stable after the heal",
            Check::L9 => "a retry topic was not drained after the heal",
            _ => "a replica or a consumer did not catch up after the heal",
        };
        let waiting = format!("the trial ended waiting for {}", self.awaited(wait));
        let obstacle = self
            .obstacle(wait)
            .map(|obstacle| format!("; {obstacle}"))
            .unwrap_or_default();
        let evidence = format!("{}: {waiting}{obstacle}", wait.text);
        let mut witness = self.causes(wait);
        witness.drain(..witness.len().saturating_sub(SHOWN - 1));
        witness.extend(format_witness(vec![Line::new(self.now, waiting)]));
        Description {
            category,
            evidence,
            at: self.now,
            witness,
        }
    }

    /// The event that would end a wait.
    fn awaited(self, wait: &Wait) -> String {
        let Settling { model, nodes, .. } = self;
        let label = |index: &usize| &model.partitions[*index].label;
        match &wait.target {
            WaitTarget::Quorum => "all voters to agree on one leader".to_owned(),
            WaitTarget::Node(node) => format!("{} to start", nodes.named(*node)),
            WaitTarget::Partition(index) if wait.check == Check::L2 => {
                format!("a leader of {} to commit its whole log", label(index))
            }
            WaitTarget::Partition(index) => format!("every replica of {} to catch up and be in the ISR", label(index)),
            WaitTarget::Transaction(_) => "its coordinator to complete the transaction".to_owned(),
            WaitTarget::Reader(index) => format!("a poll that returns the last record of {}", label(index)),
            WaitTarget::Send(index) => {
                let send = model.sends.sends.at(*index);
                format!(
                    "an acknowledgement to {} from {}",
                    model.sends.sender(send, nodes),
                    model.sends.topic(send)
                )
            }
            WaitTarget::Group(id, _) if model.shares.groups.contains_key(id) => {
                format!("share group {id} to finish its records")
            }
            WaitTarget::Group(id, Some(partition)) if wait.check != Check::L7 => {
                format!(
                    "group {id} to process and commit the last record of {}",
                    model.label(*partition)
                )
            }
            WaitTarget::Group(id, _) => {
                format!("a rebalance of group {id} that admits every member and gives each partition one owner")
            }
        }
    }

    /// The partitions and the clients that a wait depends on.
    pub(super) fn involved(self, wait: &Wait) -> (Vec<&'a Partition>, Vec<NodeId>) {
        let Settling { model, nodes, .. } = self;
        match &wait.target {
            WaitTarget::Quorum | WaitTarget::Node(_) | WaitTarget::Transaction(_) => (Vec::new(), Vec::new()),
            WaitTarget::Partition(index) => (vec![&model.partitions[*index]], Vec::new()),
            WaitTarget::Reader(index) => {
                let streams = model.reads.streams().iter().filter(|stream| stream.partition == *index);
                (
                    vec![&model.partitions[*index]],
                    streams.map(|stream| stream.node).collect(),
                )
            }
            WaitTarget::Send(index) => {
                let send = model.sends.sends.at(*index);
                (
                    model.partitions_of(&model.sends.topic(send).0).collect(),
                    vec![model.sends.nodes[send.program as usize]],
                )
            }
            WaitTarget::Group(id, partition) => {
                let log = model.groups.named(&id.0).and_then(|group| group.log(model));
                let partitions = log.into_iter().chain(partition.and_then(|id| model.find(id)));
                (
                    partitions.collect(),
                    model.wire.clients.members(nodes, id).map(|(node, _)| node).collect(),
                )
            }
        }
    }

    /// What prevents the awaited event, if known: an unavailable partition, a hung member, or else a client's last
    /// error.
    fn obstacle(self, wait: &Wait) -> Option<String> {
        let Settling { model, nodes, .. } = self;
        let (partitions, clients) = self.involved(wait);
        if let WaitTarget::Group(id, Some(partition)) = &wait.target
            && let Some(group) = model.groups.named(&id.0)
            && group.members.has_static_returned
            && group.owners.owner(nodes, *partition).is_none()
        {
            return Some("a static member that returns gets its old assignment, and causes no rebalance".to_owned());
        }
        let outage = partitions.into_iter().find_map(|partition| {
            if let Some(corrupt) = corrupt_leader(partition, nodes) {
                return Some(corrupt);
            }
            let reason = Unavailable::of(model, partition, nodes)?;
            let reason = reason.describe(partition, reason.quorum_outage(model, nodes, partition));
            Some(format!("{reason} ({})", replicas(model, nodes, partition)))
        });
        let errors = clients
            .into_iter()
            .filter_map(|client| last_error(model, nodes, client));
        let recent = errors.filter(|error| self.now.time.since(error.at.time) < slack::BACK_OFF);
        outage
            .or_else(|| self.hung_member(wait))
            .or_else(|| Some(recent.max()?.text))
    }

    /// The events that led to a wait.
    fn causes(self, wait: &Wait) -> Vec<String> {
        let Settling { model, nodes, now } = self;
        let of = |notes: &Notes| notes.witness(wait.check, now, &mut Evidence::default(), nodes);
        match &wait.target {
            WaitTarget::Quorum => of(&model.quorum.notes),
            WaitTarget::Node(node) => {
                let text = format!("the process of {} ended", nodes.named(*node));
                format_witness(vec![Line::new(nodes.down_since(*node).unwrap_or(now), text)])
            }
            WaitTarget::Transaction(id) => format_witness(model.transactions.ids[id].lines(nodes, now).collect()),
            WaitTarget::Partition(index) | WaitTarget::Reader(index) => of(&model.partitions[*index].notes),
            WaitTarget::Send(index) => {
                let send = model.sends.sends.at(*index);
                let sent = model.sends.line(send, nodes);
                let elections = model.partitions_of(&model.sends.topic(send).0).filter_map(|partition| {
                    let elected = partition.notes.newest_first().find(|note| note.what.is_election())?;
                    Some(partition.notes.line(elected, nodes))
                });
                format_witness([sent].into_iter().chain(elections).take(SHOWN - 1).collect())
            }
            WaitTarget::Group(group, Some(partition)) if model.shares.groups.contains_key(group) => {
                format_witness(super::share::steps(model, nodes, group, *partition, now).unwrap_or_default())
            }
            WaitTarget::Group(group, partition) => {
                model
                    .groups
                    .witness(model, nodes, (wait.check, now), (group, *partition))
            }
        }
    }
}
