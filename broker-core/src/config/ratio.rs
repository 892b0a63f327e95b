//! A fraction of a whole.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Ratios are kept in millionths.
const WHOLE: u32 = 1_000_000;

/// A number from 0 to 1, to six digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Ratio(u32);

impl Ratio {
    /// A half.
    pub const HALF: Ratio = Ratio(WHOLE / 2);
    /// All.
    pub const ONE: Ratio = Ratio(WHOLE);

    /// `part` of `whole`, which is not 0 and not less.
    pub fn of(part: u64, whole: u64) -> Ratio {
        let millionths = u128::from(part) * u128::from(WHOLE) / u128::from(whole.max(1));
        Ratio(u32::try_from(millionths).unwrap_or(WHOLE).min(WHOLE))
    }
}

impl From<Ratio> for f64 {
    fn from(ratio: Ratio) -> f64 {
        f64::from(ratio.0) / f64::from(WHOLE)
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
        // Adding a half and dropping the rest rounds.
        Ok(Ratio((number * f64::from(WHOLE) + 0.5) as u32))
    }
}
