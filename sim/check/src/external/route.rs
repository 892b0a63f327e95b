//! Routes client traffic to the model and the rules, in a trial that is judged from the wire.

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_events::history::{At, Link, NOWHERE, Printed, Traffic};

use crate::model::external::Ending;
use crate::model::share::{ShareExchange, is_share_request};
use crate::{Checks, Derived};

/// The entry points for a trial that is judged from the wire. Call them instead of `Observer::traffic` for client
/// connections, and before `Observer::event` for server events. Omit the events and history entries that clients
/// produce themselves. After each call and each entry, pass the result of [`Checks::take_derived`] to all observers,
/// including this one.
impl Checks {
    /// Handles traffic on a client's connection.
    pub fn client_traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let ctx = &mut context!(self, at, link.client);
        let (model, rules) = (&mut self.model, &mut self.rules);
        if model.contract.authorizer.is_some() {
            rules.authorized_traffic(ctx, model, link, traffic);
        }
        match traffic {
            Traffic::Opened => {}
            Traffic::Requested(id, request) => {
                rules.client_requested(ctx, model, request);
                model.transactions.note_protocol(request);
                if is_share_request(request) {
                    rules.route_share_request(ctx, model, request);
                }
                model.wire_requested(ctx, link, id, request);
            }
            Traffic::Received(id) => model.wire_received(link, id),
            Traffic::Responded(id, response) => {
                let request = model.external.request(link, id);
                rules.broker_responded(ctx, model, request.map(|(sent, request)| (*sent, request)), response);
                if let Some((sent, request)) = &request.filter(|(_, request)| is_share_request(request)).cloned() {
                    let exchange = ShareExchange::new(link, sent.time, request, response);
                    rules.route_share_response(ctx, model, exchange);
                }
                model.wire_responded(link, id);
            }
            Traffic::Returned(id, response) => {
                if let Some((sent, request)) = model.external.request(link, id) {
                    rules.client_received(ctx, model, link.server, *sent, request, response);
                    if is_share_request(request) {
                        let request = request.clone();
                        let exchange = ShareExchange::new(link, sent.time, &request, response);
                        rules.route_share_receipt(ctx, model, exchange);
                    }
                }
                model.wire_returned(ctx, link, id, response);
            }
            Traffic::Closed | Traffic::Lost => {
                let ending = if matches!(traffic, Traffic::Closed) {
                    Ending::Abandoned
                } else {
                    Ending::Broken
                };
                model.external.handling.calls.closed(at, link, ending);
                model.wire_closed(ctx, link);
            }
            // A real node may still serve the requests that it has received, until it closes the connection too.
            Traffic::Abandoned if model.contract.has_real_brokers => {}
            Traffic::ClosedByServer | Traffic::Abandoned => model.wire_abandoned(link),
        }
    }

    /// Handles a server's event. Call it before `Observer::event`.
    pub fn server_event(&mut self, at: At, node: NodeId, event: &Event) {
        self.model.wire_event(&context!(self, at, node), event);
    }

    /// Sets the programs' output, which is used for `data-race` and for witnesses. Call it before [`Checks::finish`].
    pub fn set_output(&mut self, output: Vec<Printed>) {
        if let Some(programs) = &mut self.rules.programs {
            programs.races = crate::readers::race_reports::reports(&output);
        }
        self.output = output;
    }

    /// Ends the sends that are still open. Call it before [`Checks::finish`].
    pub fn close_wire(&mut self) {
        self.model.wire_finish(&context!(self, self.now, NOWHERE));
    }

    /// The history derived from the wire since the last call.
    pub fn take_derived(&mut self) -> Vec<Derived> {
        self.model.external.take_derived()
    }
}
