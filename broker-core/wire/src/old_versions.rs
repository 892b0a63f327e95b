//! The API versions that Kafka 4.0 removed (KIP-896), for which `kafka-protocol` has no messages.
//!
//! Each removed version differs from the oldest remaining version in only a few fields, and none uses the flexible
//! encoding. So message bodies are rewritten between the two versions, using a list of their fields.

use std::ops::RangeInclusive;

use bytes::{Buf, BufMut, Bytes};
use kafka_protocol::messages::ApiKey;

use Field::{Array, Fixed, FoundOffset, Only, Rest, Text};

/// A removed version of an API.
#[derive(Clone, Copy)]
pub struct OldVersion {
    version: i16,
    /// The oldest version that Kafka 4 has.
    pub successor: i16,
    request: &'static [Field],
    response: &'static [Field],
}

enum Field {
    /// One or more fixed-width fields, with their total size in bytes.
    Fixed(usize),
    /// A string, which may be null.
    Text,
    /// An array, which may be null. Invariant: an element has at least one byte in every version.
    Array(&'static [Field]),
    /// A field that exists only in the given versions, and its encoded default value.
    Only(RangeInclusive<i16>, &'static Field, &'static [u8]),
    /// The result of ListOffsets: an array of offsets in version 0, a timestamp and an offset in later versions.
    FoundOffset,
    /// All remaining fields.
    Rest,
}

const SAME: &[Field] = &[Rest];
const ERROR: Field = Fixed(2);
const INT: Field = Fixed(4);
const LONG: Field = Fixed(8);
/// Before version 1, all patterns are literal.
const PATTERN_TYPE: Field = Only(1..=1, &Fixed(1), &[3]);
const ACL: &[Field] = &[Fixed(1), Text, PATTERN_TYPE, Text, Text, Fixed(2)];

/// The oldest version of `api` that Kafka 4 supports, and the request and response fields up to that version.
#[rustfmt::skip]
fn layout(api: ApiKey) -> Option<(i16, &'static [Field], &'static [Field])> {
    Some(match api {
        ApiKey::ListOffsets => {
            const MAX_OFFSETS: Field = Only(0..=0, &INT, &[0, 0, 0, 1]);
            (
                1,
                &[INT, Array(&[Text, Array(&[INT, LONG, MAX_OFFSETS])])],
                &[Array(&[Text, Array(&[INT, ERROR, FoundOffset])])],
            )
        }
        ApiKey::OffsetCommit => {
            const GENERATION: Field = Only(1..=2, &INT, &[0xff; 4]);
            const MEMBER: Field = Only(1..=2, &Text, &[0; 2]);
            const RETENTION: Field = Only(2..=2, &LONG, &[0xff; 8]);
            const TIMESTAMP: Field = Only(1..=1, &LONG, &[0xff; 8]);
            (2, &[Text, GENERATION, MEMBER, RETENTION, Array(&[Text, Array(&[INT, LONG, TIMESTAMP, Text])])], SAME)
        }
        ApiKey::CreateTopics => {
            const TOPIC: &[Field] = &[Text, INT, Fixed(2), Array(&[INT, Array(&[INT])]), Array(&[Text, Text])];
            const VALIDATE_ONLY: Field = Only(1..=2, &Fixed(1), &[0]);
            const THROTTLE: Field = Only(2..=2, &INT, &[0; 4]);
            const MESSAGE: Field = Only(1..=2, &Text, &[0xff; 2]);
            (2, &[Array(TOPIC), INT, VALIDATE_ONLY], &[THROTTLE, Array(&[Text, ERROR, MESSAGE])])
        }
        ApiKey::DeleteTopics => {
            const THROTTLE: Field = Only(1..=1, &INT, &[0; 4]);
            (1, SAME, &[THROTTLE, Rest])
        }
        ApiKey::OffsetForLeaderEpoch => {
            const CURRENT_EPOCH: Field = Only(2..=2, &INT, &[0xff; 4]);
            const THROTTLE: Field = Only(2..=2, &INT, &[0; 4]);
            const FOUND_EPOCH: Field = Only(1..=2, &INT, &[0xff; 4]);
            (
                2,
                &[Array(&[Text, Array(&[INT, CURRENT_EPOCH, INT])])],
                &[THROTTLE, Array(&[Text, Array(&[ERROR, INT, FOUND_EPOCH, LONG])])],
            )
        }
        ApiKey::DescribeAcls => {
            const RESOURCE: &[Field] = &[Fixed(1), Text, PATTERN_TYPE, Array(&[Text, Text, Fixed(2)])];
            (1, ACL, &[INT, ERROR, Text, Array(RESOURCE)])
        }
        ApiKey::CreateAcls => (1, &[Array(ACL)], SAME),
        ApiKey::DeleteAcls => {
            const MATCH: &[Field] = &[ERROR, Text, Fixed(1), Text, PATTERN_TYPE, Text, Text, Fixed(2)];
            (1, &[Array(ACL)], &[INT, Array(&[ERROR, Text, Array(MATCH)])])
        }
        ApiKey::DescribeConfigs => {
            const WITH_SYNONYMS: Field = Only(1..=1, &Fixed(1), &[0]);
            /// Kafka 3.9 never sets this flag.
            const IS_DEFAULT: Field = Only(0..=0, &Fixed(1), &[0]);
            const SOURCE: Field = Only(1..=1, &Fixed(1), &[0xff]);
            const SYNONYMS: Field = Only(1..=1, &Array(&[Text, Text, Fixed(1)]), &[0; 4]);
            const CONFIG: &[Field] = &[Text, Text, Fixed(1), IS_DEFAULT, SOURCE, Fixed(1), SYNONYMS];
            (
                1,
                &[Array(&[Fixed(1), Text, Array(&[Text])]), WITH_SYNONYMS],
                &[INT, Array(&[ERROR, Text, Fixed(1), Text, Array(CONFIG)])],
            )
        }
        ApiKey::OffsetFetch
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::DescribeLogDirs
        | ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => (1, SAME, SAME),
        _ => return None,
    })
}

impl OldVersion {
    /// `None` if Kafka 4 still supports this version, or if Trial cannot translate it.
    pub fn of(key: i16, version: i16) -> Option<OldVersion> {
        let (successor, request, response) = layout(key.try_into().ok()?)?;
        (0..successor).contains(&version).then_some(OldVersion {
            version,
            successor,
            request,
            response,
        })
    }

    /// Rewrites a request body to the `successor` version. `None` if the body is malformed.
    pub fn upgrade_request(self, body: &[u8]) -> Option<Bytes> {
        rewrite(self.request, body, self.version, self.successor)
    }

    /// The reverse of [`OldVersion::upgrade_request`].
    pub fn downgrade_request(self, body: &[u8]) -> Option<Bytes> {
        rewrite(self.request, body, self.successor, self.version)
    }

    /// Rewrites a response body to the `successor` version. `None` if the body is malformed.
    pub fn upgrade_response(self, body: &[u8]) -> Option<Bytes> {
        rewrite(self.response, body, self.version, self.successor)
    }

    /// The reverse of [`OldVersion::upgrade_response`].
    pub fn downgrade_response(self, body: &[u8]) -> Option<Bytes> {
        rewrite(self.response, body, self.successor, self.version)
    }
}

fn rewrite(fields: &[Field], input: &[u8], from: i16, to: i16) -> Option<Bytes> {
    let mut rewriter = Rewriter {
        input,
        output: Vec::new(),
        from,
        to,
    };
    rewriter.fields(fields)?;
    rewriter.field(&Rest)?;
    Some(rewriter.output.into())
}

struct Rewriter<'a> {
    input: &'a [u8],
    output: Vec<u8>,
    from: i16,
    to: i16,
}

impl Rewriter<'_> {
    fn fields(&mut self, fields: &[Field]) -> Option<()> {
        fields.iter().try_for_each(|field| self.field(field))
    }

    fn field(&mut self, field: &Field) -> Option<()> {
        match field {
            Fixed(size) => self.output.extend(self.input.split_off(..*size)?),
            Rest => self.field(&Fixed(self.input.len()))?,
            Text => {
                let length = i16::from_be_bytes(*self.input.first_chunk()?);
                self.field(&Fixed(2 + length.max(0) as usize))?;
            }
            Array(element) => {
                let length = self.input.try_get_i32().ok()?;
                self.output.put_i32(length);
                for _ in 0..length {
                    self.fields(element)?;
                }
            }
            Only(versions, field, default) => {
                let start = self.output.len();
                if versions.contains(&self.from) {
                    self.field(field)?;
                } else {
                    self.output.extend(*default);
                }
                if !versions.contains(&self.to) {
                    self.output.truncate(start);
                }
            }
            FoundOffset if self.from == 0 => {
                let count = self.input.try_get_u32().ok()?;
                let mut offsets = self.input.split_off(..(count as usize).checked_mul(8)?)?;
                self.output.put_i64(-1);
                self.output.put_i64(offsets.try_get_i64().unwrap_or(-1));
            }
            FoundOffset => {
                let _timestamp = self.input.try_get_i64().ok()?;
                let offset = self.input.try_get_i64().ok()?;
                self.output.put_i32((offset >= 0).into());
                if offset >= 0 {
                    self.output.put_i64(offset);
                }
            }
        }
        Some(())
    }
}
