//! The draft: the scenario inferred so far, and its rendering as text.

pub(crate) mod proposal;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use broker_core::protocol::ApiKey;
use chrono::{DateTime, Utc};
use sim_events::checks::Check;
use sim_programs::portable;
use sim_programs::programs::path_text;
use sim_scenario::scenario::{GroupSettings, ProducerGroup, Request, TOP};
use sim_scenario::toml_file::writer::{Written, commented, duration, list, quoted};

use super::cluster;
use super::deployment::TopicSettings;
use super::error::{Error, failed};
use super::group::GroupExt;
use super::hosts::Hosts;
use super::load::{self, Load};
use super::records::Records;
use proposal::Proposal;

/// Records per second into each input topic.
pub(super) const DEFAULT_RATE: f64 = 10.0;
/// How long a run waits for late outputs. Timers and batch jobs of 30 s are common.
pub(super) const LATE_OUTPUT_WAIT: Duration = Duration::from_secs(35);

#[derive(Clone, Default)]
pub(super) struct Draft {
    pub hosts: Hosts,
    /// The programs' working directory, or `None` for the folder of the scenario file.
    pub directory: Option<String>,
    pub is_real_time: bool,
    /// The wall-clock time at which trials in virtual time start.
    pub wall_clock: DateTime<Utc>,
    /// The topics that the scenario declares.
    pub topics: BTreeSet<String>,
    pub topic_settings: TopicSettings,
    pub share_groups: BTreeSet<String>,
    /// The consuming programs, each with the API whose first request shows that it is ready.
    pub consumers: BTreeMap<String, ApiKey>,
    /// The programs that do nothing but generate inputs.
    pub generators: BTreeSet<String>,
    /// The topics that Trial produces `records` to.
    pub inputs: BTreeSet<String>,
    pub records: Records,
    pub load: Option<Load>,
    /// Inputs per second, if the programs are too slow for the default.
    pub rate: Option<f64>,
    /// Whether inputs are delayed for a consumer that starts at the end of its topic, some time after its program is
    /// ready.
    pub starts_late: bool,
    pub pipelines: Vec<Proposal>,
    pub caveats: Caveats,
}

/// The limitations that the written scenario points out.
#[derive(Clone, Default)]
pub(super) struct Caveats {
    /// Discovery saw no record sent, so the scenario gets a measure that fails a trial in which none is committed.
    pub lacks_records: bool,
    /// Discovery saw no record consumed, so the scenario gets a measure that fails a trial in which none is.
    pub starves_consumers: bool,
    /// The reason that no output is checked, or `None` if some is.
    pub gap: Option<String>,
}

/// The purpose of rendering a draft.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A run that lists the contents of every database. It is short unless it has pipelines to check.
    Analysis,
    /// Like `Analysis`, but also waits for late outputs.
    Wait,
    /// A short run in which only the traffic matters.
    Measure,
    File,
}

impl Purpose {
    pub fn is_analyzed(self) -> bool {
        matches!(self, Purpose::Analysis | Purpose::Wait)
    }
}

impl Draft {
    pub fn rate(&self) -> f64 {
        self.rate
            .unwrap_or(if self.load.is_some() { load::RATE } else { DEFAULT_RATE })
    }

    /// The time of the first input.
    pub fn start(&self) -> Duration {
        Duration::from_secs(if self.starts_late { 10 } else { 0 })
    }

    /// How long inputs are sent. Below one input per second, the time is stretched to send as many inputs as at one per
    /// second.
    pub fn length(&self, purpose: Purpose) -> Duration {
        let seconds = match purpose {
            _ if self.is_full(purpose) => 20.0,
            // Allow extra time: until the service is known to read a topic, there is no way to tell when it is ready.
            _ if self.load.is_none() && self.inputs.is_empty() => 15.0,
            Purpose::Analysis | Purpose::Wait if self.load.is_none() => 6.0,
            _ => 10.0,
        };
        Duration::from_secs_f64((seconds / self.rate().min(1.0)).round())
    }

    /// Whether the text has the same inputs and checks as the final scenario file.
    pub fn is_full(&self, purpose: Purpose) -> bool {
        !self.pipelines.is_empty() || purpose == Purpose::File
    }

    pub fn held(&self) -> impl Iterator<Item = &Proposal> {
        self.pipelines.iter().filter(|pipeline| !pipeline.has_failed)
    }

    /// Whether a program runs once, before the load.
    pub fn is_job(&self, name: &str) -> bool {
        self.hosts
            .programs
            .iter()
            .any(|program| program.name == name && program.is_job())
    }

    pub fn redact(&self, text: &str) -> String {
        self.load
            .as_ref()
            .map_or_else(|| text.to_owned(), |load| load.redact(text))
    }

    /// The text of the final scenario file, with paths relative to `folder`.
    pub fn file_in(&self, folder: &Path) -> Result<String, Error> {
        let folder = folder.canonicalize().map_err(failed("find", folder))?;
        let relative = |path: &str| {
            path_text(&portable::relative(&folder, Path::new(path)).unwrap_or_else(|| PathBuf::from(path)))
        };
        let mut draft = self.clone();
        let directory = self.directory.as_deref().map(relative).transpose()?;
        draft.directory = directory.filter(|directory| !directory.is_empty());
        if let Records::File { path, .. } = &mut draft.records {
            *path = relative(path)?;
        }
        (draft.hosts.programs, _) = crate::command_secrets::conceal(&self.hosts.programs);
        Ok(draft.text(Purpose::File))
    }

    pub fn text(&self, purpose: Purpose) -> String {
        let end = self.start() + self.length(purpose);
        let stop = (purpose == Purpose::Wait).then_some(end);
        let mut tables = vec![
            self.head(if stop.is_some() { end + LATE_OUTPUT_WAIT } else { end }, purpose),
            cluster::table(&self.hosts, &self.topic_settings, !self.share_groups.is_empty()),
        ];
        tables.extend(self.topics.iter().map(|topic| self.topic_settings.table(topic)));
        for (topic, number) in self.inputs.iter().zip(1..) {
            let producer = ProducerGroup {
                name: format!("input-{number}"),
                topics: vec![topic.clone()],
                rate: self.rate(),
                start: self.start(),
                stop,
                ..ProducerGroup::blank(&[], Default::default())
            };
            tables.push(self.records.table(producer).concise_item());
        }
        tables.extend(self.share_groups.iter().map(|name| share_group(name)));
        for mut program in self.hosts.programs.iter().cloned() {
            program.stops_with_load = self.generators.contains(&program.name);
            tables.push(self.hosts.table(&program, self.consumers.get(&program.name).copied()));
        }
        if let Some(load) = &self.load {
            let mut timing = Request::blank();
            timing.rate = Some(self.rate());
            timing.start = self.start();
            timing.stop = stop;
            let mut requests = load.tables(&timing, purpose == Purpose::File);
            if purpose == Purpose::Analysis && self.pipelines.is_empty() {
                requests.extend(load.control(end));
            }
            tables.extend(requests.iter().map(Written::concise_item));
        }
        tables.extend(self.pipelines.iter().map(|proposal| proposal.table(purpose)));
        if purpose.is_analyzed() {
            let listings = self
                .hosts
                .databases()
                .map(|(program, _)| proposal::listing(&program.name));
            tables.extend(listings.map(|listing| listing.write().concise_item()));
        }
        if let (Some(gap), []) = (&self.caveats.gap, &self.pipelines[..]) {
            tables.push(commented(gap) + &commented(&proposal::example(self).concise_item()));
        }
        tables.join("\n")
    }

    /// The keys above the first table.
    fn head(&self, length: Duration, purpose: Purpose) -> String {
        let mut top = Written::of(&TOP);
        top.put("duration", duration(length));
        top.put("settle", quoted(if self.is_full(purpose) { "90s" } else { "30s" }));
        top.put("time", quoted(if self.is_real_time { "real" } else { "virtual" }));
        if !self.is_real_time {
            top.put("wall_clock", self.wall_clock.timestamp_millis());
            let date = self.wall_clock.format("%Y-%m-%d %H:%M UTC");
            top.annotate("wall_clock", &format!("every trial starts on {date}"));
        }
        if purpose == Purpose::File {
            self.add_requirements(&mut top);
        }
        top.put_some("directory", self.directory.as_deref().map(quoted));
        "#:schema ./trial.schema.json\n\
         # It has no faults: `trial hunt --exec` derives them from what the service does.\n"
            .to_owned()
            + &top.concise()
    }

    /// Adds requirements that fail a trial for problems that it would otherwise allow.
    fn add_requirements(&self, top: &mut Written) {
        if self.caveats.lacks_records || self.caveats.starves_consumers {
            let metric = if self.caveats.starves_consumers {
                "consumed"
            } else {
                "committed"
            };
            // By default a measure ends at `duration`, which may be before the programs have started.
            top.put(
                "measures",
                format!(r#"[{{ that = "{metric}().max", above = 0, until = "90s" }}]"#),
            );
            top.annotate("measures", &format!("a trial fails if no record is {metric}"));
        }
        if self.pipelines.is_empty() {
            return;
        }
        // Forbid lost writes: Kafka allows them with acks=0 or acks=1, and they would then excuse a missing output.
        let checks = [Check::LostWrite].into_iter().chain(Check::ADVISORY);
        top.put("forbid", list(checks.map(|check| quoted(check.id()))));
    }
}

/// A share group's table, with guessed configs. A share consumer's requests do not reveal its group's real ones.
fn share_group(name: &str) -> String {
    let group = GroupSettings {
        name: name.to_owned(),
        config: vec![("share.auto.offset.reset".to_owned(), "earliest".to_owned())],
    };
    "# Use the configs that your group has. Kafka's default is \"latest\", which may skip the first records.\n\
     # Without `errors.deadletterqueue.topic.name`, a record that uses up its deliveries is lost.\n"
        .to_owned()
        + &group.write().concise_item()
}
