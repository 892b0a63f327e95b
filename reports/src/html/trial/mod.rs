//! The folder of a kept trial, and the files that are drawn from it.

mod data;

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use crate::html::error::{Error, list, read_json, write};
use crate::html::timeline::{self, Timeline};
use crate::html::{page, perfetto, series};
use crate::record::{self, RunRecord};
use data::Data;

pub const REPORT: &str = "report.html";
/// The series as CSV.
pub const SERIES: &str = "series.csv";
/// The trace for Perfetto.
pub const TRACE: &str = "trace.json";
/// The run record, which every trial's folder has.
pub(crate) const RECORD: &str = "record.json";

/// Returns an explanation of what a violation means, given the check's id.
pub type Meaning = fn(&str) -> Option<&'static str>;

/// A kept trial.
pub struct Trial<'a> {
    pub(crate) folder: &'a Path,
    pub(crate) record: Cow<'a, RunRecord>,
    pub(crate) timeline: Option<Cow<'a, Timeline>>,
}

impl<'a> Trial<'a> {
    /// Adds the timeline to a folder in which `record` has been saved.
    pub fn save(folder: &'a Path, record: &'a RunRecord, timeline: Option<&'a Timeline>) -> Result<Trial<'a>, Error> {
        if let Some(timeline) = timeline {
            let json = serde_json::to_string(timeline).expect("numbers and texts are JSON");
            write(folder.join(timeline::FILE), &json)?;
        }
        Ok(Trial {
            folder,
            record: Cow::Borrowed(record),
            timeline: timeline.map(Cow::Borrowed),
        })
    }

    /// Reads a trial's folder.
    pub fn load(folder: &'a Path) -> Result<Trial<'a>, Error> {
        let record = Cow::Owned(record::load(&folder.join(RECORD))?);
        let path = folder.join(timeline::FILE);
        let timeline: Option<Timeline> = read_json(&path, timeline::FORMAT)?;
        if let Some(Err(why)) = timeline.as_ref().map(Timeline::validate) {
            return Err(Error::Format { path, why });
        }
        let timeline = timeline.map(Cow::Owned);
        Ok(Trial {
            folder,
            record,
            timeline,
        })
    }

    pub fn record(&self) -> &RunRecord {
        &self.record
    }

    /// Whether the trial's events were recorded. Folders from before release 0.5 have no timeline.
    pub fn has_timeline(&self) -> bool {
        self.timeline.is_some()
    }

    /// Writes [`REPORT`], with the folder's `diagnosis.json` and links to its other files, and returns its path.
    pub fn draw(&self, meaning: Meaning) -> Result<PathBuf, Error> {
        write(self.folder.join(REPORT), &report(&Data::of(self, meaning)?))
    }

    /// Writes [`SERIES`], and returns its path.
    pub fn export_series(&self) -> Result<PathBuf, Error> {
        write(self.folder.join(SERIES), &series::csv(&self.record))
    }

    /// Writes [`TRACE`], and returns its path.
    pub fn export_trace(&self) -> Result<PathBuf, Error> {
        let trace = perfetto::trace(&self.record, self.timeline.as_deref());
        write(self.folder.join(TRACE), &trace)
    }
}

/// The report of a trial for embedding in the page of `trial play`. Its picture lets the user inject faults.
pub fn playable(record: &RunRecord, timeline: Option<&Timeline>, meaning: Meaning) -> String {
    let mut data = Data::new(record, timeline, None, meaning);
    data.is_playable = true;
    report(&data)
}

fn report(data: &Data<'_>) -> String {
    let title = format!("{}, seed {}: {}", data.scenario, data.seed, data.outcome);
    page::report(&title, [data.signature.unwrap_or_default(), data.evidence], data)
}

/// The folders of trials in and below `folder`, in order. A shrunk trial follows its original. Links are not followed.
pub fn find(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::from_iter(folder.join(RECORD).is_file().then(|| folder.to_owned()));
    for name in list(folder)? {
        let path = folder.join(name);
        if path.is_dir() && !path.is_symlink() {
            found.extend(find(&path)?);
        }
    }
    Ok(found)
}
