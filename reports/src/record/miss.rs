//! The values of a measure that missed its bounds.

use serde::{Deserialize, Serialize};

/// The data needed to draw a missed measure. Values are in the measure's unit, and times in seconds.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Miss {
    /// An index into the record's `measures`.
    pub measure: usize,
    /// If the measure bounds a lag in records, the group or consumers whose lag it is.
    pub lag_of: Option<String>,
    /// The upper bound.
    pub below: Option<f64>,
    /// The lower bound.
    pub above: Option<f64>,
    /// When the bounds began to apply.
    pub from: f64,
    /// When the bounds stopped applying.
    pub until: f64,
    /// The time of the miss as given by the verdict. If the verdict gives none, the time at which a count reached its
    /// bound, or else the time of the worst value.
    pub at: f64,
    /// A description of what the points show, such as `running total`.
    pub caption: String,
    /// (time, value) pairs in time order.
    pub points: Vec<(f64, f64)>,
}
