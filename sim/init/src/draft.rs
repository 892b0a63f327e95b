//! The scenario of a service, as far as it is known, and its text.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::ApiKey;
use chrono::{DateTime, Utc};
use reports::escape::terminal;
use sim_history::verdict::Check;
use sim_scenario::scenario::{Guarantee, Request};
use sim_scenario::toml_file::writer::{Written, list, quoted, text};

use super::hosts::Hosts;
use super::load::{self, Load};
use super::records::Records;
use crate::deployment::TopicSettings;

/// Records per second into each input.
pub(super) const DEFAULT_RATE: f64 = 10.0;
/// How many seconds a patient run goes on after its last input. Timers and batch jobs of 30 s are common.
const PATIENCE: u64 = 35;

#[derive(Clone, PartialEq, Default)]
pub(super) struct Draft {
    pub hosts: Hosts,
    /// Where the programs run, relative to the file, unless that is the file's folder.
    pub directory: Option<String>,
    pub is_real_time: bool,
    /// When trials in virtual time start.
    pub wall_clock: DateTime<Utc>,
    /// The topics that it declares.
    pub topics: BTreeSet<String>,
    pub topic_settings: TopicSettings,
    /// The topics that programs have created, and those that they have written to.
    pub created: BTreeSet<String>,
    pub written: BTreeSet<String>,
    /// The topics that the user has named, or that came to exist without being declared.
    pub provided: BTreeSet<String>,
    pub share_groups: BTreeSet<String>,
    /// The programs that are ready once they send this request.
    pub consumers: BTreeMap<String, ApiKey>,
    /// The programs that do nothing but make up inputs.
    pub generators: BTreeSet<String>,
    /// The topics that get `records`.
    pub inputs: BTreeSet<String>,
    pub records: Records,
    pub load: Option<Load>,
    /// Inputs per second, once the throughput is known.
    pub rate: Option<f64>,
    /// Whether inputs wait for a consumer that starts at the end of its topic, later than its program is ready.
    pub starts_late: bool,
    /// Whether exploring runs wait for late outputs.
    pub is_patient: bool,
    /// Whether they send more inputs than the file, to see rare outcomes.
    pub is_thorough: bool,
    pub pipelines: Vec<Proposal>,
    /// Whether an input has several outputs even without faults, which may be by design.
    pub repeats_outputs: bool,
    /// Why no output is checked, if none is.
    pub gap: Option<String>,
}

/// A pipeline.
#[derive(Clone, PartialEq)]
pub(super) struct Proposal {
    pub title: String,
    pub lines: Vec<String>,
    pub guarantee: Guarantee,
    /// Its input topic, if that is searched for the ids of an earlier pipeline with the topic among its `outputs`.
    pub searched_input: Option<String>,
    pub outputs: Vec<String>,
    /// Whether it is written as a comment, because it did not hold without faults.
    pub has_failed: bool,
}

/// What a draft's text is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A short run that lists every database.
    Explore,
    /// A short run of which only the traffic matters.
    Measure,
    /// A run of the file, with the samples' secrets.
    Check,
    File,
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
    pub fn rate(&self) -> f64 {
        self.rate
            .unwrap_or(if self.load.is_some() { load::RATE } else { DEFAULT_RATE })
    }

    /// The second of the first input.
    pub fn start(&self) -> u64 {
        if self.starts_late { 10 } else { 0 }
    }

    pub fn held(&self) -> impl Iterator<Item = &Proposal> {
        self.pipelines.iter().filter(|pipeline| !pipeline.has_failed)
    }

    pub fn redact(&self, text: &str) -> String {
        self.load
            .as_ref()
            .map_or_else(|| text.to_owned(), |load| load.redact(text))
    }

    pub fn text(&self, purpose: Purpose) -> String {
        let (seconds, settle) = match purpose {
            Purpose::Check | Purpose::File => (20.0, "90s"),
            Purpose::Explore if self.is_thorough => (45.0, "90s"),
            // Until the service reads a topic, nothing says when it is ready.
            _ if self.load.is_none() && self.inputs.is_empty() => (15.0, "30s"),
            Purpose::Explore if self.load.is_none() => (6.0, "30s"),
            Purpose::Explore | Purpose::Measure => (10.0, "30s"),
        };
        // A slow service gets as many inputs as seconds.
        let stop = self.start() + (seconds / self.rate().min(1.0)).round() as u64;
        let waits = self.is_patient && purpose == Purpose::Explore;
        let mut timing = vec![format!("rate = {}\n", self.rate())];
        timing.extend(self.starts_late.then(|| format!("start = \"{}s\"\n", self.start())));
        timing.extend(waits.then(|| format!("stop = \"{stop}s\"\n")));
        let timing = timing.concat();

        let mut parts = vec![self.head(if waits { stop + PATIENCE } else { stop }, settle, purpose)];
        parts.extend(self.topics.iter().map(|topic| self.topic_settings.table(topic)));
        for (topic, number) in self.inputs.iter().zip(1..) {
            let records = self.records.lines().join("\n");
            parts.push(format!(
                "[[producers]]\nname = \"input-{number}\"\ntopic = {}\n{timing}{records}\n",
                text(topic)
            ));
        }
        parts.extend(self.share_groups.iter().map(|name| share_group(name)));
        for program in &self.hosts.programs {
            let mut table = self.hosts.table(program, self.consumers.get(&program.name).copied());
            if self.generators.contains(&program.name) {
                table += "stops_with_load = true\n";
            }
            parts.push(table);
        }
        if let Some(load) = &self.load {
            let mut timing = Request::blank();
            timing.rate = Some(self.rate());
            timing.start = Duration::from_secs(self.start());
            timing.stop = waits.then(|| Duration::from_secs(stop));
            parts.extend(
                load.tables(&timing, purpose == Purpose::File)
                    .iter()
                    .map(Written::concise_item),
            );
        }
        if purpose == Purpose::Explore {
            parts.extend(self.hosts.databases().map(|(program, _)| listing(&program.name)));
        }
        parts.extend(self.pipelines.iter().map(Proposal::table));
        parts.extend(
            self.gap
                .iter()
                .filter(|_| self.pipelines.is_empty())
                .map(|gap| self.example(gap)),
        );
        parts.join("\n")
    }

    /// The line that makes failures of the warnings about pipelines.
    fn forbid(&self) -> Option<String> {
        self.held().next()?;
        let is_kept = |check: &Check| !self.repeats_outputs || *check != Check::NeedlessRepeat;
        let names = list(
            Check::ADVISORY
                .into_iter()
                .filter(is_kept)
                .map(|check| quoted(check.id())),
        );
        let comment = if self.repeats_outputs {
            "# Some inputs have several outputs without any fault. Unless that is intended, add \"needless-repeat\".\n"
        } else {
            ""
        };
        Some(format!("{comment}forbid = {names}\n"))
    }

    fn head(&self, seconds: u64, settle: &str, purpose: Purpose) -> String {
        let forbid = self.forbid().filter(|_| purpose == Purpose::File).unwrap_or_default();
        let directory = self
            .directory
            .as_ref()
            .map(|directory| format!("directory = {}\n", text(directory)));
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
             duration = \"{seconds}s\"\nsettle = \"{settle}\"\n{time}\n{forbid}{}\n{}",
            directory.unwrap_or_default(),
            crate::cluster::table(&self.hosts, &self.topic_settings, !self.share_groups.is_empty())
        )
    }

    /// A pipeline for the user to complete.
    fn example(&self, gap: &str) -> String {
        let origin = match self.inputs.first().or(self.written.first()) {
            _ if self.load.is_some() => format!("source = {{ requests = \"{}\" }}", load::NAME),
            Some(topic) if !self.consumers.is_empty() => format!("input = {}", quoted(topic)),
            _ => "source = \"COMMAND THAT PRINTS THE ACCEPTED IDS\"".to_owned(),
        };
        let id = format!("json:{}", self.records.ids().pop().unwrap_or("id"));
        format!(
            "# {gap}\n# [[pipelines]]\n# {origin}\n\
             # sink = \"COMMAND THAT PRINTS THE STORED IDS\" # or: outputs = [\"TOPIC\"]\n# match = {}\n",
            quoted(&id)
        )
    }
}

impl Proposal {
    fn table(&self) -> String {
        let title = terminal(&self.title);
        let table = format!(
            "[[pipelines]]\n{}\nguarantee = \"{}\"",
            self.lines.join("\n"),
            self.guarantee
        );
        if self.has_failed {
            format!(
                "# {title}\n# This did not hold without faults.\n# {}\n",
                table.replace('\n', "\n# ")
            )
        } else {
            format!("# {title}\n{table}\n")
        }
    }
}

/// A pipeline without inputs, whose sink prints all of a database.
fn listing(server: &str) -> String {
    format!(
        "[[pipelines]]\nsource = \"true\"\nsink = {{ database = {} }}\nmatch = \"contains\"\n",
        quoted(server)
    )
}
