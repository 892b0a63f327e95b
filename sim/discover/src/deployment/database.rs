//! Converts a database service, which runs from its image or is replaced by an installed server.

use std::collections::BTreeMap;
use std::path::Path;

use sim_import::Message;
use sim_import::compose::{Found, Member, Mount, Project, UNRESOLVED};
use sim_scenario::scenario::{Database, DatabaseKind};
use sim_scenario::secrets::detect::is_secret;

use super::Program;
use crate::group::GroupExt;

const INIT_FOLDER: &str = "/docker-entrypoint-initdb.d";
/// Server options that contain one of these strings are dropped: they would reach outside the trial, run a command, or
/// change how Trial stores the data.
const REJECTED_OPTIONS: [&str; 17] = [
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

/// Whether a database server's setup may read this variable. Servers inherit no variables from the shell.
pub(super) fn reads(variable: &str) -> bool {
    ["POSTGRES", "PGPORT", "MYSQL_", "MARIADB_", "MONGO_INITDB_"]
        .iter()
        .any(|prefix| variable.starts_with(prefix))
}

/// Sets the program's `database`.
pub(super) fn read(
    program: &mut Program,
    kind: DatabaseKind,
    member: &Member,
    project: &Project<'_>,
    found: &mut Found,
) {
    let Member { title, dockerfile, .. } = member;
    let arguments = member.server_arguments().unwrap_or_default();
    let is_on_host = program.group.image.is_none();
    let is_known = |name: &str, value: &str| reads(name) && (is_on_host || !value.contains('$'));
    for (name, value) in dockerfile.env.iter().filter(|(name, value)| is_known(name, value)) {
        program.group.default_variable(name, value);
    }
    if program.group.image.is_some() {
        // The image itself applies the options and init scripts. Keep only the port and login, for Trial's queries.
        let mut database = with_options(kind, arguments, program, title, &mut Found::default());
        database.args.clear();
        program.group.database = Some(database);
        return;
    }

    let copies_more = dockerfile
        .copies
        .iter()
        .any(|(_, target)| !target.starts_with(INIT_FOLDER));
    if DatabaseKind::of_product(member.product()).is_none() || dockerfile.has_run_steps || copies_more {
        found.left_out.push(Message::new(
            title,
            format!("the installed `{}` stands in for its custom image", kind.name()),
            "add the image's tables and settings to the database's `init` and `args`, or use `--program`",
        ));
    } else {
        found
            .notes
            .push(format!("{title}: the installed `{}` stands in for it", kind.name()));
    }
    if member.commands.len() > 1 {
        found.leave_out(
            title,
            "what its command does besides starting the server",
            "if it matters, make it a program",
        );
    }
    let mut database = with_options(kind, arguments, program, title, found);
    database.init = scripts(member, project, found);
    program.group.database = Some(database);
    program
        .left_out
        .retain(|key| !matches!(&**key, "volumes" | "configs" | "PGDATA"));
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
            _ if !text.starts_with('-')
                || is_secret(name, "")
                || REJECTED_OPTIONS.iter().any(|word| text.contains(word)) =>
            {
                found.leave_out(
                    title,
                    &format!("`{name}`"),
                    "if it matters, add it to the database's `args`",
                );
            }
            // With `--loose-`, MySQL and MariaDB ignore an option that only the other one knows, instead of failing.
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
fn scripts(member: &Member, project: &Project<'_>, found: &mut Found) -> Vec<String> {
    let folder = Path::new(INIT_FOLDER);
    let mut by_target = BTreeMap::new();
    for (source, target) in &member.dockerfile.copies {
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
    for mount in Mount::all(&member.service, project).iter().rev() {
        let target = Path::new(&mount.target);
        let location = mount.node.location();
        // The database images ignore init scripts in subfolders.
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
