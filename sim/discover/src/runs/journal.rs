//! The journal: a folder that holds the latest draft and the programs' logs, however `init` ends.

use std::path::{Path, PathBuf};
use std::{fs, io};

use reports::secrets::Redactor;
use sim_scenario::scenario::Role;
use sim_scenario::secrets::detect;

use super::Run;
use reports::atomic_file::{self, Output};

use crate::draft::Draft;
use crate::error::{Error, failed};

const DRAFT: &str = "draft.toml";
const UNCHECKED: &str = "# UNCHECKED: a draft of `trial init`. It may be incomplete, and its pipelines may not hold.\n";

pub(crate) struct Journal {
    pub folder: PathBuf,
}

impl Journal {
    /// Creates the folder `scenario.init` next to `scenario.toml`. If that exists, tries `scenario.init-2`, and so on.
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

    /// Replaces the draft atomically, so that a killed `init` leaves a complete one.
    pub fn keep_draft(&self, draft: &Draft) -> Result<(), Error> {
        let file = self.folder.join(DRAFT);
        let text = UNCHECKED.to_owned() + &draft.file_in(&self.folder)?;
        atomic_file::write(&file, text.as_bytes()).map_err(failed("write", &file))
    }

    /// Saves only the programs' own output. Traffic captures and database listings may hold secrets that Trial does not
    /// know of.
    pub fn keep_logs(&self, number: usize, draft: &Draft, run: &Run) -> Result<(), Error> {
        let folder = self.folder.join(format!("run-{number}"));
        fs::create_dir(&folder).map_err(failed("create", &folder))?;
        for (_, name) in run.log_names() {
            let file = folder.join(&name);
            let responses = run.observation.requests.iter().map(|result| result.body.as_str());
            let log = without_issued_secrets(&draft.redact(&run.log(&name)), responses);
            atomic_file::create(&file, log.as_bytes()).map_err(failed("write", &file))?;
        }
        Ok(())
    }

    /// Removes the draft, which the scenario supersedes, and the logs unless they are needed.
    pub fn close(&self, keeps_logs: bool) {
        // Ignore errors, since leftover files are harmless.
        let _ = if keeps_logs {
            Output::at(&self.folder.join(DRAFT)).remove()
        } else {
            fs::remove_dir_all(&self.folder)
        };
    }
}

/// Redacts the tokens and cookies that programs issued during a run, wherever a response or the log labels them as
/// such.
fn without_issued_secrets<'a>(log: &'a str, responses: impl Iterator<Item = &'a str>) -> String {
    /// The minimum length of a secret. Shorter values are more often words of a message, as in "token: expired".
    const MIN_LENGTH: usize = 12;
    let issued = |text: &'a str| {
        let secrets = detect::find(&Role::Script, text).into_iter();
        secrets
            .map(|secret| &text[secret.range])
            .filter(|secret| secret.len() >= MIN_LENGTH)
    };
    let redactor = Redactor::default().with(responses.flat_map(issued));
    let log_lines = log.split_inclusive('\n');
    let lines = log_lines.map(|line| Redactor::default().with(issued(line)).redact(line));
    redactor.redact(&String::from_iter(lines))
}

#[cfg(test)]
mod tests {
    use super::without_issued_secrets;

    #[test]
    fn tokens_and_cookies_of_a_login_stay_out_of_kept_logs() {
        let log = "got Zq9xw-made-up-1\nCookie: session=made-up-2\ntoken: expired\n";
        let kept = without_issued_secrets(log, [r#"{"token": "Zq9xw-made-up-1"}"#].into_iter());
        assert_eq!(kept, "got [redacted]\nCookie: [redacted]\ntoken: expired\n");
    }
}
