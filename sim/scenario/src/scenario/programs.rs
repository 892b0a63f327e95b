//! `[[programs]]` and `[command]`: real processes, which `trial exec` starts.

use broker_core::protocol::ApiKey;

use super::clients::CLIENTS_NAME;
use crate::faults::api;
use crate::toml_file::keys::{self, Rule, Section, Type, key};
use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{text, texts};

section! {
    /// Identical long-running processes that use real Kafka clients.
    pub struct ProgramGroup is PROGRAM {
        name: "programs",
        meaning: "a group of identical long-running processes with real Kafka clients; only `trial exec` and `--exec` start them",
        rules: &[],
    }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "their name; the instances are `<name>/1`, `<name>/2`, …");
    count: u32,
        key("count", Whole(1, ProgramGroup::MAX_INSTANCES as u64), Value("1"),
            "how many instances; at most 64 in all groups together");
    command: Command => value(Command::read, |command| Some(command.write())),
        key("command", Either(&[String, NonEmpty(&String)]), Required,
            "a command line for `sh -c`, or a list of the executable and its arguments");
    zone: Option<String>,
        key("zone", String, Words("none: outside all zones"), "the one of the cluster's `zones` that they run in");
    restart: Option<Restart> => value(|value| Restart::read(value).map(Some), |restart| restart.map(Restart::write)),
        key("restart", Word(&["never", "on-failure", "always"]), Words("`never`, but `on-failure` under derived faults"),
            "whether an instance that exits by itself is started again, after 1 s and up to 16 s if it keeps exiting");
    ready: Option<Ready> => value(|value| Ready::read(value).map(Some), |ready| ready.as_ref().map(Ready::write)),
        key("ready", Either(&[String, NonEmpty(&String), Table(&READY)]), Words("nothing waits for it"),
            "a command that succeeds once an instance is ready, or what the instance does then. Producers, faults, the \
             scenario's `command` and its `duration` begin when all are");
}

const READY: Section = Section {
    name: "programs.ready",
    meaning: "what an instance does once it is ready",
    rules: &[Rule::ExactlyOne(&["output", "request"])],
    keys: &[
        key(
            "output",
            Type::String,
            keys::Default::Words("none"),
            "it prints this text",
        ),
        key(
            "request",
            Type::Api,
            keys::Default::Words("none"),
            "it sends a request of this API, such as `Fetch`",
        ),
    ],
};

/// Whether a program that exits by itself is started again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Restart {
    /// It is not, and a failure is a finding.
    Never,
    /// Unless it exits with code 0.
    OnFailure,
    /// Whatever its exit code.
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

/// When a program is ready.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ready {
    /// This command succeeds.
    Command(Command),
    /// The program has printed this text.
    Output(String),
    /// It has sent a request of this API.
    Request(ApiKey),
}

impl Ready {
    fn read(value: &Value<'_>) -> Option<Ready> {
        if !value.is_table() {
            return Command::read(value).map(Ready::Command);
        }
        let table = value.table()?;
        match (table.get("output"), table.get("request")) {
            (Some(output), None) => Some(Ready::Output(output.text()?.to_owned())),
            (None, Some(request)) => api::read(&request).map(Ready::Request),
            _ if table.has_unknown_key => None,
            _ => {
                let hint = "write `{ output = \"Started\" }` or `{ request = \"Fetch\" }`";
                value.problem("`ready` needs exactly one of `output` and `request`", hint);
                None
            }
        }
    }

    fn write(&self) -> String {
        match self {
            Ready::Command(command) => command.write(),
            Ready::Output(output) => format!("{{ output = {} }}", text(output)),
            Ready::Request(api) => format!("{{ request = \"{api:?}\" }}"),
        }
    }
}

section! {
    /// The process whose end is the trial's.
    pub struct MainCommand is COMMAND {
        name: "command",
        meaning: "a real process whose end is the trial's; in faults it is `client external`",
        rules: &[],
    }

    run: Command => value(Command::read, |command| Some(command.write())),
        key("run", Either(&[String, NonEmpty(&String)]), Required,
            "a command line for `sh -c`, or a list of the executable and its arguments");
    directory: Option<String>,
        key("directory", String, Words("this file's folder"), "the folder that it runs in, relative to this file");
}

impl ProgramGroup {
    /// The most instances in one scenario.
    pub const MAX_INSTANCES: u32 = 64;

    /// The executable and its arguments; never empty.
    #[must_use]
    pub fn argv(&self) -> Vec<String> {
        self.command.argv()
    }

    /// Whether an instance that fails is started again.
    #[must_use]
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
    #[must_use]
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
                value.problem("a command cannot contain a NUL character", "remove it");
                return None;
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
            value.problem(format!("`{}` names nothing to run", value.name()), HINT);
            return None;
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
