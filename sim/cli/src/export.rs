//! `trial replay --records`: a trial's records as a CSV file.

use std::path::Path;

use reports::escape::terminal;
use reports::numbers::counted;
use reports::whole::{Format, Output};
use sim_runner::sweep::keep::KeepError;
use sim_runner::trial::records::RecordTable;
use sim_scenario::scenario::Scenario;

use super::exit::Exit;
use super::folder::check_export;
use super::plan::PlanError;
use super::voice::Voice;

/// The table of a trial takes some hundred bytes for each record until it is written.
const MOST_RECORDS: u64 = 1_000_000;

/// Refuses before the trial runs what would fail after it.
pub fn check(scenario: &Scenario, file: &Path) -> Result<(), PlanError> {
    let offered = scenario.producers.iter().map(|producers| {
        let stop = producers.stop.unwrap_or(scenario.duration).min(scenario.duration);
        producers.records(producers.start.min(stop), stop)
    });
    let records = offered.sum::<f64>() as u64;
    if records > MOST_RECORDS {
        return Err(PlanError::Export {
            records,
            most: MOST_RECORDS,
        });
    }
    Ok(check_export(file, Format::Records)?)
}

pub fn write(table: &RecordTable, file: &Path, voice: &mut Voice) -> Exit {
    let mut rows = 0;
    voice.flush();
    let written = Output::new(file, Format::Records).write_with(|out| {
        rows = table.write_csv(out)?;
        Ok(())
    });
    match written {
        Ok(()) => {
            voice.remark(format!(
                "records: {} in {}",
                counted(rows, "row"),
                terminal(&file.to_string_lossy())
            ));
            Exit::AsExpected
        }
        Err(error) => PlanError::from(KeepError::at(file)(error)).report(voice),
    }
}
