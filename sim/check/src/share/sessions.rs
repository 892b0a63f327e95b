//! Share sessions: a broker follows their epochs and partitions, ends them with their connections, and does not keep
//! available records from their fetches.

use broker_core::config::millis;
use broker_core::protocol::{ErrorCode, RecordState, Request, Response, ShareFetchRequest, ShareFetchResponse};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId, NodeId, Offset, TopicPartition};

use super::{RETRIES, was_calm};
use crate::deadline::{Deadline, Who, slack};
use crate::history::{Link, SimTime};
use crate::model::share::{SessionRequest, ShareExchange, SharePartition, offsets};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ShareSessions {
    open: SortedMap<(NodeId, GroupId, MemberId), Session>,
}

struct Session {
    link: Link,
    next_epoch: i32,
    partitions: SortedSet<TopicPartition>,
    /// When its last request was answered.
    used: SimTime,
    max_wait_ms: u32,
    /// The last tick at which the broker had its connection.
    connected: SimTime,
}

impl Rule for ShareSessions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if let Event::ShareSessionClosed(fact) = event {
            self.open.remove(&(scene.node, fact.group.clone(), fact.member.clone()));
        }
    }

    fn share_response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let (request, error) = match (SessionRequest::of(exchange.request), exchange.response) {
            (Some(request), Response::ShareFetch(response)) => (request, response.error),
            (Some(request), Response::ShareAcknowledge(response)) => (request, response.error),
            _ => return,
        };
        let ShareExchange { link, sent, .. } = exchange;
        let now = scene.at.time;
        let key = (link.server, request.group.clone(), request.member.clone());
        let epoch = request.epoch.0;
        if epoch == 0 && error.is_ok() {
            let session = Session {
                link,
                next_epoch: 0,
                partitions: SortedSet::new(),
                used: now,
                max_wait_ms: 0,
                connected: now,
            };
            self.open.insert(key.clone(), session);
        }
        // A fault may delay a request of an earlier connection, which then changes the session without a response.
        let is_followed = |session: &&mut Session| session.link == link;
        let Some(session) = self.open.get_mut(&key).filter(is_followed) else {
            self.open.remove(&key);
            return;
        };
        let is_refused = matches!(
            error,
            ErrorCode::InvalidShareSessionEpoch | ErrorCode::ShareSessionNotFound
        );
        let shape = if error.is_ok() && epoch != session.next_epoch {
            Some("a share session went on after its final request or a wrong epoch")
        } else if is_refused && (epoch == session.next_epoch || !model.contract.is_from_wire) {
            Some("a share session was lost without a cause")
        } else {
            None
        };
        if let Some(shape) =
            shape.filter(|_| was_calm(scene, Who::ServersAnd(link.client), session.used, slack::PROGRESS))
        {
            let [client, server] = [link.client, link.server].map(|node| scene.nodes.named(node));
            scene.finds(Check::WrongAnswer, shape, || {
                format!(
                    "{client} sent session epoch {epoch} to {server} at {sent}, and {} was next",
                    session.next_epoch
                )
            });
        }
        if !error.is_ok() {
            self.open.remove(&key);
            return;
        }
        session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        session.used = now;
        if let (Request::ShareFetch(fetch), Response::ShareFetch(response)) = (exchange.request, exchange.response) {
            session.max_wait_ms = session.max_wait_ms.max(fetch.max_wait_ms);
            session
                .partitions
                .extend(fetch.partitions.iter().map(|(partition, _)| *partition));
            session
                .partitions
                .retain(|partition| epoch == 0 || !fetch.forgotten.contains(partition));
            session.check_fetch(scene, model, exchange, fetch, response);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        // The model does not follow the connections of real clients.
        if model.contract.is_from_wire {
            return;
        }
        self.open.retain(|(server, group, _), session| {
            if model.wire.connections[session.link].served.is_some() {
                session.connected = scene.at.time;
            }
            // The broker notices a lost connection when the request in progress has ended.
            let budget = millis(session.max_wait_ms.into()) + slack::TICK + slack::PROGRESS;
            if !scene.is_overdue(Deadline::of_servers(session.connected, budget)) {
                return true;
            }
            let client = session.link.client;
            let has_reconnected = model
                .wire
                .connections
                .of(client)
                .any(|other| other.life == model.wire.connections[session.link].life);
            if was_calm(scene, Who::Servers, session.used, RETRIES) && !has_reconnected {
                let client = scene.nodes.named(client);
                let shape = "a share session outlasted its connection";
                scene
                    .nodes
                    .named(*server)
                    .violation(scene, Check::WrongLock, shape, || {
                        format!(
                            "keeps the session of {client} in share group {group}, without a connection since {}",
                            session.connected
                        )
                    });
            }
            false
        });
    }
}

impl Session {
    fn check_fetch(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: ShareExchange<'_>,
        fetch: &ShareFetchRequest,
        response: &ShareFetchResponse,
    ) {
        let ShareExchange { link, sent, .. } = exchange;
        let [client, server] = [link.client, link.server].map(|node| scene.nodes.named(node));
        let is_calm = |scene: &Scene<'_>| was_calm(scene, Who::ServersAnd(link.client), sent, RETRIES);
        let mut delivering = response
            .partitions
            .iter()
            .filter(|result| !result.acquired.is_empty())
            .peekable();
        let is_empty = delivering.peek().is_none();
        if let Some(stray) = delivering.find(|result| !self.partitions.contains(&result.partition))
            && is_calm(scene)
        {
            server.violation(
                scene,
                Check::WrongAnswer,
                "a fetch acquired records outside its share session",
                || format!("gave {client} records of {}", model.label(stray.partition)),
            );
        }
        let takes_any =
            fetch.max_records > 0 && fetch.max_bytes > 0 && fetch.min_bytes <= 1 && response.throttle_time_ms == 0;
        if !is_empty || !takes_any || !exchange.response.errors().is_empty() {
            return;
        }
        // The response may have waited for the write of its acknowledgements after the fetch had ended.
        let budget = slack::TIMER + model.round_trips;
        for share in self
            .partitions
            .iter()
            .filter_map(|id| model.shares.find(&fetch.group, *id))
        {
            if let Some((offset, since)) = first_available(scene, model, share, link.server)
                && scene.is_overdue(Deadline::of_servers(since.max(sent), budget))
                && is_calm(scene)
            {
                let flaw = (
                    Check::StalledConsumer,
                    "a share fetch waited and got nothing, although a record was available",
                );
                share.violation(scene, model, offset, flaw, || {
                    format!("{server} gave nothing to a fetch of {client} from {sent}, but offset {offset} has been available since {since}")
                });
            }
        }
    }
}

/// The record that the next fetch from `broker` would acquire, and since when.
fn first_available(
    scene: &Scene<'_>,
    model: &Model,
    share: &SharePartition,
    broker: NodeId,
) -> Option<(Offset, SimTime)> {
    let leader = share.leader(scene.nodes, broker)?;
    let settings = model.share_settings_since(&share.group, broker, leader.loaded.time)?;
    let log = share.log(model);
    let mut since = leader.start_moved;
    let offset = offsets(leader.start, leader.start.plus(i64::from(settings.max_locks) - 1)).find(|offset| {
        let record = leader.record(*offset);
        since = since.max(record.changed.time);
        record.state == RecordState::Available
    })?;
    // Any later batch may be the marker that made the record stable.
    let commit = if log.ledger.transactions.is_empty() {
        log.ledger.commits.get(log.ledger.count_below(offset))?
    } else {
        log.ledger.commits.last()?
    };
    (log.next_due(offset, settings.isolation) == Some(offset)).then_some((offset, since.max(commit.at.time)))
}
