//! The scenario of a service, as far as it is known, and its text.

use std::collections::BTreeSet;

use crate::scenario::Match;
use crate::toml_file::writer::{quoted, text, texts};

#[derive(Clone, PartialEq, Default)]
pub(super) struct Draft {
    /// Of the program.
    pub name: String,
    pub command: Vec<String>,
    /// Where it runs, relative to the file, unless that is the file's folder.
    pub directory: Option<String>,
    pub is_real_time: bool,
    pub topics: BTreeSet<String>,
    pub inputs: BTreeSet<String>,
    pub outputs: BTreeSet<String>,
    pub values: Values,
    /// Where inputs and outputs have their ids.
    pub matches: Option<(Match, Match)>,
    pub is_transactional: bool,
}

/// What the service is sent.
#[derive(Clone, PartialEq)]
pub(super) enum Values {
    /// Objects with these fields, each of which holds the record's number.
    Guessed(Vec<String>),
    /// The user's file, relative to the scenario's, and the field of its lines that is made unique.
    File { path: String, id_field: Option<String> },
}

impl Default for Values {
    fn default() -> Values {
        Values::Guessed(vec!["id".to_owned()])
    }
}

impl Values {
    /// The fields that hold the record's number.
    pub fn id_fields(&self) -> Vec<Match> {
        match self {
            Values::Guessed(fields) => fields.iter().map(|field| Match::Json(vec![field.clone()])).collect(),
            Values::File { id_field, .. } => Vec::from_iter(
                id_field
                    .iter()
                    .map(|path| Match::Json(path.split('.').map(str::to_owned).collect())),
            ),
        }
    }
}

/// Whether a topic's name says that it is for dead letters.
pub(super) fn is_for_dead_letters(topic: &str) -> bool {
    let name = topic.to_lowercase();
    name.split(['-', '.', '_'])
        .any(|word| ["dlq", "dlt", "dead", "deadletter"].contains(&word))
}

impl Draft {
    pub fn text(&self, duration: &str, settle: &str) -> String {
        let mut parts = vec![self.head(duration, settle)];
        parts.extend(self.topics.iter().map(|topic| {
            format!(
                "[[topics]]\nname = {}\npartitions = 3\nconfig = {{ \"min.insync.replicas\" = 2 }}\n",
                text(topic)
            )
        }));
        parts.extend(
            self.inputs
                .iter()
                .zip(1..)
                .map(|(topic, number)| self.producer(topic, number)),
        );
        parts.push(format!(
            "[[programs]]\nname = {}\ncommand = {}\nrestart = \"on-failure\"\n{}",
            text(&self.name),
            texts(&self.command),
            match self.inputs.is_empty() {
                true => "# ready = { output = \"Started\" }\n",
                false => "ready = { request = \"Fetch\" }\n",
            }
        ));
        parts.push(self.pipeline());
        parts.join("\n")
    }

    fn head(&self, duration: &str, settle: &str) -> String {
        let directory = self
            .directory
            .as_ref()
            .map(|directory| format!("directory = {}\n", text(directory)));
        let time = if self.is_real_time { "real" } else { "virtual" };
        format!(
            "#:schema ./trial.schema.json\n\
             # It has no faults: `trial hunt --exec` derives them from what the service does.\n\
             duration = \"{duration}\"\nsettle = \"{settle}\"\ntime = \"{time}\"\n{}\n\
             [cluster]\nbrokers = 3\n\n\
             # Fewer partitions and quicker failovers than Kafka's defaults, for shorter trials.\n\
             [cluster.config]\n\
             \"offsets.topic.num.partitions\" = 3\n\
             \"transaction.state.log.num.partitions\" = 3\n\
             \"broker.heartbeat.interval.ms\" = 1000\n\
             \"broker.session.timeout.ms\" = 4000\n\
             \"group.initial.rebalance.delay.ms\" = 0\n",
            directory.unwrap_or_default()
        )
    }

    fn producer(&self, topic: &str, number: usize) -> String {
        let values = match &self.values {
            Values::Guessed(fields) => {
                let fields: Vec<String> = fields.iter().map(|field| format!("\"{field}\": ${{id}}")).collect();
                format!(
                    "# A guess. Make it look like your records, or replace it with `values_file` and `id_field`.\nvalue = '{{{}}}'\n",
                    fields.join(", ")
                )
            }
            Values::File { path, id_field } => {
                let id_field = id_field.as_ref().map(|field| format!("id_field = {}\n", quoted(field)));
                format!("values_file = {}\n{}", quoted(path), id_field.unwrap_or_default())
            }
        };
        format!(
            "[[producers]]\nname = \"input-{number}\"\ntopic = {}\nrate = 10\nkeys = {{ distribution = \"uniform\", count = 10 }}\n{values}",
            text(topic)
        )
    }

    /// What is missing for a pipeline, if anything is.
    pub fn gap(&self) -> Option<&'static str> {
        Some(match (self.inputs.len(), self.outputs.is_empty(), &self.matches) {
            (0, ..) => {
                "The service read no topic. Add a `[command]` that sends it requests, and a `source` that prints the accepted ids."
            }
            (_, true, _) => {
                "The service wrote no topic. Add a `sink` that prints what it stores, or send it records that it takes."
            }
            (1, false, Some(_)) => return None,
            (1, false, None) => {
                "No id of the inputs was found in the outputs. Say in `match` what they have in common."
            }
            _ => "The service reads several topics. Write a pipeline for each whose records have a result.",
        })
    }

    fn pipeline(&self) -> String {
        let (dead_letters, mut outputs): (Vec<String>, Vec<String>) = self
            .outputs
            .iter()
            .cloned()
            .partition(|topic| is_for_dead_letters(topic));
        let mut lines = vec!["[[pipelines]]".to_owned()];
        lines.push(match self.inputs.first() {
            Some(input) => format!("input = {}", text(input)),
            None => "source = \"cat $TRIAL_STATE/accepted\"".to_owned(),
        });
        if outputs.is_empty() && self.inputs.is_empty() {
            outputs.push("TOPIC".to_owned());
        }
        lines.push(match outputs.is_empty() {
            true => "sink = \"sqlite3 $TRIAL_STATE/service.db 'SELECT id FROM results'\"".to_owned(),
            false => format!("outputs = {}", texts(&outputs)),
        });
        lines.extend((!dead_letters.is_empty()).then(|| format!("dead_letters = {}", texts(&dead_letters))));
        let guess = self.values.id_fields().pop().unwrap_or(Match::Key);
        let (input, output) = self.matches.clone().unwrap_or((guess.clone(), guess));
        lines.push(format!("match = {}", text(&input.to_string())));
        lines.extend((output != input).then(|| format!("output_match = {}", text(&output.to_string()))));
        let guarantee = if self.is_transactional || outputs.is_empty() {
            "exactly-once"
        } else {
            "at-least-once"
        };
        lines.push(format!("guarantee = \"{guarantee}\""));
        match self.gap() {
            None => format!(
                "{}\n# order = \"key\"\n# filter = {{ by = \"json:kind\", keep = [\"paid\"] }}\n",
                lines.join("\n")
            ),
            Some(gap) => format!("# {gap}\n# {}\n", lines.join("\n# ")),
        }
    }
}
