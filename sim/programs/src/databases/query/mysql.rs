//! Reads MySQL and MariaDB through their client.

use std::io;
use std::process::Command;

use serde_json::Value;
use sim_check::programs::contents::Address;

use super::{Plan, output_of};
use crate::databases::binary::text_of;

const COLUMNS: &str = "\
    SELECT table_schema AS db, concat('`', replace(table_name, '`', '``'), '`') AS tab, column_name AS col, \
           concat('`', replace(column_name, '`', '``'), '`') AS quoted, extra LIKE '%auto_increment%' AS counts \
    FROM information_schema.columns JOIN information_schema.tables USING (table_schema, table_name) \
    WHERE table_type = 'BASE TABLE' \
    AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

pub(super) fn tables(plan: &Plan) -> io::Result<Vec<Address>> {
    Ok(plan.sql_tables(&select(plan, None, COLUMNS)?))
}

pub(super) fn select(plan: &Plan, database: Option<&str>, sql: &str) -> io::Result<Vec<Value>> {
    let mut client = Command::new(&plan.client);
    // `--binary-mode` turns off the client's own commands, such as `system`.
    client
        .env("MYSQL_PWD", plan.password.as_deref().unwrap_or_default())
        .args([
            "--no-defaults",
            "--batch",
            "--binary-mode",
            "--protocol=tcp",
            "--default-character-set=utf8mb4",
        ])
        .args(["-h", &plan.host, "-P", &plan.port.to_string(), "-u", &plan.user])
        .arg("--init-command=SET SESSION TRANSACTION READ ONLY")
        .args(database.map(|name| format!("--database={name}")))
        .arg(format!("--execute={sql}"));
    let output = output_of(&mut client)?;
    let lines = output
        .strip_suffix(b"\n")
        .unwrap_or(&output)
        .split(|byte| *byte == b'\n');
    let mut lines = lines.map(|line| line.split(|byte| *byte == b'\t'));
    let names = Vec::from_iter(lines.next().into_iter().flatten().map(String::from_utf8_lossy));
    Ok(lines
        .map(|cells| names.iter().cloned().zip(cells.map(cell)).collect())
        .collect())
}

fn cell(escaped: &[u8]) -> Value {
    if escaped == b"NULL" {
        return Value::Null;
    }
    let mut bytes = Vec::new();
    let mut rest = escaped.iter().copied();
    while let Some(byte) = rest.next() {
        let escape = if byte == b'\\' { rest.next() } else { None };
        bytes.push(match escape {
            Some(b'0') => 0,
            Some(b'n') => b'\n',
            Some(b't') => b'\t',
            other => other.unwrap_or(byte),
        });
    }
    text_of(&bytes)
}
