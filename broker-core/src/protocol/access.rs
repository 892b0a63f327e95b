//! The types with which an API declares the permissions that it needs.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::ErrorCode;
use crate::sorted::SortedSet;
use crate::types::acl::{CLUSTER_NAME, Need, Operation, ResourceType};
use crate::types::{GroupId, TopicId, TopicName, TransactionalId};

/// The authorizer's view of one request: its user's permissions, and the topics that its node knows.
pub(crate) trait Access {
    fn decide(&mut self, need: Need, operation: Operation, resource_type: ResourceType, name: &str) -> bool;
    fn may_write_some_topic(&self) -> bool;
    /// The name of a topic, even a deleted one, since coordinators map a deleted topic's id to the topic recreated
    /// under its name.
    fn topic_name(&self, id: TopicId) -> Option<TopicName>;
    fn has_topic(&self, name: &TopicName) -> bool;
    /// Whether the broker creates the missing topics that a Metadata request names.
    fn creates_topics(&self) -> bool;
    /// The topics that the request reads without naming them, because they are in its fetch or share session.
    fn session_topics(&self) -> &[TopicId];
}

/// Something that ACLs protect.
pub(crate) trait Resource {
    const TYPE: ResourceType;

    fn is_allowed(&self, access: &mut dyn Access, need: Need, operation: Operation) -> bool;
}

pub(crate) struct Cluster;

impl Resource for Cluster {
    const TYPE: ResourceType = ResourceType::Cluster;

    fn is_allowed(&self, access: &mut dyn Access, need: Need, operation: Operation) -> bool {
        access.decide(need, operation, Self::TYPE, CLUSTER_NAME)
    }
}

macro_rules! named_resources {
    ($($name:ident: $type:ident),+) => {$(
        impl Resource for $name {
            const TYPE: ResourceType = ResourceType::$type;

            fn is_allowed(&self, access: &mut dyn Access, need: Need, operation: Operation) -> bool {
                access.decide(need, operation, Self::TYPE, &self.0)
            }
        }
    )+};
}
named_resources!(TopicName: Topic, GroupId: Group, TransactionalId: TransactionalId);

impl Resource for TopicId {
    const TYPE: ResourceType = ResourceType::Topic;

    /// An unknown topic id is allowed here: it gives access to nothing, and the handler rejects it as unknown.
    fn is_allowed(&self, access: &mut dyn Access, need: Need, operation: Operation) -> bool {
        access
            .topic_name(*self)
            .is_none_or(|name| name.is_allowed(access, need, operation))
    }
}

impl dyn Access + '_ {
    /// Requires a permission, failing with the authorization error of the resource's type.
    pub fn require(&mut self, operation: Operation, resource: &impl Resource) -> Result<(), ErrorCode> {
        self.require_unless(false, operation, resource)
    }

    /// Requires a permission, unless `is_covered` says that the user has another one that suffices.
    pub fn require_unless<R: Resource>(
        &mut self,
        is_covered: bool,
        operation: Operation,
        resource: &R,
    ) -> Result<(), ErrorCode> {
        let need = if is_covered { Need::Covered } else { Need::Required };
        if resource.is_allowed(self, need, operation) || is_covered {
            Ok(())
        } else {
            Err(ErrorCode::denial_of(R::TYPE))
        }
    }

    /// Serves the whole request or none of it, depending on one permission.
    pub fn serve_if<R>(&mut self, operation: Operation, resource: &impl Resource) -> Authorized<R> {
        self.require(operation, resource).map(|()| Serve::All)
    }

    /// Whether the user has an optional permission.
    pub fn has(&mut self, operation: Operation, resource: &impl Resource) -> bool {
        resource.is_allowed(self, Need::Optional, operation)
    }

    /// Requires Read on each of these topics and of those in the request's session.
    pub fn serve_readable<R>(&mut self, named: impl Iterator<Item = TopicId>) -> Authorized<R> {
        let topics: SortedSet<TopicId> = named.chain(self.session_topics().iter().copied()).collect();
        let denied = topics
            .into_iter()
            .filter(|topic| self.require(Operation::Read, topic).is_err());
        Ok(Serve::Except(denied.collect()))
    }
}

/// The result of authorizing a request whose response is an `R`. An error rejects the whole request.
pub(crate) type Authorized<R> = Result<Serve<R>, ErrorCode>;

/// Changes a response before it is sent.
pub(crate) type Amendment<R> = Box<dyn FnOnce(&mut R, &mut dyn Access) + Send + Sync>;

/// How much of a request is served.
pub(crate) enum Serve<R> {
    All,
    /// The denied topics, sorted. The handler must reject them itself, because they stay in the fetch or share session.
    Except(Vec<TopicId>),
    /// The handler serves the rest of the request. Its response is then amended, to add the denied items or remove what
    /// the user may not see.
    Amended(Amendment<R>),
    /// The handler is skipped, and this response is sent.
    Nothing(R),
}

impl<R: 'static> Serve<R> {
    pub fn amended(amend: impl FnOnce(&mut R, &mut dyn Access) + Send + Sync + 'static) -> Authorized<R> {
        Ok(Serve::Amended(Box::new(amend)))
    }

    /// Converts to a response type that wraps this one.
    pub fn widen<W: From<R> + 'static>(self, unwrap: fn(&mut W) -> Option<&mut R>) -> Serve<W> {
        match self {
            Serve::All => Serve::All,
            Serve::Except(topics) => Serve::Except(topics),
            Serve::Amended(amend) => Serve::Amended(Box::new(move |response, access| {
                if let Some(response) = unwrap(response) {
                    amend(response, access);
                }
            })),
            Serve::Nothing(response) => Serve::Nothing(response.into()),
        }
    }
}

/// `serve_each!(self.list, |item| check)` removes the items of a request that fail the check. Their errors are inserted
/// at the same positions in the response's list of the same name.
macro_rules! serve_each {
    ($request:ident.$list:ident, |$item:pat_param| $check:expr) => {{
        let mut allowed = alloc::vec::Vec::new();
        let mut refusals = alloc::vec::Vec::new();
        for item in core::mem::take(&mut $request.$list) {
            let $item = &item;
            if let Err(error) = $check {
                $request.$list = alloc::vec![item];
                refusals.push($request.error_response(error).$list.pop());
            } else {
                allowed.push(item);
                refusals.push(None);
            }
        }
        $request.$list = allowed;
        if $request.$list.len() == refusals.len() {
            Ok($crate::protocol::access::Serve::All)
        } else if $request.$list.is_empty() {
            let mut response = $request.error_response($crate::protocol::ErrorCode::None);
            $crate::protocol::access::merge(&mut response.$list, refusals);
            Ok($crate::protocol::access::Serve::Nothing(response))
        } else {
            $crate::protocol::access::Serve::amended(|response: &mut Self::Response, _| {
                $crate::protocol::access::merge(&mut response.$list, refusals);
            })
        }
    }};
}
pub(crate) use serve_each;

/// Merges the refusals into `results`, in request order: each `None` in `refusals` stands for the next result.
pub(crate) fn merge<T>(results: &mut Vec<T>, refusals: Vec<Option<T>>) {
    let mut served = core::mem::take(results).into_iter();
    results.extend(
        refusals
            .into_iter()
            .filter_map(|refusal| refusal.or_else(|| served.next())),
    );
    results.extend(served);
}
