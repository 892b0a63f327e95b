//! Reads PostgreSQL through `psql`.

use std::io;
use std::process::Command;

use serde_json::{Deserializer, Value};
use sim_check::programs::contents::Address;

use super::{Plan, output_of};
use crate::databases::binary::text_of;

const DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1";
const COLUMNS: &str = "\
    SELECT current_database() AS db, c.oid::regclass::text AS tab, attname AS col, quote_ident(attname) AS quoted, \
           (pg_get_serial_sequence(c.oid::regclass::text, attname) IS NOT NULL)::int::text AS counts, \
           relkind = 'r' AND NOT relhassubclass AND pg_relation_size(c.oid) = 0 AS unused \
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid \
    WHERE nspname !~ '^(pg_|information_schema$)' AND attnum > 0 AND NOT attisdropped AND NOT relispartition \
    AND relkind IN ('p', 'r')";

pub(super) fn tables(plan: &Plan) -> io::Result<Vec<Address>> {
    let mut tables = Vec::new();
    for database in select(plan, plan.default_database.as_deref(), DATABASES)? {
        tables.extend(plan.sql_tables(&select(plan, database["datname"].as_str(), COLUMNS)?));
    }
    Ok(tables)
}

pub(super) fn select(plan: &Plan, database: Option<&str>, sql: &str) -> io::Result<Vec<Value>> {
    let sql = sql.trim_end().trim_end_matches(';');
    let mut psql = Command::new(&plan.client);
    // These variables would override the server's address.
    psql.env_remove("PGHOSTADDR").env_remove("PGSERVICE");
    // Unlike `-d`, `PGDATABASE` is never interpreted as a connection string.
    psql.envs(database.map(|name| ("PGDATABASE", name)))
        .envs(plan.password.iter().map(|password| ("PGPASSWORD", password)))
        .env("PGOPTIONS", "-c default_transaction_read_only=on")
        .env("PGCLIENTENCODING", "UTF8")
        .env("PGSSLMODE", "disable")
        .args([
            "-XAtqw",
            "-h",
            &plan.host,
            "-p",
            &plan.port.to_string(),
            "-U",
            &plan.user,
            "-c",
        ])
        .arg(format!("SELECT row_to_json(trial_row) FROM (\n{sql}\n) trial_row"));
    let output = output_of(&mut psql)?;
    let mut rows: Vec<Value> = Deserializer::from_slice(&output)
        .into_iter()
        .collect::<Result<_, _>>()?;
    for (_, cell) in rows.iter_mut().filter_map(Value::as_object_mut).flatten() {
        if let Some(bytes) = cell.as_str().and_then(bytea) {
            *cell = text_of(&bytes);
        }
    }
    Ok(rows)
}

fn bytea(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix("\\x")?;
    (0..digits.len())
        .step_by(2)
        .map(|index| u8::from_str_radix(digits.get(index..index + 2)?, 16).ok())
        .collect()
}
