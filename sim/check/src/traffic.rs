//! Applies traffic to the model, and hands it to the rules with the exchange that it belongs to.

use broker_core::config::millis;

use crate::Checks;
use crate::history::{At, Link, Traffic};
use crate::model::groups::sessions::GroupExchange;
use crate::model::transactions::refused_producers;

impl Checks {
    pub(crate) fn route_traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let scene = &mut scene!(self, at, link.client);
        let (model, rules, now) = (&mut self.model, &mut self.rules, at.time);
        match traffic {
            Traffic::Opened => {
                model.wire.connections.add(scene, link);
                model.wire.clients.connecting(scene);
                rules.connecting(scene, model, &model.wire.connections[link]);
            }
            Traffic::Asked(id, request) => {
                model.wire.connections[link].asked(now, id, request);
                model.wire.clients.asked(scene, request);
                model.transactions.note_protocol(request);
                model.wire.heartbeats.asked(now, request);
                if !traffic.is_routine() {
                    let timeout = millis(model.config.group_consumer_session_timeout_ms);
                    model.groups.request_sent(now, link.client, request, timeout);
                    rules.group_request_sent(scene, model, request);
                }
                rules.request_sent(scene, model, &model.wire.connections[link], request);
            }
            Traffic::Received(id) => {
                let Some(index) = model.wire.connections[link].received(now, id) else {
                    return;
                };
                let exchange = &model.wire.connections[link].exchanges[index];
                model.wire.heartbeats.received(now, link.client, exchange);
                if let Some(request) = exchange.request() {
                    model.groups.request_handled(link.client, exchange.sent, request);
                }
                rules.request_read(scene, model, exchange);
            }
            Traffic::Answered(id, response) => {
                let Some(index) = model.wire.connections[link].answered(now, id, response.throttle_time()) else {
                    return;
                };
                let exchange = &model.wire.connections[link].exchanges[index];
                rules.response_sent(scene, model, exchange, response);
                if let Some(request) = exchange.request() {
                    let exchange = GroupExchange {
                        server: link.server,
                        sent: exchange.sent,
                        turn: exchange.turn,
                        request,
                    };
                    rules.group_response_sent(scene, model, exchange, response);
                    model.groups.response_sent(exchange, response);
                    model.groups.request_handled(link.client, exchange.sent, request);
                    model.note_refusals(now, link.server, refused_producers(request, response));
                }
            }
            Traffic::Returned(id, response) => {
                let Some(exchange) = model.wire.connections[link].returned(now, id, response.throttle_time()) else {
                    return;
                };
                model.wire.clients.returned(scene, link.server, response);
                model.apply_response(scene, response);
                model.wire.heartbeats.returned(link.client, exchange.sent, response);
                rules.response_received(scene, model, &exchange, response);
                if let Some(request) = exchange.request() {
                    model.groups.response_received(link.client, request, response);
                    rules.group_response_received(scene, model, request, response);
                }
            }
            Traffic::HungUp => {
                rules.hanging_up(scene, model, &model.wire.connections[link]);
                model.wire.connections[link].hung_up();
            }
            Traffic::Abandoned => model.wire.connections[link].served = None,
            Traffic::Closed | Traffic::Lost => {
                if core::mem::take(&mut model.wire.connections[link].is_open) {
                    model.wire.clients.disconnected(scene, link.server);
                    let by_client = matches!(traffic, Traffic::Closed);
                    rules.disconnected(scene, model, &model.wire.connections[link], by_client);
                }
            }
        }
    }
}
