//! The target offset of an offset reset, following the rules of kafka-consumer-groups.sh.

use core::ops::Range;
use core::time::Duration;

use broker_core::types::Offset;

/// The target of a reset in each partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NewOffset {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// An absolute offset.
    At(i64),
    /// The committed offset plus this amount.
    ShiftedBy(i64),
    /// The first record that is at most this old.
    Ago(Duration),
}

impl NewOffset {
    /// The offset to commit in a partition whose offsets span `log`. For [`NewOffset::Ago`], `log` must cover only the
    /// records since that time. `None` if there is no committed offset to shift.
    pub fn resolve(self, log: Range<Offset>, committed: Option<Offset>) -> Option<Offset> {
        let requested = match self {
            NewOffset::Earliest | NewOffset::Ago(_) => log.start,
            NewOffset::Latest => log.end,
            NewOffset::At(offset) => Offset(offset),
            NewOffset::ShiftedBy(shift) => Offset(committed?.0.saturating_add(shift)),
        };
        Some(requested.min(log.end).max(log.start))
    }
}
