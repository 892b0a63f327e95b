//! The programs of a draft, and the addresses at which they find each other and the brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use broker_core::protocol::ApiKey;
use sim_scenario::scenario::{Command, Database, DatabaseKind, Ready, Restart, Stub, StubKind};
use sim_scenario::toml_file::writer::{inline, list, quoted};

use crate::deployment::{Image, Program, is_docker_host, is_host_name};

const LOCALHOST: &str = "localhost";
/// The default of `[cluster] aliases`, which a list in the file replaces.
const USUAL_BROKERS: [&str; 2] = ["localhost:9092", "kafka:9092"];

#[derive(Clone, PartialEq, Default)]
pub(super) struct Hosts {
    /// The applications that run come first.
    pub programs: Vec<Program>,
    /// The command of each application. One without a command or an image is written as a comment.
    pub commands: BTreeMap<String, Command>,
    /// The databases that are written as a comment, because their server is missing and nothing has asked for it.
    pub uninstalled: BTreeSet<String>,
    pub brokers: BTreeSet<(String, u16)>,
    /// The user's scripts for SQL databases.
    pub sql: Vec<String>,
    /// The addresses at which an HTTP stub stands in for an unknown server.
    pub stand_ins: BTreeSet<String>,
    /// The databases and mail servers that only a refused connection has suggested.
    pub guessed: BTreeSet<String>,
}

impl Hosts {
    pub fn runs(&self, program: &Program) -> bool {
        self.commands.contains_key(&program.name)
            || program.image.as_ref().is_some_and(|image| !image.is_dashboard)
            || program.stub.is_some()
            || program.database.is_some() && !self.uninstalled.contains(&program.name)
    }

    /// The databases that run.
    pub fn databases(&self) -> impl Iterator<Item = (&Program, &Database)> {
        let running = self.programs.iter().filter(|program| self.runs(program));
        running.filter_map(|program| Some((program, program.database.as_ref()?)))
    }

    /// The databases and stubs that run, each with a description.
    pub fn servers(&self) -> impl Iterator<Item = (&Program, String)> {
        let running = self.programs.iter().filter(|program| self.runs(program));
        running.filter_map(|program| {
            let name = &program.name;
            let title = match &program.database {
                Some(database) => format!("{} at {name}:{}", database.kind.word(), database.port),
                None if program.stub.as_ref()?.kind == StubKind::Smtp => format!("the mail server `{name}`"),
                None => format!("the HTTP stub `{name}`"),
            };
            Some((program, title))
        })
    }

    pub fn add_broker(&mut self, host: &str, port: u16) {
        if is_host_name(host) && port > 0 {
            self.brokers
                .insert((if is_loopback(host) { LOCALHOST } else { host }.to_owned(), port));
        }
    }

    /// Serves an address that `client` was refused at, if its name or its port says what belongs there.
    pub fn serve(&mut self, client: &str, host: &str, port: u16) {
        if !is_host_name(host) || port == 0 {
            return;
        }
        if (9092..=9098).contains(&(port % 10_000)) {
            return self.add_broker(host, port);
        }
        let is_machine = is_docker_host(host);
        let publishes = |program: &Program| is_machine && program.target_of(port).is_some();
        let is_meant = |program: &Program| {
            let has_port = program.database.as_ref().is_some_and(|database| database.port == port)
                || program.stub.as_ref().is_some_and(|stub| stub.ports.contains(&port));
            program.is_named(host) || is_machine && has_port
        };
        let publisher = self.programs.iter().position(publishes);
        let known = publisher.or_else(|| self.programs.iter().position(is_meant));
        let Some(index) = known.or_else(|| self.add_server(host, port)) else {
            return;
        };
        let program = &mut self.programs[index];
        let server = program.name.clone();
        let port = publisher.and_then(|_| program.target_of(port)).unwrap_or(port);
        match (&mut program.database, &program.stub) {
            _ if program.image.is_some() => return,
            (Some(database), _) => database.port = port,
            (None, Some(_)) => {}
            (None, None) => return,
        }
        self.uninstalled.remove(&server);
        if let Some(client) = self
            .programs
            .iter_mut()
            .find(|program| format!("{}/1", program.name) == client)
        {
            client.depends_on.insert(server);
        }
    }

    fn add_server(&mut self, host: &str, port: u16) -> Option<usize> {
        let database = kind_at(host, port).map(Database::new);
        let is_mail = database.is_none() && StubKind::of_port(port) == Some(StubKind::Smtp);
        let product = if is_mail {
            "mail"
        } else {
            database.as_ref()?.kind.word()
        };
        let is_name = !is_docker_host(host) && !host.contains('.');
        let mut name = if is_name { host } else { product }.to_owned();
        if is_reserved(&name) || self.programs.iter().any(|program| program.is_named(&name)) {
            name = format!("{name}{}", self.programs.len());
        }
        self.guessed.insert(name.clone());
        self.programs.push(Program {
            aliases: BTreeSet::from_iter((!is_docker_host(host) && host != name).then(|| host.to_owned())),
            name,
            database,
            stub: is_mail.then(|| Stub::new(StubKind::Smtp)),
            ..Program::default()
        });
        Some(self.programs.len() - 1)
    }

    /// Puts an HTTP stub at a refused address, if no running program has its host and its port is usual for HTTP.
    pub fn stand_in(&mut self, host: &str, port: u16) {
        let is_name = is_host_name(host) && host.starts_with(char::is_alphabetic) && !is_docker_host(host);
        let name = host.replace('.', "-");
        let known = self
            .programs
            .iter()
            .position(|program| program.is_named(host) || program.is_named(&name));
        let is_taken = is_reserved(&name) || known.is_some_and(|index| self.runs(&self.programs[index]));
        if !is_name || is_taken || StubKind::of_port(port) != Some(StubKind::Http) {
            return;
        }
        let replaced = known.map(|index| self.programs.remove(index));
        let (name, mut aliases) = replaced.map_or((name, BTreeSet::new()), |program| (program.name, program.aliases));
        aliases.extend((name != host).then(|| host.to_owned()));
        let mut stub = Stub::new(StubKind::Http);
        stub.ports = vec![port];
        self.programs.push(Program {
            name,
            aliases,
            stub: Some(stub),
            ..Program::default()
        });
        self.stand_ins.insert(format!("{host}:{port}"));
    }

    /// Creates the users and databases that clients were turned away for. `output` gives what a program printed.
    pub fn admit_clients(&mut self, output: impl Fn(&str) -> String) {
        let service_output: String = self.commands.keys().map(|name| output(name)).collect();
        for Program {
            name, database, env, ..
        } in self.programs.iter_mut().filter(|program| program.image.is_none())
        {
            let Some(database) = database else { continue };
            let mut learn = |variable: &str, printed: &str, prefix: &str| {
                let value = printed
                    .split_once(prefix)
                    .and_then(|(_, rest)| rest.split_once(['"', '\'']));
                if let Some((value, _)) = value {
                    env.entry(variable.to_owned()).or_insert_with(|| value.to_owned());
                }
            };
            let server_output = output(name);
            if database.kind == DatabaseKind::Postgresql {
                learn("POSTGRES_USER", &server_output, "FATAL:  role \"");
                learn("POSTGRES_DB", &server_output, "FATAL:  database \"");
            } else if database.kind == DatabaseKind::Mysql {
                learn("MYSQL_DATABASE", &service_output, "Unknown database '");
                // The password is unknown. MariaDB can do without it, but MySQL then stops listening.
                if server_output.contains("MariaDB") && server_output.contains("Access denied for user") {
                    database.args.push("--skip-grant-tables".to_owned());
                }
            }
        }
    }

    /// The `aliases` line of `[cluster]`, unless the default will do.
    pub fn broker_aliases(&self) -> Option<String> {
        let mut aliases = BTreeSet::from(USUAL_BROKERS.map(str::to_owned));
        aliases.extend(self.brokers.iter().map(|(host, port)| format!("{host}:{port}")));
        (aliases.len() > USUAL_BROKERS.len()).then(|| format!("aliases = {}\n", strings(&aliases)))
    }

    /// The `[[programs]]` table of a program. A consumer is ready once it sends a `fetch` request.
    pub fn table(&self, program: &Program, fetch: Option<ApiKey>) -> String {
        let mut lines = vec!["[[programs]]".to_owned(), format!("name = {}", quoted(&program.name))];
        lines.extend(program.count.map(|count| format!("count = {count}")));
        let mut env = program.env.clone();
        let scripts: &[String] = match program.database.as_ref().map(|database| database.kind) {
            Some(DatabaseKind::Postgresql | DatabaseKind::Mysql) => &self.sql,
            _ => &[],
        };
        lines.extend(program.image.iter().flat_map(|image| image_lines(image, scripts)));
        if let Some(mut database) = program.database.clone() {
            if program.image.is_none() {
                database.init.extend_from_slice(scripts);
            }
            // The scripts need a database to run in before the service has named its own.
            let is_named = env.keys().any(|name| name.ends_with("_DATABASE"));
            if database.kind == DatabaseKind::Mysql && !self.sql.is_empty() && !is_named {
                env.insert("MYSQL_DATABASE".to_owned(), "test".to_owned());
            }
            lines.push(format!("database = {}", database.to_toml()));
            lines.extend(program.restart.map(restart_line));
            lines.extend(program.health_check.is_some().then(|| ready_line(program, None)));
        } else if let Some(stub) = program
            .stub
            .as_ref()
            .filter(|_| !self.commands.contains_key(&program.name))
        {
            lines.push(format!("stub = {}", stub.to_toml()));
        } else {
            lines.extend(match self.commands.get(&program.name) {
                Some(Command::Argv(argv)) => Some(format!("command = {}", strings(argv))),
                Some(Command::Shell(line)) => Some(format!("command = {}", quoted(line))),
                None => program.image.is_none().then(|| "command = \"COMMAND\"".to_owned()),
            });
            lines.push(
                program
                    .restart
                    .map_or(restart_line(Restart::OnFailure) + " # assumed", restart_line),
            );
            lines.push(ready_line(program, fetch));
        }
        let published = program
            .ports
            .iter()
            .filter_map(|port| Some(format!("{}:{}", port.published?, port.target)));
        for (key, names) in [
            ("aliases", &program.aliases),
            ("ports", &published.collect()),
            ("depends_on", &self.dependencies(program)),
        ] {
            lines.extend((!names.is_empty()).then(|| format!("{key} = {}", strings(names))));
        }
        let variables = env
            .iter()
            .map(|(name, value)| format!("{} = {}", key(name), quoted(value)));
        match env.len() {
            0 => {}
            1 | 2 => lines.push(format!("env = {}", inline(variables))),
            _ => lines.extend(variables.map(|variable| format!("env.{variable}"))),
        }
        let prefix = if self.runs(program) { "" } else { "# " };
        lines.join("\n").lines().flat_map(|line| [prefix, line, "\n"]).collect()
    }

    /// The running programs that `program` depends on, directly or through those that do not run.
    fn dependencies(&self, program: &Program) -> BTreeSet<String> {
        let mut running = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut pending = Vec::from_iter(&program.depends_on);
        while let Some(name) = pending.pop() {
            match self.programs.iter().find(|other| other.name == *name) {
                Some(other) if self.runs(other) => drop(running.insert(name.clone())),
                Some(other) if seen.insert(name) => pending.extend(&other.depends_on),
                _ => {}
            }
        }
        running
    }
}

/// Whether a client of Trial's own, or one of the draft's producers, may have this name.
pub(super) fn is_reserved(name: &str) -> bool {
    ["external", "admin", "probe", "requests"].contains(&name) || name.starts_with("input-")
}

/// The user's `scripts` run after the image's other init scripts.
fn image_lines(image: &Image, scripts: &[String]) -> Vec<String> {
    let mut volumes = image.volumes.clone();
    for (index, script) in scripts.iter().enumerate() {
        let source = Path::new(".").join(script);
        volumes.push(format!(
            "{}:/docker-entrypoint-initdb.d/zz-{index:02}.sql:ro",
            source.display()
        ));
    }
    let values = [
        ("image", Some(quoted(&image.name))),
        ("entrypoint", image.entrypoint.as_ref().map(strings)),
        ("command", (!image.command.is_empty()).then(|| strings(&image.command))),
        ("user", image.user.as_deref().map(quoted)),
        ("working_dir", image.working_dir.as_deref().map(quoted)),
        ("volumes", (!volumes.is_empty()).then(|| strings(&volumes))),
    ];
    values
        .into_iter()
        .filter_map(|(key, value)| Some(format!("{key} = {}", value?)))
        .collect()
}

fn ready_line(program: &Program, fetch: Option<ApiKey>) -> String {
    // Others wait for more than a fetch: Kafka Connect, for one, fetches long before its API answers.
    let is_awaited = program.image.is_some() && (program.health_check.is_some() || program.is_job);
    let fetch = fetch.filter(|_| !is_awaited);
    match (&program.health_check, fetch, program.port) {
        (Some(_), Some(api), _) => format!("ready = {{ request = \"{api:?}\" }} # replaces its health check"),
        (None, Some(api), _) => format!("ready = {{ request = \"{api:?}\" }}"),
        _ if program.is_job => "ready = { exit = 0 }".to_owned(),
        (Some(Ready::Command(probe)), ..) => format!("ready = {}", strings(&probe.argv())),
        (&Some(Ready::Port(port)), ..) | (.., Some(port)) => format!("ready = {{ port = {port} }}"),
        (.., None) => "# ready = { output = \"Started\" }".to_owned(),
    }
}

fn restart_line(policy: Restart) -> String {
    let word = match policy {
        Restart::Never => "never",
        Restart::OnFailure => "on-failure",
        Restart::Always => "always",
    };
    format!("restart = \"{word}\"")
}

fn is_loopback(host: &str) -> bool {
    host == LOCALHOST || host.starts_with("127.")
}

/// The server that an address suggests. Beside 5432, people choose ports such as 5433, 15432 and 54320.
fn kind_at(host: &str, port: u16) -> Option<DatabaseKind> {
    let by_port = DatabaseKind::ALL.iter().copied().find(|kind| {
        let near = kind.port()..kind.port() + 4;
        [port, port % 10_000, port / 10].iter().any(|port| near.contains(port))
    });
    by_port.or_else(|| DatabaseKind::of_product(host.split('.').next()?.rsplit(['-', '_']).next()?))
}

fn strings<'a>(items: impl IntoIterator<Item = &'a String>) -> String {
    list(items.into_iter().map(|item| quoted(item)))
}

fn key(name: &str) -> String {
    if is_host_name(name) && !name.contains('.') {
        name.to_owned()
    } else {
        quoted(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_move_to_the_database_that_the_service_names() {
        let mut hosts = Hosts {
            programs: vec![Program::default()],
            commands: BTreeMap::from([(String::new(), Command::Argv(Vec::new()))]),
            sql: vec!["schema.sql".to_owned()],
            ..Hosts::default()
        };
        hosts.serve("service/1", "db", 3306);
        assert!(
            hosts
                .table(&hosts.programs[1], None)
                .contains(r#"MYSQL_DATABASE = "test""#)
        );
        hosts.admit_clients(|_| "ERROR 1049: Unknown database 'sales'".to_owned());
        assert!(
            hosts
                .table(&hosts.programs[1], None)
                .contains(r#"MYSQL_DATABASE = "sales""#)
        );
    }

    #[test]
    fn a_refused_address_becomes_a_database_or_a_broker() {
        for (host, port, expected) in [
            ("db", 5432, r#"name = "db"; database = "postgresql""#),
            (
                "127.0.0.1",
                13_306,
                r#"name = "mysql"; database = { kind = "mysql", port = 13306 }"#,
            ),
            (
                "shop-redis",
                7000,
                r#"name = "shop-redis"; database = { kind = "redis", port = 7000 }"#,
            ),
            (
                "store.internal",
                27_017,
                r#"name = "mongodb"; database = "mongodb"; aliases = ["store.internal"]"#,
            ),
            (
                "broker",
                29_092,
                r#"aliases = ["broker:29092", "kafka:9092", "localhost:9092"]"#,
            ),
            ("host.docker.internal", 6379, r#"name = "redis"; database = "redis""#),
            ("127.0.0.1", 1025, r#"name = "mail"; stub = "smtp""#),
            ("redis-exporter", 8080, ""),
        ] {
            let mut hosts = Hosts::default();
            // The second refusal must not add a second server.
            hosts.serve("service/1", host, port);
            hosts.serve("service/1", host, port);
            let tables = hosts.programs.iter().map(|program| hosts.table(program, None));
            let text: String = tables.chain(hosts.broker_aliases()).collect();
            assert_eq!(
                text.trim_start_matches("[[programs]]").trim().replace('\n', "; "),
                expected
            );
        }
    }
}
