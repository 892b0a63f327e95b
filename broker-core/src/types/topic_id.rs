//! 128-bit topic ids.

use core::fmt;
use core::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::random::Random;

/// Identifies a topic for its whole life. A topic that is deleted and recreated gets a new id (KIP-516). `Display`
/// writes the 22 base64 characters that Kafka prints, and `FromStr` parses them.
///
/// Packed, so that a `TopicPartition` takes 20 bytes instead of 32.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(from = "u128", into = "u128")]
#[repr(C, packed(4))]
pub struct TopicId(pub u128);

impl From<u128> for TopicId {
    fn from(bits: u128) -> TopicId {
        TopicId(bits)
    }
}

impl From<TopicId> for u128 {
    fn from(id: TopicId) -> u128 {
        id.0
    }
}

/// The length of an id as text.
const TEXT_LEN: usize = 22;

impl TopicId {
    /// No topic (Kafka `Uuid.ZERO_UUID`).
    pub const ZERO: TopicId = TopicId(0);
    /// The metadata log (Kafka `Uuid.METADATA_TOPIC_ID`).
    pub const CLUSTER_METADATA: TopicId = TopicId(1);

    /// A random version 4 UUID whose text does not start with a dash, which command lines would take for an option
    /// (Kafka's `Uuid.randomUuid`). Never one of the reserved ids.
    pub fn random(rng: &mut Random) -> TopicId {
        loop {
            let high = rng.next_u64() & !0xf000 | 0x4000;
            let low = rng.next_u64() & !(0b11 << 62) | 0b10 << 62;
            let id = TopicId(u128::from(high) << 64 | u128::from(low));
            if id.text()[0] != b'-' {
                return id;
            }
        }
    }

    fn text(self) -> [u8; TEXT_LEN] {
        let mut text = [0; TEXT_LEN];
        let written = URL_SAFE_NO_PAD.encode_slice(self.0.to_be_bytes(), &mut text);
        assert_eq!(written, Ok(TEXT_LEN), "16 bytes are 22 characters");
        text
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(core::str::from_utf8(&self.text()).expect("base64 is ASCII"))
    }
}

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not a valid [`TopicId`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not the id of a topic")]
pub struct InvalidTopicId;

impl FromStr for TopicId {
    type Err = InvalidTopicId;

    fn from_str(text: &str) -> Result<TopicId, InvalidTopicId> {
        let mut bytes = [0; 16];
        match URL_SAFE_NO_PAD.decode_slice(text, &mut bytes) {
            Ok(16) => Ok(TopicId(u128::from_be_bytes(bytes))),
            _ => Err(InvalidTopicId),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::sorted::SortedSet;
    use alloc::string::ToString as _;

    use super::*;
    use crate::types::TopicPartition;

    #[test]
    fn ids_are_written_as_kafka_writes_them() {
        for (id, text) in [
            (TopicId::ZERO, "AAAAAAAAAAAAAAAAAAAAAA"),
            (TopicId::CLUSTER_METADATA, "AAAAAAAAAAAAAAAAAAAAAQ"),
            (TopicId(u128::MAX), "_____________________w"),
            (TopicId(0xf8 << 120), "-AAAAAAAAAAAAAAAAAAAAA"),
        ] {
            assert_eq!(id.to_string(), text);
            assert_eq!(text.parse(), Ok(id));
        }
        for text in [
            "",
            "AAAA",
            "AAAAAAAAAAAAAAAAAAAAA",
            "AAAAAAAAAAAAAAAAAAAAAAAA",
            "+AAAAAAAAAAAAAAAAAAAAA",
        ] {
            assert_eq!(text.parse::<TopicId>(), Err(InvalidTopicId), "{text}");
        }
    }

    #[test]
    fn random_ids_are_legal_and_differ() {
        let mut rng = Random::new(1, "ids");
        let ids: SortedSet<TopicId> = (0..1_000).map(|_| TopicId::random(&mut rng)).collect();
        assert_eq!(ids.len(), 1_000);
        for id in ids {
            let (text, bits) = (id.to_string(), id.0);
            assert!(!text.starts_with('-'), "{text}");
            assert_eq!((bits >> 76 & 0xf, bits >> 62 & 0b11), (4, 0b10), "a UUID of version 4");
            assert_eq!(text.parse(), Ok(id));
        }
    }

    #[test]
    fn a_partition_is_small() {
        assert_eq!(size_of::<TopicPartition>(), 20);
    }
}
