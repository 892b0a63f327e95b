//! Puts the authorizer between a node's connections and its handlers.
//!
//! A handler sees only the authorized part of a request (`Api::authorize`). Its response is amended in the outbox,
//! before the host takes it. Forwarded requests carry their user, and the controller authorizes them.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::Running;
use crate::authorizer::Authorizer;
use crate::config::BrokerConfig;
use crate::controller::Controller;
use crate::controller::image::ClusterImage;
use crate::coordinator::Topics;
use crate::machine::{Context, Outbox, ReplyTo};
use crate::protocol::access::{Access, Amendment, Serve};
use crate::protocol::{EnvelopeRequest, EnvelopeResponse, ErrorCode, Request, Response, Route};
use crate::sorted::SortedMap;
use crate::trace::{AccessDecided, Event};
use crate::types::acl::{INTERNAL_USER, Need, Operation, ResourceType};
use crate::types::{GroupId, Listener, NodeId, Offset, TopicId, TopicName};

/// The state of a node that has an authorizer.
pub(super) struct Authorization {
    authorizer: Authorizer,
    creates_topics: bool,
    /// The amendments to apply to each pending response, each with its user. The last one is applied first.
    amendments: SortedMap<ReplyTo, Vec<(String, Amendment<Response>)>>,
    /// For each group, the user of its latest ConsumerGroupHeartbeat.
    subscribers: SortedMap<GroupId, String>,
}

impl Authorization {
    pub fn new(authorizer: Authorizer, config: &BrokerConfig) -> Box<Authorization> {
        Box::new(Authorization {
            authorizer,
            creates_topics: config.auto_create_topics_enable,
            amendments: SortedMap::new(),
            subscribers: SortedMap::new(),
        })
    }

    /// Whether a group's subscription patterns may match a topic. Kafka resolves patterns as the user whose heartbeat
    /// triggered the resolution.
    pub fn is_topic_visible(&self, image: &ClusterImage, group: &GroupId, topic: &TopicName) -> bool {
        self.subscribers.get(group).is_none_or(|user| {
            self.authorizer
                .allows(&image.acls, user, Operation::Describe, (ResourceType::Topic, &topic.0))
        })
    }

    fn amend(&mut self, reply_to: ReplyTo, user: &str, amendment: Amendment<Response>) {
        self.amendments
            .entry(reply_to)
            .or_default()
            .push((user.into(), amendment));
    }
}

impl Running {
    /// Serves as much of a request as its user is allowed.
    #[inline(never)]
    pub(super) fn authorize_and_serve(
        &mut self,
        ctx: &mut Context<'_>,
        listener: Listener,
        reply_to: ReplyTo,
        user: String,
        mut request: Request,
    ) {
        let is_forwarded = request.route() == Route::Forwarded && self.should_forward(listener);
        let lacks_acls = listener == Listener::Controller && !self.can_authorize(&request);
        let session_topics = if user == INTERNAL_USER {
            Vec::new()
        } else {
            self.session_topics(&request)
        };
        let authorization = self.authorization.as_deref_mut().expect("the caller has checked that");
        let authorized = match &mut self.broker {
            _ if user == INTERNAL_USER => Ok(Serve::All),
            Some(broker) if is_forwarded => {
                authorization.amend(reply_to, &user, Box::new(|response, _| unwrap_envelope(response)));
                let request = Box::new(request);
                let envelope = EnvelopeRequest { user, request };
                return broker
                    .forwarding
                    .forward(ctx, self.quorum.leader(), reply_to, envelope.into());
            }
            _ if lacks_acls && !authorization.authorizer.is_super_user(&user) => Err(ErrorCode::NotController),
            _ => {
                let mut access = UserAccess::new(authorization, &self.image, reply_to.node, &user);
                access.session_topics = session_topics;
                let authorized = request.authorize(&mut access);
                trace(ctx.out, access.decisions);
                authorized
            }
        };
        let serve = authorized.unwrap_or_else(|error| Serve::Nothing(request.error_response(error)));
        // A closed connection is the only error that a producer with `acks=0` can see.
        let hangs_up = !request.expects_response() && !matches!(serve, Serve::All);
        match (serve, request) {
            (Serve::Nothing(_), _) if hangs_up => {}
            (Serve::Nothing(response), _) => ctx.out.respond(reply_to, response),
            (_, Request::Envelope(envelope)) if envelope.request.route() == Route::Forwarded => {
                authorization.amend(reply_to, &user, Box::new(|response, _| wrap_in_envelope(response)));
                self.authorize_and_serve(ctx, listener, reply_to, envelope.user, *envelope.request);
            }
            (Serve::Amended(amendment), request) => {
                authorization.amend(reply_to, &user, amendment);
                self.on_request(ctx, listener, reply_to, request, &[]);
            }
            (Serve::Except(topics), request) => self.on_request(ctx, listener, reply_to, request, &topics),
            (Serve::All, request) => {
                if let Request::ConsumerGroupHeartbeat(heartbeat) = &request {
                    authorization.subscribers.insert(heartbeat.group.clone(), user);
                }
                self.on_request(ctx, listener, reply_to, request, &[]);
            }
        }
        if hangs_up {
            ctx.out.hang_up(reply_to.connection);
        }
    }

    /// Whether a controller has loaded enough ACLs to authorize a request. Brokers need no such check, as they do not
    /// listen until their ACLs are loaded.
    fn can_authorize(&self, request: &Request) -> bool {
        match request {
            Request::ApiVersions(_) => true,
            _ if request.route() == Route::Forwarded => self.controller.as_ref().is_some_and(Controller::is_active),
            _ => self.applied > Offset::ZERO,
        }
    }

    fn session_topics(&self, request: &Request) -> Vec<TopicId> {
        match (&self.broker, request) {
            (Some(broker), Request::Fetch(fetch)) => broker.replicas.session_topics(fetch),
            (Some(broker), Request::ShareFetch(fetch)) => {
                let leader = broker.share_leader.as_ref();
                leader.map(|leader| leader.session_topics(fetch)).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    #[inline(never)]
    pub(super) fn amend_responses(&mut self, out: &mut Outbox) {
        let Some(authorization) = self.authorization.as_deref_mut() else {
            return;
        };
        let mut decisions = Vec::new();
        for (reply_to, response) in out.responses_mut() {
            let amendments = authorization.amendments.remove(&reply_to).unwrap_or_default();
            for (user, amend) in amendments.into_iter().rev() {
                let mut access = UserAccess::new(authorization, &self.image, reply_to.node, &user);
                amend(response, &mut access);
                decisions.append(&mut access.decisions);
            }
        }
        authorization
            .amendments
            .retain(|reply_to, _| self.inbound.is_open(reply_to.connection));
        trace(out, decisions);
    }
}

fn wrap_in_envelope(outer: &mut Response) {
    let response = Box::new(outer.clone());
    *outer = EnvelopeResponse { response }.into();
}

fn unwrap_envelope(response: &mut Response) {
    if let Response::Envelope(envelope) = response {
        *response = (*envelope.response).clone();
    }
}

fn trace(out: &mut Outbox, decisions: Vec<AccessDecided>) {
    for decision in decisions {
        out.trace(Event::AccessDecided(Box::new(decision)));
    }
}

/// Authorizes one request against the node's applied ACLs, and records the decisions for the trace.
struct UserAccess<'a> {
    authorization: &'a Authorization,
    image: &'a ClusterImage,
    sender: NodeId,
    user: &'a str,
    session_topics: Vec<TopicId>,
    decisions: Vec<AccessDecided>,
}

impl<'a> UserAccess<'a> {
    fn new(authorization: &'a Authorization, image: &'a ClusterImage, sender: NodeId, user: &'a str) -> Self {
        UserAccess {
            authorization,
            image,
            sender,
            user,
            session_topics: Vec::new(),
            decisions: Vec::new(),
        }
    }
}

impl Access for UserAccess<'_> {
    fn decide(&mut self, need: Need, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        // Reuse the last decision, since a request lists a topic's partitions consecutively.
        if let Some(last) = self.decisions.last()
            && (last.need, last.operation, last.resource_type, &*last.name) == (need, operation, resource_type, name)
        {
            return last.is_allowed;
        }
        let authorizer = &self.authorization.authorizer;
        let is_allowed = authorizer.allows(&self.image.acls, self.user, operation, (resource_type, name));
        self.decisions.push(AccessDecided {
            sender: self.sender,
            user: self.user.into(),
            operation,
            resource_type,
            name: name.into(),
            need,
            is_allowed,
        });
        is_allowed
    }

    fn may_write_some_topic(&self) -> bool {
        self.authorization
            .authorizer
            .allows_some_write(&self.image.acls, self.user)
    }

    fn topic_name(&self, id: TopicId) -> Option<TopicName> {
        self.image.name(id).or_else(|| self.image.deleted_name(id))
    }

    fn has_topic(&self, name: &TopicName) -> bool {
        self.image.topic_ids.contains_key(name)
    }

    fn creates_topics(&self) -> bool {
        self.authorization.creates_topics
    }

    fn session_topics(&self) -> &[TopicId] {
        &self.session_topics
    }
}
