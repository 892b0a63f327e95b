//! `trial replay --records`: a trial's records as a CSV file.

use std::path::Path;

use reports::atomic_file::{Format, Output};
use reports::escape::terminal;
use reports::numbers::counted;
use sim_runner::sweep::keep::KeepError;
use sim_runner::trial::records::RecordTable;
use sim_scenario::scenario::Scenario;

use super::exit::Exit;
use super::folder::check_export;
use super::plan::PlanError;
use super::printer::Printer;

/// The export limit. The table is held in memory until it is written, at a few hundred bytes per record.
const MAX_RECORDS: u64 = 1_000_000;

/// Checks before the trial runs that the export can succeed.
pub fn check(scenario: &Scenario, file: &Path) -> Result<(), PlanError> {
    let offered = scenario.producers.iter().map(|producers| {
        let stop = producers.stop.unwrap_or(scenario.duration).min(scenario.duration);
        producers.records(producers.start.min(stop), stop)
    });
    let records = offered.sum::<f64>() as u64;
    if records > MAX_RECORDS {
        return Err(PlanError::Export {
            records,
            max: MAX_RECORDS,
        });
    }
    Ok(check_export(file, Format::Records)?)
}

pub fn write(table: &RecordTable, file: &Path, printer: &mut Printer) -> Exit {
    let mut rows = 0;
    printer.flush();
    let written = Output::new(file, Format::Records).write_with(|out| {
        rows = table.write_csv(out)?;
        Ok(())
    });
    match written {
        Ok(()) => {
            printer.info(format!(
                "records: {} in {}",
                counted(rows, "row"),
                terminal(&file.to_string_lossy())
            ));
            Exit::AsExpected
        }
        Err(error) => PlanError::from(KeepError::at(file)(error)).report(printer),
    }
}
