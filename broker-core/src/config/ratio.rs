//! A fixed-point ratio from 0 to 1.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Ratios are kept in millionths.
const SCALE: u32 = 1_000_000;

/// A number from 0 to 1, to six digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Ratio(u32);

impl Ratio {
    pub const HALF: Ratio = Ratio(SCALE / 2);

    /// The ratio `part / total`. `total` must be positive, and at least `part`.
    pub fn of(part: u64, total: u64) -> Ratio {
        let millionths = u128::from(part) * u128::from(SCALE) / u128::from(total.max(1));
        Ratio(u32::try_from(millionths).unwrap_or(SCALE).min(SCALE))
    }
}

impl From<Ratio> for f64 {
    fn from(ratio: Ratio) -> f64 {
        f64::from(ratio.0) / f64::from(SCALE)
    }
}

impl Serialize for Ratio {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64((*self).into())
    }
}

impl<'de> Deserialize<'de> for Ratio {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Ratio, D::Error> {
        let number = f64::deserialize(deserializer)?;
        if !(0.0..=1.0).contains(&number) {
            return Err(Error::custom("it must be a number from 0 to 1"));
        }
        // Round to the nearest millionth.
        Ok(Ratio((number * f64::from(SCALE) + 0.5) as u32))
    }
}
