//! The programs of a draft, and the addresses at which they find each other and the brokers.

mod script;

use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_scenario::scenario::{Command, Database, DatabaseKind, ProgramGroup, Ready, Restart, Stub, StubKind};
use sim_scenario::toml_file::writer::commented;

use crate::deployment::{Replaced, is_docker_host, is_host_name};
use crate::group::GroupExt;
pub(crate) use script::Script;

const LOCALHOST: &str = "localhost";
/// The default of `[cluster] aliases`. A list in the scenario file replaces it, and so must repeat these.
const USUAL_BROKERS: [&str; 2] = ["localhost:9092", "kafka:9092"];

#[derive(Clone, PartialEq, Default)]
pub(super) struct Hosts {
    /// All programs, starting with the applications that run.
    pub programs: Vec<ProgramGroup>,
    /// The programs that are written as comments: applications without a command, dashboards, and databases that are
    /// not installed.
    pub commented_out: BTreeSet<String>,
    /// The programs that Compose's one-off jobs depend on.
    pub called_by_jobs: BTreeSet<String>,
    pub brokers: BTreeSet<(String, u16)>,
    pub replaced: Replaced,
    /// The user's scripts for SQL databases.
    pub scripts: Vec<Script>,
    /// The addresses at which an HTTP stub replaces an unknown server.
    pub stubbed_addresses: BTreeSet<String>,
    /// The databases and mail servers that were only inferred from a refused connection.
    pub guessed: BTreeSet<String>,
}

impl Hosts {
    pub fn runs(&self, program: &ProgramGroup) -> bool {
        let lacks_server = self
            .unused_scripts()
            .any(|script| script.step.as_ref() == Some(&program.name));
        !self.commented_out.contains(&program.name) && !lacks_server
    }

    /// The scripts for which no SQL database has been found.
    pub fn unused_scripts(&self) -> impl Iterator<Item = &Script> {
        self.scripts
            .iter()
            .filter(|script| script.servers(self).next().is_none())
    }

    /// Whether exactly one application runs on the host.
    pub fn has_one_command(&self) -> bool {
        self.on_host().filter(|program| !program.is_job()).count() == 1
    }

    /// The programs that run a command on the host.
    fn on_host(&self) -> impl Iterator<Item = &ProgramGroup> {
        let programs = self.programs.iter();
        programs.filter(|program| program.image.is_none() && program.explicit_command().is_some())
    }

    /// The databases that are not commented out.
    pub fn databases(&self) -> impl Iterator<Item = (&ProgramGroup, &Database)> {
        let running = self.programs.iter().filter(|program| self.runs(program));
        running.filter_map(|program| Some((program, program.database.as_ref()?)))
    }

    /// The databases and stubs that run, each with a description.
    pub fn servers(&self) -> impl Iterator<Item = (&ProgramGroup, String)> {
        let running = self.programs.iter().filter(|program| self.runs(program));
        running.filter_map(|program| {
            let name = &program.name;
            let title = match &program.database {
                Some(database) => format!("{} at {name}:{}", database.kind.name(), database.port),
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

    /// Adds a broker alias or a server at an address where `client` was refused, if the host name or port shows what
    /// belongs there.
    pub fn serve(&mut self, client: &str, host: &str, port: u16) {
        if !is_host_name(host) || port == 0 {
            return;
        }
        if (9092..=9098).contains(&(port % 10_000)) {
            return self.add_broker(host, port);
        }
        let is_machine = is_docker_host(host);
        let publishes = |program: &ProgramGroup| is_machine && target_of(program, port).is_some();
        let is_match = |program: &ProgramGroup| {
            let has_port = program.database.as_ref().is_some_and(|database| database.port == port)
                || program.stub.as_ref().is_some_and(|stub| stub.ports.contains(&port));
            program.is_named(host) || is_machine && has_port
        };
        let publisher = self.programs.iter().position(publishes);
        let known = publisher.or_else(|| self.programs.iter().position(is_match));
        let Some(index) = known.or_else(|| self.add_server(host, port)) else {
            return;
        };
        let program = &mut self.programs[index];
        let server = program.name.clone();
        let port = publisher.and_then(|_| target_of(program, port)).unwrap_or(port);
        match (&mut program.database, &program.stub) {
            _ if program.image.is_some() => return,
            (Some(database), _) => database.port = port,
            (None, Some(_)) => {}
            (None, None) => return,
        }
        self.commented_out.remove(&server);
        if let Some(client) = self
            .programs
            .iter_mut()
            .find(|program| format!("{}/1", program.name) == client)
        {
            client.depend_on(&server);
        }
    }

    fn add_server(&mut self, host: &str, port: u16) -> Option<usize> {
        let database = kind_at(host, port).map(Database::new);
        let is_mail = database.is_none() && StubKind::of_port(port) == Some(StubKind::Smtp);
        let product = if is_mail {
            "mail"
        } else {
            database.as_ref()?.kind.name()
        };
        let is_name = !is_docker_host(host) && !host.contains('.');
        let mut name = if is_name { host } else { product }.to_owned();
        if is_reserved(&name) || self.programs.iter().any(|program| program.is_named(&name)) {
            name = format!("{name}{}", self.programs.len());
        }
        self.guessed.insert(name.clone());
        let mut server = ProgramGroup::named(&name);
        server.add_alias(host);
        server.database = database;
        server.stub = is_mail.then(|| Stub::new(StubKind::Smtp));
        self.programs.push(server);
        Some(self.programs.len() - 1)
    }

    /// Puts an HTTP stub at a refused address, if no running program has that host name and the port is a common HTTP
    /// port.
    pub fn add_http_stub(&mut self, host: &str, port: u16) {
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
        let mut server = ProgramGroup::named(&name);
        if let Some(index) = known {
            let replaced = self.programs.remove(index);
            self.commented_out.remove(&replaced.name);
            server.name = replaced.name;
            server.aliases = replaced.aliases;
        }
        server.add_alias(host);
        server.stub.insert(Stub::new(StubKind::Http)).ports = vec![port];
        self.programs.push(server);
        self.stubbed_addresses.insert(format!("{host}:{port}"));
    }

    /// Creates the users and databases whose absence made a server reject its clients. `output` returns what a program
    /// printed.
    pub fn admit_clients(&mut self, output: impl Fn(&str) -> String) {
        let service_output: String = self.on_host().map(|program| output(&program.name)).collect();
        for program in self.programs.iter_mut().filter(|program| program.image.is_none()) {
            let Some(mut database) = program.database.take() else {
                continue;
            };
            let server_output = output(&program.name);
            let mut learn = |variable: &str, printed: &str, prefix: &str| {
                let value = printed
                    .split_once(prefix)
                    .and_then(|(_, rest)| rest.split_once(['"', '\'']));
                if let Some((value, _)) = value {
                    program.default_variable(variable, value);
                }
            };
            if database.kind == DatabaseKind::Postgresql {
                learn("POSTGRES_USER", &server_output, "FATAL:  role \"");
                learn("POSTGRES_DB", &server_output, "FATAL:  database \"");
            } else if database.kind == DatabaseKind::Mysql {
                learn("MYSQL_DATABASE", &service_output, "Unknown database '");
                // The client's password is unknown, so disable authentication. This only works for MariaDB: MySQL would
                // stop listening.
                if server_output.contains("MariaDB") && server_output.contains("Access denied for user") {
                    database.args.push("--skip-grant-tables".to_owned());
                }
            }
            program.database = Some(database);
        }
    }

    /// The `aliases` of `[cluster]`, or `None` if the default is enough.
    pub fn broker_aliases(&self) -> Option<Vec<String>> {
        let mut aliases = BTreeSet::from(USUAL_BROKERS.map(str::to_owned));
        aliases.extend(self.brokers.iter().map(|(host, port)| format!("{host}:{port}")));
        (aliases.len() > USUAL_BROKERS.len()).then(|| Vec::from_iter(aliases))
    }

    /// Renders a program's `[[programs]]` table. If `fetch` is given, the program is ready once it sends that request.
    pub fn table(&self, program: &ProgramGroup, fetch: Option<ApiKey>) -> String {
        let mut group = program.clone();
        group.depends_on = Vec::from_iter(self.dependencies(program));
        for (index, script) in self.scripts.iter().enumerate() {
            script.apply(index, &mut group, self);
        }
        if group.is_server() {
            let table = group.write().concise_item();
            return if self.runs(program) { table } else { commented(&table) };
        }
        if group.image.is_none() && group.explicit_command().is_none() {
            group.command = Command::Shell("COMMAND".to_owned());
        }
        group.restart.get_or_insert(Restart::OnFailure);
        // Keep the original readiness check if others wait for it. Kafka Connect, for example, fetches long before its
        // API responds.
        let has_probe = matches!(group.ready, Some(Ready::Command(_)));
        let is_called_by_job = group.ready.is_some() && self.called_by_jobs.contains(&group.name);
        let is_awaited = group.is_job() || is_called_by_job || has_probe && group.image.is_some();
        if !is_awaited {
            group.ready = fetch.map(Ready::Request).or(group.ready);
        }

        let mut written = group.write();
        if program.restart.is_none() {
            written.annotate("restart", "assumed");
        }
        if has_probe && group.ready != program.ready {
            written.annotate("ready", "replaces its health check");
        }
        let mut table = written.concise_item();
        if group.ready.is_none() {
            table += "# ready = { output = \"Started\" }\n";
        }
        if self.runs(program) { table } else { commented(&table) }
    }

    /// The running programs that `program` depends on, directly or through those that do not run.
    fn dependencies(&self, program: &ProgramGroup) -> BTreeSet<String> {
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

/// Whether this name is reserved for Trial's own clients or for the draft's producers.
pub(super) fn is_reserved(name: &str) -> bool {
    ["external", "admin", "probe", "requests"].contains(&name) || name.starts_with("input-")
}

/// The program's port that a published host port maps to.
fn target_of(program: &ProgramGroup, port: u16) -> Option<u16> {
    let (_, target) = program.ports.iter().find(|(published, _)| *published == port)?;
    Some(*target)
}

fn is_loopback(host: &str) -> bool {
    host == LOCALHOST || host.starts_with("127.")
}

/// Guesses the kind of database from its address. Variants of the default port count too, such as 5433, 15432 and 54320
/// for 5432.
fn kind_at(host: &str, port: u16) -> Option<DatabaseKind> {
    let by_port = DatabaseKind::ALL.iter().copied().find(|kind| {
        let near = kind.port()..kind.port() + 4;
        [port, port % 10_000, port / 10].iter().any(|port| near.contains(port))
    });
    by_port.or_else(|| DatabaseKind::of_product(host.split('.').next()?.rsplit(['-', '_']).next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let text: String = tables
                .chain(hosts.broker_aliases().map(|aliases| format!("aliases = {aliases:?}")))
                .collect();
            assert_eq!(
                text.trim_start_matches("[[programs]]").trim().replace('\n', "; "),
                expected
            );
        }
    }
}
