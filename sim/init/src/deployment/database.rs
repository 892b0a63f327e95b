//! The server that a database's image has, or that stands in for it.

use std::collections::BTreeMap;
use std::path::Path;

use sim_import::Message;
use sim_import::compose::container::Mount;
use sim_import::compose::{Project, Service};
use sim_import::named::is_secret;
use sim_import::placeholders::UNRESOLVED;
use sim_import::source::Found;
use sim_scenario::scenario::{Database, DatabaseKind};

use super::Program;
use super::dockerfile::Dockerfile;
use super::health::HealthCheck;
use super::script::file_name;
use crate::group::GroupExt;

const SERVERS: [&str; 6] = [
    "postgres",
    "mysqld",
    "mariadbd",
    "redis-server",
    "valkey-server",
    "mongod",
];
/// Commands that run their arguments.
const WRAPPERS: [&str; 3] = ["docker-entrypoint.sh", "entrypoint.sh", "env"];
const INIT_FOLDER: &str = "/docker-entrypoint-initdb.d";
/// Options with these words would reach outside the trial, run a command, or change how Trial keeps the data.
const NOT_TAKEN: [&str; 17] = [
    UNRESOLVED,
    "/",
    "--fork",
    "--logpath",
    "bind",
    "listen",
    "-h ",
    "-i ",
    "command",
    "daemonize",
    "--save",
    "--appendonly",
    "--user",
    "--replSet",
    "--replicaof",
    "--slaveof",
    "authentication",
];
/// Bitnami's names for the variables of the official images.
const RENAMED: [(&str, &str); 2] = [
    ("POSTGRESQL_USERNAME", "POSTGRES_USER"),
    ("POSTGRESQL_DATABASE", "POSTGRES_DB"),
];

/// Whether a server's setup may read a variable. It inherits none.
pub(super) fn reads(variable: &str) -> bool {
    ["POSTGRES", "PGPORT", "MYSQL_", "MARIADB_", "MONGO_INITDB_"]
        .iter()
        .any(|prefix| variable.starts_with(prefix))
}

/// Sets the program's `database`, unless the service is something else, or only uses the image for its client.
pub(super) fn read(
    program: &mut Program,
    product: &str,
    commands: &[Vec<String>],
    service: &Service,
    project: &Project<'_>,
    found: &mut Found,
) {
    let title = service.title(&program.group.name);
    let dockerfile = Dockerfile::of(service, project).unwrap_or_default();
    let product = if dockerfile.base.is_empty() {
        product
    } else {
        file_name(&dockerfile.base)
    };
    let official = DatabaseKind::of_product(product);
    let Some(kind) = official.or_else(|| {
        guess(
            product,
            program,
            &super::ports::read(service, project),
            HealthCheck::of(service, project),
        )
    }) else {
        return;
    };
    let arguments = match commands {
        [] => server_arguments(&dockerfile.argv),
        _ => commands.iter().find_map(|command| server_arguments(command)),
    };
    let Some(arguments) = arguments else { return };
    let is_on_host = program.group.image.is_none();
    let is_known = |name: &str, value: &str| reads(name) && (is_on_host || !value.contains('$'));
    for (name, value) in dockerfile.env.iter().filter(|(name, value)| is_known(name, value)) {
        program.group.default_variable(name, value);
    }
    if program.group.image.is_some() {
        // The image applies the options and the scripts. Queries only need the port and the login.
        let mut database = with_options(kind, arguments, program, &title, &mut Found::default());
        database.args.clear();
        program.group.database = Some(database);
        return;
    }

    let copies_more = dockerfile
        .copies
        .iter()
        .any(|(_, target)| !target.starts_with(INIT_FOLDER));
    if official.is_none() || dockerfile.has_run_steps || copies_more {
        found.left_out.push(Message::new(
            &title,
            format!("the installed `{}` stands in for its custom image", kind.word()),
            "add the image's tables and settings to the database's `init` and `args`, or use `--program`",
        ));
    }
    if commands.len() > 1 {
        found.leave_out(
            &title,
            "what its command does besides starting the server",
            "if it matters, make it a program",
        );
    }
    let mut database = with_options(kind, arguments, program, &title, found);
    database.init = scripts(&dockerfile, service, project, found);
    program.group.database = Some(database);
    program.left_out.retain(|key| key != "volumes" && key != "configs");
}

/// The server in an image of another name. Its clients often have its name and its variables too, so one sign is not
/// enough.
fn guess(
    product: &str,
    program: &Program,
    ports: &[super::ports::Port],
    check: Option<HealthCheck>,
) -> Option<DatabaseKind> {
    let last_word = product
        .trim_end_matches(|letter: char| !letter.is_alphabetic())
        .rsplit(['-', '_'])
        .next()?;
    let is_client = !program.group.depends_on.is_empty()
        || program
            .group
            .env
            .iter()
            .any(|(name, _)| name.ends_with("_HOST") && !name.ends_with("ROOT_HOST"));
    let signs = [
        (DatabaseKind::Postgresql, "POSTGRES_PASSWORD", "pg_isready"),
        (DatabaseKind::Mysql, "MYSQL_ROOT_PASSWORD", "mysqladmin"),
        (DatabaseKind::Redis, "REDIS_ARGS", "redis-cli"),
        (DatabaseKind::Mongodb, "MONGO_INITDB_ROOT_PASSWORD", "mongosh"),
    ];
    signs.into_iter().find_map(|(kind, variable, tool)| {
        let has_port = ports.iter().any(|port| port.target == kind.port());
        let signs = [
            has_port,
            DatabaseKind::of_product(last_word) == Some(kind),
            !is_client && program.group.variable(variable).is_some(),
            !is_client && check.as_ref().is_some_and(|check| check.0.contains(tool)),
        ];
        let count = signs.into_iter().filter(|sign| *sign).count();
        (count >= 2 && (has_port || ports.is_empty())).then_some(kind)
    })
}

/// `None` if the command does not start the server. The images take options alone as the server's.
fn server_arguments(command: &[String]) -> Option<&[String]> {
    match command {
        [first, rest @ ..] if SERVERS.contains(&file_name(first)) => Some(rest),
        [first, rest @ ..] if WRAPPERS.contains(&file_name(first)) => server_arguments(rest),
        [first, _, rest @ ..] if first == "gosu" => server_arguments(rest),
        [first, ..] if !first.starts_with('-') && !first.ends_with(".conf") => None,
        options => Some(options),
    }
}

fn with_options(
    kind: DatabaseKind,
    arguments: &[String],
    program: &mut Program,
    title: &str,
    found: &mut Found,
) -> Database {
    let mut database = Database::new(kind);
    let port = ["PGPORT", "MYSQL_TCP_PORT"]
        .iter()
        .find_map(|name| program.group.variable(name)?.parse().ok());
    database.port = port.unwrap_or(database.port);
    for option in arguments.chunk_by(|_, next| !next.starts_with('-')) {
        let text = option.join(" ") + " ";
        let (name, value) = text
            .trim_start_matches("-c ")
            .split_once([' ', '='])
            .unwrap_or_default();
        match name {
            "-p" | "--port" | "port" => database.port = value.trim().parse().unwrap_or(database.port),
            "--requirepass" => program.group.set_variable("REDIS_PASSWORD", value.trim()),
            "--appendonly" if value == "yes " => {}
            "timezone" | "log_timezone" | "log_line_prefix" => database.args.extend_from_slice(option),
            _ if !text.starts_with('-') || is_secret(name, "") || NOT_TAKEN.iter().any(|word| text.contains(word)) => {
                found.leave_out(
                    title,
                    &format!("`{name}`"),
                    "if it matters, add it to the database's `args`",
                );
            }
            // MySQL and MariaDB ignore each other's options if they have this prefix.
            _ if kind == DatabaseKind::Mysql => {
                database.args.push(option[0].replacen("--", "--loose-", 1));
                database.args.extend_from_slice(&option[1..]);
            }
            _ => database.args.extend_from_slice(option),
        }
    }
    for (from, to) in RENAMED {
        if let Some(value) = program.group.variable(from).map(str::to_owned) {
            program.group.set_variable(to, &value);
        }
    }
    database
}

/// The files and folders that are copied or mounted as init scripts, in the order in which the image runs them.
fn scripts(dockerfile: &Dockerfile, service: &Service, project: &Project<'_>, found: &mut Found) -> Vec<String> {
    let folder = Path::new(INIT_FOLDER);
    let mut by_target = BTreeMap::new();
    for (source, target) in &dockerfile.copies {
        let name = source.file_name().unwrap_or_default();
        if Path::new(target) == folder {
            let is_all = name.to_string_lossy().starts_with('*');
            by_target.insert(
                folder.join(name),
                if is_all {
                    source.with_file_name(".")
                } else {
                    source.clone()
                },
            );
        } else if Path::new(target).parent() == Some(folder) {
            by_target.insert(target.into(), source.clone());
        }
    }
    for mount in Mount::all(service, project).iter().rev() {
        let target = Path::new(&mount.target);
        let location = mount.node.location();
        // The images do not look into subfolders.
        if target == folder || target.parent() == Some(folder) && target.extension().is_some() {
            by_target.retain(|hidden, _| !hidden.starts_with(target));
            match mount.source(project) {
                Some(source) => drop(by_target.insert(target.to_owned(), source)),
                None => found.leave_out(
                    &location,
                    "this init script, which is not a file",
                    "save it as one, and add it to the database's `init`",
                ),
            }
        } else if [".conf", ".cnf", "conf.d"]
            .iter()
            .any(|ending| mount.target.ends_with(ending))
        {
            found.leave_out(
                &location,
                "this configuration",
                "add the settings that matter to the database's `args`",
            );
        }
    }
    by_target.values().map(|path| path.display().to_string()).collect()
}
