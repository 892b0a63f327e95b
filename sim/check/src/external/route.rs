//! Hands the traffic of clients to the model and the rules, in a trial that is judged from the wire.

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_events::history::{At, Link, NOWHERE, Printed, Traffic};

use crate::model::external::Ending;
use crate::model::share::{ShareExchange, is_share_request};
use crate::{Checks, Derived};

/// In such a trial, call these in place of `Observer::traffic` for the connections of clients, and before `Observer::fact`
/// for the facts of servers. Leave out what clients trace and write themselves. After each call, and after each entry, give
/// [`Checks::take_derived`] to all observers, this one too.
impl Checks {
    /// Takes what happened on the connection of a client.
    pub fn client_traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let scene = &mut scene!(self, at, link.client);
        let (model, rules) = (&mut self.model, &mut self.rules);
        if model.contract.authorizer.is_some() {
            rules.authorized_traffic(scene, model, link, traffic);
        }
        match traffic {
            Traffic::Opened => {}
            Traffic::Asked(id, request) => {
                rules.client_asked(scene, model, request);
                model.transactions.note_protocol(request);
                if is_share_request(request) {
                    rules.route_share_request(scene, model, request);
                }
                model.wire_asked(scene, link, id, request);
            }
            Traffic::Received(id) => model.wire_received(link, id),
            Traffic::Answered(id, response) => {
                let request = model.external.request(link, id);
                rules.client_answered(scene, model, request.map(|(sent, request)| (*sent, request)), response);
                if let Some((sent, request)) = &request.filter(|(_, request)| is_share_request(request)).cloned() {
                    let exchange = ShareExchange::new(link, sent.time, request, response);
                    rules.route_share_response(scene, model, exchange);
                }
                model.wire_answered(link, id);
            }
            Traffic::Returned(id, response) => {
                if let Some((sent, request)) = model.external.request(link, id) {
                    rules.client_received(scene, model, link.server, *sent, request, response);
                    if is_share_request(request) {
                        let request = request.clone();
                        let exchange = ShareExchange::new(link, sent.time, &request, response);
                        rules.route_share_receipt(scene, model, exchange);
                    }
                }
                model.wire_returned(scene, link, id, response);
            }
            Traffic::Closed | Traffic::Lost => {
                let ending = if matches!(traffic, Traffic::Closed) {
                    Ending::Abandoned
                } else {
                    Ending::Broken
                };
                model.external.handling.calls.closed(at, link, ending);
                model.wire_closed(scene, link);
            }
            // A real node may still serve what it has received, until it hangs up too.
            Traffic::Abandoned if model.contract.has_real_brokers => {}
            Traffic::HungUp | Traffic::Abandoned => model.wire_abandoned(link),
        }
    }

    /// Takes a fact of a server ahead of `Observer::fact`.
    pub fn server_fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.model.wire_fact(&scene!(self, at, node), event);
    }

    /// Takes what the programs have printed, for `data-race` and for witnesses. Call it before [`Checks::finish`].
    pub fn set_output(&mut self, output: Vec<Printed>) {
        if let Some(programs) = &mut self.rules.programs {
            programs.races = crate::readers::race_reports::reports(&output);
        }
        self.output = output;
    }

    /// Ends the sends that are still open. Call it before [`Checks::finish`].
    pub fn close_wire(&mut self) {
        self.model.wire_finish(&scene!(self, self.now, NOWHERE));
    }

    /// The history that the wire has implied since the last call.
    pub fn take_derived(&mut self) -> Vec<Derived> {
        self.model.external.take_derived()
    }
}
