//! How one request is served: the requests to the core that it takes, and the response that follows from theirs.

use broker_core::config::BrokerConfig;
use broker_core::protocol::{self as core, Request, Response};
use broker_core::types::NodeId;

use crate::Catalog;

/// The most groups, topics, transactions, resources or members in a request, where each costs more than a lookup.
pub const MAX_KEYS: usize = 4096;

/// What a session knows besides its frames.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The topics.
    pub catalog: &'a Catalog,
    /// The settings of every broker.
    pub config: &'a BrokerConfig,
    /// Who has logged in on the session's connection.
    pub user: &'a str,
    /// The host that clients are told to connect to.
    pub host: &'a str,
    /// The ids of all brokers.
    pub brokers: &'a [NodeId],
    /// The port of each of them.
    pub ports: &'a [u16],
}

/// Why a connection is closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// The frame is not a request, or has more than [`MAX_FIELDS`](crate::MAX_FIELDS).
    #[error("a request is malformed or has too many fields")]
    Malformed,
    /// ApiVersions does not offer it.
    #[error("{}", unsupported(*key, *version))]
    Unsupported {
        /// Its API key.
        key: i16,
        /// Its version.
        version: i16,
    },
    /// See [`MAX_KEYS`].
    #[error("a request names more than {MAX_KEYS} groups, topics, members or resources")]
    TooManyKeys,
    /// Kafka has no other way to report it.
    #[error("a produce request with acks=0 failed")]
    ProduceFailed,
    /// Its strings are too long for the version.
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
    let way_out = format!("upgrade or configure the client to use version {oldest} or later");
    match api {
        core::ApiKey::Produce | core::ApiKey::Fetch => format!(
            "version {version} of {api:?} has the record formats from before Kafka 0.11, which Trial does not have; \
             {way_out}"
        ),
        _ => format!(
            "the cluster follows Kafka 4, which removed version {version} of {api:?}; \
             set `version = \"3.9\"` in `[cluster]`, or {way_out}"
        ),
    }
}

/// What is known of a request besides its body.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub version: i16,
    /// The version in which the bodies are decoded and encoded. It is a later one if Kafka 4 has removed `version`.
    pub encoding: i16,
    /// The broker that it was sent to.
    pub broker: NodeId,
    /// No other call of the trial has the same.
    pub unique: (u64, u64),
}

type Then<R> = Box<dyn FnOnce(Context<'_>, Vec<Response>) -> Plan<R>>;

/// The rest of the work on a request whose response is an `R`.
pub(crate) enum Plan<R> {
    /// Send these in order, and go on with their responses.
    Ask(Vec<Request>, Then<R>),
    /// Send this, which has no response. With `true`, close the connection after it.
    Tell(Request, bool),
    Done(R),
    Refuse(Refusal),
}

impl<R: 'static> Plan<R> {
    /// Sends one request.
    pub fn ask<A: Answer>(request: impl Into<Request>, then: impl FnOnce(Context<'_>, A) -> R + 'static) -> Plan<R> {
        Plan::chain(request, |cx, answer| Plan::Done(then(cx, answer)))
    }

    /// Sends one request, whose response decides what follows.
    pub fn chain<A: Answer>(
        request: impl Into<Request>,
        then: impl FnOnce(Context<'_>, A) -> Plan<R> + 'static,
    ) -> Plan<R> {
        let then = |cx: Context<'_>, mut responses: Vec<Response>| then(cx, A::of(responses.remove(0)));
        Plan::Ask(vec![request.into()], Box::new(then))
    }

    /// Sends any number of requests of one API.
    pub fn ask_all<Q: Into<Request>, A: Answer>(
        requests: impl IntoIterator<Item = Q>,
        then: impl FnOnce(Context<'_>, std::vec::IntoIter<A>) -> R + 'static,
    ) -> Plan<R> {
        let requests: Vec<Request> = requests.into_iter().map(Into::into).collect();
        if requests.is_empty() {
            // Even a response that needs nothing of the broker must cross the network, so that faults apply to it.
            return Plan::ask(ping(), |cx, _: core::ApiVersionsResponse| {
                then(cx, Vec::new().into_iter())
            });
        }
        if requests.len() > MAX_KEYS {
            return Plan::Refuse(Refusal::TooManyKeys);
        }
        let then = |cx: Context<'_>, responses: Vec<Response>| {
            let answers: Vec<A> = responses.into_iter().map(A::of).collect();
            Plan::Done(then(cx, answers.into_iter()))
        };
        Plan::Ask(requests, Box::new(then))
    }

    /// A response that is already known, after a round trip to the broker.
    pub fn respond(response: R) -> Plan<R> {
        Plan::ask(ping(), |_, _: core::ApiVersionsResponse| response)
    }

    /// The same plan with `finish` applied to its response.
    pub fn and_then<S: 'static>(self, finish: impl FnOnce(R) -> Plan<S> + 'static) -> Plan<S> {
        match self {
            Plan::Ask(requests, then) => Plan::Ask(requests, Box::new(|cx, all| then(cx, all).and_then(finish))),
            Plan::Tell(request, closes) => Plan::Tell(request, closes),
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

/// The body of a response of the core.
pub(crate) trait Answer: TryFrom<Response, Error = core::ApiKey> {
    fn of(response: Response) -> Self {
        Self::try_from(response).expect("a response belongs to the API of its request")
    }
}

impl<A: TryFrom<Response, Error = core::ApiKey>> Answer for A {}
