//! The client side of the Kafka protocol: encodes `broker-core` requests as frames, and decodes frames into
//! `broker-core` responses.
//!
//! A simulated client's request is encoded in the version that the Kafka 4.1 Java client would choose (4.4 for share
//! groups), capped at what the nodes support. A real client's bytes are forwarded unchanged, and the `broker-core`
//! messages only describe them to faults and checks.

mod acls;
mod admin;
mod convert;
mod groups;
mod records;
mod share;
#[cfg(test)]
mod tests;
mod transactions;

use broker_core::config::{BrokerConfig, KafkaVersion};
use broker_core::protocol as core;
use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::trace::Event;
use broker_core::types::{ClientId, NodeId};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{self, Decodable, Encodable, HeaderVersion};
use wire::{Action, Catalog, Context, OldVersion, Session};

use crate::kafka::authorizer::{MECHANISM, PASSWORD};
use crate::kafka::cluster::{Cluster, Placement};
use convert::{Topics, Translate, text};
#[cfg(target_os = "linux")]
pub(crate) use records::complete_batches;

/// The length of a frame's size prefix, in bytes.
const SIZE: usize = 4;

/// Translates the messages of one trial. All frames include the size prefix, except those that a real client sends.
pub struct Codec {
    topics: Topics,
}

/// An in-flight request.
pub struct Pending {
    /// The request as a `broker-core` message.
    pub request: Request,
    key: i16,
    version: i16,
}

impl Pending {
    /// `frame` is what was sent for `request`.
    pub fn new(request: Request, frame: &[u8]) -> Pending {
        let mut header = frame.get(SIZE..).unwrap_or_default();
        let key = header.try_get_i16().unwrap_or(-1);
        let version = header.try_get_i16().unwrap_or(-1);
        Pending { request, key, version }
    }
}

/// The API key in a request frame's header, or `None` if `broker-core` does not implement that API.
pub fn api_of(frame: &[u8]) -> Option<ApiKey> {
    let key = frame.get(SIZE..)?.try_get_i16().ok()?;
    ApiKey::ALL.iter().copied().find(|api| api.version().api_key == key)
}

/// The SaslHandshake and SaslAuthenticate frames that log a connection in as `user`. Each gets one response.
pub fn login(user: &str) -> Result<[Bytes; 2], String> {
    let handshake = kafka::SaslHandshakeRequest::default().with_mechanism(text(MECHANISM));
    let token = format!("\0{user}\0{PASSWORD}");
    let authenticate = kafka::SaslAuthenticateRequest::default().with_auth_bytes(token.into());
    Ok([
        write_request(&handshake, 1, None)?,
        write_request(&authenticate, 1, None)?,
    ])
}

/// Whether a response reports an error. The error code must directly follow the correlation id, as in the responses to
/// [`login`].
pub fn is_error_response(frame: &[u8]) -> bool {
    frame.get(SIZE + 4..SIZE + 6) != Some(&[0, 0])
}

/// Evaluates `$translated` with the body of a request that implements [`Translate`], and `$other` for any other.
macro_rules! with_body {
    ($request:expr, $body:ident => $translated:expr, $other:expr) => {
        with_body!($request, $body => $translated, $other;
            Produce Fetch ListOffsets OffsetForLeaderEpoch Metadata ApiVersions
            FindCoordinator SyncGroup Heartbeat LeaveGroup OffsetCommit OffsetFetch
            InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn
            CreateTopics CreatePartitions DeleteTopics DeleteRecords IncrementalAlterConfigs AlterClientQuotas
            AlterPartitionReassignments ListPartitionReassignments ElectLeaders UnregisterBroker CreateAcls DeleteAcls
            ShareGroupHeartbeat ShareAcknowledge AlterShareGroupOffsets DeleteShareGroupOffsets;
            JoinGroup ConsumerGroupHeartbeat TxnOffsetCommit ShareFetch)
    };
    ($request:expr, $body:ident => $translated:expr, $other:expr; $($api:ident)*; $($boxed:ident)*) => {
        match $request {
            $(Request::$api($body) => $translated,)*
            $(Request::$boxed($body) => {
                let $body = &**$body;
                $translated
            })*
            _ => $other,
        }
    };
}

impl Codec {
    /// The codec of a cluster that has no topics yet.
    pub fn new(cluster: &Cluster) -> Codec {
        Codec::with(&cluster.config, cluster.layout.placement.clone())
    }

    fn with(config: &BrokerConfig, placement: Placement) -> Codec {
        Codec {
            topics: Topics {
                catalog: Catalog::default(),
                // The installed jars may be any 4.x release, regardless of which one the scenario names.
                version: match config.version {
                    KafkaVersion::V3_9 => KafkaVersion::V3_9,
                    _ => KafkaVersion::LATEST,
                },
                defaults: config.topic_defaults(),
                placement,
            },
        }
    }

    /// Learns topic names and ids from an event.
    pub fn observe(&mut self, event: &Event) {
        self.topics.catalog.observe(event);
    }

    /// Encodes a simulated client's request as a frame.
    pub fn encode(&self, request: &Request, client_id: Option<&ClientId>) -> Result<Bytes, String> {
        let frame =
            with_body!(request, body => encode(body, &self.topics, client_id), Err("no translation".to_owned()));
        frame.map_err(|why| format!("failed to encode {:?} for Kafka: {why}", request.api_key()))
    }

    /// Decodes a real client's frame into a `broker-core` request. A request with several groups or members is
    /// represented by the first one, and an API that `broker-core` lacks is represented as ApiVersions.
    pub fn describe(&self, broker: NodeId, frame: Bytes) -> Request {
        let config = BrokerConfig::of(self.topics.version);
        let mut session = Session::new(broker, 0);
        session.on_frame(
            Context {
                catalog: &self.topics.catalog,
                config: &config,
                user: broker_core::config::ANONYMOUS,
                host: "",
                brokers: &[],
                ports: &[],
            },
            frame,
        );
        match session.poll() {
            Some(Action::Request(_, request)) => request,
            _ => Request::from(core::ApiVersionsRequest {
                client_software_name: "".into(),
                client_software_version: "".into(),
            }),
        }
    }

    /// Returns the response as a `broker-core` message, and the frame to forward to a real client. The frame is
    /// unchanged, except that ApiVersions is capped at the versions that Trial can read.
    pub fn decode(&self, pending: &Pending, mut frame: Bytes) -> Result<(Response, Bytes), String> {
        let api = pending.request.api_key();
        let failure = |why: String| format!("failed to decode Kafka's response to {api:?}: {why}");
        let opaque = || pending.request.error_response(ErrorCode::None);
        let mut version = pending.version;
        if pending.key != api.version().api_key {
            return Ok((opaque(), frame));
        }
        if api == ApiKey::ApiVersions {
            // Decode as the newest version that Trial knows. Later versions of ApiVersions have the same response.
            version = version.min(api.version().max_version);
            // An error response uses version 0, regardless of the request's version.
            if is_error_response(&frame) {
                return Ok((pending.request.error_response(ErrorCode::UnsupportedVersion), frame));
            }
            frame = cap_versions(&frame, version).map_err(failure)?;
        }
        let response = with_body!(&pending.request, body => decode(body, &self.topics, &frame, version), Ok(opaque()));
        Ok((response.map_err(failure)?, frame))
    }
}

fn encode<T: Translate>(request: &T, topics: &Topics, client_id: Option<&ClientId>) -> Result<Bytes, String> {
    let (version, body) = request.request(topics);
    let served = wire::served_versions(topics.version, <T::Kafka as protocol::Request>::KEY);
    write_request(
        &body,
        served.map_or(version, |served| version.min(*served.end())),
        client_id,
    )
}

fn write_request<R: protocol::Request>(body: &R, version: i16, client_id: Option<&ClientId>) -> Result<Bytes, String> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(client_id.map(text).unwrap_or_default()));
    write_frame(&header, body, version)
}

fn decode<T: Translate>(request: &T, topics: &Topics, frame: &Bytes, version: i16) -> Result<Response, String> {
    if let Some(old) = OldVersion::of(<T::Kafka as protocol::Request>::KEY, version) {
        let (header, body) = frame.split_at_checked(SIZE + 4).ok_or("it has no header")?;
        let body = old.upgrade_response(body).ok_or("it is malformed")?;
        return decode(request, topics, &[header, &body].concat().into(), old.successor);
    }
    Ok(request.response(topics, read_response(frame, version)?.1))
}

fn cap_versions(frame: &Bytes, version: i16) -> Result<Bytes, String> {
    let (header, mut offer) = read_response::<kafka::ApiVersionsResponse>(frame, version)?;
    for api in &mut offer.api_keys {
        if let Some((_, _, newest)) = wire::APIS.iter().find(|(key, ..)| *key == api.api_key) {
            api.max_version = api.max_version.min(*newest);
        }
    }
    write_frame(&header, &offer, version)
}

fn read_response<R: Decodable + HeaderVersion>(frame: &Bytes, version: i16) -> Result<(ResponseHeader, R), String> {
    let mut rest = frame.slice(SIZE..);
    let header = ResponseHeader::decode(&mut rest, R::header_version(version)).map_err(|error| error.to_string())?;
    Ok((
        header,
        R::decode(&mut rest, version).map_err(|error| error.to_string())?,
    ))
}

fn write_frame<B: Encodable + HeaderVersion>(header: &impl Encodable, body: &B, version: i16) -> Result<Bytes, String> {
    let mut frame = BytesMut::new();
    frame.put_u32(0);
    let written = header
        .encode(&mut frame, B::header_version(version))
        .and_then(|()| body.encode(&mut frame, version));
    written.map_err(|error| error.to_string())?;
    let size = (frame.len() - SIZE) as u32;
    frame[..SIZE].copy_from_slice(&size.to_be_bytes());
    Ok(frame.freeze())
}
