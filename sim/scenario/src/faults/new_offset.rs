//! Where a reset moves a group's offset, by the rules of kafka-consumer-groups.sh.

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
    /// This offset.
    At(i64),
    /// The committed offset plus this.
    ShiftedBy(i64),
    /// The first record that is at most this old.
    Ago(Duration),
}

impl NewOffset {
    /// The offset to commit in a partition that has the offsets `log`. For [`NewOffset::Ago`], those are only the offsets
    /// since that time. `None` if there is no committed offset to shift.
    pub fn resolve(self, log: Range<Offset>, committed: Option<Offset>) -> Option<Offset> {
        let wanted = match self {
            NewOffset::Earliest | NewOffset::Ago(_) => log.start,
            NewOffset::Latest => log.end,
            NewOffset::At(offset) => Offset(offset),
            NewOffset::ShiftedBy(shift) => Offset(committed?.0.saturating_add(shift)),
        };
        Some(wanted.min(log.end).max(log.start))
    }
}
