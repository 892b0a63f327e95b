//! The timers of the metadata quorum (KIP-595).

use broker_core::config::millis;
use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, QuorumRole};
use broker_core::types::NodeId;

use crate::deadline::{Deadline, Excuses, Who};
use crate::history::SimTime;
use crate::model::wire::{Asked, Exchange};
use crate::model::{Append, Model, Quorum, Scene, Voter};
use crate::rule::{Rule, Tier};
use crate::settings::*;

/// Each role of a voter lasts as long as its timer says, given what the voter has heard.
#[derive(Default)]
pub(crate) struct QuorumTimers {
    /// When a node last read a metadata fetch, by that node and the sender.
    fetches: SortedMap<(NodeId, NodeId), SimTime>,
    /// Each node's last successful fetch: when it was sent, and when the response arrived.
    served: SortedMap<NodeId, (SimTime, SimTime)>,
    /// When each node last read an EndQuorumEpoch request, and whether it accepted that.
    resignations: SortedMap<NodeId, (SimTime, bool)>,
    /// When each node was last asked for its vote.
    canvassed: SortedMap<NodeId, SimTime>,
    /// The last append to the metadata log on any node.
    appended: SimTime,
}

impl Rule for QuorumTimers {
    const EVIDENCE: Tier = Tier::Brokers;

    fn request_read(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange) {
        let link = exchange.link;
        let now = scene.at.time;
        match (&exchange.asked, exchange.request()) {
            (Asked::Fetch(fetch), _) if fetch.is_of_metadata => {
                _ = self.fetches.insert((link.server, link.client), now)
            }
            (_, Some(Request::EndQuorumEpoch(_))) => _ = self.resignations.insert(link.server, (now, false)),
            (_, Some(Request::Vote(vote))) if !vote.pre_vote => _ = self.canvassed.insert(link.server, now),
            _ => {}
        }
    }

    fn control_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        if let Response::EndQuorumEpoch(response) = response
            && let Some(voter) = model.quorum.nodes.get(&exchange.link.server)
            && voter.since < exchange.sent
            && voter.role == QuorumRole::Follower
            && response.error.is_ok()
            && response.epoch == voter.epoch
        {
            self.resignations.insert(exchange.link.server, (scene.at.time, true));
        }
    }

    fn response_received(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange, response: &Response) {
        if let (Asked::Fetch(fetch), Response::Fetch(response)) = (&exchange.asked, response)
            && fetch.is_of_metadata
            && response.partitions.iter().any(|partition| partition.error.is_ok())
        {
            self.served.insert(scene.node, (exchange.sent, scene.at.time));
        }
    }

    fn metadata_appended(&mut self, scene: &mut Scene<'_>, _: &Quorum, _: &Append<'_>) {
        self.appended = scene.at.time;
    }

    fn before_fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let (node, now) = (scene.node, scene.at.time);
        match event {
            // Only now does a voter look at the requests that it has read since it started.
            Event::VoteRecovered(_) => {
                let started = scene.nodes.started_at(node).time;
                if let Some((at, _)) = self.resignations.get_mut(&node).filter(|(at, _)| *at >= started) {
                    *at = now;
                }
            }
            // A history without requests does not say what voters have heard.
            Event::QuorumRoleChanged(next) if !self.fetches.is_empty() => {
                let Some(voter) = model.quorum.current(scene.nodes, node) else {
                    return;
                };
                self.check_role(scene, model, node, voter);
                let served = self.served.get(&node).filter(|(sent, _)| *sent >= voter.since);
                let since = served.map_or(voter.since, |(_, received)| *received);
                if (voter.role, next.role) == (QuorumRole::Follower, QuorumRole::Prospective)
                    && self.resignations.get(&node).is_none_or(|(at, _)| *at < voter.since)
                    && !scene.is_excused(Who::Node(node), Excuses::Downtime, since, now)
                {
                    let timeout = millis(model.config.controller_quorum_fetch_timeout_ms);
                    scene.observe_timer(QUORUM_FETCH_ABORT, (node, since), timeout, node);
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        let (quorum, config) = (&model.quorum, &model.config);
        let since = quorum
            .nodes
            .values()
            .map(|voter| voter.since)
            .fold(self.appended, SimTime::max);
        let limit = (millis(config.metadata_max_idle_interval_ms) + quorum.check_quorum) * 2;
        if config.metadata_max_idle_interval_ms > 0
            && scene.is_overdue(Deadline::of_servers(since, limit))
            && quorum.works(scene.nodes, scene.at.time)
        {
            let idle = scene.at.time.since(since);
            scene.observe(METADATA_IDLE, idle.as_millis(), limit.as_millis(), || {
                format!("since {since}")
            });
        }
        for (node, voter) in &quorum.nodes {
            self.check_role(scene, model, *node, voter);
        }
        // A connection may be half open. Nobody waits for what was asked before the last change of role or leader.
        for connection in model.wire.connections.open() {
            let turned = model.wire.heartbeats.turned.get(&connection.link.client).copied();
            if let Some(oldest) = connection
                .exchanges
                .iter()
                .find(|exchange| Some(exchange.sent) > turned)
                && matches!(&oldest.asked, Asked::Fetch(fetch) if fetch.is_of_metadata)
            {
                let timeout = millis(config.controller_quorum_request_timeout_ms);
                scene.observe_timer(
                    QUORUM_REQUEST,
                    (connection.link.client, oldest.sent),
                    timeout,
                    connection.link,
                );
            }
        }
    }
}

impl QuorumTimers {
    fn check_role(&self, scene: &mut Scene<'_>, model: &Model, node: NodeId, voter: &Voter) {
        let config = &model.config;
        let fetch_timeout = millis(config.controller_quorum_fetch_timeout_ms);
        let backoff = millis(config.controller_quorum_election_backoff_max_ms);
        // It is drawn at random, up to twice the setting.
        let election = millis(config.controller_quorum_election_timeout_ms).saturating_mul(2);
        let (setting, since, timeout) = match voter.role {
            _ if voter.mirror.life != scene.nodes.life(node) => return,
            QuorumRole::Observer => return,
            QuorumRole::Follower => {
                let served = self.served.get(&node).map(|(_, received)| *received);
                match self
                    .resignations
                    .get(&node)
                    .filter(|(at, _)| Some(*at) > served && *at >= voter.since)
                {
                    Some((at, true)) => (ELECTION_BACKOFF, Some(*at), backoff),
                    Some((at, false)) => (QUORUM_FETCH, Some(*at), backoff.max(fetch_timeout)),
                    None => (QUORUM_FETCH, served, fetch_timeout),
                }
            }
            // The timer restarts with the last fetch of a majority, and the first may be a whole period older.
            QuorumRole::Leader => {
                let period = model.quorum.check_quorum;
                (QUORUM_FETCH, self.heard_majority(scene, model, node), period * 2)
            }
            // A former follower keeps what was left of its fetch timeout.
            QuorumRole::Unattached => (
                ELECTION,
                self.canvassed.get(&node).copied(),
                (election + backoff).max(fetch_timeout),
            ),
            QuorumRole::Prospective | QuorumRole::Candidate | QuorumRole::Resigned => (ELECTION, None, election),
        };
        let (since, nodes) = (since.map_or(voter.since, |since| since.max(voter.since)), scene.nodes);
        scene.observe_timer(setting, (node, since), timeout, || {
            format!(
                "{} is still {:?} in epoch {}",
                nodes.named(node),
                voter.role,
                voter.epoch
            )
        });
    }

    /// Since when a majority of the voters, the leader included, has fetched from the leader.
    fn heard_majority(&self, scene: &Scene<'_>, model: &Model, leader: NodeId) -> Option<SimTime> {
        let voters = model.quorum.nodes.iter();
        let voters = voters
            .filter(|(node, voter)| voter.role != QuorumRole::Observer || scene.nodes.has_new_disk_since(**node, 0));
        let fetches = voters.filter_map(|(node, _)| self.fetches.get(&(leader, *node)).copied());
        let mut times: Vec<SimTime> = fetches.chain([scene.at.time]).collect();
        times.sort_unstable();
        times.into_iter().rev().nth(model.quorum.voters / 2)
    }
}
