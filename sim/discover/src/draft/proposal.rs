//! The `[[pipelines]]` tables of a draft.

use reports::escape::terminal;
use sim_scenario::scenario::{self, Command, DatabaseQuery, Match, Pipeline, RowSource};
use sim_scenario::toml_file::writer::{Written, commented};

use super::{Draft, Purpose};
use crate::{fields, load};

#[derive(Clone, PartialEq)]
pub(crate) struct Proposal {
    pub title: String,
    pub pipeline: Pipeline,
    /// The display names of the datasets in which the pipeline ends.
    pub ends: Vec<String>,
    /// Whether the pipeline failed even without faults. Further runs then leave it out, but the final file includes it.
    pub has_failed: bool,
}

impl Proposal {
    pub fn table(&self, purpose: Purpose) -> String {
        let mut table = self.pipeline.write();
        table.annotate("guarantee", "");
        if self.pipeline.transient.is_some() {
            table.annotate("transient", "a guess: set it to false if the rows must stay");
        }
        if self.pipeline.declined.is_some() {
            table.annotate(
                "declined",
                "a guess: the topics, tables and statuses in which an input may end without a result",
            );
        }
        let mut text = table.concise_item();
        if self.has_failed && purpose == Purpose::File {
            text = commented("This fails without faults. If it is what the service promises, that is a bug.") + &text;
        } else if self.has_failed {
            text = commented(&text);
        }
        commented(&terminal(&self.title)) + &text
    }
}

/// A pipeline without inputs, whose only purpose is that its sink prints the whole database.
pub(crate) fn listing(server: &str) -> Pipeline {
    let query = DatabaseQuery {
        program: server.to_owned(),
        name: None,
        selection: scenario::Selection::Everything,
        field: None,
    };
    Pipeline {
        source: Some(shell("true")),
        sink: Some(RowSource::Database(query)),
        matches: Match::Contains(None),
        ..Pipeline::blank()
    }
}

/// A pipeline for the user to complete.
pub(crate) fn example(draft: &Draft) -> Written {
    let mut pipeline = Pipeline {
        sink: Some(shell("COMMAND THAT PRINTS THE STORED IDS")),
        matches: fields::part(&format!("json:{}", draft.records.ids().pop().unwrap_or("id"))),
        ..Pipeline::blank()
    };
    match draft.inputs.first().or(draft.topics.first()) {
        _ if draft.load.is_some() => pipeline.source = Some(requests(None)),
        Some(topic) if !draft.consumers.is_empty() => pipeline.input.clone_from(topic),
        _ => pipeline.source = Some(shell("COMMAND THAT PRINTS THE ACCEPTED IDS")),
    }
    let mut table = pipeline.write();
    table.annotate("sink", "or: outputs = [\"TOPIC\"]");
    table
}

fn shell(line: &str) -> RowSource {
    RowSource::Command(Command::Shell(line.to_owned()))
}

pub(crate) fn requests(id: Option<String>) -> RowSource {
    RowSource::Requests {
        name: load::NAME.to_owned(),
        id,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipeline_that_fails_is_left_out_of_further_runs_but_not_of_the_file() {
        let proposal = Proposal {
            title: "orders".to_owned(),
            pipeline: listing("db"),
            ends: Vec::new(),
            has_failed: true,
        };
        let is_active = |purpose| proposal.table(purpose).contains("\n[[pipelines]]");
        assert!(is_active(Purpose::File));
        assert!(!is_active(Purpose::Analysis));
    }
}
