//! The user's SQL scripts. They are assigned to servers only when a draft is rendered, because a later run may still
//! reveal their database.

use std::path::Path;

use reports::escape::shell_word;
use sim_import::Message;
use sim_scenario::scenario::{Command, Database, DatabaseKind, ProgramGroup, Volume};

use crate::group::GroupExt;
use crate::hosts::Hosts;

const DATABASE_NAMES: [&str; 4] = ["POSTGRES_DB", "MARIADB_DATABASE", "MYSQL_DATABASE", "POSTGRES_USER"];
/// The path at which the script is mounted in a step that runs from an image.
const MOUNTED: &str = "/trial-step.sql";

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Script {
    pub path: String,
    /// The name of a server, or of a server's default database. `None` means every SQL server.
    target: Option<String>,
    pub(crate) database: Option<String>,
    /// The program that runs the script, or `None` for an init script.
    pub step: Option<String>,
}

impl Script {
    /// Parses `[SERVER[/DATABASE]=]FILE`.
    pub fn parse(flag: &str, argument: &str, hosts: &Hosts) -> Result<Script, Message> {
        let mut script = Script {
            path: argument.to_owned(),
            target: None,
            database: None,
            step: None,
        };
        if let Some((target, path)) = argument.split_once('=')
            && !Path::new(argument).exists()
        {
            let mut names = target.splitn(2, '/').map(str::to_owned);
            script.target = names.next();
            script.database = names.next();
            path.clone_into(&mut script.path);
            script.require_one_server(flag, hosts)?;
        }
        let path = Path::new(&script.path);
        let is_init_folder = flag == "--sql" && script.database.is_none() && path.is_dir();
        let is_mounted = sql_servers(hosts).any(|(server, _)| server.image.is_some());
        if !path.is_file() && !is_init_folder || is_mounted && script.mount(MOUNTED).is_none() {
            return Err(Message::new(
                flag,
                format!("cannot use {}", script.path),
                "give an existing file, without a colon in its path",
            ));
        }
        Ok(script)
    }

    /// Fails unless the script matches exactly one server. Passes if no server is known yet, as happens without a
    /// Compose file.
    pub(crate) fn require_one_server(&self, flag: &str, hosts: &Hosts) -> Result<(), Message> {
        let names = Vec::from_iter(sql_servers(hosts).map(|(server, _)| server.name.as_str()));
        if names.is_empty() || self.servers(hosts).count() == 1 {
            return Ok(());
        }
        let hint = format!(
            "write `SERVER=FILE` or `SERVER/DATABASE=FILE`, with one of [{}]",
            names.join(", ")
        );
        Err(Message::new(
            flag,
            format!("it is unclear which database {} is for", self.path),
            hint,
        ))
    }

    /// The servers that the script runs on.
    pub fn servers<'a>(&self, hosts: &'a Hosts) -> impl Iterator<Item = (&'a ProgramGroup, &'a Database)> {
        sql_servers(hosts).filter(|(server, _)| match self.target.as_deref() {
            None => true,
            Some(name) if sql_servers(hosts).any(|(other, _)| other.is_named(name)) => server.is_named(name),
            Some(name) => first_of(server, &DATABASE_NAMES) == Some(name),
        })
    }

    /// Adds the script to `group`, if that is the script's server or its step. `index` is the script's position among
    /// all scripts.
    pub fn apply(&self, index: usize, group: &mut ProgramGroup, hosts: &Hosts) {
        for (server, database) in self.servers(hosts) {
            if self.step.as_ref() == Some(&group.name) {
                // A server that was discovered at `localhost` cannot be reached by name in real time.
                let is_local = hosts.guessed.contains(&server.name) && server.name == database.kind.name();
                let host = if is_local { "127.0.0.1" } else { &server.name };
                return self.run_client(group, server, database, host);
            }
            if self.step.is_some() || server.name != group.name {
                continue;
            }
            match &mut group.database {
                Some(database) if group.image.is_none() => database.init.push(self.path.clone()),
                _ => group
                    .volumes
                    .extend(self.mount(&format!("/docker-entrypoint-initdb.d/zz-{index:02}.sql"))),
            }
            // The script needs a database to run in, even if the name of the service's database is not known yet.
            if database.kind == DatabaseKind::Mysql && group.variable("MARIADB_DATABASE").is_none() {
                group.default_variable("MYSQL_DATABASE", "test");
            }
        }
    }

    /// Makes `step` run the script with the database's command-line client. It runs as one transaction, so a failed
    /// attempt leaves no rows behind.
    fn run_client(&self, step: &mut ProgramGroup, server: &ProgramGroup, database: &Database, host: &str) {
        step.depend_on(&server.name);
        let mut file = self.path.as_str();
        if server.image.is_some() {
            step.image.clone_from(&server.image);
            step.entrypoint = Some(Vec::new());
            step.volumes.extend(self.mount(MOUNTED));
            file = MOUNTED;
        }
        let file = shell_word(file);
        let port = database.port;
        let named = |variables: &[&str]| self.database.as_deref().or(first_of(server, variables));
        let (line, variable, password) = if database.kind == DatabaseKind::Postgresql {
            let user = server.variable("POSTGRES_USER").unwrap_or("postgres");
            let login = format!(
                "-U {} -d {}",
                shell_word(user),
                shell_word(named(&["POSTGRES_DB"]).unwrap_or(user))
            );
            let line = format!("psql -Xqw1 -v ON_ERROR_STOP=1 -h {host} -p {port} {login} -f {file}");
            (line, "PGPASSWORD", ["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"])
        } else {
            let name = named(&["MARIADB_DATABASE", "MYSQL_DATABASE"])
                .map(shell_word)
                .unwrap_or_default();
            let input = format!("(echo 'BEGIN;'; cat {file}; echo; echo ';COMMIT')");
            let line = format!(
                "{input} | $(command -v mariadb || echo mysql) --no-defaults -h {host} -P {port} -u root {name}"
            );
            (line, "MYSQL_PWD", ["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"])
        };
        step.command = Command::Shell(line);
        if let Some(password) = first_of(server, &password) {
            step.set_variable(variable, password);
        }
    }

    fn mount(&self, target: &str) -> Option<Volume> {
        Volume::parse(&format!("{}:{target}:ro", Path::new(".").join(&self.path).display())).ok()
    }
}

fn sql_servers(hosts: &Hosts) -> impl Iterator<Item = (&ProgramGroup, &Database)> {
    let running = hosts
        .programs
        .iter()
        .filter(|program| !hosts.commented_out.contains(&program.name));
    let servers = running.filter_map(|program| Some((program, program.database.as_ref()?)));
    servers.filter(|(_, database)| matches!(database.kind, DatabaseKind::Postgresql | DatabaseKind::Mysql))
}

fn first_of<'a>(server: &'a ProgramGroup, variables: &[&str]) -> Option<&'a str> {
    variables.iter().find_map(|name| server.variable(name))
}
