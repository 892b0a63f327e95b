//! The sessions of group members, tracked from their requests and the coordinator's responses.

use core::time::Duration;

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{AssignorName, GroupEpoch, GroupId, MemberId, NodeId, TopicName};
use sim_events::history::SimTime;

use super::{Group, Groups};

pub(crate) type Sessions = SortedMap<MemberId, Session>;

#[derive(Default)]
pub(crate) struct Session {
    pub timeout: Duration,
    /// When the member last sent a request that may renew the session.
    pub last_request: SimTime,
    /// The coordinator that last definitely renewed the session, and the send time of that request.
    pub renewed: Option<(NodeId, SimTime)>,
    /// Classic protocol: the generation in the member's last JoinGroup response.
    pub joined: Option<GroupEpoch>,
    /// Classic protocol: whether the member has its assignment and has not been asked to rejoin.
    pub is_synced: bool,
    /// Consumer protocol: the topics that the member subscribes to by name. `None` once it has changed them.
    pub topics: Option<Vec<TopicName>>,
    has_resubscribed: bool,
    /// Consumer protocol: whether the member ever sent a heartbeat to leave the group.
    pub has_left: Option<bool>,
    pub rebalance_timeout: Duration,
    pub assignor: Option<AssignorName>,
}

/// A request that a server is responding to.
#[derive(Clone, Copy)]
pub(crate) struct GroupExchange<'a> {
    pub server: NodeId,
    pub sent: SimTime,
    /// When the server could start on the request, after the earlier ones on its connection.
    pub ready_at: SimTime,
    pub request: &'a Request,
}

/// The group and member id that a request carries.
fn sender(request: &Request) -> Option<(&GroupId, Option<&MemberId>)> {
    Some(match request {
        Request::JoinGroup(body) => (&body.group, body.member.as_ref()),
        Request::SyncGroup(body) => (&body.group, Some(&body.member)),
        Request::Heartbeat(body) => (&body.group, Some(&body.member)),
        Request::ConsumerGroupHeartbeat(body) => (&body.group, Some(&body.member)),
        Request::OffsetCommit(body) => (&body.group, body.member.as_ref()),
        _ => return None,
    })
}

impl Groups {
    /// Records a change of a group's configs, after which its sessions may use any of `timeouts`.
    pub fn configure(&mut self, id: &GroupId, timeouts: [Duration; 2]) {
        let index = self.index(id);
        self.list[index].session_timeouts.extend(timeouts);
    }

    /// Records a request sent by a client. `timeout` is `group.consumer.session.timeout.ms`.
    pub fn request_sent(&mut self, now: SimTime, client: NodeId, request: &Request, timeout: Duration) {
        let Some((id, member)) = sender(request) else { return };
        let index = self.index(id);
        let group = &mut self.list[index];
        let Some(member) = member else {
            if let Request::JoinGroup(_) = request {
                group.owners.forget_member_ids(client);
                self.new_joins.insert(client, (now, false));
            }
            return;
        };
        let session = group.sessions.entry(member.clone()).or_default();
        session.last_request = now;
        match request {
            Request::JoinGroup(join) => (session.timeout, session.is_synced) = (join.session_timeout, false),
            Request::ConsumerGroupHeartbeat(heartbeat) => {
                session.timeout = group.session_timeouts.iter().copied().fold(timeout, Ord::max);
                session.has_left = Some(session.has_left == Some(true) || heartbeat.member_epoch < GroupEpoch::ZERO);
                session.rebalance_timeout = heartbeat.rebalance_timeout.unwrap_or(session.rebalance_timeout);
                if let Some(topics) = &heartbeat.subscribed_topics {
                    // Forget the topics once they change, since it is then unknown which subscription an assignment was
                    // based on.
                    session.has_resubscribed |= session.topics.as_ref().is_some_and(|before| before != topics);
                    session.topics = (!topics.is_empty() && !session.has_resubscribed).then(|| topics.clone());
                }
                session.assignor = heartbeat.server_assignor.clone().or(session.assignor.take());
            }
            _ => {}
        }
    }

    /// Updates the member's session from a server's response.
    pub fn response_sent(&mut self, exchange: GroupExchange<'_>, response: &Response) {
        let (coordinator, sent, request) = (exchange.server, exchange.sent, exchange.request);
        let Some((id, member)) = sender(request) else { return };
        let index = self.index(id);
        let group = &mut self.list[index];
        let is_same_generation = group.members.generation_since(coordinator, sent).is_some();
        let (member, error) = match response {
            Response::JoinGroup(body) => (body.member.as_ref(), body.error),
            Response::SyncGroup(body) => (member, body.error),
            Response::Heartbeat(body) => (member, body.error),
            Response::OffsetCommit(body) if is_same_generation && body.partitions.iter().all(|of| of.1.is_ok()) => {
                (member, ErrorCode::None)
            }
            Response::ConsumerGroupHeartbeat(body) if body.member_epoch >= GroupEpoch::ZERO => (member, body.error),
            _ => return,
        };
        let Some(member) = member else { return };
        let session = group.sessions.entry(member.clone()).or_default();
        match request {
            Request::JoinGroup(join) => (session.timeout, session.is_synced) = (join.session_timeout, false),
            Request::SyncGroup(_) => session.is_synced = error.is_ok() && session.last_request == sent,
            _ => session.is_synced &= error.is_ok(),
        }
        let renews = match response {
            // A JoinGroup response that only repeats the current generation does not renew the session.
            Response::JoinGroup(body) if error.is_ok() => {
                session.joined.replace(body.generation) != Some(body.generation) && !is_same_generation
            }
            Response::Heartbeat(_) => error.is_ok() || error == ErrorCode::RebalanceInProgress,
            _ => error.is_ok(),
        };
        if renews {
            session.renewed = Some((coordinator, sent));
        }
    }

    /// Tracks whether a client has joined under a new member id and is still waiting for its first assignment.
    pub fn response_received(&mut self, client: NodeId, request: &Request, response: &Response) {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(body)) if join.member.is_none() && body.error.is_ok() => {
                self.unstored_ids.insert(client);
            }
            (_, Response::SyncGroup(body)) if body.error.is_ok() => {
                self.unstored_ids.remove(&client);
            }
            _ => {}
        }
    }

    /// Called when a server reads or responds to a request. Detects a JoinGroup that is handled after the client has
    /// sent a newer one.
    pub fn request_handled(&mut self, client: NodeId, sent: SimTime, request: &Request) {
        if let Request::JoinGroup(join) = request
            && let Some((newest, is_overtaken)) = self.new_joins.get_mut(&client).filter(|_| join.member.is_none())
        {
            *is_overtaken |= sent < *newest;
        }
    }
}

impl Group {
    /// The members that have sent nothing for at least a second, each with the time of its last request and its session
    /// timeout.
    pub fn silent(&self, now: SimTime) -> impl Iterator<Item = (&MemberId, SimTime, Duration)> {
        self.members.certain().filter_map(move |(id, _)| {
            let session = self.sessions.get(id)?;
            let is_silent = now.since(session.last_request).as_secs() > 0 && !self.members.is_joining();
            is_silent.then_some((id, session.last_request, session.timeout))
        })
    }

    /// How long the group may wait for a member that is gone.
    pub fn longest_session(&self) -> Duration {
        self.sessions
            .values()
            .map(|session| session.timeout)
            .max()
            .unwrap_or_default()
    }

    /// Whether the group is only used to store offsets.
    pub fn has_never_had_members(&self) -> bool {
        self.sessions.is_empty()
    }
}
