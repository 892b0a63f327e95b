//! The tags that Trial adds to a record in order to track it: a uid, and whether the record is only a probe.
//!
//! A record's value starts with its uid, as eight big-endian bytes. Tags that cannot go there are stored in headers,
//! ahead of the sender's own:
//!
//! | header | value |
//! |---|---|
//! | `trial.uid` | the 8-byte uid of a tombstone, which has no value to hold it |
//! | `trial.probe` | the uid again; marks the probe records that senders write at the end of a trial |
//!
//! Programs never see these headers or probe records.

use broker_core::protocol::Header;
use bytes::Bytes;

use crate::history::Uid;

const UID: &[u8] = b"trial.uid";
const PROBE: &[u8] = b"trial.probe";

/// The header that carries a tombstone's uid.
pub fn tombstone_header(uid: Uid) -> Header {
    header(UID, uid)
}

/// The header that marks a probe record.
pub fn probe_header(uid: Uid) -> Header {
    header(PROBE, uid)
}

fn header(key: &'static [u8], uid: Uid) -> Header {
    Header {
        key: Bytes::from_static(key),
        value: Some(Bytes::copy_from_slice(&uid.0.to_be_bytes())),
    }
}

/// Whether this header key is reserved for Trial.
pub fn is_reserved(key: &[u8]) -> bool {
    key == UID || key == PROBE
}

/// The sender's own headers, without Trial's tags.
pub fn without_tags(headers: &[Header]) -> &[Header] {
    let tags = headers.iter().take_while(|header| is_reserved(&header.key)).count();
    &headers[tags..]
}

/// Whether the record is a probe, written at the end of a trial.
#[inline]
pub fn is_probe(headers: &[Header]) -> bool {
    headers.first().is_some_and(|header| header.key == PROBE)
}

/// The uid of a record, if it has one.
#[inline]
pub fn uid_of(value: Option<&[u8]>, headers: &[Header]) -> Option<Uid> {
    let carrier = match value {
        Some(value) => value,
        None => headers.first().filter(|header| header.key == UID)?.value.as_deref()?,
    };
    let head = carrier.get(..8)?;
    Some(Uid(u64::from_be_bytes(head.try_into().expect("eight bytes"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uid_is_read_from_a_value_and_from_a_tombstone() {
        let value = [&7_u64.to_be_bytes()[..], b"payload"].concat();
        let theirs = Header {
            key: Bytes::from_static(b"trace"),
            value: None,
        };
        let headers = [tombstone_header(Uid(7)), theirs.clone()];
        assert_eq!(uid_of(Some(&value), &[]), Some(Uid(7)));
        assert_eq!(uid_of(None, &headers), Some(Uid(7)));
        assert_eq!(uid_of(Some(b"short"), &headers), None, "a value has its own");
        assert_eq!(uid_of(None, core::slice::from_ref(&theirs)), None);
        assert_eq!(without_tags(&headers), [theirs]);
    }

    #[test]
    fn a_probe_is_known_by_its_first_header() {
        assert!(is_probe(&[probe_header(Uid(1))]) && without_tags(&[probe_header(Uid(1))]).is_empty());
        assert!(!is_probe(&[]) && !is_probe(&[tombstone_header(Uid(1))]));
    }
}
