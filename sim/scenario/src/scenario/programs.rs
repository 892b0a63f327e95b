//! `[[programs]]` and `[command]`: real processes, which `trial exec` starts.

use super::clients::CLIENTS_NAME;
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

    fn read(value: &Value<'_>) -> Option<Command> {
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
            value.problem("`command` names nothing to run", HINT);
            return None;
        }
        Some(command)
    }

    fn write(&self) -> String {
        match self {
            Command::Shell(line) => text(line),
            Command::Argv(argv) => texts(argv),
        }
    }
}
