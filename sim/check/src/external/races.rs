//! data-race: the reports of Go's race detector and of ThreadSanitizer, in the programs' output.
//!
//! Neither changes a program's exit code before its end, and any exit is fine after SIGTERM.

use sim_events::history::At;

use crate::model::witness::Subject;
use crate::model::{Evidence, Model, Scene};
use crate::readers::race_reports::Report;
use crate::verdict::Check;

const SHAPE: &str = "a race detector printed a report";

pub(super) fn judge(report: &Report, scene: &mut Scene<'_>, model: &Model) {
    // A source or a sink has no node, and is not under test.
    let Some((&node, _)) = model.contract.names.iter().find(|(_, name)| **name == report.program) else {
        return;
    };
    // A line of output has only a time.
    let calls = model.external.handling.calls.all();
    let earlier = &calls[..calls.partition_point(|call| call.sent.time <= report.time)];
    let at = At {
        step: earlier.last().map_or(0, |call| call.sent.step),
        time: report.time,
    };
    scene.earlier(at).finds(Check::DataRace, SHAPE, || {
        Evidence::from(report.sentence()).about(Subject {
            nodes: vec![node],
            last_lines: report.quoted(),
            ..Subject::during(at..at)
        })
    });
}
