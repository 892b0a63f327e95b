//! The frames of SaslHandshake and SaslAuthenticate. They have no arrays, so a forged count cannot make the decoder
//! reserve memory.

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, RequestHeader, ResponseHeader, SaslAuthenticateRequest};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message};

pub(super) fn api_of(frame: &[u8]) -> Option<ApiKey> {
    ApiKey::try_from(i16::from_be_bytes(*frame.first_chunk()?)).ok()
}

pub(super) fn decode<R: Decodable + HeaderVersion + Message>(frame: &Bytes) -> Option<(RequestHeader, R)> {
    let (version, mut rest) = (i16::from_be_bytes(*frame.get(2..)?.first_chunk()?), frame.clone());
    if !(R::VERSIONS.min..=R::VERSIONS.max).contains(&version) {
        return None;
    }
    let header = RequestHeader::decode(&mut rest, R::header_version(version)).ok()?;
    Some((header, R::decode(&mut rest, version).ok()?))
}

/// Encodes a response with its size prefix. `None` if its error message is too long for the version.
pub(super) fn respond<R: Encodable + HeaderVersion>(request: &RequestHeader, body: &R) -> Option<Bytes> {
    let (version, mut frame) = (request.request_api_version, Vec::new());
    let header = ResponseHeader::default().with_correlation_id(request.correlation_id);
    header.encode(&mut frame, R::header_version(version)).ok()?;
    body.encode(&mut frame, version).ok()?;
    Some(sized(&frame))
}

pub(super) fn sized(body: &[u8]) -> Bytes {
    [&(body.len() as u32).to_be_bytes(), body].concat().into()
}

/// Strips the credentials from a SaslAuthenticate request outside a login, so that it can be recorded. Other frames are
/// unchanged.
pub fn without_credentials(frame: Bytes) -> Bytes {
    if api_of(&frame) != Some(ApiKey::SaslAuthenticate) {
        return frame;
    }
    let emptied = decode::<SaslAuthenticateRequest>(&frame).and_then(|(header, _)| {
        let (version, mut emptied) = (header.request_api_version, Vec::new());
        header
            .encode(&mut emptied, SaslAuthenticateRequest::header_version(version))
            .ok()?;
        // Encoded by hand, because the `trial` binary is built without request encoders. From version 2, the length is
        // compact and tagged fields follow.
        emptied.extend_from_slice(if version < 2 { &[0; 4] } else { &[1, 0] });
        Some(emptied.into())
    });
    // If the request is malformed, keep only its API key, so that it has no credentials and is still malformed.
    emptied.unwrap_or_else(|| frame.slice(..2))
}
