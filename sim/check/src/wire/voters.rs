//! setting-not-kept: each role of the metadata quorum lasts as long as its timer says, by what the voter has heard (KIP-595). L11: who
//! leads promises nobody a vote (KIP-996).

use broker_core::config::{BrokerConfig, millis};
use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{QuorumRole, QuorumRoleChanged};
use broker_core::types::NodeId;

use super::connections::{Asked, Connection};
use crate::deadline::{Deadline, Excuses, Who};
use crate::history::{Link, SimTime};
use crate::model::Scene;
use crate::model::{Quorum, Voter};
use crate::verdict::Check;

const FETCH_TIMEOUT: &str = "controller.quorum.fetch.timeout.ms";

/// What voters have heard of each other.
#[derive(Default)]
pub(crate) struct Voters {
    /// When each node last read a fetch of the metadata log, by who had sent it.
    fetches: SortedMap<(NodeId, NodeId), SimTime>,
    /// The last fetch of each node that a leader has served: when it was sent, and when the answer came.
    served: SortedMap<NodeId, (SimTime, SimTime)>,
    /// When each node last read that a leader resigns, and whether that was the leader that it followed.
    resignations: SortedMap<NodeId, (SimTime, bool)>,
    /// When each node was last asked for its vote.
    canvassed: SortedMap<NodeId, SimTime>,
    /// When a node last appended to the metadata log.
    pub appended: SimTime,
}

impl Voters {
    /// A node reads a fetch of the metadata log.
    pub(super) fn fetched(&mut self, now: SimTime, link: Link) {
        self.fetches.insert((link.server, link.client), now);
    }

    /// The scene's node gets the answer to such a fetch.
    pub(super) fn returned(&mut self, scene: &Scene<'_>, sent: SimTime, response: &Response) {
        if matches!(response, Response::Fetch(answer) if answer.partitions.iter().any(|of| of.error.is_ok())) {
            self.served.insert(scene.node, (sent, scene.at.time));
        }
    }

    /// A node reads another request.
    pub(super) fn received(&mut self, now: SimTime, node: NodeId, request: &Request) {
        match request {
            Request::EndQuorumEpoch(_) => _ = self.resignations.insert(node, (now, false)),
            Request::Vote(vote) if !vote.pre_vote => _ = self.canvassed.insert(node, now),
            _ => {}
        }
    }

    /// A voter has read its disk. Only now does it look at what has come since it started.
    pub(super) fn booted(&mut self, scene: &Scene<'_>) {
        let started = scene.nodes.started_at(scene.node).time;
        if let Some((at, _)) = self.resignations.get_mut(&scene.node).filter(|(at, _)| *at >= started) {
            *at = scene.at.time;
        }
    }

    /// A node answers such a request, which was sent at that time.
    pub(super) fn answered(
        &mut self,
        scene: &mut Scene<'_>,
        quorum: &Quorum,
        node: NodeId,
        sent: SimTime,
        response: &Response,
    ) {
        let Some(voter) = quorum.nodes.get(&node).filter(|voter| voter.since < sent) else {
            return;
        };
        match response {
            Response::EndQuorumEpoch(answer) if answer.error.is_ok() && answer.epoch == voter.epoch => {
                self.resignations.insert(node, (scene.at.time, true));
            }
            Response::Vote(answer) if answer.granted && voter.role == QuorumRole::Leader => {
                let (leader, other) = (scene.nodes.named(node), scene.name());
                scene.finds(Check::L11, "a quorum leader promised another its vote", || {
                    format!("{leader} leads epoch {}, and would vote for {other}", voter.epoch)
                });
            }
            _ => {}
        }
    }

    /// The scene's node is about to take another role: the time of its present one was not overdrawn, and a follower had all of it.
    pub fn role_ends(&self, scene: &mut Scene<'_>, config: &BrokerConfig, quorum: &Quorum, next: &QuorumRoleChanged) {
        let node = scene.node;
        // A history of facts alone does not say what voters have heard.
        if self.fetches.is_empty() {
            return;
        }
        let Some(voter) = quorum
            .nodes
            .get(&node)
            .filter(|voter| voter.mirror.life == scene.nodes.life(node))
        else {
            return;
        };
        self.check(scene, config, quorum, node, voter);
        let served = self.served.get(&node).filter(|(sent, _)| *sent >= voter.since);
        let since = served.map_or(voter.since, |(_, answered)| *answered);
        if (voter.role, next.role) == (QuorumRole::Follower, QuorumRole::Prospective)
            && self.resignations.get(&node).is_none_or(|(at, _)| *at < voter.since)
            && scene.is_early(node, since, millis(config.controller_quorum_fetch_timeout_ms))
            && !scene
                .nodes
                .disturbances
                .was_disturbed(Who::Node(node), Excuses::Downtime, since, scene.at.time)
        {
            let name = scene.name();
            scene.setting_not_kept(FETCH_TIMEOUT, || {
                format!("{name} gave up a leader that it had heard at {since}")
            });
        }
    }

    pub(super) fn look(&self, scene: &mut Scene<'_>, config: &BrokerConfig, quorum: &Quorum) {
        let since = quorum
            .nodes
            .values()
            .map(|voter| voter.since)
            .fold(self.appended, SimTime::max);
        let interval = millis(config.metadata_max_idle_interval_ms);
        let idle = scene
            .undisturbed_for(Who::Servers, Excuses::AnyFault)
            .map(|calm| calm.min(scene.at.time.since(since)));
        if !interval.is_zero() && idle > Some(interval * 2 + quorum.check_quorum * 2) && quorum.works(scene.nodes, &[])
        {
            scene.setting_not_kept("metadata.max.idle.interval.ms", || {
                format!("the metadata log has not grown since {since}")
            });
        }
        for (node, voter) in &quorum.nodes {
            self.check(scene, config, quorum, *node, voter);
        }
    }

    fn check(&self, scene: &mut Scene<'_>, config: &BrokerConfig, quorum: &Quorum, node: NodeId, voter: &Voter) {
        let fetch_timeout = millis(config.controller_quorum_fetch_timeout_ms);
        let backoff = millis(config.controller_quorum_election_backoff_max_ms);
        // It is drawn, up to twice the setting.
        let election = millis(config.controller_quorum_election_timeout_ms).saturating_mul(2);
        let (since, time, setting) = match voter.role {
            _ if voter.mirror.life != scene.nodes.life(node) => return,
            QuorumRole::Observer => return,
            QuorumRole::Follower => {
                let served = self.served.get(&node).map(|(_, answered)| *answered);
                match self
                    .resignations
                    .get(&node)
                    .filter(|(at, _)| Some(*at) > served && *at >= voter.since)
                {
                    Some((at, true)) => (Some(*at), backoff, "controller.quorum.election.backoff.max.ms"),
                    Some((at, false)) => (Some(*at), backoff.max(fetch_timeout), FETCH_TIMEOUT),
                    None => (served, fetch_timeout, FETCH_TIMEOUT),
                }
            }
            // Its timer restarts with the last of a majority, and the first of them may have fetched a whole time before.
            QuorumRole::Leader => (
                self.heard_majority(scene, quorum, node),
                quorum.check_quorum * 2,
                FETCH_TIMEOUT,
            ),
            // What was left of a follower's time lasts on.
            QuorumRole::Unattached => (
                self.canvassed.get(&node).copied(),
                (election + backoff).max(fetch_timeout),
                "controller.quorum.election.timeout.ms",
            ),
            QuorumRole::Prospective => (None, election + backoff, "controller.quorum.election.timeout.ms"),
            QuorumRole::Candidate | QuorumRole::Resigned => (None, election, "controller.quorum.election.timeout.ms"),
        };
        let since = since.map_or(voter.since, |since| since.max(voter.since));
        if scene.is_overdue(Deadline::timer(node, since, time)) {
            let (name, role) = (scene.nodes.named(node), voter.role);
            scene.setting_not_kept(setting, || {
                format!(
                    "{name} is still {role:?} in epoch {}, though its timer started at {since}",
                    voter.epoch
                )
            });
        }
    }

    /// Since when a majority of the voters has fetched from a leader, which counts itself.
    fn heard_majority(&self, scene: &Scene<'_>, quorum: &Quorum, leader: NodeId) -> Option<SimTime> {
        let voters = quorum
            .nodes
            .iter()
            .filter(|(node, voter)| voter.role != QuorumRole::Observer || scene.nodes.has_new_disk_since(**node, 0));
        let mut times: Vec<SimTime> = voters
            .filter_map(|(node, _)| self.fetches.get(&(leader, *node)).copied())
            .collect();
        times.push(scene.at.time);
        times.sort_unstable();
        times.into_iter().rev().nth(quorum.voters / 2)
    }
}

/// A connection is given up with a fetch of the metadata log that has no answer in time: it may be half open.
pub(super) fn check_timeout(
    scene: &mut Scene<'_>,
    config: &BrokerConfig,
    turned: Option<SimTime>,
    connection: &Connection,
) {
    let Link { client, server, .. } = connection.link;
    // Nobody waits for what was asked before the last change of role or leader.
    if let Some(oldest) = connection.exchanges.iter().find(|of| Some(of.sent) > turned)
        && matches!(&oldest.asked, Asked::Fetch(fetch) if fetch.is_of_metadata)
        && scene.is_overdue(Deadline::timer(
            client,
            oldest.sent,
            millis(config.controller_quorum_request_timeout_ms),
        ))
    {
        let (client, server) = (scene.nodes.named(client), scene.nodes.named(server));
        scene.setting_not_kept("controller.quorum.request.timeout.ms", || {
            format!(
                "{client} keeps a connection to {server} that has been stalled since {}",
                oldest.sent
            )
        });
    }
}
