//! data-race: the reports of Go's race detector and of ThreadSanitizer, in the programs' output.
//!
//! Neither detector affects a program's exit code until it exits, and any exit code is accepted after SIGTERM. So the
//! output must be read.

use sim_events::history::At;

use crate::model::witness::Subject;
use crate::model::{Context, Evidence, Model};
use crate::readers::race_reports::Report;
use crate::verdict::Check;

const CATEGORY: &str = "a race detector printed a report";

pub(super) fn judge(report: &Report, ctx: &mut Context<'_>, model: &Model) {
    // A source or a sink has no node, and is not under test.
    let Some((&node, _)) = model.contract.names.iter().find(|(_, name)| **name == report.program) else {
        return;
    };
    // An output line has a time but no event number (`step`), so use that of the last call before it.
    let calls = model.external.handling.calls.all();
    let earlier = &calls[..calls.partition_point(|call| call.sent.time <= report.time)];
    let at = At {
        step: earlier.last().map_or(0, |call| call.sent.step),
        time: report.time,
    };
    ctx.earlier(at).bare_violation(Check::DataRace, CATEGORY, || {
        Evidence::from(report.sentence()).about(Subject {
            nodes: vec![node],
            last_lines: report.quoted(),
            ..Subject::during(at..at)
        })
    });
}
