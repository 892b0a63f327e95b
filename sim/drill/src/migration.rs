//! Fills in what the `drill.json` of releases before 0.12.0 left out, so that no other code needs to know of them.

use crate::baseline::identity;
use crate::results::{Cause, Results};

pub(crate) fn migrate(results: &mut Results) {
    // Only those releases stored no clients.
    if !results.clients.is_empty() {
        return;
    }
    for row in &mut results.rows {
        for cell in &mut row.cells {
            // In files without suspects, a row's rerun covered all its cells, so no `cured` means that cures failed.
            let was_rerun = cell.suspects.is_empty() && !cell.causes.is_empty() && row.cured_folder.is_some();
            cell.is_uncured |= was_rerun && cell.cured.is_none();
            for cause in cell.causes.iter().filter(|cause| cause.of.is_none()) {
                cell.suspects.entry(identity(cause).to_owned()).or_insert(grade(cause));
            }
        }
    }
}

/// How bad a cause's value is. Those files have the value only in these two wordings.
fn grade(cause: &Cause) -> u64 {
    if cause.text == "acks=1" {
        return 1;
    }
    let timeout = cause.text.strip_prefix("the failover waits for ");
    let value = timeout.and_then(|stated| stated.split_once('=')?.1.parse().ok());
    value.unwrap_or(u64::MAX)
}
