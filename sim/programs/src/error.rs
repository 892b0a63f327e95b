//! Why a scenario's programs cannot be run.

use std::io;

use reports::escape::printable;
use sim_scenario::toml_file::error::ScenarioError;

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// There is neither a command nor a program to run.
    #[error("there is nothing to run\n  hint: add `-- COMMAND`, or [[programs]] to the scenario")]
    NothingToExec,
    /// The folder of a scenario's programs or command is missing.
    #[error("`directory` is `{}`, which is not a folder\n  hint: set it to where the programs are, relative to the \
         scenario file", printable(.0))]
    Directory(String),
    /// A command or its folder cannot be written to a scenario file.
    #[error("`{}` is not valid UTF-8\n  hint: rename it", printable(.0))]
    NotUnicode(String),
    /// The host lacks something that the programs need. The inner error includes its own hint.
    #[error("{0}")]
    Host(io::Error),
    #[error("{0}")]
    Scenario(#[from] ScenarioError),
}
