//! Plans the rows of a drill: each failure under each of its loads.

use std::collections::BTreeSet;

use reports::requirements::{self, Requirement, Requirements};
use sim_runner::trial::outcome::Limit;
use sim_scenario::scenario::{Hardware, Scenario};

use crate::clients::commits_record_in_progress;
use crate::failure::{self, Failure};
use crate::kind::Kind;
use crate::layout::Domain;
use crate::results::{Load, Subject};
use crate::{case, classes, present};

/// The fraction of one broker's bandwidth above which topics can slow each other down.
const HEAVY: f64 = 0.05;

#[derive(Clone, Debug, Default)]
pub struct Options {
    pub seed: u64,
    /// The names of the failure kinds to try. Empty means all.
    pub only: Vec<String>,
    pub skip: Vec<String>,
    pub every_broker: bool,
    pub full_load: bool,
    pub no_cures: bool,
    /// Whether every topic and group runs, instead of only representatives.
    pub all_topics: bool,
}

impl Options {
    pub(crate) fn selects(&self, kind: &str) -> bool {
        let lists = |names: &[String]| names.iter().any(|name| name == kind);
        // `--only` does not exclude `present-state`, so that no selection of failures lets a failing cluster pass.
        let is_implied = self.only.is_empty() || kind == Kind::PresentState.name();
        !lists(&self.skip) && (is_implied || lists(&self.only))
    }
}

/// The scenarios from which a drill's trials derive. Their replicas are pinned.
pub(crate) struct Bases {
    /// The scenario with only the topics and groups that the file simulates.
    pub sample: Scenario,
    /// The scenario that also has the topics and groups that the file only describes.
    pub full: Scenario,
}

/// A row that is yet to be tried.
#[derive(Clone)]
pub(crate) struct Planned<'a> {
    pub number: usize,
    pub name: String,
    pub failure: Failure,
    pub load: Load,
    pub base: &'a Scenario,
    /// The topics and groups that run even if others could represent them.
    pub pinned: BTreeSet<Subject>,
    /// If set, only this subject gets a result.
    pub only: Option<Subject>,
}

/// Plans the rows. Selected kinds that cannot be tried are added to `unchecked`.
pub(crate) fn plan<'a>(
    bases: &'a Bases,
    options: &Options,
    notes: &mut Vec<String>,
    unchecked: &mut Requirements,
) -> Vec<Planned<'a>> {
    let Bases { sample, full } = bases;
    let mut untried = Vec::new();
    let mut failures = failure::derive(full, options.every_broker, notes, &mut untried);
    for broker in present::critical_brokers(full) {
        let failure = Failure::on(Kind::BrokerCrash, Domain::of(&[broker]));
        if !failures.contains(&failure) {
            failures.push(failure);
        }
    }
    failures.retain(|failure| options.selects(failure.kind.name()));
    let state = Kind::PresentState.name().to_owned();
    if options.only.contains(&state) || (present::is_degraded(full) && options.selects(&state)) {
        failures.push(Failure::of(Kind::PresentState));
    }
    failures.sort_by_key(|failure| failure.kind);
    let mut leave_out = |kind: &str, reason: &str| {
        if options.selects(kind) {
            unchecked.set(Requirement::open(requirements::Kind::Failure, kind).idle(reason));
        }
    };
    for kind in &options.only {
        if failures.iter().all(|failure| failure.kind.name() != kind) {
            leave_out(kind, "it does not apply to this scenario; remove it from `--only`");
        }
    }
    for (kind, reason) in untried {
        leave_out(kind.name(), reason);
    }

    let mut planned = Vec::new();
    for failure in failures {
        let kind = failure.kind;
        let name = match (&failure.domain.zone, &failure.domain.brokers[..]) {
            (Some(zone), _) => reports::escape::file_name(&format!("{}-{zone}", kind.name())),
            (None, [broker]) => format!("{}-{broker}", kind.name()),
            (None, _) => kind.name().to_owned(),
        };
        let loads = match kind {
            Kind::PresentState => &[Load::Full],
            _ => case::loads(sample, kind, options.full_load),
        };
        for (index, suffix) in ["", "-full-load"].into_iter().enumerate().take(loads.len()) {
            // The disk model uses the sample: it sums all topics, and accounts for the described ones itself.
            let base = if kind == Kind::DiskFills { sample } else { full };
            let has_user_load = index + 1 == loads.len() && !kind.is_severe();
            let pinned = if options.all_topics || kind == Kind::DiskFills {
                classes::subjects(base)
            } else if sample.authorizer.is_some() || (has_user_load && topics_interact(sample, loads[index])) {
                classes::subjects(sample)
            } else {
                BTreeSet::new()
            };
            planned.push(Planned {
                number: planned.len(),
                name: format!("{name}{suffix}"),
                failure: failure.clone(),
                load: loads[index],
                base,
                pinned,
                only: None,
            });
        }
    }
    let crashes_consumer = planned.iter().any(|row| row.failure.kind == Kind::ConsumerCrash);
    if crashes_consumer && sample.workers.iter().any(commits_record_in_progress) {
        let note = "a consumer that commits in the background was slowed down and killed in the middle of a record, \
                    since a real handler takes time whatever `processing` says";
        notes.push(note.into());
    }
    if planned.iter().any(|row| row.failure.has_slow_metadata) {
        let note = "a producer has few retries, so in the rolling restart the controllers' metadata reached the other \
                    brokers a few seconds late";
        notes.push(note.into());
    }
    for (flag, kinds) in [("tried only", &options.only), ("skipped", &options.skip)] {
        if !kinds.is_empty() {
            notes.push(format!("{flag} {}", kinds.join(", ")));
        }
    }
    planned
}

/// Whether a result can depend on the combined load of all topics, so that running only representatives would be wrong.
fn topics_interact(scenario: &Scenario, load: Load) -> bool {
    let producers = scenario.producers.iter();
    let bytes: f64 = producers
        .map(|group| group.rate * f64::from(group.count) * f64::from(group.record_size))
        .sum();
    let hardware = &scenario.cluster.hardware;
    let shares_limits = *hardware != Hardware::default()
        || bytes > hardware.nic_bytes_per_sec as f64 * HEAVY
        || !scenario.quotas.is_empty()
        || !scenario.services.is_empty();
    !Limit::all(scenario).is_empty() || (load == Load::Full && shares_limits)
}
