//! The common layout of a plot: colours, edges, and the mapping from time to x coordinate.

use super::drawing::{Colour, HEIGHT, WIDTH};
use crate::record::RunRecord;

/// The colour of primary text.
pub const INK: Colour = Colour::hex(0x1f_2937);
/// The colour of secondary, explanatory text.
pub const QUIET: Colour = Colour::hex(0x5b_6472);
/// The colour of a good outcome.
pub const GOOD: Colour = Colour::hex(0x11_7733);
/// The colour of a bad outcome, such as a violation.
pub const BAD: Colour = Colour::hex(0xb0_0020);

/// The plot's left edge, to the right of the axis labels.
pub const LEFT: f64 = 104.0;
/// The plot's right edge.
pub const RIGHT: f64 = 944.0;
/// The plot's bottom edge.
pub const BOTTOM: f64 = HEIGHT - 74.0;
/// The legend's left edge.
pub const LEGEND: f64 = RIGHT + 28.0;
/// The legend's right edge.
pub const LEGEND_END: f64 = WIDTH - MARGIN;
/// The sheet's left and right margin.
pub const MARGIN: f64 = 28.0;

/// The font size of labels, legends and the footer.
pub const SMALL: f64 = 12.0;

/// The time axis.
#[derive(Clone, Copy)]
pub struct Timeline {
    seconds: f64,
}

impl Timeline {
    /// An axis for the whole run. A run of zero length gets an axis of one second.
    pub fn of(record: &RunRecord) -> Timeline {
        let buckets = record.throughput.produced.len() as f64 * record.bucket_seconds;
        let seconds = record.sim_seconds.max(buckets);
        Timeline {
            seconds: if seconds > 0.0 { seconds } else { 1.0 },
        }
    }

    /// The duration that the axis covers.
    pub fn seconds(self) -> f64 {
        self.seconds
    }

    /// The x coordinate of a time. Times beyond the run are clamped to its end.
    pub fn x(self, seconds: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * (seconds / self.seconds).min(1.0)
    }
}
