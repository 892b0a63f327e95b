//! `trial replay --records`: a trial's records as a CSV file.

use std::io;
use std::path::{Path, PathBuf};

use reports::escape::{printable, terminal};
use reports::numbers::{counted, thousands};
use sim_engine::runner::records::RecordTable;
use sim_scenario::scenario::Scenario;

use super::exit::Exit;
use super::voice::Voice;

/// The table of a trial takes some hundred bytes for each record until it is written.
const MOST_RECORDS: u64 = 1_000_000;

/// Why a trial's records cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The scenario offers this many.
    #[error("the trial has about {} records, and `--records` exports at most {}", thousands(*.0), thousands(MOST_RECORDS))]
    TooMany(u64),
    /// The file cannot be written.
    #[error("failed to write {}: {}", printable(&.0.to_string_lossy()), .1)]
    File(PathBuf, io::Error),
}

impl ExportError {
    /// The way out.
    pub fn hint(&self) -> &'static str {
        match self {
            ExportError::TooMany(_) => "shorten the trial, as with `--set duration=5m`, or lower its rates",
            ExportError::File(..) => "give `--records` the name of a file in a folder that exists",
        }
    }
}

/// Refuses before the trial runs what would fail after it.
pub fn check(scenario: &Scenario, file: &Path) -> Result<(), ExportError> {
    let offered = scenario.producers.iter().map(|producers| {
        let stop = producers.stop.unwrap_or(scenario.duration).min(scenario.duration);
        producers.records(producers.start.min(stop), stop)
    });
    let records = offered.sum::<f64>() as u64;
    if records > MOST_RECORDS {
        return Err(ExportError::TooMany(records));
    }
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    if file.is_dir() {
        Err(ExportError::File(file.to_owned(), io::ErrorKind::IsADirectory.into()))
    } else if folder.is_some_and(|folder| !folder.is_dir()) {
        Err(ExportError::File(file.to_owned(), io::ErrorKind::NotFound.into()))
    } else {
        Ok(())
    }
}

pub fn write(table: &RecordTable, file: &Path, voice: &mut Voice) -> Exit {
    let mut rows = 0;
    let written = reports::whole::write_with(file, |out| {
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
        Err(error) => {
            voice.report(format!("error: {}", ExportError::File(file.to_owned(), error)));
            Exit::Internal
        }
    }
}
