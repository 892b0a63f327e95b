//! The folder that has the latest draft and the programs' logs, however `init` ends.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::draft::Draft;
use super::error::{Error, failed};
use super::runs::Run;

const DRAFT: &str = "draft.toml";
const UNCHECKED: &str = "# UNCHECKED: a draft of `trial init`. It may be incomplete, and its pipelines may not hold.\n";

pub(super) struct Journal {
    pub folder: PathBuf,
}

impl Journal {
    /// Creates `scenario.init` beside `scenario.toml`. If that exists, it takes `scenario.init-2`, and so on.
    pub fn beside(file: &Path) -> Result<Journal, Error> {
        let mut folder = file.with_extension("init");
        for number in 2_u32.. {
            match fs::create_dir(&folder) {
                Ok(()) => break,
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    folder.set_extension(format!("init-{number}"))
                }
                Err(error) => return Err(failed("create", &folder)(error)),
            };
        }
        Ok(Journal { folder })
    }

    /// Replaces the draft in one step, so that a kill leaves a whole one.
    pub fn keep_draft(&self, draft: &Draft) -> Result<(), Error> {
        let file = self.folder.join(DRAFT);
        let partial = file.with_extension("partial");
        fs::write(&partial, UNCHECKED.to_owned() + &draft.file_in(&self.folder)?)
            .and_then(|()| fs::rename(&partial, &file))
            .map_err(failed("write", &file))
    }

    /// Keeps only what programs have printed. Captures and listings may hold secrets that Trial does not know.
    pub fn keep_logs(&self, number: usize, draft: &Draft, run: &Run) -> Result<(), Error> {
        let folder = self.folder.join(format!("run-{number}"));
        fs::create_dir(&folder).map_err(failed("create", &folder))?;
        for (_, name) in run.log_names() {
            let file = folder.join(&name);
            fs::write(&file, draft.redact(&run.log(&name))).map_err(failed("write", &file))?;
        }
        Ok(())
    }

    /// Removes the draft, which the scenario supersedes, and the logs unless they are needed.
    pub fn close(&self, keeps_logs: bool) {
        // What cannot be removed does no harm.
        let _ = if keeps_logs {
            fs::remove_file(self.folder.join(DRAFT))
        } else {
            fs::remove_dir_all(&self.folder)
        };
    }
}
