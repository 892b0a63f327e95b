//! Parses the dump of a built-in database, and builds sinks that query particular columns of it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_scenario::scenario::{DatabaseQuery, RowSource, Selection};

/// A table, a collection, or the Redis keys of one pattern. A server's dump is one line with a JSON array of these.
#[derive(Serialize, Deserialize)]
pub struct Table {
    pub address: Address,
    pub rows: Vec<Value>,
    pub is_cut: bool,
}

/// The name and schema of a table, as needed to query it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Address {
    pub dialect: Dialect,
    /// `None` for the server's default database.
    pub database: Option<String>,
    /// The table's name, quoted as needed for SQL.
    pub name: String,
    /// The columns of a SQL table, by name.
    pub columns: BTreeMap<String, Column>,
    #[serde(default)]
    pub expires: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Dialect {
    Postgresql,
    Mysql,
    Mongodb,
    Redis,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Column {
    pub quoted: String,
    pub is_generated: bool,
}

impl Address {
    /// The unquoted table name, prefixed with the database name if there is one.
    pub fn title(&self) -> String {
        let name = self.name.replace(['"', '`'], "");
        match &self.database {
            Some(database) => format!("{database}.{name}"),
            None => name,
        }
    }

    pub fn selection(&self) -> Selection {
        match self.dialect {
            Dialect::Postgresql | Dialect::Mysql => Selection::Sql(format!("SELECT * FROM {}", self.name)),
            Dialect::Mongodb => Selection::Collections(vec![self.name.clone()]),
            Dialect::Redis => Selection::Keys(vec![self.name.clone()]),
        }
    }
}

/// A column of a table, a field of a collection, or a part of some Redis keys.
#[derive(Clone, Debug)]
pub struct DataLocation {
    /// The table's display name, such as `payments`, `shop.orders` or `order:*`.
    pub table: String,
    /// The column, the dotted path in a document, or `key`, `field`, `value` or `score`.
    pub column: String,
    /// The non-null values, each with the index of its row.
    pub values: Vec<(usize, String)>,
    /// How many rows of the table were read.
    pub rows: usize,
    /// Whether the server generates the column's values, as with an auto-increment id.
    pub is_generated: bool,
    /// Whether the Redis keys have a TTL, as in a cache.
    pub expires: bool,
    address: Address,
}

impl DataLocation {
    /// A sink that reads entire rows of this location's table. `program` runs the server.
    pub fn table_sink(&self, program: &str) -> RowSource {
        self.query(program, self.address.selection(), None)
    }

    fn query(&self, program: &str, selection: Selection, field: Option<String>) -> RowSource {
        RowSource::Database(DatabaseQuery {
            program: program.to_owned(),
            name: self.address.database.clone(),
            selection,
            field,
        })
    }
}

pub fn tables(log: &str) -> Option<Vec<Table>> {
    log.lines().rev().find_map(|line| serde_json::from_str(line).ok())
}

/// The rows of all tables in a listing.
pub fn rows(listing: &str) -> Result<Vec<Value>, String> {
    let tables = tables(listing).ok_or("printed no tables")?;
    if let Some(table) = tables.iter().find(|table| table.is_cut) {
        let name = &table.address.name;
        return Err(format!(
            "has too much in `{name}` to list it all; give it a `query`, a `collection` or `keys`"
        ));
    }
    Ok(tables.into_iter().flat_map(|table| table.rows).collect())
}

/// The locations that hold a value, in the last complete dump in a sink's log.
pub fn locations(log: &str) -> Vec<DataLocation> {
    let mut locations = Vec::new();
    for Table { address, rows, .. } in tables(log).unwrap_or_default() {
        let mut columns: BTreeMap<String, Vec<(usize, String)>> = BTreeMap::new();
        for (index, row) in rows.iter().enumerate() {
            for (column, value) in cells(row, address.dialect == Dialect::Mongodb) {
                columns.entry(column).or_default().push((index, value));
            }
        }
        if address.dialect == Dialect::Redis
            && let Some(keys) = columns.get_mut("key")
        {
            keys.dedup_by(|(_, key), (_, previous)| key == previous);
        }
        locations.extend(columns.into_iter().map(|(column, values)| DataLocation {
            table: address.title(),
            is_generated: address.columns.get(&column).is_some_and(|column| column.is_generated),
            column,
            values,
            rows: rows.len(),
            expires: address.expires,
            address: address.clone(),
        }));
    }
    locations
}

fn cells(row: &Value, is_nested: bool) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, value) in row.as_object().into_iter().flatten() {
        match value {
            Value::Null => {}
            Value::Object(_) if is_nested => {
                all.extend(
                    cells(value, true)
                        .into_iter()
                        .map(|(path, text)| (format!("{name}.{path}"), text)),
                );
            }
            Value::String(text) => all.push((name.clone(), text.clone())),
            _ => all.push((name.clone(), value.to_string())),
        }
    }
    all
}

/// A sink that reads all of `locations` from the server that `program` runs. `None` if no single query can read them
/// all.
pub fn sink(program: &str, locations: &[&DataLocation]) -> Option<RowSource> {
    let first = locations.first()?;
    if locations
        .iter()
        .any(|location| location.address.database != first.address.database)
    {
        return None;
    }
    let names = Vec::from_iter(BTreeSet::from_iter(
        locations.iter().map(|location| location.address.name.clone()),
    ));
    let selection = match first.address.dialect {
        dialect @ (Dialect::Postgresql | Dialect::Mysql) => {
            // PostgreSQL rejects a UNION of `uuid` and `text` columns without a cast.
            let cast = if dialect == Dialect::Postgresql && locations.len() > 1 {
                "::text"
            } else {
                ""
            };
            let selects = locations.iter().map(|location| {
                let column = &location.address.columns.get(&location.column)?.quoted;
                Some(format!("SELECT {column}{cast} FROM {}", location.address.name))
            });
            let union = selects.collect::<Option<Vec<_>>>()?.join(" UNION ALL ");
            return Some(first.query(program, Selection::Sql(union), None));
        }
        Dialect::Mongodb => Selection::Collections(names),
        Dialect::Redis if first.column == "score" => return None,
        Dialect::Redis => Selection::Keys(names),
    };
    let has_one_field = locations.iter().all(|location| location.column == first.column);
    has_one_field.then(|| first.query(program, selection, Some(first.column.clone())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The locations in two tables, `paid` and `declined`, that both contain `rows`.
    fn locations_of(dialect: Dialect, rows: &Value) -> Vec<DataLocation> {
        let tables = ["paid", "declined"].map(|name| {
            let columns = json!({"order": {"quoted": "\"order\"", "is_generated": false}});
            json!({"address": {"dialect": dialect, "name": name, "columns": columns}, "rows": rows, "is_cut": false})
        });
        locations(&format!("[]\n{}\n[{{\"addr", json!(tables)))
    }

    #[test]
    fn alternatives_become_one_sink() {
        for (dialect, rows, expected) in [
            (
                Dialect::Postgresql,
                json!([{"order": 7}, {"order": null}]),
                r#"query = "SELECT \"order\"::text FROM paid UNION ALL SELECT \"order\"::text FROM declined""#,
            ),
            (
                Dialect::Mongodb,
                json!([{"order": {"id": 7}}]),
                r#"collection = ["declined", "paid"], field = "order.id""#,
            ),
            (
                Dialect::Redis,
                json!([{"key": "7"}, {"key": "7"}]),
                r#"keys = ["declined", "paid"], field = "key""#,
            ),
        ] {
            let locations = locations_of(dialect, &rows);
            assert_eq!(locations[0].values, [(0, "7".to_owned())]);
            let sink = sink("db", &Vec::from_iter(&locations)).unwrap();
            assert_eq!(sink.to_toml(), format!("{{ database = \"db\", {expected} }}"));
        }
    }

    #[test]
    fn different_fields_have_no_common_sink() {
        let locations = locations_of(Dialect::Mongodb, &json!([{"a": 1, "b": 2}]));
        assert_eq!(sink("db", &[&locations[0], &locations[3]]), None);
    }
}
