//! Checks the scenario's bounds at its peak load, since the drill's other trials use a steady load that may be far
//! lower.

use reports::numbers::decimal;
use reports::record_counts::Count;
use reports::requirements::{Requirements, Status};
use sim_runner::trial::outcome::{Limit, Limited};
use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::error::ScenarioError;

use crate::attempt::{Attempt, Purpose, Trials, judged};
use crate::kind::Kind;
use crate::load::affordable_share;
use crate::plan::Planned;
use crate::results::Load;

/// A heavy peak is tried only up to this multiple of the steady load. A burst can be thousands of times higher.
const MAX_FACTOR: f64 = 10.0;

/// Repeats each single failure with the producers of `file` at their peak rates. A bound that then fails is reported as
/// not checked rather than missed, because the real peak ends, and readers may catch up in time.
pub(crate) fn check(
    file: &Scenario,
    planned: &[Planned<'_>],
    trials: Trials<'_>,
    requirements: &mut Requirements,
) -> Result<(), ScenarioError> {
    // Take the last row of each failure: the user's own load comes after the probing load.
    let group = planned.chunk_by(|one, next| one.failure == next.failure);
    let mut rows = Vec::from_iter(group.filter_map(<[_]>::last));
    rows.retain(|row| !row.failure.kind.is_severe() && !matches!(row.failure.kind, Kind::DoubleLoad | Kind::DiskFills));
    let Some(steady) = rows.first().map(|row| row.base) else {
        return Ok(());
    };
    let mut peak = steady.clone();
    let mut edits = Vec::new();
    for (index, group) in file.producers.iter().enumerate() {
        let rate = group.peak_rate(file.duration);
        let mut producers = peak.producers.iter_mut();
        if let Some(producers) = producers.find(|one| one.name == group.name && one.rate < rate * 0.999) {
            producers.rate = rate;
            let rate = decimal(rate).replace(',', "");
            edits.push(format!(
                "--set producers.{index}.rate={rate} --set 'producers.{index}.schedule=[]'"
            ));
        }
    }
    let mut limits = Limit::all(steady);
    limits.retain(|limit| {
        depends_on_load(limit)
            && limit
                .result(requirements)
                .is_none_or(|result| result.status != Status::Missed)
    });
    if edits.is_empty() || limits.is_empty() {
        return Ok(());
    }
    let mut doubt = |limit: &Limit, why: String| {
        let reason = format!("{why}; to drill that load, pass `{}`", edits.join(" "));
        requirements.add(limit.open().unknown(reason));
    };
    if affordable_share(&peak) < 1.0 && total_rate(&peak) > MAX_FACTOR * total_rate(steady) {
        for limit in &limits {
            doubt(limit, "the drill's steady load is far below the file's peak".to_owned());
        }
        return Ok(());
    }
    let mut attempts = Vec::new();
    for row in rows {
        let at_peak = Planned {
            load: Load::Full,
            ..row.clone()
        };
        attempts.push(Attempt::first(&peak, &at_peak, &format!("{}-peak", row.name), trials)?);
    }
    for (row, results) in judged(Purpose::Calm, &attempts, trials) {
        for limit in &limits {
            if limit
                .result(&results)
                .is_some_and(|result| result.status != Status::Met && !result.is_idle)
            {
                doubt(
                    limit,
                    format!("it does not hold when {} and the file's peak load lasts", row.title()),
                );
            }
        }
    }
    Ok(())
}

/// Whether a limit needs the real load. A probing load already shows whether a failure can lose, duplicate or reorder
/// records.
fn depends_on_load(limit: &Limit) -> bool {
    limit.amount > 0
        || matches!(
            limit.on,
            Limited::Measure(_) | Limited::Count(Count::Failed | Count::NotSent | Count::Remaining)
        )
}

fn total_rate(scenario: &Scenario) -> f64 {
    let producers = scenario.producers.iter();
    producers.map(|one| one.rate * f64::from(one.count)).sum()
}
