//! A limit that may be unlimited.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A non-negative integer, or no limit, which Kafka writes as -1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Limit(Option<u64>);

impl Limit {
    /// No limit.
    pub const NONE: Limit = Limit(None);

    /// A finite limit.
    pub const fn at(limit: u64) -> Limit {
        Limit(Some(limit))
    }

    /// The number, if there is a limit.
    pub fn get(self) -> Option<u64> {
        self.0
    }

    /// Multiplies the limit by `units`, to convert it to a smaller unit.
    pub fn times(self, units: u64) -> Limit {
        Limit(self.0.map(|limit| limit.saturating_mul(units)))
    }
}

impl Serialize for Limit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_i64(self.0.map_or(-1, u64::cast_signed))
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Limit, D::Error> {
        match i64::deserialize(deserializer)? {
            -1 => Ok(Limit::NONE),
            limit => match u64::try_from(limit) {
                Ok(limit) => Ok(Limit::at(limit)),
                Err(_) => Err(Error::custom("it is negative; only -1 is, for no limit")),
            },
        }
    }
}
