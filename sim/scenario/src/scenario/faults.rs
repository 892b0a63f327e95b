//! Reads and writes `[[faults]]`: each fault's start, duration and kind.

use core::time::Duration;

use crate::faults::registry::{FAULT, NAMES, REGISTRY};
use crate::faults::{FaultTiming, PlannedFault};
use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, duration};

/// Reads one `[[faults]]` table.
pub fn read(table: &Table<'_>) -> Option<PlannedFault> {
    let at = match (table.get("at").or_else(|| table.get("every")), table.get("when")) {
        (Some(value), _) => value.duration(),
        (None, Some(_)) => Some(Duration::ZERO),
        (None, None) => table.reject(
            "the fault does not say when it begins",
            "add `at = \"10s\"`, `when` or `every`",
        ),
    };
    read_at(table, at)
}

/// Reads everything but the start time. `at` is `None` if the start time was invalid.
pub fn read_at(table: &Table<'_>, at: Option<Duration>) -> Option<PlannedFault> {
    let length = table.get("for").map(|value| value.duration());
    let given = table.given(&NAMES);
    let kind = match given.as_slice() {
        [(kind, _)] => *kind,
        // A mistyped fault key has already been reported.
        [] if table.has_unknown_key => return None,
        [] => {
            let hint = format!("add one of {}", NAMES.join(", "));
            return table.reject("the fault does not say what it does", hint);
        }
        [(first, _), (second, _), ..] => {
            let value = table.get(second)?;
            return value.reject(
                format!("a fault does one thing, but this one has `{first}` and `{second}`"),
                "write a `[[faults]]` for each",
            );
        }
    };
    let value = table.get(kind)?;
    let fault = REGISTRY.iter().find(|entry| entry.key.name == kind)?;
    let fault = (fault.read)(&value);
    let timing = FaultTiming::read(table);
    let at = at?;
    let until = match length {
        Some(length) => Some(at.saturating_add(length?)),
        None => None,
    };
    Some(PlannedFault {
        at,
        until,
        fault: fault?,
        timing: timing?,
    })
}

/// Writes one `[[faults]]` table.
pub fn write(planned: &PlannedFault) -> Written {
    let mut written = Written::of(&FAULT);
    written.put("at", duration(planned.at));
    let length = planned.until.map(|until| until.saturating_sub(planned.at));
    written.put_some("for", length.map(duration));
    planned.timing.write(&mut written);
    written.put(planned.fault.entry().key.name, planned.fault.write());
    written
}
