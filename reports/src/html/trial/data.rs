//! The data that a report's scripts read, as `page/data.d.ts` describes it.

use std::path::Path;

use serde::Serialize;

use crate::chart::{self, Anomaly};
use crate::checked::{Checked, Comparison};
use crate::diagnosis::{self, Diagnosis, SHRUNK_FOLDER};
use crate::escape::{relative_path, shell_word};
use crate::html::error::{Error, list, read, read_json};
use crate::html::series::{Series, drawn, rounded};
use crate::html::timeline::{self, Command, FindingLocation, Purpose, Timeline};
use crate::html::trial::{Meaning, RECORD, REPORT, Trial};
use crate::html::{page, text};
use crate::numbers::{counted, thousands};
use crate::outcome::Outcome;
use crate::record::{FindingLine, Miss, RunRecord, Totals};
use crate::record_counts::AnomalyMark;
use crate::table::Table;
use crate::verdict::Word;

const SCENARIO: &str = "scenario.toml";
/// The file with the recorded traffic of a trial's real clients.
const RECORDING: &str = "traffic.bin";

#[derive(Serialize)]
pub(crate) struct Data<'a> {
    pub scenario: &'a str,
    teaches: &'a str,
    scenario_text: Option<String>,
    /// A string, because JavaScript's numbers have 53 bits.
    pub seed: String,
    version: &'a str,
    digest: &'a str,
    quirks: Vec<String>,
    pub outcome: String,
    severity: &'static str,
    verdict: Word,
    pub signature: Option<&'a str>,
    pub evidence: &'a str,
    checked: Option<String>,
    anomalies: Vec<String>,
    counts: Vec<Table>,
    flow: Vec<&'a Comparison>,
    duration: f64,
    healed_at: Option<f64>,
    recovered_at: Option<f64>,
    start_up: f64,
    marks: Vec<Anomaly>,
    unfinished: Vec<chart::Unfinished>,
    steps: u64,
    totals: Totals,
    findings: Vec<Finding<'a>>,
    measures: Vec<Measure<'a>>,
    notes: Vec<String>,
    missing: Vec<String>,
    commands: Vec<Command>,
    links: Vec<Link>,
    series: Vec<Line>,
    faults: Vec<Fault<'a>>,
    owners: Vec<Owner<'a>>,
    diagnosis: Option<Diagnosis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kafka_plot: Option<String>,
    timeline: Option<&'a Timeline>,
    lags: Vec<Lag<'a>>,
    tallies: Vec<&'a AnomalyMark>,
    pub is_playable: bool,
}

#[derive(Serialize)]
struct Lag<'a> {
    reader: &'a str,
    partition: &'a str,
    step: f64,
    values: Vec<u64>,
}

#[derive(Serialize)]
struct Finding<'a> {
    check: String,
    meaning: &'static str,
    ruling: &'a str,
    because: Option<&'a str>,
    count: String,
    evidence: &'a str,
    time: f64,
    step: u64,
    #[serde(flatten)]
    site: FindingLocation,
}

#[derive(Serialize)]
struct Measure<'a> {
    text: &'a str,
    is_met: Option<bool>,
    is_unbounded: bool,
    at: Option<f64>,
    what: &'a str,
    unit: &'a str,
    miss: Option<&'a Miss>,
}

#[derive(Serialize)]
struct Line {
    #[serde(flatten)]
    series: Series,
    meaning: Option<&'static str>,
    is_detail: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    axis_end: Option<f64>,
}

#[derive(Serialize)]
struct Link {
    kind: &'static str,
    label: String,
    href: String,
}

#[derive(Serialize)]
struct Fault<'a> {
    text: &'a str,
    from: f64,
    to: f64,
    nodes: Vec<usize>,
}

#[derive(Serialize)]
struct Owner<'a> {
    group: &'a str,
    partition: &'a str,
    owner: &'a str,
    from: f64,
    to: f64,
}

impl<'a> Data<'a> {
    /// The data of a trial, including what the other files in its folder provide.
    pub fn of(trial: &'a Trial<'_>, meaning: Meaning) -> Result<Data<'a>, Error> {
        let scenario_text = read(&trial.folder.join(SCENARIO))?;
        let diagnosis = own_diagnosis(trial)?;
        Ok(Data {
            missing: missing(trial, scenario_text.is_some()),
            commands: commands(trial, diagnosis.as_ref()),
            links: links(trial, diagnosis.as_ref())?,
            kafka_plot: kafka_plot(trial)?,
            diagnosis,
            ..Data::new(&trial.record, trial.timeline.as_deref(), scenario_text, meaning)
        })
    }

    /// The data of a trial that has no folder.
    pub fn new(
        record: &'a RunRecord,
        timeline: Option<&'a Timeline>,
        scenario_text: Option<String>,
        meaning: Meaning,
    ) -> Data<'a> {
        let nodes = timeline.map_or(&[][..], |timeline| &timeline.nodes);
        let faults = record.all_faults().map(|fault| Fault {
            text: &fault.name,
            from: rounded(fault.from),
            to: rounded(fault.to),
            nodes: text::nodes_in(nodes, &fault.name),
        });
        let measures = record.measures.iter().enumerate().map(|(index, measured)| Measure {
            what: &measured.what,
            unit: &measured.unit,
            miss: record.operations.misses.iter().find(|miss| miss.measure == index),
            text: &measured.evidence,
            is_met: measured.is_met,
            is_unbounded: measured.bounds.is_empty(),
            at: measured.at.map(rounded),
        });
        let owners = record.groups.iter().flat_map(|group| {
            group.owners.iter().map(|band| Owner {
                group: &group.group,
                partition: &band.partition,
                owner: &band.owner,
                from: rounded(band.from),
                to: rounded(band.to),
            })
        });
        let outcome = Outcome::of_record(record);
        Data {
            outcome: outcome.to_string(),
            severity: page::severity_class(outcome.severity),
            scenario: &record.scenario,
            teaches: &record.teaches,
            seed: record.seed.to_string(),
            version: page::version(&record.build),
            digest: &record.digest,
            quirks: scenario_text.as_deref().and_then(quirks).unwrap_or_default(),
            verdict: record.verdict,
            signature: record.title.as_deref().or(record.signature.as_deref()),
            evidence: &record.evidence,
            checked: record.details.checked_line(),
            anomalies: record.details.account.sentences(),
            counts: record.details.account.tables(),
            flow: record
                .details
                .checked
                .iter()
                .flat_map(Checked::comparisons)
                .filter(|comparison| comparison.route.is_some())
                .collect(),
            duration: rounded(record.sim_seconds),
            healed_at: record.healed_at.map(rounded),
            recovered_at: record.recovered_at().map(rounded),
            start_up: rounded(chart::start_up(record)),
            marks: chart::anomalies(record),
            unfinished: chart::unfinished(record.operations.delays.iter()),
            steps: record.events,
            totals: record.totals,
            findings: findings(record, timeline, meaning),
            measures: measures.collect(),
            notes: [
                Vec::from_iter(record.details.requirements.not_checked().map(ToString::to_string)),
                record.untested.clone(),
                record.details.lines(),
                record.details.notes.clone(),
            ]
            .concat(),
            missing: timeline.map_or(Vec::new(), |timeline| timeline.omissions.clone()),
            commands: Vec::new(),
            links: Vec::new(),
            lags: lags(record),
            tallies: record.details.account.marks().collect(),
            series: drawn(record).into_iter().map(|series| line(record, series)).collect(),
            faults: faults.collect(),
            owners: owners.collect(),
            kafka_plot: None,
            scenario_text,
            diagnosis: None,
            timeline,
            is_playable: false,
        }
    }
}

/// Reads a trial's diagnosis. Drops a `trial why` result that describes the shrunk trial, since its times do not apply
/// to this trial.
fn own_diagnosis(trial: &Trial<'_>) -> Result<Option<Diagnosis>, Error> {
    let read = |folder: &Path| read_json::<Diagnosis>(&folder.join(diagnosis::FILE), diagnosis::FORMAT);
    let Some(mut found) = read(trial.folder)? else {
        return Ok(None);
    };
    if found.why.is_some() && read(&trial.folder.join(SHRUNK_FOLDER))?.is_some_and(|shrunk| shrunk.why == found.why) {
        found.why = None;
    }
    Ok(Some(found))
}

/// The lag of each reader in each partition, downsampled if there are many series.
fn lags(record: &RunRecord) -> Vec<Lag<'_>> {
    const SAMPLES: usize = 4_000;
    const MIN_BUCKETS: usize = 20;
    let mut all = Vec::new();
    for lag in record.lag.iter().filter(|lag| !record.is_in_group(&lag.consumer)) {
        all.push((&lag.consumer, &lag.partition, &lag.records));
    }
    for group in &record.groups {
        all.extend(group.lag.iter().map(|lag| (&group.group, &lag.partition, &lag.records)));
    }
    let buckets = (SAMPLES / all.len().max(1)).max(MIN_BUCKETS);
    let stride = record.throughput.produced.len().div_ceil(buckets).max(1);
    Vec::from_iter(all.into_iter().map(|(reader, partition, records)| Lag {
        reader,
        partition,
        step: record.bucket_seconds * stride as f64,
        values: records.iter().copied().skip(stride - 1).step_by(stride).collect(),
    }))
}

/// The plot that `trial confirm` draws in the parent folder of its trials. `None` unless this trial ran on real Kafka,
/// since simulated trials may share that folder.
fn kafka_plot(trial: &Trial<'_>) -> Result<Option<String>, Error> {
    let ran_on_kafka = list(trial.folder)?.iter().any(|name| name.starts_with("kafka.broker-"));
    if ran_on_kafka {
        read(&trial.folder.join("../kafka.svg"))
    } else {
        Ok(None)
    }
}

/// Adds an explanation to a series. Its name stays unchanged, because exports and links use it.
fn line(record: &RunRecord, series: Series) -> Line {
    let is_shared = |name: &str| record.operations.share_groups.iter().any(|share| share.group == name);
    let (meaning, is_detail) = match (series.chart, &*series.name) {
        ("throughput", "produced") => (Some("sent, even if not yet acked"), false),
        ("throughput", "offered") => (Some("the producers' schedule"), false),
        ("throughput", "committed") => (Some("below the high watermark"), false),
        ("throughput", "consumed") => (Some("returned by poll"), false),
        ("lag", name) => match name.strip_prefix("group ") {
            Some(group) if is_shared(group) => (Some("not yet finished"), false),
            Some(_) => (Some("past the committed offset"), false),
            None => (Some("not yet polled"), record.is_in_group(name)),
        },
        ("latency", name) => (None, !name.ends_with("p99")),
        _ => (None, false),
    };
    let axis_end = (series.chart == "throughput").then(|| {
        let rates: Vec<f64> = series.values.iter().flatten().copied().collect();
        rounded(chart::rate_axis_of(record, [&rates[..]]))
    });
    Line {
        axis_end,
        series,
        meaning,
        is_detail,
    }
}

/// The scenario's quirks. The scenario is parsed as plain TOML, because a file from another release may not be valid in
/// this one.
fn quirks(scenario: &str) -> Option<Vec<String>> {
    let table: toml::Table = scenario.parse().ok()?;
    let names = table.get("quirks")?.as_array()?.iter();
    names.map(|name| name.as_str().map(str::to_owned)).collect()
}

fn findings<'a>(record: &'a RunRecord, timeline: Option<&Timeline>, meaning: Meaning) -> Vec<Finding<'a>> {
    let mut lines: Vec<(usize, &FindingLine)> = record.findings.iter().enumerate().collect();
    let deciding = record.deciding_check();
    lines.sort_by_key(|(_, line)| Some(&*line.check) != deciding);
    let finding = |(index, line): (usize, &'a FindingLine)| {
        let site = timeline.and_then(|timeline| timeline.findings.get(index).cloned());
        let unit = line.unit.as_deref().unwrap_or("times");
        Finding {
            check: (line.name.as_ref()).map_or_else(|| line.check.clone(), |name| format!("{} {name}", line.check)),
            meaning: meaning(&line.check).unwrap_or_default(),
            ruling: &line.ruling,
            because: line.because.as_deref(),
            count: match (line.count, unit) {
                (1, "batches") => "1 batch".to_owned(),
                (1, unit) => counted(1, unit.trim_end_matches('s')),
                (count, unit) => format!("{} {unit}", thousands(count)),
            },
            evidence: &line.evidence,
            time: (line.time_ns / 1_000) as f64 / 1e6,
            step: line.step,
            site: site.unwrap_or_else(|| FindingLocation {
                witness: line.witness.iter().map(|line| text::witness_line(line)).collect(),
                ..FindingLocation::default()
            }),
        }
    };
    lines.into_iter().map(finding).collect()
}

fn missing(trial: &Trial<'_>, has_scenario: bool) -> Vec<String> {
    let mut missing = match &trial.timeline {
        Some(timeline) => timeline.omissions.clone(),
        None => vec![format!(
            "This trial's folder has no {}, so the report has no events, messages, cluster state or logs. \
             To record them, replay the trial with --out.",
            timeline::FILE
        )],
    };
    missing
        .extend((!has_scenario).then(|| format!("This trial's folder has no {SCENARIO}, so it cannot be replayed.")));
    missing
}

/// The replay command and, for a failure, the commands whose results are not in the folder yet.
fn commands(trial: &Trial<'_>, diagnosis: Option<&Diagnosis>) -> Vec<Command> {
    let command = |purpose, label: &str, command| Command {
        purpose,
        label: format!("{label}, from this folder"),
        command,
    };
    let of_file = |subcommand: &str| format!("trial {subcommand} {SCENARIO} --seed {}", trial.record.seed);
    let mut commands = match trial.timeline.as_ref().map(|timeline| &timeline.commands) {
        Some(commands) if !commands.is_empty() => commands.clone(),
        _ if trial.folder.join(RECORDING).is_file() => {
            vec![command(Purpose::Replay, "Replay it", "trial replay .".to_owned())]
        }
        _ if trial.folder.join(SCENARIO).is_file() => vec![
            command(
                Purpose::Replay,
                "Replay it",
                format!("{} --digest {}", of_file("replay"), shell_word(&trial.record.digest)),
            ),
            command(Purpose::Shrink, "Shrink it", of_file("shrink")),
            command(Purpose::Why, "Find what it needs", of_file("why")),
        ],
        _ => Vec::new(),
    };
    let has_failed = !trial.record.verdict.is_as_expected();
    commands.retain(|command| match command.purpose {
        Purpose::Replay => true,
        Purpose::Shrink => has_failed && diagnosis.is_none_or(|diagnosis| diagnosis.shrunk.is_none()),
        Purpose::Why => has_failed && diagnosis.is_none_or(|diagnosis| diagnosis.why.is_none()),
    });
    commands
}

fn links(trial: &Trial<'_>, diagnosis: Option<&Diagnosis>) -> Result<Vec<Link>, Error> {
    let link = |kind, label: &str, path: &str| Link {
        kind,
        label: label.to_owned(),
        href: page::href(path),
    };
    let exists = |path: &str| trial.folder.join(path).is_file();
    let is_shrunk = diagnosis.is_some_and(|diagnosis| diagnosis.is_shrunk) && exists(&format!("../{RECORD}"));
    let depth = relative_path(&trial.record.scenario).components().count() + 1 + usize::from(is_shrunk);
    let index = "../".repeat(depth) + page::INDEX;
    let mut links = Vec::from_iter(exists(&index).then(|| link("index", "All results of the run", &index)));
    if is_shrunk {
        links.push(link("original", "The original trial", &format!("../{REPORT}")));
    }
    if exists(&format!("{SHRUNK_FOLDER}/{RECORD}")) {
        links.push(link("shrunk", "The shrunk trial", &format!("{SHRUNK_FOLDER}/{REPORT}")));
    }
    // Skip PNG files, since each plot also exists as SVG.
    let is_listed = |name: &String| exists(name) && !name.ends_with(".png") && name != REPORT && name != timeline::FILE;
    let files = list(trial.folder)?.into_iter().filter(is_listed);
    links.extend(files.map(|name| link("file", &name, &name)));
    Ok(links)
}
