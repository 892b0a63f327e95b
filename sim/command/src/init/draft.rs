//! The scenario of a service, as far as it is known, and its text.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use chrono::{DateTime, Utc};
use sim_scenario::scenario::Match;
use sim_scenario::toml_file::writer::{quoted, text, texts};

use super::hosts::Hosts;
use super::sinks::SqlClient;

/// Records per second into each input.
pub(super) const DEFAULT_RATE: f64 = 10.0;

#[derive(Clone, PartialEq, Default)]
pub(super) struct Draft {
    pub hosts: Hosts,
    /// Where the programs run, relative to the file, unless that is the file's folder.
    pub directory: Option<String>,
    pub is_real_time: bool,
    /// When trials in virtual time start.
    pub wall_clock: DateTime<Utc>,
    pub topics: BTreeSet<String>,
    pub inputs: BTreeSet<String>,
    pub outputs: BTreeSet<String>,
    pub share_groups: BTreeSet<String>,
    pub values: Values,
    /// Where inputs and outputs have their ids.
    pub matches: Option<(Match, Match)>,
    pub is_transactional: bool,
    /// The shape of ids that are not bare numbers.
    pub id_template: Option<String>,
    /// Replaces [`DEFAULT_RATE`].
    pub rate: Option<f64>,
    /// The command that prints the ids that the service has stored.
    pub sink: Option<String>,
    /// Whether the service looks for its topics in the list of all, so that a missing one is never named.
    pub lists_topics: bool,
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

/// A share consumer cannot state its group's configs, so they cannot be inferred.
fn share_group(name: &str) -> String {
    format!(
        "# Use the configs that your group has. Kafka's default is \"latest\", which may skip the first records.\n\
         # Without `errors.deadletterqueue.topic.name`, a record that uses up its deliveries is lost.\n\
         [[groups]]\nname = {}\nconfig = {{ \"share.auto.offset.reset\" = \"earliest\" }}\n",
        text(name)
    )
}

impl Draft {
    /// At least `seconds`, and long enough for as many records.
    pub fn duration(&self, seconds: u32) -> Duration {
        let rate = self.rate.unwrap_or(DEFAULT_RATE).min(1.0);
        Duration::from_secs((f64::from(seconds) / rate).round() as u64)
    }

    pub fn text(&self, duration: Duration, settle: &str) -> String {
        let mut parts = vec![self.head(duration.as_secs(), settle)];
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
        parts.extend(self.share_groups.iter().map(|name| share_group(name)));
        let fetch = if self.share_groups.is_empty() {
            ApiKey::Fetch
        } else {
            ApiKey::ShareFetch
        };
        for (index, program) in self.hosts.programs.iter().enumerate() {
            parts.push(
                self.hosts
                    .table(program, (index == 0 && !self.inputs.is_empty()).then_some(fetch)),
            );
        }
        parts.push(self.pipeline());
        parts.join("\n")
    }

    fn head(&self, seconds: u64, settle: &str) -> String {
        let directory = self
            .directory
            .as_ref()
            .map(|directory| format!("directory = {}\n", text(directory)));
        let share_state = if self.share_groups.is_empty() {
            ""
        } else {
            "\"share.coordinator.state.topic.num.partitions\" = 3\n"
        };
        let time = if self.is_real_time {
            "time = \"real\"".to_owned()
        } else {
            let date = self.wall_clock.format("%Y-%m-%d %H:%M UTC");
            let millis = self.wall_clock.timestamp_millis();
            format!("time = \"virtual\"\nwall_clock = {millis} # every trial starts on {date}")
        };
        format!(
            "#:schema ./trial.schema.json\n\
             # It has no faults: `trial hunt --exec` derives them from what the service does.\n\
             duration = \"{seconds}s\"\nsettle = \"{settle}\"\n{time}\n{}\n\
             [cluster]\nversion = \"4.4\"\nbrokers = 3\n{}\n\
             # Fewer partitions and quicker failovers than Kafka's defaults, for shorter trials.\n\
             [cluster.config]\n\
             \"offsets.topic.num.partitions\" = 3\n\
             \"transaction.state.log.num.partitions\" = 3\n\
             {share_state}\
             \"broker.heartbeat.interval.ms\" = 1000\n\
             \"broker.session.timeout.ms\" = 4000\n\
             \"group.initial.rebalance.delay.ms\" = 0\n",
            directory.unwrap_or_default(),
            self.hosts.broker_aliases().unwrap_or_default()
        )
    }

    fn producer(&self, topic: &str, number: usize) -> String {
        let values = match &self.values {
            Values::Guessed(fields) => {
                let fields = Vec::from_iter(fields.iter().map(|field| match &self.id_template {
                    Some(template) if field.to_lowercase().ends_with("id") => format!("\"{field}\": \"{template}\""),
                    _ => format!("\"{field}\": ${{id}}"),
                }));
                format!(
                    "# A guess. Make it look like your records, or replace it with `values_file` and `id_field`.\nvalue = '{{{}}}'\n",
                    fields.join(", ")
                )
            }
            Values::File { path, id_field } => {
                let keys = [
                    ("values_file", Some(path)),
                    ("id_field", id_field.as_ref()),
                    ("id_template", self.id_template.as_ref()),
                ];
                keys.into_iter()
                    .filter_map(|(key, value)| Some(format!("{key} = {}\n", quoted(value?))))
                    .collect()
            }
        };
        format!(
            "[[producers]]\nname = \"input-{number}\"\ntopic = {}\nrate = {}\nkeys = {{ distribution = \"uniform\", count = 10 }}\n{values}",
            text(topic),
            self.rate.unwrap_or(DEFAULT_RATE)
        )
    }

    /// Which topic may be missing, for a service that would not name it.
    pub fn missing_topic(&self) -> Option<&'static str> {
        if !self.lists_topics || self.sink.is_some() || !self.outputs.is_empty() {
            return None;
        }
        Some(if self.inputs.is_empty() {
            "an input topic"
        } else {
            "an output topic"
        })
    }

    /// What is missing for a pipeline, if anything is.
    pub fn gap(&self) -> Option<&'static str> {
        let has_no_results = self.outputs.is_empty() && self.sink.is_none();
        Some(match (self.inputs.len(), has_no_results, &self.matches) {
            (0, ..) => {
                "The service read no topic. Add a `[command]` that sends it requests, and a `source` that prints the accepted ids."
            }
            (_, true, _) => {
                "The service wrote no output topic. Add a `sink` that prints what it stores, or send it records that it takes."
            }
            (1, false, Some(_)) => return None,
            (1, false, None) => {
                "No id of the inputs was found in the outputs. Say in `match` what they have in common."
            }
            _ => "The service reads several topics. Write a pipeline for each whose records have a result.",
        })
    }

    fn example_sink(&self) -> String {
        const QUERY: &str = "SELECT id FROM results";
        match self.hosts.databases().find_map(SqlClient::of) {
            Some(client) => client.query(QUERY),
            None => format!("sqlite3 $TRIAL_STATE/service.db '{QUERY}'"),
        }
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
        lines.push(if outputs.is_empty() {
            format!(
                "sink = {}",
                quoted(&self.sink.clone().unwrap_or_else(|| self.example_sink()))
            )
        } else {
            format!("outputs = {}", texts(&outputs))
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
