//! The server that stands in for a database's image.

use sim_scenario::scenario::{Database, DatabaseKind};
use sim_security::named::is_secret;

use super::Program;
use crate::compose::container::Mount;
use crate::compose::{Project, Service};
use crate::placeholders::UNRESOLVED;
use crate::source::{Found, folder};
use crate::yaml::Node;

const SERVERS: [&str; 6] = [
    "postgres",
    "mysqld",
    "mariadbd",
    "redis-server",
    "valkey-server",
    "mongod",
];
const INIT_FOLDER: &str = "/docker-entrypoint-initdb.d";
/// Options with these words would reach outside the trial, run a command, or change how Trial keeps the data.
const NOT_TAKEN: [&str; 14] = [
    "/",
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

/// `None` if the service only uses the image for its client.
pub(super) fn read(
    kind: DatabaseKind,
    program: &mut Program,
    service: &Service,
    project: &Project<'_>,
    found: &mut Found,
) -> Option<Database> {
    let before_options = |word: &&String| !word.starts_with('-');
    let is_client = |word: &String| ["psql", "mysql", "mariadb", "redis-cli", "mongosh"].contains(&word.as_str());
    let server = program.command.iter().position(|word| SERVERS.contains(&word.as_str()));
    let arguments = match server.filter(|&index| !program.command[..index].iter().any(is_client)) {
        Some(index) => &program.command[index + 1..],
        None if program.command.first().filter(before_options).is_some() => return None,
        None => &program.command[..],
    };
    let mut database = Database::new(kind);
    let port = ["PGPORT", "MYSQL_TCP_PORT"]
        .iter()
        .find_map(|name| program.env.get(*name)?.parse().ok());
    database.port = port.unwrap_or(database.port);
    for option in arguments.chunk_by(|_, next| !next.starts_with('-')) {
        let text = option.join(" ") + " ";
        let (name, value) = text
            .trim_start_matches("-c ")
            .split_once([' ', '='])
            .unwrap_or_default();
        match name {
            "-p" | "--port" | "port" => database.port = value.trim().parse().unwrap_or(database.port),
            "--requirepass" => drop(program.env.insert("REDIS_PASSWORD".to_owned(), value.trim().to_owned())),
            _ if !text.starts_with('-') || is_secret(name, "") || NOT_TAKEN.iter().any(|word| text.contains(word)) => {
                let location = service.get("command").map(Node::location).unwrap_or_default();
                found.leave_out(
                    &location,
                    &format!("`{name}`"),
                    "if it matters, add it to the database's `args`",
                );
            }
            // MySQL and MariaDB ignore each other's options if they have this prefix.
            _ if kind == DatabaseKind::Mysql => {
                database
                    .args
                    .extend(option.iter().map(|word| word.replacen("--", "--loose-", 1)));
            }
            _ => database.args.extend_from_slice(option),
        }
    }
    for (from, to) in RENAMED {
        if let Some(value) = program.env.remove(from) {
            program.env.insert(to.to_owned(), value);
        }
    }
    database.init = scripts(service, project);
    Some(database)
}

/// The files and folders that are mounted as init scripts, in the order in which the image runs them.
fn scripts(service: &Service, project: &Project<'_>) -> Vec<String> {
    let mut mounts = Mount::all(service, "volumes", project);
    mounts.retain(|mount| mount.target.starts_with(INIT_FOLDER) && mount.source != UNRESOLVED);
    mounts.sort_by(|left, right| left.target.cmp(&right.target));
    let path = |mount: &Mount<'_>| folder(mount.node.path()).join(&mount.source).display().to_string();
    mounts.iter().map(path).collect()
}
