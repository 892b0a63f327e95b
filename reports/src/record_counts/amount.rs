//! A number of records that may be only partly known.

use core::fmt;
use core::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::numbers::thousands;

/// A number of records. In JSON it is a number, `{"at_least": 3}`, or `null` if nothing is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Json", into = "Json")]
pub struct Amount {
    /// The number of records observed.
    pub records: u64,
    /// If false, `records` is a lower bound.
    pub is_exact: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a number of records")]
enum Json {
    Exact(u64),
    Partial { at_least: u64 },
    Unknown,
}

impl Amount {
    /// Nothing is known about the number. This is the default.
    pub const UNKNOWN: Amount = Amount::at_least(0);

    pub const fn exact(records: u64) -> Amount {
        Amount {
            records,
            is_exact: true,
        }
    }

    pub const fn at_least(records: u64) -> Amount {
        Amount {
            records,
            is_exact: false,
        }
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Amount) {
        self.records = self.records.saturating_add(other.records);
        self.is_exact = self.is_exact && other.is_exact;
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Json::from(*self) {
            Json::Exact(records) => f.write_str(&thousands(records)),
            Json::Partial { at_least } => write!(f, "at least {}", thousands(at_least)),
            Json::Unknown => f.write_str("unknown"),
        }
    }
}

impl From<Amount> for Json {
    fn from(amount: Amount) -> Json {
        match amount.records {
            records if amount.is_exact => Json::Exact(records),
            0 => Json::Unknown,
            at_least => Json::Partial { at_least },
        }
    }
}

impl From<Json> for Amount {
    fn from(json: Json) -> Amount {
        match json {
            Json::Exact(records) => Amount::exact(records),
            Json::Partial { at_least } => Amount::at_least(at_least),
            Json::Unknown => Amount::UNKNOWN,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Amount;

    #[test]
    fn an_unknown_part_never_becomes_zero() {
        for (mut sum, other, json, text) in [
            (Amount::exact(0), Amount::exact(0), "0", "0"),
            (Amount::exact(0), Amount::UNKNOWN, "null", "unknown"),
            (
                Amount::UNKNOWN,
                Amount::exact(1_200),
                r#"{"at_least":1200}"#,
                "at least 1,200",
            ),
        ] {
            sum += other;
            assert_eq!(sum.to_string(), text);
            assert_eq!(serde_json::to_string(&sum).unwrap(), json);
            assert_eq!(serde_json::from_str::<Amount>(json).unwrap(), sum);
        }
    }
}
