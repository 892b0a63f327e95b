//! The vanished-row check: a sink must not lose rows.

use reports::numbers::counted;
use sim_events::checks::{Check, Clause, Count};
use sim_events::describe;
use sim_scenario::scenario::{self, Guarantee};

use super::assumptions::why_transient;
use super::{Checker, Pipeline};
use crate::programs::{Classification, Evidence, Reporter, Shortfall, Subject};

/// How many ids a sink has lost.
#[derive(Default)]
pub(super) struct Vanished {
    pub ids: u64,
    /// The number of lost ids that an assumption excuses.
    pub assumed: u64,
}

impl Checker {
    /// Checks the sink readings that lacked rows of an earlier one, and notes ignored readings as unchecked.
    pub(super) fn check_readings(&mut self, reporter: &mut Reporter<'_>, service: &Pipeline<'_>) -> Vanished {
        let pipeline = service.pipeline;
        let sink = service.sink_name();
        let mut ignored = pipeline.ignored_readings.iter();
        if let Some((at, why)) = ignored.rfind(|(at, _)| pipeline.shortfall.as_ref().is_none_or(|last| last.at != *at))
        {
            self.unchecked
                .push(format!("the reading of {sink} at {}, which {why}", at.time));
        }
        let Some(Shortfall {
            at,
            since,
            ids,
            is_empty,
        }) = &pipeline.shortfall
        else {
            return Vanished::default();
        };
        let is_after_stop = service.model.handling.stopping.is_some_and(|stop| stop <= *at);
        let count = counted(ids.len() as u64, "id");
        if may_lose_rows(&pipeline.spec) {
            self.unchecked.push(format!(
                "the reading of {sink} at {}, which lacked {count} of an earlier one",
                at.time
            ));
            return Vanished::default();
        }
        let assumption = why_transient(&pipeline.spec, *is_empty && is_after_stop);
        if let Some(why) = assumption {
            self.warnings.push(format!(
                "rows disappeared from {sink}, which is assumed to be intended because {why}; set the pipeline's \
                 `transient` to true or false"
            ));
        }
        let when = if is_after_stop {
            "as the programs shut down"
        } else {
            "while the programs ran"
        };
        let id = describe::key(&ids[0]);
        let text = format!("id {id} had a row at {}, and none at {}", since.time, at.time);
        let subject = Subject {
            ids: vec![id],
            traced: service.traced(&ids[0]),
            summary: Some(format!("{sink} lost the rows of {count} {when}")),
            ..Subject::during(*since..*at)
        };
        let evidence = Evidence::from(text)
            .because(*since, format!("{sink} was read"))
            .because(*at, format!("{sink} was read again, and lacked {count}"))
            .about(subject);
        let lost = ids.len() as u64;
        let category = "a sink lost rows that it had";
        reporter.report(
            *at,
            Check::VanishedRow,
            assumption.map_or(Classification::Violation, |_| Clause::Assumed.into()),
            category,
            Count::Plus(lost),
            || evidence,
        );
        Vanished {
            ids: lost,
            assumed: if assumption.is_some() { lost } else { 0 },
        }
    }
}

/// Whether the pipeline's settings allow rows to disappear from its sink.
fn may_lose_rows(spec: &scenario::Pipeline) -> bool {
    let is_implied = spec.guarantee == Guarantee::AtMostOnce || spec.aggregate.is_some() || spec.only_outputs.is_some();
    spec.transient.unwrap_or(is_implied)
}
