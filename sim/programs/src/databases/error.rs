//! Errors in finding and setting up a server.

use std::io;
use std::path::{Path, PathBuf};

use reports::escape::terminal;

/// Why a server cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An executable was not found.
    #[error("`{executable}` is not installed\n  hint: install {package}, or add its folder to PATH")]
    Missing {
        executable: &'static str,
        /// The package that provides the executable.
        package: &'static str,
    },
    /// An entry of `init` is unusable.
    #[error(
        "cannot use {}: {cause}\n  hint: `init` lists `.{extension}` files, or folders of them",
        shown(path)
    )]
    Script {
        path: PathBuf,
        cause: io::Error,
        /// The extension of this server's scripts.
        extension: &'static str,
    },
    /// A step of the setup failed.
    #[error(
        "{step} failed:\n{output}\n  hint: check the program's `init`, `args` and `env`. For a script that needs \
         the tables that a service creates, use `trial init --exec --seed-sql`"
    )]
    Step {
        /// The name of the tool or script that failed.
        step: String,
        /// The last lines of the step's output.
        output: String,
    },
    /// A script failed on MariaDB, and may have been written for MySQL.
    #[error(
        "{step} failed:\n{output}\n  hint: MariaDB stands in for MySQL here. If the script needs MySQL, as the \
         `utf8mb4_0900` collations do, put MySQL's folder first on PATH"
    )]
    MariaDb {
        /// The script.
        step: String,
        /// The last lines that the client printed.
        output: String,
    },
    /// The template cannot be stored.
    #[error("cannot write to the cache: {0}\n  hint: set XDG_CACHE_HOME to a folder that you can write to")]
    Cache(io::Error),
    /// Creating a temporary file or a process failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

pub(crate) fn shown(path: &Path) -> String {
    terminal(&path.to_string_lossy())
}
