//! `source` and `sink`: the ends of a pipeline that are not topics.

use super::programs::Command;
use crate::toml_file::keys::Default::Words;
use crate::toml_file::keys::{Key, Rule, Section, Type, key, optional};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::writer::{inline, list, quoted};

const NAMES: Type = Type::Either(&[Type::String, Type::NonEmpty(&Type::String)]);

const DATABASE: Key = optional("database", Type::String, "the name of a program that has a `database`");
const NAME: Key = key(
    "name",
    Type::String,
    Words("the one in the program's `env`; all for MongoDB, and `0` for Redis"),
    "the database within that server",
);
const QUERY: Key = optional("query", Type::String, "a `SELECT` for PostgreSQL or MySQL");
const COLLECTION: Key = optional("collection", NAMES, "the MongoDB collections to read");
const KEYS: Key = optional("keys", NAMES, "patterns of the Redis keys to read: `order:*`");
const FIELD: Key = key(
    "field",
    Type::String,
    Words("all"),
    "the only field to read: a path in a document, or `key`, `field` or `value` for Redis",
);
const PROGRAM: Key = optional(
    "program",
    Type::String,
    "the name of a program. `command` runs in the container of its first instance, with its `env`",
);
const COMMAND: Key = optional(
    "command",
    NAMES,
    "the command that prints the rows, which runs in the container of `program`",
);
/// A placeholder for a command that Trial supplies itself.
pub(super) static BUILT_IN: Command = Command::Shell(String::new());
const OF_DATABASES: &[&str] = &["name", "query", "collection", "keys", "field"];
const SQL_ALONE: Rule = Rule::Excludes("query", &["collection", "keys", "field"]);
const ONE_STORE: Rule = Rule::Excludes("collection", &["keys"]);

pub(super) const SOURCE: Section = Section {
    name: "pipelines.source",
    meaning: "where to read the ids that the service has accepted: an HTTP load, a database or a container",
    rules: &[
        Rule::ExactlyOne(&["database", "requests", "program"]),
        Rule::Excludes("program", &["id", "name", "query", "collection", "keys", "field"]),
        Rule::Excludes("command", &["database", "requests"]),
        Rule::Excludes("requests", OF_DATABASES),
        Rule::Excludes("database", &["id"]),
        SQL_ALONE,
        ONE_STORE,
    ],
    keys: &[
        optional("requests", Type::String, "the name of a load in `[[requests]]`"),
        key(
            "id",
            Type::String,
            Words("the request's first `capture`, or else its first word that contains `${id}` or `${uuid}`"),
            "a template for the id of each of those requests",
        ),
        DATABASE,
        NAME,
        QUERY,
        COLLECTION,
        KEYS,
        FIELD,
        PROGRAM,
        COMMAND,
    ],
};

pub(super) const SINK: Section = Section {
    name: "pipelines.sink",
    meaning: "a database, a container, an HTTP stub or a mail server that has the service's results",
    rules: &[
        Rule::ExactlyOne(&["database", "stub", "program"]),
        Rule::Excludes("program", OF_DATABASES),
        Rule::Excludes("command", &["database", "stub"]),
        Rule::Excludes("stub", OF_DATABASES),
        SQL_ALONE,
        ONE_STORE,
    ],
    keys: &[
        optional("stub", Type::String, "the name of a program that has a `stub`"),
        DATABASE,
        NAME,
        QUERY,
        COLLECTION,
        KEYS,
        FIELD,
        PROGRAM,
        COMMAND,
    ],
};

/// The origin of the rows of a source or a sink.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RowSource {
    /// The output of a command.
    Command(Command),
    /// The output of a command that runs in a program's container.
    InProgram { program: String, command: Command },
    /// The contents of a built-in database.
    Database(DatabaseQuery),
    /// The requests of a `[[requests]]` load.
    Requests {
        /// The load's name.
        name: String,
        /// A template for the id of a request.
        id: Option<String>,
    },
    /// The requests that the named stub has received.
    Stub(String),
}

/// A query for rows of a built-in database.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct DatabaseQuery {
    /// The program that runs the server.
    pub program: String,
    /// The database within the server.
    pub name: Option<String>,
    pub selection: Selection,
    /// If set, only this field of each row is read.
    pub field: Option<String>,
}

/// The database rows to read.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub enum Selection {
    /// The rows of every table, collection or key, up to a limit.
    Everything,
    /// The result of a `SELECT`.
    Sql(String),
    /// The documents of MongoDB collections.
    Collections(Vec<String>),
    /// The elements of the Redis keys that match any of these patterns.
    Keys(Vec<String>),
}

impl RowSource {
    pub(super) fn read(value: &Value<'_>, section: &Section) -> Option<RowSource> {
        if !value.is_table() {
            return Command::read(value).map(RowSource::Command);
        }
        let table = value.table()?;
        check_rules(&table, section);
        let text = |name: &str| read_text(&table.get(section.key(name)?.name)?);
        if let Some(name) = text("requests") {
            return Some(RowSource::Requests { name, id: text("id") });
        }
        if let Some(name) = text("stub") {
            return Some(RowSource::Stub(name));
        }
        if let Some(program) = text("program") {
            let command = Command::read(&table.required("command")?)?;
            return Some(RowSource::InProgram { program, command });
        }
        let selection = if let Some(query) = table.get("query") {
            Selection::Sql(read_text(&query)?)
        } else if let Some(collections) = table.get("collection") {
            Selection::Collections(read_names(&collections)?)
        } else if let Some(patterns) = table.get("keys") {
            Selection::Keys(read_names(&patterns)?)
        } else {
            Selection::Everything
        };
        Some(RowSource::Database(DatabaseQuery {
            program: text("database")?,
            name: text("name"),
            selection,
            field: text("field"),
        }))
    }

    /// The TOML value of `source` or `sink`.
    pub fn to_toml(&self) -> String {
        let names = |names: &[String]| match names {
            [only] => quoted(only),
            _ => list(names.iter().map(|name| quoted(name))),
        };
        let entries = match self {
            RowSource::Command(command) => return command.write(),
            RowSource::Requests { name, id } => {
                vec![("requests", Some(quoted(name))), ("id", id.as_deref().map(quoted))]
            }
            RowSource::InProgram { program, command } => {
                vec![("program", Some(quoted(program))), ("command", Some(command.write()))]
            }
            RowSource::Stub(name) => vec![("stub", Some(quoted(name)))],
            RowSource::Database(query) => vec![
                ("database", Some(quoted(&query.program))),
                ("name", query.name.as_deref().map(quoted)),
                match &query.selection {
                    Selection::Everything => ("query", None),
                    Selection::Sql(sql) => ("query", Some(quoted(sql))),
                    Selection::Collections(collections) => ("collection", Some(names(collections))),
                    Selection::Keys(patterns) => ("keys", Some(names(patterns))),
                },
                ("field", query.field.as_deref().map(quoted)),
            ],
        };
        inline(
            entries
                .into_iter()
                .filter_map(|(key, value)| Some(format!("{key} = {}", value?))),
        )
    }

    /// The command that prints the rows, or `None` if no process is involved. The command is empty if Trial supplies
    /// the process.
    pub(super) fn command(&self) -> Option<&Command> {
        match self {
            RowSource::Command(command) | RowSource::InProgram { command, .. } => Some(command),
            RowSource::Database(_) | RowSource::Stub(_) => Some(&BUILT_IN),
            RowSource::Requests { .. } => None,
        }
    }
}

fn check_rules(table: &Table<'_>, section: &Section) {
    for rule in section.rules {
        match rule {
            Rule::ExactlyOne(keys) if table.given(keys).len() != 1 => table.problem(
                format!("`{}` needs either `{}`", section.name, keys.join("` or `")),
                "write `{ database = \"db\", query = \"SELECT id FROM orders\" }`",
            ),
            Rule::Excludes(key, others) if table.get(key).is_some() => {
                for (other, _) in table.given(others) {
                    table.problem(format!("`{key}` and `{other}` exclude each other"), "remove one");
                }
            }
            _ => {}
        }
    }
}

fn read_text(value: &Value<'_>) -> Option<String> {
    value.text().map(str::to_owned)
}

fn read_names(value: &Value<'_>) -> Option<Vec<String>> {
    if !value.is_list() {
        return Some(vec![read_text(value)?]);
    }
    let names = value.list()?;
    if names.is_empty() {
        value.problem(format!("`{}` is empty", value.name()), "name at least one");
    }
    names.iter().map(read_text).collect()
}
