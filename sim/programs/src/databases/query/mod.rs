//! The process that reads a built-in database for a source or a sink, and prints its rows as JSON Lines.
//!
//! SQL goes through the server's own client, without a shell. MongoDB and Redis are queried over their wire protocols,
//! because MongoDB's packages have no client, and `redis-cli` would need a process for each key.
//!
//! A query is not repeated once its server has been stopped.

mod mongodb;
mod mysql;
mod postgresql;
mod redis;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::process::Command;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim_check::programs::contents::{Address, Column, Dialect, Table};
use sim_check::programs::rows::documents;
use sim_scenario::scenario::{Database, DatabaseKind, DatabaseQuery, Selection};

use crate::databases::installation::Installation;
use crate::databases::{Error, servers};

/// The name that selects this built-in program.
pub const KIND: &str = "query";

/// The limits for listing a whole server: rows per table, and bytes in total. A sink may print at most 16 MiB.
const MAX_ROWS: usize = 2_000;
const MAX_BYTES: usize = 12 << 20;

/// The query to run, and how to connect to its server.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    query: DatabaseQuery,
    dialect: Dialect,
    host: String,
    port: u16,
    /// The path of the command-line client, for a SQL server.
    client: PathBuf,
    user: String,
    password: Option<String>,
    default_database: Option<String>,
}

impl Plan {
    /// `variables` is the `env` of the server's program, and `host` is where it listens. If the server runs from an
    /// image, `in_image` tells whether the image has an executable of a given name.
    pub fn new(
        query: &DatabaseQuery,
        database: &Database,
        variables: &BTreeMap<String, String>,
        host: &str,
        in_image: Option<&dyn Fn(&str) -> bool>,
    ) -> Result<Plan, Error> {
        let variable = |name: &str| variables.get(name).filter(|value| !value.is_empty()).cloned();
        let server = servers::of(database.kind);
        let tool = |names: &[&'static str]| match in_image {
            Some(has) => names.iter().find(|name| has(name)).map(PathBuf::from).ok_or_else(|| {
                let hint = "read it with `{ program = …, command = … }`";
                Error::from(io::Error::other(format!(
                    "its image has no `{}` on the PATH\n  hint: {hint}",
                    names[0]
                )))
            }),
            None => Installation::find(server.executables, server.package)?.tool(names),
        };
        let mut plan = Plan {
            query: query.clone(),
            dialect: Dialect::Mongodb,
            host: host.to_owned(),
            port: database.port,
            client: PathBuf::new(),
            user: "root".to_owned(),
            password: None,
            default_database: None,
        };
        match database.kind {
            DatabaseKind::Postgresql => {
                plan.dialect = Dialect::Postgresql;
                plan.client = tool(&["psql"])?;
                plan.user = variable("POSTGRES_USER").unwrap_or_else(|| "postgres".to_owned());
                plan.default_database = variable("POSTGRES_DB").or_else(|| Some(plan.user.clone()));
            }
            DatabaseKind::Mysql => {
                plan.dialect = Dialect::Mysql;
                plan.client = tool(&["mariadb", "mysql"])?;
                plan.password = variable("MARIADB_ROOT_PASSWORD").or_else(|| variable("MYSQL_ROOT_PASSWORD"));
                plan.default_database = variable("MARIADB_DATABASE").or_else(|| variable("MYSQL_DATABASE"));
            }
            DatabaseKind::Redis => {
                let argument = database.args.iter().skip_while(|word| *word != "--requirepass").nth(1);
                plan.dialect = Dialect::Redis;
                plan.password = argument.cloned().or_else(|| variable("REDIS_PASSWORD"));
                plan.default_database = Some("0".to_owned());
            }
            _ => {}
        }
        if in_image.is_some() {
            plan.use_login_of_image(|names| names.iter().find_map(|name| variable(name)));
        }
        Ok(plan)
    }

    /// Takes the login from the image's variables. Unlike a server that Trial sets up, an image's server checks
    /// passwords. Bitnami's images use their own variable names.
    fn use_login_of_image(&mut self, first_of: impl Fn(&[&str]) -> Option<String>) {
        let mut user = None;
        match self.dialect {
            Dialect::Postgresql => {
                user = first_of(&["POSTGRESQL_USERNAME"]);
                self.password = first_of(&["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"]);
                self.default_database = first_of(&["POSTGRESQL_DATABASE"]).or(self.default_database.take());
            }
            Dialect::Mysql if first_of(&["MARIADB_RANDOM_ROOT_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD"]).is_some() => {
                user = first_of(&["MARIADB_USER", "MYSQL_USER"]);
                self.password = first_of(&["MARIADB_PASSWORD", "MYSQL_PASSWORD"]);
            }
            Dialect::Mongodb => {
                user = first_of(&["MONGO_INITDB_ROOT_USERNAME", "MONGODB_ROOT_USER"]);
                self.password = first_of(&["MONGO_INITDB_ROOT_PASSWORD", "MONGODB_ROOT_PASSWORD"]);
            }
            Dialect::Mysql | Dialect::Redis => {}
        }
        if let Some(user) = user {
            self.user = user;
        }
    }

    fn select(&self, database: Option<&str>, selection: &Selection, limit: usize) -> io::Result<Vec<Value>> {
        let database = database.or(self.default_database.as_deref());
        match selection {
            Selection::Everything => Ok(vec![json!(self.everything()?)]),
            Selection::Sql(sql) if self.dialect == Dialect::Mysql => mysql::select(self, database, sql),
            Selection::Sql(sql) => postgresql::select(self, database, sql),
            Selection::Collections(names) => mongodb::select(self, database, names, limit),
            Selection::Keys(patterns) => redis::select(self, database, patterns, limit),
        }
    }

    fn everything(&self) -> io::Result<Vec<Table>> {
        let mut addresses = match self.dialect {
            Dialect::Postgresql => postgresql::tables(self),
            Dialect::Mysql => mysql::tables(self),
            Dialect::Mongodb => mongodb::tables(self),
            Dialect::Redis => redis::tables(self),
        }?;
        addresses.retain(|address| self.query.name.is_none() || address.database == self.query.name);
        // Skip tables that are known to be empty, since reading a table starts a process.
        let may_have_rows = |address: &Address| self.dialect != Dialect::Postgresql || !address.columns.is_empty();
        let share = MAX_BYTES / addresses.iter().filter(|address| may_have_rows(address)).count().max(1);
        let tables = addresses.into_iter().map(|mut address| {
            let mut selection = address.selection();
            if let Selection::Sql(sql) = &mut selection {
                let _ = write!(sql, " LIMIT {}", MAX_ROWS + 1);
            }
            let mut rows = if may_have_rows(&address) {
                self.select(address.database.as_deref(), &selection, MAX_ROWS + 1)?
            } else {
                Vec::new()
            };
            let mut bytes = 0;
            let fitting = rows.iter().take(MAX_ROWS).take_while(|row| {
                bytes += row.to_string().len();
                bytes <= share
            });
            let count = fitting.count();
            let is_cut = count < rows.len();
            rows.truncate(count);
            if address.database == self.default_database {
                address.database = None;
            }
            Ok(Table { address, rows, is_cut })
        });
        tables.collect()
    }

    fn address(&self, database: &str, name: &str) -> Address {
        Address {
            dialect: self.dialect,
            database: Some(database.to_owned()),
            name: name.to_owned(),
            columns: BTreeMap::new(),
            expires: false,
        }
    }

    /// Builds the tables from a catalog with one row per column. A table that has never had a row gets no columns.
    fn sql_tables(&self, catalog: &[Value]) -> Vec<Address> {
        let mut tables = BTreeMap::new();
        for row in catalog {
            let [database, table, name, quoted] =
                ["db", "tab", "col", "quoted"].map(|field| row[field].as_str().unwrap_or_default());
            let column = Column {
                quoted: quoted.to_owned(),
                is_generated: row["counts"] == "1",
            };
            let address = tables
                .entry((database, table))
                .or_insert_with(|| self.address(database, table));
            if row["unused"] != true {
                address.columns.insert(name.to_owned(), column);
            }
        }
        tables.into_values().collect()
    }
}

/// Prints the rows of a [`Plan`], which is given as JSON.
pub fn run(plan: &[u8]) -> io::Result<()> {
    let plan: Plan = serde_json::from_slice(plan)?;
    let query = &plan.query;
    let mut out = BufWriter::new(io::stdout().lock());
    for mut row in plan.select(query.name.as_deref(), &query.selection, usize::MAX)? {
        if let Some(field) = &query.field {
            let path = Vec::from_iter(field.split('.').map(str::to_owned));
            row = json!({ field: documents::field(&row, &path) });
        }
        writeln!(out, "{row}")?;
    }
    out.flush()
}

/// Runs a database client, and returns its stdout. An error is reduced to one line, because a verdict quotes only the
/// last line.
fn output_of(client: &mut Command) -> io::Result<Vec<u8>> {
    let output = client.output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let line = errors
        .lines()
        .find(|line| line.starts_with("ERROR"))
        .or(errors.lines().next());
    Err(io::Error::other(
        line.map_or_else(|| output.status.to_string(), str::to_owned),
    ))
}
