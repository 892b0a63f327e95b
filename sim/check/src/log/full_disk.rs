//! full-disk: what a cluster is to keep does not fit on its disks.

use reports::numbers::size;

use crate::history::At;
use crate::model::nodes::Named;
use crate::model::witness::{Line, shown};
use crate::verdict::{Check, Finding, Ruling, with_way_out};

/// A node has halted because its files fill its disk.
pub(crate) fn found(at: At, name: &Named<'_>, disk_size: u64) -> Finding {
    let text = format!("{name} has filled its disk of {} and halted", size(disk_size));
    Finding {
        check: Check::FullDisk,
        ruling: Ruling::Violation,
        shape: "brokers keep more than their disks have room for".to_owned(),
        evidence: with_way_out(text.clone(), Check::FullDisk.way_out()),
        at,
        witness: shown(vec![Line { at, text }]),
    }
}
