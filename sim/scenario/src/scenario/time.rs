//! `time`: the clock that real programs run on.

use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

/// The clock that real programs run on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Time {
    /// The host's clock. A trial can be reproduced only from its recording.
    Real,
    /// The simulated clock. A trial can be reproduced from its seed.
    Virtual,
}

impl Time {
    pub(super) fn read(value: &Value<'_>) -> Option<Time> {
        Some(match value.word()? {
            "virtual" => Time::Virtual,
            _ => Time::Real,
        })
    }

    pub(super) fn write(self) -> String {
        text(match self {
            Time::Real => "real",
            Time::Virtual => "virtual",
        })
    }
}
