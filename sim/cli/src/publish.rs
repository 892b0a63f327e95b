//! Results of a run for CI systems: summaries, JUnit XML, annotations.

use std::io;
use std::path::{Path, PathBuf};

use reports::escape::terminal;
use reports::html::index;
use reports::run::RunSummary;
use reports::whole::{Format, Output};
use sim_drill::output;
use sim_drill::results::Results;

use super::args::{Profile, PublishArgs};
use super::baseline::Comparison;
use super::voice::Voice;
use super::{Host, stale};

/// Where results go.
pub struct Publish {
    /// A folder gets `summary.json`, `summary.md` and `index.html`.
    pub folder: Option<PathBuf>,
    /// The run against its baseline, for the Markdown page and the annotations.
    pub comparison: Option<Comparison>,
    junit: Option<PathBuf>,
    /// A file is added to.
    markdown: Option<PathBuf>,
    annotations: bool,
}

/// Something could not be written.
#[derive(Debug, thiserror::Error)]
#[error("failed to write {path}: {cause}")]
pub struct PublishError {
    path: PathBuf,
    cause: io::Error,
}

impl Publish {
    /// What the command line asks for, and what its profile adds.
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
                .or_else(|| host.job_page.clone().filter(|_| is_ci)),
            annotations: args.annotations || (is_ci && host.on_github),
        }
    }

    /// The line that names the index, if there will be one.
    pub fn index_line(&self) -> Option<String> {
        let index = self.folder.as_ref()?.join(index::FILE);
        Some(terminal(&format!("all results: {}", index.display())))
    }

    /// Writes it.
    pub fn write(&self, summary: &RunSummary, voice: &mut Voice) -> Result<(), PublishError> {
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
        self.write_for_ci(junit, &(markdown + &summary.markdown()), &annotations, voice)
    }

    /// The same for a drill.
    pub fn write_drill(&self, results: &Results, voice: &mut Voice) -> Result<(), PublishError> {
        if let Some(folder) = &self.folder {
            self.at(folder, output::save(results, folder))?;
        }
        let junit = || output::junit(results, self.folder.as_deref().unwrap_or(Path::new("")));
        self.write_for_ci(junit, &output::markdown(results), &output::annotations(results), voice)
    }

    /// Writes what the flags ask for, and nothing to the folder.
    pub fn write_for_ci(
        &self,
        junit: impl FnOnce() -> io::Result<String>,
        markdown: &str,
        annotations: &str,
        voice: &mut Voice,
    ) -> Result<(), PublishError> {
        // A file may be standard output.
        voice.flush();
        if let Some(path) = &self.junit {
            let written = junit().and_then(|xml| Output::new(path, Format::Junit).write(xml.as_bytes()));
            self.at(path, written)?;
        }
        if let Some(path) = &self.markdown {
            // The page of a job is one file for all of its steps.
            let appended = Output::at(path).append(markdown.as_bytes());
            self.at(path, appended.and_then(|()| stale::unmark_pending(path)))?;
        }
        if self.annotations && !annotations.is_empty() {
            voice.workflow_commands(annotations);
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
