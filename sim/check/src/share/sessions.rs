//! A broker tracks the epoch and the partitions of each share session correctly.

use broker_core::protocol::{ErrorCode, Request, Response, ShareFetchResponse};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId, NodeId, TopicPartition};
use sim_events::history::{Link, SimTime};

use super::{RETRIES, was_calm};
use crate::deadline::{Scope, slack};
use crate::model::share::{SessionRequest, ShareExchange};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ShareSessions {
    open: SortedMap<(NodeId, GroupId, MemberId), Session>,
}

struct Session {
    link: Link,
    next_epoch: i32,
    partitions: SortedSet<TopicPartition>,
    /// When the broker responded to the session's last request.
    used: SimTime,
}

impl Rule for ShareSessions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        if let Event::ShareSessionClosed(payload) = event {
            self.open
                .remove(&(ctx.node, payload.group.clone(), payload.member.clone()));
        }
    }

    fn share_response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let (request, error) = match (SessionRequest::of(exchange.request), exchange.response) {
            (Some(request), Response::ShareFetch(response)) => (request, response.error),
            (Some(request), Response::ShareAcknowledge(response)) => (request, response.error),
            _ => return,
        };
        let ShareExchange { link, sent, .. } = exchange;
        let now = ctx.at.time;
        let key = (link.server, request.group.clone(), request.member.clone());
        let epoch = request.epoch.0;
        if epoch == 0 && error.is_ok() {
            let session = Session {
                link,
                next_epoch: 0,
                partitions: SortedSet::new(),
                used: now,
            };
            self.open.insert(key.clone(), session);
        }
        // Stop tracking a session that spans connections, since a delayed request on the old one may change it unseen.
        let is_followed = |session: &&mut Session| session.link == link;
        let Some(session) = self.open.get_mut(&key).filter(is_followed) else {
            self.open.remove(&key);
            return;
        };
        let is_refused = matches!(
            error,
            ErrorCode::InvalidShareSessionEpoch | ErrorCode::ShareSessionNotFound
        );
        let category = if error.is_ok() && epoch != session.next_epoch {
            Some("a share session went on after its final request or a wrong epoch")
        } else if is_refused && (epoch == session.next_epoch || !model.contract.is_from_wire) {
            Some("a share session was lost without a cause")
        } else {
            None
        };
        if let Some(category) =
            category.filter(|_| was_calm(ctx, Scope::ServersAnd(link.client), session.used, slack::PROGRESS))
        {
            let [client, server] = [link.client, link.server].map(|node| ctx.nodes.named(node));
            violation!(ctx, client, Check::WrongResponse => category,
                "sent session epoch {epoch} to {server} at {sent}, and {} was next", session.next_epoch);
        }
        if !error.is_ok() {
            self.open.remove(&key);
            return;
        }
        session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        session.used = now;
        if let (Request::ShareFetch(fetch), Response::ShareFetch(response)) = (exchange.request, exchange.response) {
            session
                .partitions
                .extend(fetch.partitions.iter().map(|(partition, _)| *partition));
            session
                .partitions
                .retain(|partition| epoch == 0 || !fetch.forgotten.contains(partition));
            session.check_fetch(ctx, model, exchange, response);
        }
    }
}

impl Session {
    fn check_fetch(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: ShareExchange<'_>,
        response: &ShareFetchResponse,
    ) {
        let ShareExchange { link, sent, .. } = exchange;
        let [client, server] = [link.client, link.server].map(|node| ctx.nodes.named(node));
        let is_calm = |ctx: &Context<'_>| was_calm(ctx, Scope::ServersAnd(link.client), sent, RETRIES);
        let mut delivering = response.partitions.iter().filter(|result| !result.acquired.is_empty());
        if let Some(stray) = delivering.find(|result| !self.partitions.contains(&result.partition))
            && is_calm(ctx)
        {
            violation!(ctx, server, Check::WrongResponse => "a fetch acquired records outside its share session",
                "gave {client} records of {}", model.label(stray.partition));
        }
    }
}
