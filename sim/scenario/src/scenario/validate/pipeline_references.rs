//! Validates what a pipeline refers to: the programs of its source and sink, and the ids that it searches for.

use super::Validator;
use crate::scenario::{DatabaseKind, DatabaseQuery, Match, RowSource, Selection};

impl Validator<'_> {
    pub(super) fn pipeline_references(&mut self, index: usize) {
        let scenario = self.scenario;
        let pipeline = &scenario.pipelines[index];
        for (key, source_or_sink) in [("source", &pipeline.source), ("sink", &pipeline.sink)] {
            if let Some(source_or_sink) = source_or_sink {
                self.source_or_sink(
                    &format!("pipelines.{index}.{key}"),
                    source_or_sink,
                    key == "sink" && pipeline.result_match().is_search(),
                );
            }
        }
        if matches!(pipeline.source, Some(RowSource::Requests { .. })) && pipeline.only_inputs.is_some() {
            let hint = "give each kind of request its own entry in `[[requests]]`";
            self.add(
                &format!("pipelines.{index}.only_inputs"),
                "all requests of a load are inputs",
                hint,
            );
        }
        if let Some(aggregate) = &pipeline.aggregate {
            let parts = [&pipeline.matches, &aggregate.result].into_iter();
            if pipeline.is_shared() || parts.chain(&aggregate.operand).any(Match::is_search) {
                let message = "an aggregate cannot have `contains` or `shared`";
                let hint = "name the fields, and select its results with `only_outputs`";
                self.add(&format!("pipelines.{index}.aggregate"), message, hint);
            }
        } else if crate::scenario::origin_of_ids(&scenario.pipelines, index).is_none() {
            let message = format!("it is unknown which ids to search for in `{}`", pipeline.input);
            let hint = "put a pipeline with this topic in `outputs` first, or name the input's id in `match` and write \
                        `output_match = \"contains\"`";
            self.add(&format!("pipelines.{index}.match"), message, hint);
        }
    }

    fn source_or_sink(&mut self, path: &str, source_or_sink: &RowSource, is_searched: bool) {
        let scenario = self.scenario;
        let program = |name: &str| scenario.programs.iter().find(|group| group.name == name);
        match source_or_sink {
            RowSource::Database(query) => {
                match program(&query.program).and_then(|group| Some((group.database.as_ref()?, group.count))) {
                    Some((database, 1)) => self.database_query(path, query, database.kind, is_searched),
                    Some(_) => {
                        let message = format!("`{}` has several instances, each with its own data", query.program);
                        self.add(path, message, "remove its `count`");
                    }
                    None => {
                        let message = format!("`{}` is not a built-in database", query.program);
                        self.add(path, message, "write the `name` of a program that has a `database`");
                    }
                }
            }
            RowSource::Stub(name) if program(name).is_none_or(|group| group.stub.is_none()) => {
                let hint = "write the `name` of a program that has a `stub`";
                self.add(path, format!("`{name}` is not a stub"), hint);
            }
            RowSource::InProgram { program: name, .. } if program(name).is_none() => {
                let hint = "write the `name` of one of the `[[programs]]`";
                self.add(path, format!("there is no program `{name}`"), hint);
            }
            RowSource::Command(_) | RowSource::InProgram { .. } | RowSource::Requests { .. } | RowSource::Stub(_) => {}
        }
    }

    fn database_query(&mut self, path: &str, query: &DatabaseQuery, kind: DatabaseKind, is_searched: bool) {
        let (key, example) = match kind {
            DatabaseKind::Postgresql | DatabaseKind::Mysql => ("query", "SELECT id FROM orders"),
            DatabaseKind::Mongodb => ("collection", "orders"),
            DatabaseKind::Redis => ("keys", "order:*"),
        };
        let fits = match query.selection {
            Selection::Everything => is_searched && query.field.is_none(),
            Selection::Sql(_) => key == "query",
            Selection::Collections(_) => key == "collection",
            Selection::Keys(_) => key == "keys",
        };
        if !fits {
            let message = format!("`{}` is a {} server, which needs `{key}`", query.program, kind.name());
            self.add(path, message, format!("write `{key} = \"{example}\"`"));
        } else if kind == DatabaseKind::Redis
            && let Some(field) = query
                .field
                .as_deref()
                .filter(|field| !["key", "field", "value"].contains(field))
        {
            let hint = "write `key`, `field` or `value`; `output_match` can name a field of a JSON value";
            self.add(path, format!("a row of Redis has no `{field}`"), hint);
        }
    }
}
