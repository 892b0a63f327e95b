//! `database` of a program: an installed server that Trial starts on fresh state.

use crate::toml_file::reader::Value;
use crate::toml_file::section::{plain, section, strings, value};
use crate::toml_file::writer::text;

section! {
    /// A database server.
    pub struct Database is DATABASE {
        name: "programs.database",
        meaning: "an installed database server, which starts every trial with fresh state",
        rules: &[],
    }

    kind: DatabaseKind => value(DatabaseKind::read, |kind| Some(text(kind.name()))),
        key("kind", Word(&DatabaseKind::NAMES), Required, "which server; `mysql` is MySQL or MariaDB");
    port: u16 => plain().or(kind.port()),
        key("port", Whole(1, 65_535), Words("5432, 3306, 6379 or 27017"), "the port that it listens on");
    init: Vec<String> => strings(),
        key("init", List(&String), Value("[]"),
            "scripts that set up the fresh state, or folders of them, relative to the programs' folder");
    args: Vec<String> => strings(),
        key("args", List(&String), Value("[]"), "more arguments for the server");
}

impl Database {
    /// An empty server on its usual port.
    pub fn new(kind: DatabaseKind) -> Database {
        Database {
            kind,
            port: kind.port(),
            init: Vec::new(),
            args: Vec::new(),
        }
    }

    pub(super) fn from_value(value: &Value<'_>) -> Option<Database> {
        if value.is_table() {
            Some(Database::read(&value.table()?))
        } else {
            DatabaseKind::read(value).map(Database::new)
        }
    }

    /// The value of the `database` key.
    pub fn to_toml(&self) -> String {
        if *self == Database::new(self.kind) {
            text(self.kind.name())
        } else {
            self.write().inline()
        }
    }
}

/// The servers that Trial can start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DatabaseKind {
    #[default]
    Postgresql,
    /// MySQL or MariaDB.
    Mysql,
    /// Redis or Valkey.
    Redis,
    Mongodb,
}

impl DatabaseKind {
    /// Every kind, in the order of declaration.
    pub const ALL: &[DatabaseKind] = &[Self::Postgresql, Self::Mysql, Self::Redis, Self::Mongodb];
    pub(super) const NAMES: [&str; 4] = ["postgresql", "mysql", "redis", "mongodb"];

    /// The kind's name in a scenario file.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The server's usual port.
    pub fn port(self) -> u16 {
        match self {
            Self::Postgresql => 5432,
            Self::Mysql => 3306,
            Self::Redis => 6379,
            Self::Mongodb => 27_017,
        }
    }

    /// Recognizes a product name as it appears in an image name, a host name or a URL scheme.
    pub fn of_product(name: &str) -> Option<DatabaseKind> {
        match name {
            "postgres" | "postgresql" | "postgis" | "pgvector" | "timescaledb" => Some(Self::Postgresql),
            "mysql" | "mysql-server" | "mariadb" => Some(Self::Mysql),
            "redis" | "redis-stack" | "redis-stack-server" | "valkey" => Some(Self::Redis),
            "mongo" | "mongodb" | "mongodb-community-server" => Some(Self::Mongodb),
            _ => None,
        }
    }

    /// The text that the server prints once it accepts connections.
    pub fn ready_line(self) -> &'static str {
        match self {
            Self::Postgresql => "ready to accept connections",
            Self::Mysql => "ready for connections",
            Self::Redis => "Ready to accept connections",
            Self::Mongodb => "Waiting for connections",
        }
    }

    fn read(value: &Value<'_>) -> Option<DatabaseKind> {
        DatabaseKind::of_product(value.word()?)
    }
}
