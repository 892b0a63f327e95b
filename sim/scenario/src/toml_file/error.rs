//! Errors in scenario files, and how they are shown.

use core::ops::Range;
use std::borrow::Cow;

use reports::encoding::NotText;
use reports::escape::terminal;
use reports::secrets::MASK;

use super::sources::Sources;

/// The error of loading a scenario. All variants but [`ScenarioError::NothingThere`] are usage errors.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The path does not exist.
    #[error("{path} does not exist")]
    Missing {
        /// The path, as the user gave it.
        path: String,
        /// The shipped scenario or folder that has this name.
        shipped: Option<&'static str>,
    },
    /// The path is neither a file nor a folder.
    #[error("{path} is neither a file nor a folder")]
    NotAFile {
        /// The path, as the user gave it.
        path: String,
    },
    /// A folder where one file is needed.
    #[error("{path} is a folder, not a scenario file")]
    IsAFolder {
        /// The path, as the user gave it.
        path: String,
    },
    /// A folder holds no scenario file.
    #[error("{path} holds no scenario")]
    NothingThere {
        /// The path, as the user gave it.
        path: String,
    },
    /// The file or folder could not be read.
    #[error("{path} cannot be read: {cause}")]
    Unreadable {
        /// The path, as the user gave it.
        path: String,
        /// The reason, usually from the operating system.
        cause: String,
    },
    /// The file is larger than any scenario.
    #[error("{path} has {bytes} bytes; a scenario file has at most {limit}")]
    TooLarge {
        /// The path, as the user gave it.
        path: String,
        /// The file's size in bytes.
        bytes: u64,
        /// The largest accepted size in bytes.
        limit: u64,
    },
    /// The file is not valid UTF-8.
    #[error("{path} cannot be read: {cause}")]
    NotUtf8 {
        /// The path, as the user gave it.
        path: String,
        /// Which line is malformed, or that the file is binary.
        cause: String,
    },
    /// Two files have the same scenario name, so their results would share a folder.
    #[error("two scenarios are called `{name}`: {first} and {second}")]
    SameName {
        /// The scenario's name.
        name: String,
        /// The path of the first file.
        first: String,
        /// The path of the second file.
        second: String,
    },
    /// No built-in scenario has this name.
    #[error("no shipped scenario or folder of them is called `{name}`")]
    NotShipped {
        /// The scenario's name.
        name: String,
        /// The most similar name of a built-in scenario, if one is close.
        nearest: Option<&'static str>,
    },
    /// The file was read, but is not a valid scenario.
    #[error("{} has {} {}", sources.path(), problems.len(), if problems.len() == 1 { "problem" } else { "problems" })]
    Invalid {
        /// The file, with those that it includes.
        sources: Sources,
        /// The problems, in file order. Never empty.
        problems: Vec<Problem>,
    },
}

/// An error, warning or note about one location in a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Problem {
    /// The description of the problem: a lowercase sentence without a full stop.
    pub message: String,
    /// The byte range that the problem refers to.
    pub span: Range<usize>,
    /// How to fix the problem, if known.
    pub hint: Option<String>,
}

impl Problem {
    /// Creates a problem without a hint.
    pub fn new(span: Range<usize>, message: impl Into<String>) -> Problem {
        Problem {
            message: message.into(),
            span,
            hint: None,
        }
    }

    /// Adds a hint on how to fix the problem.
    pub fn hint(mut self, hint: impl Into<String>) -> Problem {
        self.hint = Some(hint.into());
        self
    }
}

/// The maximum number of problems shown per file.
const MAX_SHOWN: usize = 20;

impl ScenarioError {
    /// Creates the error for these problems, masking any secrets in their messages and hints.
    pub(crate) fn invalid(sources: &Sources, mut problems: Vec<Problem>) -> ScenarioError {
        for Problem { message, span, hint } in &mut problems {
            for secret in sources.secrets_in(span).filter(|secret| secret.len() > 3) {
                for text in hint.iter_mut().chain([&mut *message]) {
                    *text = text.replace(secret, MASK);
                }
            }
        }
        let sources = sources.clone();
        ScenarioError::Invalid { sources, problems }
    }

    /// Formats the error with the file, line, column, excerpt and hint of each problem. `fancy` adds colours for a
    /// terminal.
    #[must_use]
    pub fn render(&self, fancy: bool) -> String {
        if let ScenarioError::Invalid { sources, problems } = self {
            return render_problems(sources, problems, Severity::Error, fancy);
        }
        let hint = match self.hint() {
            Some(hint) => format!("  hint: {}\n", terminal(&hint)),
            None => String::new(),
        };
        format!("error: {}\n{hint}", terminal(&self.to_string()))
    }

    /// Converts this error into a problem at `span`, where a scenario refers to the file that failed to load. `hint` is
    /// used unless the error is about the file's encoding.
    #[doc(hidden)]
    #[must_use]
    pub fn at(&self, span: Range<usize>, hint: &str) -> Problem {
        let is_not_text = matches!(self, ScenarioError::NotUtf8 { .. });
        Problem::new(span, self.to_string()).hint(if is_not_text { NotText::HINT } else { hint })
    }

    fn hint(&self) -> Option<Cow<'static, str>> {
        let fixed = match self {
            ScenarioError::NotShipped { nearest, .. } => {
                let meant = nearest.map_or(String::new(), |name| format!("did you mean `{name}`? "));
                return Some(format!("{meant}`trial list --shipped` shows all").into());
            }
            ScenarioError::Missing { path, shipped } => return Some(missing_path(path, *shipped).into()),
            ScenarioError::IsAFolder { .. } => {
                Some("give one file of it; `trial run` and `trial lint` take folders too")
            }
            ScenarioError::NothingThere { .. } => Some("scenario files end in `.toml`"),
            ScenarioError::NotUtf8 { .. } => Some(NotText::HINT),
            ScenarioError::SameName { .. } => {
                Some("a scenario is called by its path below `scenarios`, or below the folder given; rename one")
            }
            ScenarioError::TooLarge { .. } => {
                Some("replace long lists of faults with `every`, or remove entries of `[described]`")
            }
            ScenarioError::NotAFile { .. } | ScenarioError::Unreadable { .. } | ScenarioError::Invalid { .. } => None,
        };
        fixed.map(Cow::Borrowed)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Severity {
    /// The file is not a valid scenario.
    Error,
    /// The scenario is valid, but may not do what the author intended.
    Warning,
    /// Nothing is wrong, but the user should know.
    Note,
}

/// Renders at most [`MAX_SHOWN`] problems of one file for the terminal.
pub fn render_problems(sources: &Sources, problems: &[Problem], severity: Severity, fancy: bool) -> String {
    let label = match (severity, fancy) {
        (Severity::Error, true) => "\x1b[1;31merror\x1b[0m",
        (Severity::Error, false) => "error",
        (Severity::Warning, true) => "\x1b[1;33mwarning\x1b[0m",
        (Severity::Warning, false) => "warning",
        (Severity::Note, true) => "\x1b[1;36mnote\x1b[0m",
        (Severity::Note, false) => "note",
    };
    let mut rendered = String::new();
    for problem in problems.iter().take(MAX_SHOWN) {
        rendered.push_str(&format!("{label}: {}\n", terminal(&problem.message)));
        rendered.push_str(&sources.excerpt(&problem.span, fancy));
        if let Some(hint) = &problem.hint {
            rendered.push_str(&format!("  hint: {}\n", terminal(hint)));
        }
    }
    if problems.len() > MAX_SHOWN {
        rendered.push_str(&format!(
            "… and {} more in {}\n",
            problems.len() - MAX_SHOWN,
            terminal(sources.path())
        ));
    }
    rendered
}

/// The hint for a path that does not exist.
fn missing_path(path: &str, shipped: Option<&str>) -> String {
    match shipped {
        Some(name) => format!("did you mean the built-in `shipped:{name}`?"),
        None if std::path::Path::new(path).extension().is_none() && !path.ends_with('/') && !path.is_empty() => {
            format!("give a folder of scenarios, or a file with its extension, such as `{path}.toml`")
        }
        None => "give a scenario file, or a folder of them such as `scenarios`".to_owned(),
    }
}
