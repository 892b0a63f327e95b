//! Applies traffic to the model, and passes it to the rules with the request-response exchange that it belongs to.
//!
//! Nearly all traffic is Produce and Fetch. The code for all other requests ("control requests") is kept out of line,
//! so that rules about them do not slow down those two.

use broker_core::config::millis;
use broker_core::protocol::{Request, Response};
use sim_events::history::{At, Link, Traffic};

use crate::Checks;
use crate::model::groups::sessions::GroupExchange;
use crate::model::share::{ShareExchange, is_share_request};
use crate::model::transactions::refused_producers;
use crate::model::wire::Exchange;
use crate::model::{Context, Model};
use crate::rules::Rules;

impl Checks {
    pub(crate) fn route_traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let ctx = &mut context!(self, at, link.client);
        let (model, rules, now) = (&mut self.model, &mut self.rules, at.time);
        if model.contract.authorizer.is_some() {
            rules.authorized_traffic(ctx, model, link, traffic);
        }
        match traffic {
            Traffic::Opened => opened(ctx, model, rules, link),
            Traffic::Requested(id, request) => {
                model.wire.connections[link].requested(now, id, request);
                model.wire.clients.on_request(ctx, request);
                if let Request::Produce(body) = request {
                    model.note_numbering(ctx, body);
                }
                if !traffic.is_routine() {
                    model.command_sent(link, id, request);
                    control_request_sent(ctx, model, rules, link, request);
                }
                rules.request_sent(ctx, model, &model.wire.connections[link], request);
            }
            Traffic::Received(id) => {
                let Some(index) = model.wire.connections[link].received(now, id) else {
                    return;
                };
                if model.wire.connections[link].exchanges[index].request().is_some() {
                    control_request_read(ctx, model, rules, link, index);
                }
                rules.request_read(ctx, model, &model.wire.connections[link].exchanges[index]);
            }
            Traffic::Responded(id, response) => {
                let Some(index) = model.wire.connections[link].responded(now, id, response.throttle_time()) else {
                    return;
                };
                let exchange = &model.wire.connections[link].exchanges[index];
                rules.response_sent(ctx, model, exchange, response);
                if exchange.request().is_some() {
                    control_response_sent(ctx, model, rules, link, index, response);
                }
            }
            Traffic::Returned(id, response) => {
                let Some(exchange) = model.wire.connections[link].returned(now, id) else {
                    return;
                };
                model.wire.clients.returned(ctx, link.server, response);
                model.apply_response(ctx, link.server, response);
                rules.response_received(ctx, model, &exchange, response);
                if let Some(request) = exchange.request() {
                    model.command_returned(link, id, response);
                    control_response_received(ctx, model, rules, &exchange, request, response);
                }
            }
            Traffic::ClosedByServer | Traffic::Abandoned => model.wire.connections[link].hung_up(),
            Traffic::Closed | Traffic::Lost => closed(ctx, model, rules, link),
        }
    }
}

#[inline(never)]
fn opened(ctx: &mut Context<'_>, model: &mut Model, rules: &mut Rules, link: Link) {
    model.wire.connections.add(ctx, link);
    model.wire.clients.connecting(ctx);
    rules.connecting(ctx, model, &model.wire.connections[link]);
}

#[inline(never)]
fn closed(ctx: &mut Context<'_>, model: &mut Model, rules: &mut Rules, link: Link) {
    if core::mem::take(&mut model.wire.connections[link].is_open) {
        model.wire.clients.disconnected(ctx, link.server);
        rules.disconnected(ctx, model, &model.wire.connections[link]);
    }
}

#[inline(never)]
fn control_request_sent(ctx: &mut Context<'_>, model: &mut Model, rules: &mut Rules, link: Link, request: &Request) {
    let (now, timeout) = (ctx.at.time, millis(model.config.group_consumer_session_timeout_ms));
    model.transactions.note_protocol(request);
    model.wire.heartbeats.on_request(now, request);
    model.groups.request_sent(now, link.client, request, timeout);
    if is_share_request(request) {
        rules.route_share_request(ctx, model, request);
    }
    rules.group_request_sent(ctx, model, request);
    rules.control_request_sent(ctx, model, &model.wire.connections[link], request);
}

#[inline(never)]
fn control_request_read(ctx: &mut Context<'_>, model: &mut Model, rules: &mut Rules, link: Link, index: usize) {
    let exchange = &model.wire.connections[link].exchanges[index];
    let request = exchange.request().expect("a control request is kept whole");
    model.wire.heartbeats.received(ctx.at.time, exchange);
    model.groups.request_handled(link.client, exchange.sent, request);
    if let Request::ShareGroupHeartbeat(heartbeat) = request {
        model.shares.heartbeat_read(heartbeat, exchange.sent);
    }
    rules.control_request_read(ctx, model, exchange);
}

#[inline(never)]
fn control_response_sent(
    ctx: &mut Context<'_>,
    model: &mut Model,
    rules: &mut Rules,
    link: Link,
    index: usize,
    response: &Response,
) {
    let exchange = &model.wire.connections[link].exchanges[index];
    let request = exchange.request().expect("a control request is kept whole");
    rules.control_response_sent(ctx, model, exchange, response);
    let exchange = GroupExchange {
        server: link.server,
        sent: exchange.sent,
        ready_at: exchange.ready_at,
        request,
    };
    rules.group_response_sent(ctx, model, exchange, response);
    model.groups.response_sent(exchange, response);
    model.groups.request_handled(link.client, exchange.sent, request);
    let sent = exchange.sent;
    let share_request = is_share_request(request).then(|| request.clone());
    model.note_refusals(ctx.at.time, link.server, refused_producers(request, response));
    if let Some(request) = &share_request {
        rules.route_share_response(ctx, model, ShareExchange::new(link, sent, request, response));
    }
}

#[inline(never)]
fn control_response_received(
    ctx: &mut Context<'_>,
    model: &mut Model,
    rules: &mut Rules,
    exchange: &Exchange,
    request: &Request,
    response: &Response,
) {
    let client = exchange.link.client;
    model.wire.heartbeats.returned(client, exchange.sent, response);
    model.note_shared_epoch(ctx, request, response);
    rules.control_response_received(ctx, model, exchange, response);
    model.groups.response_received(client, request, response);
    rules.group_response_received(ctx, model, request, response);
    if is_share_request(request) {
        let Exchange { link, sent, .. } = *exchange;
        rules.route_share_receipt(ctx, model, ShareExchange::new(link, sent, request, response));
    }
}
