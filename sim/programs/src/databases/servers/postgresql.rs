//! The server of `database = "postgresql"`.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::chown;
use std::path::Path;

use rustix::process::geteuid;
use sim_scenario::scenario::DatabaseKind;

use super::Server;
use crate::databases::setup::{Recipe, Setup, Step, argv};
use crate::databases::{Error, installation};

pub(super) const SERVER: Server = Server {
    kind: DatabaseKind::Postgresql,
    executables: &["postgres"],
    package: "PostgreSQL (`apt install postgresql`)",
    extension: "sql",
    log_options: &[
        ("logging_collector", &["--logging_collector=off"]),
        ("log_destination", &["--log_destination=stderr"]),
    ],
    set_up,
    command,
};

/// The user and group id for the server when Trial runs as root, since PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

const SETTINGS: &str = "
unix_socket_directories = ''
shared_buffers = 8MB
dynamic_shared_memory_type = mmap
autovacuum = off
";

/// Drops `template0`, since each database adds 300 files for every trial to unpack. `CREATE DATABASE` needs only
/// `template1`.
const DROP_TEMPLATE0: &[u8] = b"ALTER DATABASE template0 IS_TEMPLATE false; DROP DATABASE template0;";

fn unprivileged(executable: &Path) -> Result<Vec<OsString>, Error> {
    if !geteuid().is_root() {
        return Ok(argv![executable]);
    }
    let setpriv = installation::search(None, &["setpriv"], "util-linux")?;
    let id = NOBODY.to_string();
    Ok(argv![
        setpriv,
        "--reuid",
        &id,
        "--regid",
        &id,
        "--clear-groups",
        executable
    ])
}

fn command(recipe: &Recipe<'_>) -> Result<Vec<OsString>, Error> {
    let (mut command, data) = if geteuid().is_root() {
        // Reach the data folder through a file descriptor, which works even if only root may enter a parent folder.
        (
            argv!["sh", "-c", r#"exec 9<. && cd / && exec "$@""#, "sh"],
            "/proc/self/fd/9",
        )
    } else {
        (Vec::new(), ".")
    };
    command.extend(unprivileged(&recipe.installation.server)?);
    command.extend(argv![
        "-D",
        data,
        "-h",
        "127.0.0.1",
        "-p",
        recipe.database.port.to_string()
    ]);
    Ok(command)
}

fn set_up(recipe: &Recipe<'_>, setup: &Setup) -> Result<(), Error> {
    let user = recipe.variable("POSTGRES_USER").unwrap_or("postgres");
    let database = recipe.variable("POSTGRES_DB").unwrap_or(user);
    let data = setup.data();
    if geteuid().is_root() {
        chown(data, Some(NOBODY), Some(NOBODY))?;
    }
    let mut initdb = unprivileged(&recipe.installation.tool(&["initdb"])?)?;
    // Turn off password checks. They would send the template's random salt, so a rebuilt template would change the
    // trial.
    initdb.extend(argv![
        "-D",
        data,
        "-U",
        user,
        "--auth=trust",
        "--encoding=UTF8",
        "--no-sync",
        "--wal-segsize=1"
    ]);
    let options = recipe.variable("POSTGRES_INITDB_ARGS").unwrap_or_default();
    let options = options
        .split_whitespace()
        .filter(|option| !option.starts_with("--auth"));
    initdb.extend(options.map(|option| option.replace(['"', '\''], "").into()));
    setup.run("initdb", &initdb, b"")?;
    File::options()
        .append(true)
        .open(data.join("postgresql.conf"))?
        .write_all(SETTINGS.as_bytes())?;

    let psql = recipe.installation.tool(&["psql"])?;
    let client = |database: &str| {
        let name = format!("dbname='{}'", database.replace('\\', "\\\\").replace('\'', "\\'"));
        argv![
            &psql,
            "-Xq",
            "-vON_ERROR_STOP=1",
            "-f-",
            "-h",
            data,
            "-p5432",
            "-U",
            user,
            "-d",
            name
        ]
    };
    let setup_options = argv!["--fsync=off", "-h", "", "-p5432", "-k", data];
    let server = [command(recipe)?, recipe.args(), setup_options].concat();
    let creation = format!("CREATE DATABASE \"{}\"", database.replace('"', "\"\""));
    let mut steps = Vec::new();
    if database != "postgres" {
        steps.push(Step::new(
            "creating the database",
            &client("postgres"),
            creation.as_bytes(),
        ));
    }
    steps.extend(recipe.steps(&client(database)));
    steps.push(Step::new("dropping template0", &client("template1"), DROP_TEMPLATE0));
    setup.run_steps(&server, SERVER.kind.ready_line(), &steps)
}
