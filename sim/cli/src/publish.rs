//! Results of a run for CI systems: summaries, JUnit XML, annotations.

use std::io;
use std::path::{Path, PathBuf};

use reports::atomic_file::{Format, Output};
use reports::escape::terminal;
use reports::html::index;
use reports::run::RunSummary;
use sim_drill::output;
use sim_drill::results::Results;

use super::args::{Profile, PublishArgs};
use super::baseline::Comparison;
use super::printer::Printer;
use super::{Host, stale};

/// The destinations of a run's results.
pub struct Publish {
    /// The folder that receives `summary.json`, `summary.md` and `index.html`.
    pub folder: Option<PathBuf>,
    /// The comparison with the baseline, for the Markdown page and the annotations.
    pub comparison: Option<Comparison>,
    junit: Option<PathBuf>,
    /// The file to which the Markdown summary is appended.
    markdown: Option<PathBuf>,
    annotations: bool,
}

/// A result file could not be written.
#[derive(Debug, thiserror::Error)]
#[error("failed to write {path}: {cause}")]
pub struct PublishError {
    path: PathBuf,
    cause: io::Error,
}

impl Publish {
    /// The destinations that the flags request, plus those that the profile adds.
    pub fn new(args: &PublishArgs, folder: Option<&Path>, profile: Option<Profile>, host: &Host) -> Publish {
        let is_ci = profile == Some(Profile::Ci);
        let in_folder = folder.filter(|_| is_ci).map(|folder| folder.join(stale::JUNIT));
        Publish {
            folder: folder.map(Path::to_owned),
            comparison: None,
            junit: args.junit.clone().or(in_folder),
            markdown: args
                .markdown
                .clone()
                .or_else(|| host.job_summary.clone().filter(|_| is_ci)),
            annotations: args.annotations || (is_ci && host.on_github),
        }
    }

    /// The line that names the index, if there will be one.
    pub fn index_line(&self) -> Option<String> {
        let index = self.folder.as_ref()?.join(index::FILE);
        Some(terminal(&format!("all results: {}", index.display())))
    }

    /// Writes a run's results to all destinations.
    pub fn write(&self, summary: &RunSummary, printer: &mut Printer) -> Result<(), PublishError> {
        if let Some(folder) = &self.folder {
            self.at(folder, summary.save(folder))?;
            self.at(folder, index::draw(folder, summary).map(drop).map_err(io::Error::other))?;
        }
        let mut markdown = String::new();
        let mut annotations = summary.annotations();
        if let Some(comparison) = &self.comparison {
            markdown = comparison.markdown() + "\n";
            annotations.extend(comparison.annotations());
        }
        let junit = || reports::run::junit(summary).map_err(io::Error::other);
        self.write_for_ci(junit, &(markdown + &summary.markdown()), &annotations, printer)
    }

    /// Writes a drill's results to all destinations.
    pub fn write_drill(&self, results: &Results, printer: &mut Printer) -> Result<(), PublishError> {
        if let Some(folder) = &self.folder {
            self.at(folder, output::save(results, folder))?;
        }
        let junit = || output::junit(results, self.folder.as_deref().unwrap_or(Path::new("")));
        self.write_for_ci(
            junit,
            &output::markdown(results),
            &output::annotations(results),
            printer,
        )
    }

    /// Writes the JUnit file, the Markdown summary and the annotations, but nothing to the folder.
    pub fn write_for_ci(
        &self,
        junit: impl FnOnce() -> io::Result<String>,
        markdown: &str,
        annotations: &str,
        printer: &mut Printer,
    ) -> Result<(), PublishError> {
        // Flush first, because one of the files may be standard output.
        printer.flush();
        if let Some(path) = &self.junit {
            let written = junit().and_then(|xml| Output::new(path, Format::Junit).write(xml.as_bytes()));
            self.at(path, written)?;
        }
        if let Some(path) = &self.markdown {
            // Append, because all steps of a CI job share one summary file.
            let appended = Output::at(path).append(markdown.as_bytes());
            self.at(path, appended.and_then(|()| stale::unmark_pending(path)))?;
        }
        if self.annotations && !annotations.is_empty() {
            printer.workflow_commands(annotations);
        }
        Ok(())
    }

    fn at(&self, path: &Path, result: io::Result<()>) -> Result<(), PublishError> {
        result.map_err(|cause| PublishError {
            path: path.to_owned(),
            cause,
        })
    }
}
