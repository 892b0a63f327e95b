//! Everything that a built-in database holds, and the sink that reads one place of it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_scenario::scenario::{DatabaseQuery, Listed, Selection};

/// A table, a collection, or the Redis keys of one pattern. A listing of a server is one line with an array of these.
#[derive(Serialize, Deserialize)]
pub struct Table {
    pub address: Address,
    pub rows: Vec<Value>,
    pub is_cut: bool,
}

/// How a query names a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Address {
    pub dialect: Dialect,
    /// `None` for the one that a query reads by default.
    pub database: Option<String>,
    /// In SQL, it is quoted as needed.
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
    /// Its name without quotes, after that of its database if it has one.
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
pub struct Place {
    /// The table's name for a reader: `payments`, `shop.orders`, `order:*`.
    pub table: String,
    /// The column, the dotted path in a document, or `key`, `field`, `value` or `score`.
    pub column: String,
    /// Its values other than nulls, each with the index of its row.
    pub values: Vec<(usize, String)>,
    /// How many rows of the table were read.
    pub rows: usize,
    /// Whether the server numbers it.
    pub is_generated: bool,
    /// Whether its Redis keys have a time to live, as those of a cache do.
    pub expires: bool,
    address: Address,
}

impl Place {
    /// The sink that reads whole rows of its table. `program` runs the server.
    pub fn table_sink(&self, program: &str) -> Listed {
        self.query(program, self.address.selection(), None)
    }

    fn query(&self, program: &str, selection: Selection, field: Option<String>) -> Listed {
        Listed::Database(DatabaseQuery {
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

/// The places that have a value, in the last complete listing of a sink's log.
pub fn places(log: &str) -> Vec<Place> {
    let mut places = Vec::new();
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
        places.extend(columns.into_iter().map(|(column, values)| Place {
            table: address.title(),
            is_generated: address.columns.get(&column).is_some_and(|column| column.is_generated),
            column,
            values,
            rows: rows.len(),
            expires: address.expires,
            address: address.clone(),
        }));
    }
    places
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

/// The sink with the values of all these places of the server that `program` runs, if one query can read them.
pub fn sink(program: &str, places: &[&Place]) -> Option<Listed> {
    let first = places.first()?;
    if places
        .iter()
        .any(|place| place.address.database != first.address.database)
    {
        return None;
    }
    let names = Vec::from_iter(BTreeSet::from_iter(
        places.iter().map(|place| place.address.name.clone()),
    ));
    let selection = match first.address.dialect {
        dialect @ (Dialect::Postgresql | Dialect::Mysql) => {
            // PostgreSQL has no union of a `uuid` and a `text`.
            let cast = if dialect == Dialect::Postgresql && places.len() > 1 {
                "::text"
            } else {
                ""
            };
            let selects = places.iter().map(|place| {
                let column = &place.address.columns.get(&place.column)?.quoted;
                Some(format!("SELECT {column}{cast} FROM {}", place.address.name))
            });
            let union = selects.collect::<Option<Vec<_>>>()?.join(" UNION ALL ");
            return Some(first.query(program, Selection::Sql(union), None));
        }
        Dialect::Mongodb => Selection::Collections(names),
        Dialect::Redis if first.column == "score" => return None,
        Dialect::Redis => Selection::Keys(names),
    };
    let has_one_field = places.iter().all(|place| place.column == first.column);
    has_one_field.then(|| first.query(program, selection, Some(first.column.clone())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The places of two tables, `paid` and `declined`, that both have these rows.
    fn places_of(dialect: Dialect, rows: &Value) -> Vec<Place> {
        let tables = ["paid", "declined"].map(|name| {
            let columns = json!({"order": {"quoted": "\"order\"", "is_generated": false}});
            json!({"address": {"dialect": dialect, "name": name, "columns": columns}, "rows": rows, "is_cut": false})
        });
        places(&format!("[]\n{}\n[{{\"addr", json!(tables)))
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
            let places = places_of(dialect, &rows);
            assert_eq!(places[0].values, [(0, "7".to_owned())]);
            let sink = sink("db", &Vec::from_iter(&places)).unwrap();
            assert_eq!(sink.to_toml(), format!("{{ database = \"db\", {expected} }}"));
        }
    }

    #[test]
    fn different_fields_have_no_common_sink() {
        let places = places_of(Dialect::Mongodb, &json!([{"a": 1, "b": 2}]));
        assert_eq!(sink("db", &[&places[0], &places[3]]), None);
    }
}
