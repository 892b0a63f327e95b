//! The values of a measure that was not kept.

use serde::{Deserialize, Serialize};

/// What it takes to draw a missed measure. Values are in the measure's unit, and times in seconds.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Miss {
    /// An index into the record's `measures`.
    pub measure: usize,
    /// Whose lag in records it bounds, if it does.
    pub lag_of: Option<String>,
    /// The upper bound.
    pub below: Option<f64>,
    /// The lower bound.
    pub above: Option<f64>,
    /// When the bounds began to apply.
    pub from: f64,
    /// When they ceased to.
    pub until: f64,
    /// The moment that the verdict names. If it names none: when a count reached its bound, or else the worst value's.
    pub at: f64,
    /// What a point is, such as `running total`.
    pub caption: String,
    /// Times and values, in order.
    pub points: Vec<(f64, f64)>,
}
