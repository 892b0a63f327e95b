//! Finds the column of a SQL database in which a service stores the ids of its inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::env;

use broker_core::protocol::Record;
use reports::escape::shell_word;
use serde_json::Value;
use sim_import::Program;
use sim_scenario::scenario::{Database, DatabaseKind, Match};

/// Each of these prints a query for every column, which in turn prints rows of `SELECT column FROM table`, a tab and
/// a value. Generated columns are left out, because a counter looks just like the inputs' ids.
const POSTGRESQL_COLUMNS: &str = "\
    SELECT format('SELECT %L || chr(9) || left(v::text, 300) FROM (%1$s LIMIT 500) t(v);', \
                  format('SELECT %I FROM %s', attname, relid::regclass)) \
    FROM pg_stat_user_tables JOIN pg_attribute ON attrelid = relid \
    WHERE attnum > 0 AND NOT attisdropped AND pg_get_serial_sequence(relid::regclass::text, attname) IS NULL";
const MYSQL_COLUMNS: &str = "\
    SELECT concat('SELECT ', quote(concat('SELECT ', c, t)), ', left(', c, ', 300)', t, ' LIMIT 500;') \
    FROM (SELECT concat('`', column_name, '`') c, concat(' FROM `', table_schema, '`.`', table_name, '`') t \
          FROM information_schema.columns WHERE extra NOT LIKE '%auto_increment%' \
          AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')) found";

/// The command-line client of a SQL database.
pub(super) struct SqlClient {
    /// It reads statements from standard input, and prints bare rows.
    command: String,
    query_flag: &'static str,
    columns: &'static str,
}

impl SqlClient {
    pub fn of((program, database): (&Program, &Database)) -> Option<SqlClient> {
        let variable = |name: &str| {
            program
                .env
                .get(name)
                .map(String::as_str)
                .filter(|value| !value.is_empty())
        };
        let host = shell_word(&program.name);
        let port = database.port;
        match database.kind {
            DatabaseKind::Postgresql => {
                let user = variable("POSTGRES_USER").unwrap_or("postgres");
                let name = variable("POSTGRES_DB").unwrap_or(user);
                Some(SqlClient {
                    command: format!(
                        "psql -XAt -h {host} -p {port} -U {} -d {}",
                        shell_word(user),
                        shell_word(name)
                    ),
                    query_flag: "-c",
                    columns: POSTGRESQL_COLUMNS,
                })
            }
            DatabaseKind::Mysql => {
                // Recent packages of MariaDB have no `mysql`.
                let path = env::var_os("PATH").unwrap_or_default();
                let has_mysql = env::split_paths(&path).any(|folder| folder.join("mysql").is_file());
                let client = if has_mysql { "mysql" } else { "mariadb" };
                let password = variable("MARIADB_ROOT_PASSWORD").or(variable("MYSQL_ROOT_PASSWORD"));
                let password = shell_word(password.unwrap_or_default());
                Some(SqlClient {
                    command: format!("{client} --no-defaults -N -h {host} -P {port} -u root --password={password}"),
                    query_flag: "-e",
                    columns: MYSQL_COLUMNS,
                })
            }
            _ => None,
        }
    }

    /// The shell command that runs a query.
    pub fn query(&self, query: &str) -> String {
        format!("{} {} {}", self.command, self.query_flag, shell_word(query))
    }

    /// The shell command that prints every column, for [`column_with_ids`].
    pub fn dump(&self) -> String {
        format!("{} | {}", self.query(self.columns), self.command)
    }
}

/// A field of the inputs, and the query of a column that has most of its values and hardly any others.
pub(super) fn column_with_ids<'a>(dump: &'a str, id_fields: &[Match], inputs: &[&Record]) -> Option<(Match, &'a str)> {
    let mut columns: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (query, value) in dump.lines().filter_map(|line| line.split_once('\t')) {
        columns.entry(query).or_default().insert(value.to_owned());
    }
    let mut candidates = Vec::new();
    for field in id_fields {
        let Match::Json(path) = field else { continue };
        let ids = BTreeSet::from_iter(inputs.iter().filter_map(|record| {
            let json: Value = serde_json::from_slice(record.value.as_deref()?).ok()?;
            let id = path.iter().try_fold(&json, |value, step| value.get(step))?;
            Some(id.as_str().map_or_else(|| id.to_string(), str::to_owned))
        }));
        for (query, values) in &columns {
            let shared = values.intersection(&ids).count();
            if shared * 2 > ids.len() && shared * 10 >= values.len() * 9 {
                // All guessed fields have the same number, so only names tell which one a column holds.
                let column = query.split(' ').nth(1).unwrap_or_default().trim_matches(['"', '`']);
                let is_named_alike = path.last().is_some_and(|name| name == column);
                candidates.push(((!column.ends_with("id"), !is_named_alike), field, *query));
            }
        }
    }
    let (_, field, query) = candidates.into_iter().min_by_key(|(rank, ..)| *rank)?;
    Some((field.clone(), query))
}
