//! The server of `database = "mysql"`.

use std::ffi::OsString;

use rustix::process::geteuid;
use sim_scenario::scenario::DatabaseKind;

use super::Server;
use crate::databases::Error;
use crate::databases::setup::{Recipe, Setup, Step, argv};

pub(super) const SERVER: Server = Server {
    kind: DatabaseKind::Mysql,
    executables: &["mariadbd", "mysqld"],
    package: "MariaDB or MySQL (`apt install mariadb-server`)",
    extension: "sql",
    log_options: &[("log_error", &["--skip-log-error"])],
    set_up,
    command,
};

/// The server resolves a relative data folder against its installation, so the shell supplies an absolute one.
/// `--secure-file-priv` keeps clients away from the other files of the user who runs Trial.
const IN_CURRENT_FOLDER: &str = r#"exec "$0" "$@" --datadir="$PWD" --secure-file-priv="$PWD""#;

fn is_mariadb(recipe: &Recipe<'_>) -> bool {
    recipe.installation.server.ends_with("mariadbd")
}

/// Server options that keep the files small and disable kernel AIO, which virtual time does not support.
fn options(recipe: &Recipe<'_>) -> Vec<OsString> {
    let mut options = argv![
        "--no-defaults",
        "--skip-name-resolve",
        "--character-set-server=utf8mb4",
        "--innodb-buffer-pool-size=32M",
        "--innodb-flush-method=fsync",
        "--loose-innodb-use-native-aio=0",
    ];
    if is_mariadb(recipe) {
        options.extend(argv!["--innodb-log-file-size=8M"]);
    } else {
        options.extend(argv!["--loose-innodb-redo-log-capacity=8M", "--loose-mysqlx=OFF"]);
    }
    if geteuid().is_root() {
        options.push("--user=root".into());
    }
    options
}

fn command(recipe: &Recipe<'_>) -> Result<Vec<OsString>, Error> {
    let server = argv!["sh", "-c", IN_CURRENT_FOLDER, &recipe.installation.server];
    let port = format!("--port={}", recipe.database.port);
    let listener = argv!["--bind-address=127.0.0.1", port, "--socket=", "--pid-file=server.pid"];
    Ok([server, options(recipe), listener].concat())
}

fn set_up(recipe: &Recipe<'_>, setup: &Setup) -> Result<(), Error> {
    let data = setup.data().display();
    let (installer, mode) = if is_mariadb(recipe) {
        let mode = argv!["--auth-root-authentication-method=normal", "--skip-test-db"];
        (recipe.installation.tool(&["mariadb-install-db"])?, mode)
    } else {
        (recipe.installation.server.clone(), argv!["--initialize-insecure"])
    };
    let mut install = [
        argv![installer],
        options(recipe),
        recipe.args(),
        mode,
        argv![format!("--datadir={data}")],
    ]
    .concat();
    // With `--user`, MariaDB's installer would also change the owner of files in its own installation.
    install.retain(|option| !is_mariadb(recipe) || option != "--user=root");
    setup.run("creating the system tables", &install, b"")?;

    let variable = |name: &str| {
        recipe
            .variable(&format!("MARIADB_{name}"))
            .or_else(|| recipe.variable(&format!("MYSQL_{name}")))
    };
    let socket = format!("--socket={data}/socket");
    let client = recipe.installation.tool(&["mariadb", "mysql"])?;
    let mut client = argv![
        client,
        "--no-defaults",
        &socket,
        "--user=root",
        "--default-character-set=utf8mb4"
    ];
    let server = [command(recipe)?, recipe.args(), argv!["--skip-networking", &socket]].concat();
    let accounts = accounts(variable);
    let mut steps = vec![Step::new("creating the users", &client, accounts.as_bytes())];
    client.extend(variable("DATABASE").map(|name| format!("--database={name}").into()));
    steps.extend(recipe.steps(&client));
    setup
        .run_steps(&server, SERVER.kind.ready_line(), &steps)
        .map_err(|error| match error {
            Error::Step { step, output } if is_mariadb(recipe) && output.contains(" at line ") => {
                Error::MariaDb { step, output }
            }
            error => error,
        })
}

/// The statements that create the users and the database. `root@localhost` stays, and matches only the Unix socket.
fn accounts<'a>(variable: impl Fn(&str) -> Option<&'a str>) -> String {
    let literal = |text: &str| format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"));
    let password = |name: &str| literal(variable(name).unwrap_or_default());
    let user = variable("USER").filter(|user| *user != "root").map(literal);
    let mut statements = vec![
        // With `--skip-grant-tables` in `args`, accounts can only be changed after this statement.
        "FLUSH PRIVILEGES".to_owned(),
        "DROP USER IF EXISTS root@'127.0.0.1', root@'::1'".to_owned(),
        format!("CREATE USER root IDENTIFIED BY {}", password("ROOT_PASSWORD")),
        "GRANT ALL ON *.* TO root WITH GRANT OPTION".to_owned(),
    ];
    statements.extend(
        user.iter()
            .map(|user| format!("CREATE USER {user} IDENTIFIED BY {}", password("PASSWORD"))),
    );
    if let Some(database) = variable("DATABASE").map(|name| name.replace('`', "``")) {
        statements.push(format!("CREATE DATABASE IF NOT EXISTS `{database}`"));
        statements.extend(user.map(|user| format!("GRANT ALL ON `{database}`.* TO {user}")));
    }
    statements.join(";\n")
}
