//! The subscriptions and assignments that classic consumers exchange through the coordinator, which passes them on as
//! opaque bytes (Kafka's `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`).
//!
//! Both begin with a version (16 bits); numbers are big-endian, arrays have 32-bit lengths, strings 16-bit lengths.

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::sorted::sort;
use crate::types::{GroupEpoch, PartitionIndex, TopicName};

const SUBSCRIPTION_VERSION: i16 = 3;
const ASSIGNMENT_VERSION: i16 = 0;

/// A member's subscribed topics and owned partitions (version 3).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subscription {
    pub topics: Vec<TopicName>,
    /// Opaque data for the assignor.
    pub user_data: Option<Bytes>,
    /// The partitions that the member owns, by topic (KIP-429).
    pub owned: Vec<(TopicName, Vec<PartitionIndex>)>,
    /// The generation in which the member received `owned` (KIP-792), or [`GroupEpoch::NONE`].
    pub generation: GroupEpoch,
}

/// The partitions assigned to a member (version 0).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Assignment {
    /// The partitions, by topic.
    pub partitions: Vec<(TopicName, Vec<PartitionIndex>)>,
}

/// The previous assignment of a member with the eager `sticky` assignor, which revokes everything before it joins. Sent
/// as the user data of its subscription (Kafka's `StickyAssignorUserData` version 1, without a version prefix).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StickyUserData {
    /// The partitions, by topic.
    pub partitions: Vec<(TopicName, Vec<PartitionIndex>)>,
    /// The generation in which the member owned `partitions`.
    pub generation: GroupEpoch,
}

/// The bytes are not a valid subscription or assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("malformed bytes of the consumer protocol")]
pub struct MalformedConsumerProtocol;

impl Subscription {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i16(SUBSCRIPTION_VERSION);
        out.put_i32(self.topics.len() as i32);
        for topic in &self.topics {
            put_string(&mut out, &topic.0);
        }
        match &self.user_data {
            None => out.put_i32(-1),
            Some(data) => {
                out.put_i32(data.len() as i32);
                out.put_slice(data);
            }
        }
        put_partitions(&mut out, &self.owned);
        out.put_i32(self.generation.0);
        // No rack.
        out.put_i16(-1);
        out.freeze()
    }

    /// The subscribed topics, sorted and deduplicated.
    pub fn into_sorted_topics(mut self) -> Vec<TopicName> {
        sort(&mut self.topics);
        self.topics.dedup();
        self.topics
    }

    /// Decodes a subscription of any version.
    pub fn decode(mut bytes: &[u8]) -> Result<Subscription, MalformedConsumerProtocol> {
        let from = &mut bytes;
        let version = get_i16(from)?;
        if version < 0 {
            return Err(MalformedConsumerProtocol);
        }
        let mut topics = Vec::new();
        for _ in 0..get_length(from)? {
            topics.push(get_string(from)?);
        }
        let user_data = match get_i32(from)? {
            -1 => None,
            length => Some(Bytes::copy_from_slice(take(from, length)?)),
        };
        Ok(Subscription {
            topics,
            user_data,
            owned: if version >= 1 {
                get_partitions(from)?
            } else {
                Vec::new()
            },
            generation: if version >= 2 {
                GroupEpoch(get_i32(from)?)
            } else {
                GroupEpoch::NONE
            },
        })
    }
}

impl Assignment {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i16(ASSIGNMENT_VERSION);
        put_partitions(&mut out, &self.partitions);
        out.put_i32(-1);
        out.freeze()
    }

    /// Decodes an assignment. Empty input is an empty assignment.
    pub fn decode(mut bytes: &[u8]) -> Result<Assignment, MalformedConsumerProtocol> {
        if bytes.is_empty() {
            return Ok(Assignment::default());
        }
        let from = &mut bytes;
        if get_i16(from)? < ASSIGNMENT_VERSION {
            return Err(MalformedConsumerProtocol);
        }
        Ok(Assignment {
            partitions: get_partitions(from)?,
        })
    }
}

impl StickyUserData {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_partitions(&mut out, &self.partitions);
        out.put_i32(self.generation.0);
        out.freeze()
    }

    pub fn decode(mut bytes: &[u8]) -> Result<StickyUserData, MalformedConsumerProtocol> {
        let from = &mut bytes;
        Ok(StickyUserData {
            partitions: get_partitions(from)?,
            generation: GroupEpoch(get_i32(from)?),
        })
    }
}

fn put_string(out: &mut BytesMut, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn put_partitions(out: &mut BytesMut, partitions: &[(TopicName, Vec<PartitionIndex>)]) {
    out.put_i32(partitions.len() as i32);
    for (topic, indexes) in partitions {
        put_string(out, &topic.0);
        out.put_i32(indexes.len() as i32);
        for index in indexes {
            out.put_i32(index.0);
        }
    }
}

fn take<'a>(from: &mut &'a [u8], length: i32) -> Result<&'a [u8], MalformedConsumerProtocol> {
    let length = usize::try_from(length).map_err(|_| MalformedConsumerProtocol)?;
    let (head, rest) = from.split_at_checked(length).ok_or(MalformedConsumerProtocol)?;
    *from = rest;
    Ok(head)
}

fn get_i16(from: &mut &[u8]) -> Result<i16, MalformedConsumerProtocol> {
    from.try_get_i16().map_err(|_| MalformedConsumerProtocol)
}

fn get_i32(from: &mut &[u8]) -> Result<i32, MalformedConsumerProtocol> {
    from.try_get_i32().map_err(|_| MalformedConsumerProtocol)
}

/// Reads the length of an array. Each entry takes at least two bytes, so lengths that cannot fit in the input are
/// rejected.
fn get_length(from: &mut &[u8]) -> Result<i32, MalformedConsumerProtocol> {
    let length = get_i32(from)?;
    if length < 0 || length as usize > from.len() / 2 {
        return Err(MalformedConsumerProtocol);
    }
    Ok(length)
}

fn get_string(from: &mut &[u8]) -> Result<TopicName, MalformedConsumerProtocol> {
    let length = get_i16(from)?;
    let text = core::str::from_utf8(take(from, length.into())?);
    Ok(TopicName::from(text.map_err(|_| MalformedConsumerProtocol)?))
}

fn get_partitions(from: &mut &[u8]) -> Result<Vec<(TopicName, Vec<PartitionIndex>)>, MalformedConsumerProtocol> {
    let mut partitions = Vec::new();
    for _ in 0..get_length(from)? {
        let topic = get_string(from)?;
        let mut indexes = Vec::new();
        for _ in 0..get_length(from)? {
            indexes.push(PartitionIndex(get_i32(from)?));
        }
        partitions.push((topic, indexes));
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let digit = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).expect("hex");
        (0..text.len()).step_by(2).map(digit).collect()
    }

    /// The expected bytes were written by Kafka 4.1.1's own classes, each prefixed with its version.
    #[test]
    fn bytes_are_those_of_kafka() {
        let subscription = Subscription {
            topics: [TopicName::from("t")].into(),
            user_data: None,
            owned: [(TopicName::from("t"), [PartitionIndex(0)].into())].into(),
            generation: GroupEpoch(1),
        };
        let expected = hex("000300000001000174ffffffff00000001000174000000010000000000000001ffff");
        assert_eq!(subscription.encode(), expected);
        assert_eq!(Subscription::decode(&expected), Ok(subscription));

        let assignment = Assignment {
            partitions: [(TopicName::from("t"), [PartitionIndex(0), PartitionIndex(1)].into())].into(),
        };
        let expected = hex("000000000001000174000000020000000000000001ffffffff");
        assert_eq!(assignment.encode(), expected);
        assert_eq!(Assignment::decode(&expected), Ok(assignment));
        assert_eq!(Assignment::decode(&[]), Ok(Assignment::default()));
    }

    #[test]
    fn older_subscriptions_lack_the_later_fields() {
        let owned = || Vec::from([(TopicName::from("t"), [PartitionIndex(0)].into())]);
        for (bytes, owned, generation) in [
            ("000000000001000174ffffffff", Vec::new(), GroupEpoch::NONE),
            (
                "000100000001000174ffffffff000000010001740000000100000000",
                owned(),
                GroupEpoch::NONE,
            ),
            (
                "000200000001000174ffffffff00000001000174000000010000000000000007",
                owned(),
                GroupEpoch(7),
            ),
        ] {
            let expected = Subscription {
                topics: [TopicName::from("t")].into(),
                user_data: None,
                owned,
                generation,
            };
            let bytes = hex(bytes);
            assert_eq!(Subscription::decode(&bytes), Ok(expected));
            assert_eq!(
                Subscription::decode(&bytes[..bytes.len() - 1]),
                Err(MalformedConsumerProtocol)
            );
        }
        assert_eq!(
            Subscription::decode(&hex("ffff00000001000174ffffffff")),
            Err(MalformedConsumerProtocol)
        );
    }

    #[test]
    fn every_cut_is_malformed() {
        let full = hex("000300000001000174ffffffff00000001000174000000010000000000000001ffff");
        // The decoder ignores the rack, which is the last two bytes.
        for end in 0..full.len() - 2 {
            assert_eq!(
                Subscription::decode(&full[..end]),
                Err(MalformedConsumerProtocol),
                "{end}"
            );
        }
        let huge = hex("00037fffffff0001");
        assert_eq!(Subscription::decode(&huge), Err(MalformedConsumerProtocol));
    }
}
