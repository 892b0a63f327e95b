//! Tests that pass frames through a session, backed by a real broker or by canned responses.

/// Builds a `kafka-protocol` message. A field followed by a version pattern is set only in the matching versions.
macro_rules! message {
    ($type:ty { $($field:ident $([$version:ident $($versions:tt)+])?: $value:expr),* $(,)? }) => {{
        let mut message = <$type>::default();
        $(if true $(&& matches!($version, $($versions)+))? {
            message.$field = $value;
        })*
        message
    }};
}

mod batches;
mod fetch_sessions;
mod fuzz;
mod host;
mod limits;
mod missing_features;
mod offsets_topic;
mod old_versions;
mod pipelining;
mod quotas;
mod requests;
mod share_groups;
mod transactions;
mod versions;

use broker_core::protocol::ErrorCode;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::{self as kafka, ApiKey, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use self::host::{Host, Outcome};
use self::requests::Names;
use crate::{APIS, Refusal};

const CORRELATION_ID: i32 = 77;

/// A string, or the name of a topic or a group.
fn name<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

/// Encodes a request frame for a session: with its header, but without the size prefix.
fn frame<Q: Request>(version: i16, request: &Q) -> Bytes {
    let header = message!(RequestHeader {
        request_api_key: Q::KEY,
        request_api_version: version,
        correlation_id: CORRELATION_ID,
        client_id: Some(name("app")),
    });
    let mut frame = BytesMut::new();
    header.encode(&mut frame, Q::header_version(version)).unwrap();
    request.encode(&mut frame, version).unwrap();
    frame.freeze()
}

/// Decodes the body of a response frame, and asserts that no bytes are left over.
fn decode<R: Decodable + HeaderVersion>(version: i16, mut frame: Bytes) -> R {
    assert_eq!(frame.get_i32() as usize, frame.len());
    ResponseHeader::decode(&mut frame, R::header_version(version)).unwrap();
    let body = R::decode(&mut frame, version).unwrap();
    assert_eq!(frame.len(), 0, "bytes after the response");
    body
}

/// Every API at every version that is served.
fn every_version() -> impl Iterator<Item = (ApiKey, i16)> {
    let versions = |&(key, min, max): &(i16, i16, i16)| (min..=max).map(move |it| (key.try_into().unwrap(), it));
    APIS.iter().flat_map(versions)
}
