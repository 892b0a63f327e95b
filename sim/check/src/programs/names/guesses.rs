//! Guesses whether a sink is transient when its pipeline does not set `transient`. `init` writes the same guess into
//! its files.

use sim_scenario::scenario::{Pipeline, RowSource, Selection};

use super::{has_word, is_auxiliary};

/// A reason why rows may disappear from a pipeline's sink, guessed from its command or query.
pub fn why_transient(pipeline: &Pipeline) -> Option<&'static str> {
    const CACHE: &str = "it may be a cache, a queue or an outbox";
    let query = match pipeline.sink.as_ref()? {
        RowSource::Command(command) | RowSource::InProgram { command, .. } => {
            let line = command.argv().join(" ");
            if has_word(&line, "http https curl wget") {
                return Some("its command may need a running program");
            }
            line
        }
        RowSource::Database(query) => match &query.selection {
            Selection::Sql(sql) => sql.clone(),
            Selection::Collections(collections) => collections.join(" "),
            Selection::Keys(_) | Selection::Everything => return Some(CACHE),
        },
        RowSource::Requests { .. } | RowSource::Stub(_) => return None,
    };
    // Ignore directory names, which say nothing about a sink. `tail -n +N` and `IS NOT NULL` are also ignored, since
    // they omit no row with an id.
    let words = Vec::from_iter(query.split_whitespace().filter_map(|word| word.rsplit('/').next()));
    let query = words.join(" ").replace("tail -n +", "");
    let skips_only_nulls = query.to_lowercase().contains("is not null") && !has_word(&query, "and");
    if is_auxiliary(&query) || has_word(&query, "redis queue pending") {
        Some(CACHE)
    } else if has_word(&query, "limit head tail") || has_word(&query, "where") && !skips_only_nulls {
        Some("it selects only some rows")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_scenario::scenario::Command;

    #[test]
    fn only_a_sink_that_may_omit_rows_is_taken_for_transient() {
        for (command, is_transient) in [
            ("tail -n 20 rows.csv", true),
            ("tail -n +2 rows.csv", false),
            ("cat data/cache.txt", true),
            ("cat .cache/rows.txt", false),
            ("sqlite3 db 'SELECT id FROM orders WHERE unpaid'", true),
            ("sqlite3 db 'SELECT id FROM orders WHERE id IS NOT NULL'", false),
        ] {
            let pipeline = Pipeline {
                sink: Some(RowSource::Command(Command::Shell(command.to_owned()))),
                ..Pipeline::blank()
            };
            assert_eq!(why_transient(&pipeline).is_some(), is_transient, "{command}");
        }
    }
}
