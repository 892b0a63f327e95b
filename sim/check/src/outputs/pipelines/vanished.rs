//! A sink keeps its rows: vanished-row.

use reports::numbers::counted;

use super::{Outputs, Pipeline};
use crate::model::external::Shortfall;
use crate::model::witness::Subject;
use crate::model::{Evidence, Notes, Scene};
use crate::scenario::{self, Guarantee, Listed, Selection};
use crate::verdict::{Check, Count, Ruling};
use crate::{names, words};

impl Outputs {
    /// Judges the readings that lacked rows of an earlier one, and says which were ignored. Returns how many ids the
    /// sink has lost.
    pub(super) fn check_readings(&mut self, scene: &mut Scene<'_>, service: &Pipeline<'_>) -> u64 {
        let pipeline = service.pipeline;
        let sink = service.sink_name();
        let mut ignored = pipeline.ignored_readings.iter();
        if let Some((at, why)) = ignored.rfind(|(at, _)| pipeline.shortfall.as_ref().is_none_or(|last| last.at != *at))
        {
            self.unchecked
                .push(format!("the reading of {sink} at {}, which {why}", at.time));
        }
        let Some(Shortfall {
            at,
            since,
            ids,
            is_empty,
        }) = &pipeline.shortfall
        else {
            return 0;
        };
        let is_after_stop = service.model.external.handling.stopping.is_some_and(|stop| stop <= *at);
        let count = counted(ids.len() as u64, "id");
        if let Some(doubt) = doubt(&pipeline.spec, *is_empty && is_after_stop) {
            self.unchecked.push(format!(
                "the reading of {sink} at {}, which lacked {count} of an earlier one",
                at.time
            ));
            self.warnings.push(format!(
                "rows disappeared from {sink}, and still count as stored, because {doubt}"
            ));
            return 0;
        }
        let when = if is_after_stop {
            "as the programs shut down"
        } else {
            "while the programs ran"
        };
        let id = words::key(&ids[0]);
        let text = format!("id {id} had a row at {}, and none at {}", since.time, at.time);
        let subject = Subject {
            ids: vec![id],
            traced: service.traced(&ids[0]),
            summary: Some(format!("{sink} lost the rows of {count} {when}")),
            ..Subject::during(*since..*at)
        };
        let evidence = Evidence::from(text)
            .because(*since, format!("{sink} was read"))
            .because(*at, format!("{sink} was read again, and lacked {count}"))
            .about(subject);
        let lost = ids.len() as u64;
        let shape = "a sink lost rows that it had";
        scene.earlier(*at).rule_counting(
            Check::VanishedRow,
            Ruling::Violation,
            shape,
            &Notes::default(),
            Count::Plus(lost),
            || evidence,
        );
        lost
    }
}

/// Why a reading may lack rows although the service has lost none.
fn doubt(spec: &scenario::Pipeline, is_empty_after_stop: bool) -> Option<&'static str> {
    const TRANSIENT: &str = "it may be a cache, a queue or an outbox";
    let query = match spec.sink.as_ref()? {
        Listed::Command(command) | Listed::InProgram { command, .. } => {
            let line = command.argv().join(" ");
            if is_empty_after_stop || names::has_word(&line, "http https curl wget") {
                return Some("its command may need a running program");
            }
            line
        }
        Listed::Database(query) => match &query.selection {
            Selection::Sql(sql) => sql.clone(),
            Selection::Collections(collections) => collections.join(" "),
            Selection::Keys(_) | Selection::Everything => return Some(TRANSIENT),
        },
        Listed::Requests { .. } | Listed::Stub(_) => String::new(),
    };
    // Folders say nothing about a sink, and these two idioms leave out no row with an id.
    let words = Vec::from_iter(query.split_whitespace().filter_map(|word| word.rsplit('/').next()));
    let query = words.join(" ").replace("tail -n +", "");
    let skips_only_nulls = query.to_lowercase().contains("is not null") && !names::has_word(&query, "and");
    let selects = names::has_word(&query, "limit head tail") || names::has_word(&query, "where") && !skips_only_nulls;
    if spec.guarantee == Guarantee::AtMostOnce {
        Some("the pipeline is at-most-once")
    } else if spec.aggregate.is_some() {
        Some("an aggregate may drop a key")
    } else if names::is_auxiliary(&query) || names::has_word(&query, "redis queue pending") {
        Some(TRANSIENT)
    } else if spec.only_outputs.is_some() || selects {
        Some("it selects only some rows")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Command;

    #[test]
    fn only_a_sink_that_may_omit_rows_is_doubted() {
        for (command, is_doubted) in [
            ("tail -n 20 rows.csv", true),
            ("tail -n +2 rows.csv", false),
            ("cat data/cache.txt", true),
            ("cat .cache/rows.txt", false),
            ("sqlite3 db 'SELECT id FROM orders WHERE unpaid'", true),
            ("sqlite3 db 'SELECT id FROM orders WHERE id IS NOT NULL'", false),
        ] {
            let spec = scenario::Pipeline {
                sink: Some(Listed::Command(Command::Shell(command.to_owned()))),
                ..scenario::Pipeline::blank()
            };
            assert_eq!(doubt(&spec, false).is_some(), is_doubted, "{command}");
        }
    }
}
