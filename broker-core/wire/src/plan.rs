//! Plans for serving a client request: which requests to send to the core, and how to build the response from the
//! core's replies.

use broker_core::config::BrokerConfig;
use broker_core::protocol::{self as core, Request, Response};
use broker_core::types::NodeId;

use crate::Catalog;

/// The maximum number of groups, topics, transactions, resources or members in a request. Enforced only for APIs in
/// which handling each of them costs more than a lookup.
pub const MAX_KEYS: usize = 4096;

/// The cluster and connection state that a session needs to translate frames.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub catalog: &'a Catalog,
    /// The settings shared by all brokers.
    pub config: &'a BrokerConfig,
    /// The user authenticated on the session's connection.
    pub user: &'a str,
    /// The host that clients are told to connect to.
    pub host: &'a str,
    /// The ids of all brokers.
    pub brokers: &'a [NodeId],
    /// The port of each broker, in the order of `brokers`.
    pub ports: &'a [u16],
}

/// Why a connection is closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// The frame is not a valid request, or has more than [`MAX_FIELDS`](crate::MAX_FIELDS) fields.
    #[error("a request is malformed or has too many fields")]
    Malformed,
    /// The API or version is not offered in ApiVersions.
    #[error("{}", unsupported(*key, *version))]
    Unsupported { key: i16, version: i16 },
    /// See [`MAX_KEYS`].
    #[error("a request names more than {MAX_KEYS} groups, topics, members or resources")]
    TooManyKeys,
    /// With `acks=0`, closing the connection is Kafka's only way to report an error.
    #[error("a produce request with acks=0 failed")]
    ProduceFailed,
    /// The response has a string that is too long for its version.
    #[error("a response cannot be encoded")]
    Unencodable,
}

fn unsupported(key: i16, version: i16) -> String {
    let Some(api) = core::ApiKey::ALL.iter().find(|api| api.version().api_key == key) else {
        return format!("version {version} of API {key} is not supported");
    };
    let oldest = api.version().min_version;
    if !(0..oldest).contains(&version) || *api == core::ApiKey::WriteTxnMarkers {
        return format!("version {version} of {api:?} (API {key}) is not supported");
    }
    let advice = format!("upgrade or configure the client to use version {oldest} or later");
    match api {
        core::ApiKey::Produce | core::ApiKey::Fetch => format!(
            "version {version} of {api:?} has the record formats from before Kafka 0.11, which Trial does not have; \
             {advice}"
        ),
        _ => format!(
            "the cluster follows Kafka 4, which removed version {version} of {api:?}; \
             set `version = \"3.9\"` in `[cluster]`, or {advice}"
        ),
    }
}

/// Information about a request other than its body.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub version: i16,
    /// The version used to decode and encode the bodies. Later than `version` if Kafka 4 has removed that version.
    pub encoding: i16,
    /// The broker that received the request.
    pub broker: NodeId,
    /// Identifies the call within the trial: the session number and the session's request count.
    pub unique_id: (u64, u64),
}

type Then<R> = Box<dyn FnOnce(Context<'_>, Vec<Response>) -> Plan<R>>;

/// The remaining work for a request whose response has type `R`.
pub(crate) enum Plan<R> {
    /// Send these requests to the core in order, then continue with their responses.
    Send(Vec<Request>, Then<R>),
    /// Send a request that has no response. If the flag is `true`, close the connection afterwards.
    OneWay(Request, bool),
    Done(R),
    Refuse(Refusal),
}

impl<R: 'static> Plan<R> {
    /// Sends one request.
    pub fn send<A: ReplyBody>(
        request: impl Into<Request>,
        then: impl FnOnce(Context<'_>, A) -> R + 'static,
    ) -> Plan<R> {
        Plan::chain(request, |cx, reply| Plan::Done(then(cx, reply)))
    }

    /// Sends one request, and continues with the plan that `then` builds from the response.
    pub fn chain<A: ReplyBody>(
        request: impl Into<Request>,
        then: impl FnOnce(Context<'_>, A) -> Plan<R> + 'static,
    ) -> Plan<R> {
        let then = |cx: Context<'_>, mut responses: Vec<Response>| then(cx, A::of(responses.remove(0)));
        Plan::Send(vec![request.into()], Box::new(then))
    }

    /// Sends any number of requests of one API.
    pub fn send_all<Q: Into<Request>, A: ReplyBody>(
        requests: impl IntoIterator<Item = Q>,
        then: impl FnOnce(Context<'_>, std::vec::IntoIter<A>) -> R + 'static,
    ) -> Plan<R> {
        let requests: Vec<Request> = requests.into_iter().map(Into::into).collect();
        if requests.is_empty() {
            // Even a response that needs no broker state must cross the network, so that faults apply to it.
            return Plan::send(ping(), |cx, _: core::ApiVersionsResponse| {
                then(cx, Vec::new().into_iter())
            });
        }
        if requests.len() > MAX_KEYS {
            return Plan::Refuse(Refusal::TooManyKeys);
        }
        let then = |cx: Context<'_>, responses: Vec<Response>| {
            let replies: Vec<A> = responses.into_iter().map(A::of).collect();
            Plan::Done(then(cx, replies.into_iter()))
        };
        Plan::Send(requests, Box::new(then))
    }

    /// Returns a response that is already known, but only after a round trip to the broker.
    pub fn respond(response: R) -> Plan<R> {
        Plan::send(ping(), |_, _: core::ApiVersionsResponse| response)
    }

    /// Chains `finish` onto the plan's response.
    pub fn and_then<S: 'static>(self, finish: impl FnOnce(R) -> Plan<S> + 'static) -> Plan<S> {
        match self {
            Plan::Send(requests, then) => Plan::Send(requests, Box::new(|cx, all| then(cx, all).and_then(finish))),
            Plan::OneWay(request, closes) => Plan::OneWay(request, closes),
            Plan::Done(response) => finish(response),
            Plan::Refuse(why) => Plan::Refuse(why),
        }
    }
}

pub(crate) fn ping() -> core::ApiVersionsRequest {
    core::ApiVersionsRequest {
        client_software_name: "external".into(),
        client_software_version: "0".into(),
    }
}

/// The body of a response from the core.
pub(crate) trait ReplyBody: TryFrom<Response, Error = core::ApiKey> {
    fn of(response: Response) -> Self {
        Self::try_from(response).expect("a response belongs to the API of its request")
    }
}

impl<A: TryFrom<Response, Error = core::ApiKey>> ReplyBody for A {}
