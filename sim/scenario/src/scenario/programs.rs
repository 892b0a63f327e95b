//! `[[programs]]` and `[command]`: real processes, which `trial run --exec` starts.

use broker_core::protocol::ApiKey;

use super::clients::CLIENTS_NAME;
use super::container::{self, ImageName, Volume};
use super::database::{DATABASE, Database, DatabaseKind};
use super::hosts::{self, HOST_NAME};
use super::stub::{STUB, Stub, StubKind};
use crate::faults::api;
use crate::toml_file::keys::{Rule, Section, Type, optional};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{derived, flag, section, strings, together, value};
use crate::toml_file::writer::{list, named, text, texts};

section! {
    /// Identical long-running processes that use real Kafka clients.
    pub struct ProgramGroup is PROGRAM {
        name: "programs",
        meaning: "a group of identical long-running processes with real Kafka clients; only `--exec` starts them",
        rules: &[
            Rule::AtLeastOne(&["command", "image", "database", "stub"]),
            Rule::Excludes("stub", &["command", "image", "database"]),
        ],
    }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "their name; the instances are `<name>/1`, `<name>/2`, …");
    count: u32,
        key("count", Whole(1, ProgramGroup::MAX_INSTANCES as u64), Value("1"),
            "how many instances; at most 64 in all groups together");
    image: Option<ImageName> => value(
        |value| container::read_image(value).map(Some),
        |image| image.as_ref().map(|image| text(&image.to_string())),
    ),
        key("image", String, Words("none: they run on the host"),
            "in virtual time, the container image that they run from: a name in your docker or podman, \
             `oci:FOLDER[:TAG]`, `oci-archive:FILE[:TAG]` or `docker-archive:FILE[:NAME]`");
    database: Option<Database>
        => value(|value| Database::from_value(value).map(Some), |database| database.as_ref().map(Database::to_toml)),
        key("database", Either(&[Word(&DatabaseKind::NAMES), Table(&DATABASE)]), Words("none"),
            "instead of a `command`: an installed database server, which starts every trial with fresh state. With an \
             `image`, this says which server the image runs");
    stub: Option<Stub> => value(|value| Stub::from_value(value).map(Some), |stub| stub.as_ref().map(Stub::to_toml)),
        key("stub", Either(&[Word(&StubKind::NAMES), Table(&STUB)]), Words("none"),
            "instead of a `command`: a built-in HTTP or mail server, which records what it receives");
    /// Empty for an installed database, a stub, or an image that runs its default command.
    command: Command => together(read_command, |command, written| {
        let is_built_in = image.is_none() && (database.is_some() || stub.is_some());
        let is_given = !is_built_in && *command != Command::default();
        written.put_some("command", is_given.then(|| command.write()));
    }),
        key("command", Either(&[String, NonEmpty(&String)]), Words("none"),
            "a command line for `sh -c`, or a list of the executable and its arguments. It replaces an image's `CMD`");
    entrypoint: Option<Vec<String>> => value(|value| value.texts().map(Some), |words| words.as_deref().map(texts)),
        key("entrypoint", List(&String), Words("the image's"), "replaces the image's `ENTRYPOINT`, and drops its `CMD`");
    user: Option<String>,
        key("user", String, Words("the image's"),
            "the user that they run as in the image: `USER` or `USER:GROUP`, by name or id");
    working_dir: Option<String>,
        key("working_dir", String, Words("the image's"), "the folder of the image that they start in");
    volumes: Vec<Volume> => value(container::read_volumes, |volumes| {
        (!volumes.is_empty()).then(|| list(volumes.iter().map(|volume| text(&volume.to_string()))))
    }),
        key("volumes", List(&String), Value("[]"),
            "what is mounted in the image, as in Compose: `/data`, `NAME:/data` or `./FILE:/etc/app.conf:ro`");
    cache_first_start: Option<bool>,
        key("cache_first_start", Boolean, Words("yes for a `database` other than Redis, unless it has `depends_on`"),
            "whether to run the image alone once, until it is `ready`, and to start every trial from the files that it \
             wrote");
    first_start_clock: Option<u64>,
        key("first_start_clock", Whole(0, super::YEAR_2200_MS), Words("`wall_clock`"),
            "an earlier `wall_clock` for the cached first start, so that scenarios of different dates share it");
    zone: Option<String>,
        key("zone", String, Words("none: outside all zones"), "the zone that they run in, from `cluster.zones`");
    restart: Option<Restart> => value(|value| Restart::read(value).map(Some), |restart| restart.map(Restart::write)),
        key("restart", Word(&["never", "on-failure", "always"]),
            Words("`never`, but `on-failure` under the faults that a hunt derives"),
            "whether an instance that exits by itself is started again, after 1 s and up to 16 s if it keeps exiting");
    ready: Option<Ready> => value(|value| Ready::read(value).map(Some), |ready| ready.as_ref().map(Ready::write))
        .or(default_ready(image.as_ref(), database.as_ref(), stub.as_ref())),
        key("ready", Either(&[String, NonEmpty(&String), Table(&READY)]), Words("nothing waits for it, unless it is a `database` or a `stub`"),
            "how Trial tells that an instance is ready: a command that succeeds once it is ready, or a table with an \
             event to wait for. Producers, faults, the scenario's `command` and its `duration` begin when all \
             instances are ready");
    env: Vec<(String, String)> => value(read_variables, |variables| named(variables)),
        key("env", Strings, Value("{}"),
            "environment variables. `${NAME}` in a value stands for one of Trial's variables, or an inherited one");
    depends_on: Vec<String> => strings(),
        key("depends_on", List(&Form(&CLIENTS_NAME)), Value("[]"),
            "the programs that must be ready before these start, and that stop after them");
    aliases: Vec<String> => value(hosts::read_names, |names| (!names.is_empty()).then(|| texts(names))),
        key("aliases", List(&Form(&HOST_NAME)), Value("[]"), "their host names in virtual time, besides `name`");
    ports: Vec<(u16, u16)> => value(hosts::read_ports, |ports| hosts::write_ports(ports)),
        key("ports", List(&Form(&hosts::PORT_MAPPING)), Value("[]"),
            "in virtual time, their published ports on `localhost` and `host.docker.internal`, as in Compose");
    stops_with_load: bool => flag(),
        key("stops_with_load", Boolean, Value("false"),
            "set it to true for programs that generate inputs endlessly. They get SIGTERM after `duration`, so that \
             the other programs can catch up");
    killable: Option<bool>,
        key("killable", Boolean, Words("yes, except for load generators and servers that keep nothing on disk"),
            "whether the faults that `trial hunt --exec` derives may kill and stop them");
    durable: Option<bool>,
        key("durable", Boolean, Words("yes for services that write state, and for databases that sync each commit"),
            "whether the faults that `trial hunt --exec` derives may cut their power and make their disks fail");
    loses_names: bool => flag(),
        key("loses_names", Boolean, Value("false"),
            "a power loss may also undo the creation, renaming or removal of a file, unless a sync has followed it");
    auto_da_alloc: Option<bool>,
        key("auto_da_alloc", Boolean, Words("false, but true under the faults that a hunt derives"),
            "after a power loss, a file that was replaced by a rename or a truncation has either its old or its new \
             contents, as on ext4");
    cores: Option<u32>,
        key("cores", Whole(1, 64), Words("1, but 4 under some of the faults that a hunt derives"),
            "in virtual time, how many cores they see, which sizes thread pools. Threads still run one at a time");
    capture: bool => flag(),
        key("capture", Boolean, Value("false"),
            "in virtual time, save their traffic with other programs next to their logs, including any passwords");
    /// Whether this is the load generator that Trial adds to send the scenario's `requests`.
    is_load: bool => derived(false);
}

fn default_ready(image: Option<&ImageName>, database: Option<&Database>, stub: Option<&Stub>) -> Option<Ready> {
    if image.is_some() {
        // Wait for the port, because the temporary server that runs an image's init scripts prints the same ready line
        // as the real one.
        return database.map(|database| Ready::Port(database.port));
    }
    let line = database.map(|database| database.kind.ready_line());
    Some(Ready::Output(line.or(stub.map(|_| Stub::READY_LINE))?.to_owned()))
}

fn read_command(table: &Table<'_>) -> Option<Command> {
    if let Some(stub) = table.get("stub") {
        for (other, _) in table.given(&["command", "image", "database"]) {
            stub.problem(format!("`{other}` and `stub` exclude each other"), "remove one");
        }
        return None;
    }
    if table.get("image").is_some() {
        return Command::read(&table.get("command")?);
    }
    if table.get("database").is_none() {
        return Command::read(&table.required("command")?);
    }
    let hint = "remove one; a server's arguments go in `database = { kind = …, args = […] }`";
    table
        .get("command")?
        .problem("`command` and `database` exclude each other", hint);
    None
}

pub(super) fn read_variables(value: &Value<'_>) -> Option<Vec<(String, String)>> {
    let mut variables = Vec::new();
    for variable in value.named("{ PORT = \"8080\" }")? {
        if variable.name.is_empty() || variable.name.contains(['=', '\0']) {
            variable.problem(
                "a variable's name cannot be empty, or contain `=` or NUL",
                "write `NAME = \"value\"`",
            );
        }
        let text = variable
            .value
            .text_such_as("put the value in quotes, as in `PORT = \"8080\"`")?;
        if text.contains('\0') {
            variable
                .value
                .problem("a variable cannot contain a NUL character", "remove it");
        }
        variables.push((variable.name.to_owned(), text.to_owned()));
    }
    Some(variables)
}

const READY_KEYS: &[&str] = &["output", "request", "port", "exit"];

const READY: Section = Section {
    name: "programs.ready",
    meaning: "the event that shows that an instance is ready",
    rules: &[Rule::ExactlyOne(READY_KEYS)],
    keys: &[
        optional("output", Type::String, "it prints this text"),
        optional("request", Type::Api, "it sends a request of this API, such as `Fetch`"),
        optional("port", Type::Whole(1, 65_535), "it listens on this port"),
        optional("exit", Type::Whole(0, 0), "it exits with code 0, as a migration does"),
    ],
};

/// The restart policy for a program that exits by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Restart {
    /// Never restart. A failed exit is a finding.
    Never,
    /// Restart unless the exit code is 0.
    OnFailure,
    /// Restart whatever the exit code.
    Always,
}

impl Restart {
    fn read(value: &Value<'_>) -> Option<Restart> {
        Some(match value.word()? {
            "never" => Restart::Never,
            "on-failure" => Restart::OnFailure,
            _ => Restart::Always,
        })
    }

    fn write(self) -> String {
        text(match self {
            Restart::Never => "never",
            Restart::OnFailure => "on-failure",
            Restart::Always => "always",
        })
    }
}

/// The condition under which a program counts as ready.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ready {
    /// This command succeeds.
    Command(Command),
    /// The program has printed this text.
    Output(String),
    /// The program has sent a request of this API.
    Request(ApiKey),
    /// The program listens on this port.
    Port(u16),
    /// The program has finished its job and exited.
    Exit,
}

impl Ready {
    fn read(value: &Value<'_>) -> Option<Ready> {
        if !value.is_table() {
            return Command::read(value).map(Ready::Command);
        }
        let table = value.table()?;
        match table.given(READY_KEYS)[..] {
            [("output", _)] => Some(Ready::Output(table.get("output")?.text()?.to_owned())),
            [("request", _)] => api::read(&table.get("request")?).map(Ready::Request),
            [("port", _)] => table.get("port")?.count().map(Ready::Port),
            [("exit", _)] => table.get("exit")?.count().map(|_: u8| Ready::Exit),
            _ if table.has_unknown_key => None,
            _ => {
                let hint = "write `{ output = \"Started\" }` or `{ request = \"Fetch\" }`";
                value.reject(
                    "`ready` needs exactly one of `output`, `request`, `port` and `exit`",
                    hint,
                )
            }
        }
    }

    fn write(&self) -> String {
        match self {
            Ready::Command(command) => command.write(),
            Ready::Output(output) => format!("{{ output = {} }}", text(output)),
            Ready::Port(port) => format!("{{ port = {port} }}"),
            Ready::Exit => "{ exit = 0 }".to_owned(),
            Ready::Request(api) => format!("{{ request = \"{api:?}\" }}"),
        }
    }
}

section! {
    /// The process whose exit ends the trial.
    pub struct MainCommand is COMMAND {
        name: "command",
        meaning: "a real process that ends the trial when it exits; faults call it `client external`",
        rules: &[],
    }

    run: Command => value(Command::read, |command| Some(command.write())),
        key("run", Either(&[String, NonEmpty(&String)]), Required,
            "a command line for `sh -c`, or a list of the executable and its arguments");
    directory: Option<String>,
        key("directory", String, Words("this file's folder"), "the folder that it runs in, relative to this file");
    ends_trial: Option<bool>,
        key("ends_trial", Boolean, Words("true"),
            "if false, producers and faults continue until `duration` is over, even if the command has already \
             succeeded");
}

impl ProgramGroup {
    /// The maximum number of instances in one scenario.
    pub const MAX_INSTANCES: u32 = 64;

    /// The executable and its arguments; never empty.
    pub fn argv(&self) -> Vec<String> {
        self.command.argv()
    }

    /// The host name of the whole group: its name, with `-` replacing each character that is illegal in a host name.
    pub fn host_name(&self) -> String {
        self.name.replace(|character| !hosts::is_legal(character), "-")
    }

    /// The host name of one instance.
    pub fn instance_host_name(&self, number: u32) -> String {
        // Linux limits host names to 64 bytes.
        format!("{:.60}-{number}", self.host_name())
    }

    /// The group's `command`, if the file gives one.
    pub fn explicit_command(&self) -> Option<&Command> {
        (self.command != Command::default()).then_some(&self.command)
    }

    /// The group's `database`, with `entrypoint` and `command` appended to the server's arguments.
    pub fn server(&self) -> Option<Database> {
        let mut database = self.database.clone()?;
        database.args.extend(self.entrypoint.iter().flatten().cloned());
        match &self.command {
            Command::Argv(words) => database.args.extend_from_slice(words),
            Command::Shell(line) => database.args.extend(line.split_whitespace().map(str::to_owned)),
        }
        Some(database)
    }

    /// `cache_first_start`, or its default.
    pub fn caches_first_start(&self) -> bool {
        let has_setup = self
            .database
            .as_ref()
            .is_some_and(|database| database.kind != DatabaseKind::Redis);
        self.image.is_some()
            && self
                .cache_first_start
                .unwrap_or(has_setup && self.depends_on.is_empty())
    }

    /// Whether an instance that fails is started again.
    pub fn restarts(&self) -> bool {
        matches!(self.restart, Some(Restart::OnFailure | Restart::Always))
    }
}

/// How a program is started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// A command line for `sh -c`.
    Shell(String),
    /// The executable and its arguments, without a shell.
    Argv(Vec<String>),
}

impl Default for Command {
    fn default() -> Command {
        Command::Shell(String::new())
    }
}

impl Command {
    /// The executable and its arguments; never empty.
    pub fn argv(&self) -> Vec<String> {
        match self {
            Command::Shell(line) => vec!["sh".to_owned(), "-c".to_owned(), line.clone()],
            Command::Argv(argv) => argv.clone(),
        }
    }

    pub(super) fn read(value: &Value<'_>) -> Option<Command> {
        const HINT: &str = "write `\"python3 billing.py\"` or `[\"python3\", \"billing.py\"]`";
        let word = |value: &Value<'_>| {
            let word = value.text_such_as(HINT)?;
            if word.contains('\0') {
                return value.reject("a command cannot contain a NUL character", "remove it");
            }
            Some(word.to_owned())
        };
        let command = match value.is_list() {
            true => Command::Argv(value.list()?.iter().map(word).collect::<Option<_>>()?),
            false => Command::Shell(word(value)?),
        };
        let first = match &command {
            Command::Shell(line) => Some(line),
            Command::Argv(argv) => argv.first(),
        };
        if first.is_none_or(|first| first.trim().is_empty()) {
            return value.reject(format!("`{}` names nothing to run", value.name()), HINT);
        }
        Some(command)
    }

    pub(super) fn write(&self) -> String {
        match self {
            Command::Shell(line) => text(line),
            Command::Argv(argv) => texts(argv),
        }
    }
}
