//! The outcome of a trial: its results, and the verdict that follows from them.

use std::path::PathBuf;

use reports::details::Details;
use reports::escape::terminal;
use reports::html::timeline::Timeline;
use reports::latency::Latencies;
use reports::record::{FindingLine, GroupTotals, Measured, RunRecord};
use reports::requirements::Listing;
use sim_events::checks::{Finding, Findings, Ruling};
use sim_events::history::At;
use sim_scenario::faults::FaultPlan;
use sim_scenario::scenario::{Failure, Scenario};
use sim_world::panics::Panic;

use super::user_checks::panic_finding;
use crate::observers::observation::Observation;
use crate::observers::reached::Reached;

pub(super) mod faults;
mod identities;
mod judgement;
pub(super) mod limits;
pub(super) mod pending;
pub(super) mod requirements;
mod signature;
mod unenforced;
mod warning;

pub use identities::{Accepted, Identities, Occurrence, identified};
pub use judgement::{Judgement, Verdict};
pub use limits::{Limit, Limited};
pub use requirements::unmodelled::unmodelled_options;
pub use signature::Signature;
pub use unenforced::ExtraClients;
pub use unenforced::Unenforced;
pub use warning::{IdleFault, Warning};

/// The prefix of the [`Outcome::untested`] entry for a trial in which more replicas lost records at once than
/// `min.insync.replicas` covers.
pub const OVER_BUDGET: &str = "over the fault budget";

/// The results of one trial.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed that the trial ran with.
    pub seed: u64,
    /// The result of the checks alone, regardless of what the scenario expects.
    pub verdict: Verdict,
    /// The result relative to what the scenario expects. This decides whether the trial failed.
    pub judgement: Judgement,
    /// The findings of all checks.
    pub findings: Findings,
    /// The faults that were planned.
    pub plan: FaultPlan,
    /// A description of each planned fault that never took effect, with its nodes and time.
    pub idle_faults: Vec<String>,
    /// One sentence for each thing that the trial did not test, and that a pass therefore says nothing about.
    pub untested: Vec<String>,
    /// The entries of [`Outcome::untested`] as structured values.
    #[doc(hidden)]
    pub warnings: Vec<Warning>,
    /// Notes on the scenario, why sends and commits failed, and how records were compressed.
    pub details: Details,
    /// A hash of all events. Equal digests mean that two runs were identical.
    pub digest: u64,
    /// The number of events that the simulator delivered.
    pub events: u64,
    /// The trial's length in simulated seconds.
    pub sim_seconds: f64,
    /// The number of records that were acknowledged.
    pub records_acked: u64,
    /// The number of records whose send failed for certain.
    pub records_failed: u64,
    /// The number of records whose send failed, but which may have been written.
    pub records_unknown: u64,
    /// The number of records that consumers received.
    pub records_consumed: u64,
    /// Totals over all consumer groups.
    pub groups: GroupTotals,
    /// The values of the scenario's measures, in their order.
    pub measures: Vec<Measured>,
    /// The latencies of the trial's records.
    pub latencies: Latencies,
    /// The kinds of event and the error codes that occurred. Empty unless `Wanted::reached` was set.
    pub reached: Reached,
    /// The time series and fault intervals for plots. `None` unless `Wanted::record` was set.
    pub record: Option<RunRecord>,
    /// Events and cluster state for the report. `None` unless requested.
    #[doc(hidden)]
    pub timeline: Option<Box<Timeline>>,
    /// A fingerprint of the files of the trial's real programs. Set only in virtual time, and only if it is needed.
    #[doc(hidden)]
    pub programs: Option<ProgramFiles>,
    /// Whether each fault of the plan took effect.
    #[doc(hidden)]
    pub fired: Vec<bool>,
    /// What the trial's real clients did.
    #[doc(hidden)]
    pub observation: Option<Box<Observation>>,
    /// The distinct findings about the trial's real clients.
    #[doc(hidden)]
    pub identities: Identities,
}

/// The files that a trial's real programs executed and read.
#[derive(Clone, Debug)]
pub struct ProgramFiles {
    /// A digest of the contents of all the files.
    pub digest: String,
    /// A digest of the contents of the files that belong to the user's project.
    pub project: String,
    /// The most recently modified file of the project.
    pub newest: Option<PathBuf>,
    /// The name of each program that runs from a container image, and the image's digest.
    pub images: Vec<(String, String)>,
}

impl Outcome {
    /// How many of the planned faults took effect.
    #[must_use]
    pub fn faults_fired(&self) -> u64 {
        (self.plan.len() - self.idle_faults.len()) as u64
    }

    fn has_verdict(&self) -> bool {
        !matches!(self.verdict, Verdict::Inconclusive { .. })
    }

    /// The results against which the scenario's limits are checked.
    fn limit_inputs(&self) -> limits::LimitInputs<'_> {
        limits::LimitInputs {
            findings: &self.findings,
            measured: &self.measures,
            counts: &self.details.account,
            is_cut_off: self.identities.is_cut_off,
        }
    }

    /// Asserts that the trial came out as its scenario expects, and that it checked every requirement.
    ///
    /// # Panics
    /// If it did not. The message has the findings, and the seed that reproduces them.
    pub fn assert_pass(&self) -> &Outcome {
        let doubts = Listing::of(self.assert_as_expected().details.requirements.clone()).not_checked_text();
        let doubts = Vec::from_iter(doubts.iter().map(|line| terminal(line)));
        assert!(
            doubts.is_empty(),
            "seed {}: inconclusive\n{}",
            self.seed,
            doubts.join("\n")
        );
        self
    }

    /// Asserts that the trial came out as its scenario expects, whether or not it checked every requirement.
    ///
    /// # Panics
    /// If it did not.
    pub fn assert_as_expected(&self) -> &Outcome {
        if self.judgement.word.is_as_expected() {
            return self;
        }
        let violated = self.findings.kept().iter();
        let violated = violated.filter(|finding| finding.ruling == Ruling::Violation);
        let mut lines = vec![format!("seed {}: {}", self.seed, self.judgement.headline())];
        lines.extend(violated.map(|one| format!("  at {}: {}: {}", one.at.time, one.check.title(), one.evidence)));
        if lines.len() == 1 {
            lines.push(format!("  {}", self.judgement.evidence));
        }
        let lines: Vec<String> = lines.iter().map(|line| terminal(line)).collect();
        panic!("{}", lines.join("\n"))
    }

    /// The first finding for each pair of check and ruling (violation, allowed or unknown), with the number of such
    /// findings. Violations come first, earliest first. The finding chosen for the verdict, if any, leads the list and
    /// represents its pair.
    pub(crate) fn first_findings(&self) -> Vec<(&Finding, u64)> {
        let kind = |finding: &Finding| match finding.ruling {
            Ruling::Violation => 0,
            Ruling::Allowed(_) if self.limit_missed_by(finding).is_some() => 1,
            Ruling::Allowed(_) => 2,
            Ruling::Unknown(_) => 3,
        };
        let mut first: Vec<&Finding> = self.findings.kept().iter().collect();
        first.sort_by_key(|finding| (kind(finding), finding.check, finding.at.time));
        first.dedup_by_key(|finding| (kind(finding), finding.check));
        first.sort_by_key(|finding| (kind(finding), judgement::finding_order(finding)));
        if let Some(focused) = self.identities.focused().and_then(|one| one.finding.as_ref()) {
            first.retain(|finding| (kind(finding), finding.check) != (kind(focused), focused.check));
            first.insert(0, focused);
        }
        let count = |finding: &Finding| match finding.ruling {
            Ruling::Violation => self.findings.violations(finding.check),
            Ruling::Allowed(_) => self.findings.allowed(finding.check),
            Ruling::Unknown(_) => self.findings.unknown(finding.check),
        };
        first.into_iter().map(|finding| (finding, count(finding))).collect()
    }

    /// [`Outcome::first_findings`] in the form that the run record and `--json` use.
    #[doc(hidden)]
    pub fn finding_lines(&self) -> Vec<FindingLine> {
        let line = |(finding, count): (&Finding, u64)| {
            let (ruling, because) = match &finding.ruling {
                Ruling::Violation => ("violation", None),
                Ruling::Allowed(clause) => ("allowed", Some(clause.clone())),
                Ruling::Unknown(reason) => ("unknown", Some(reason.clone())),
            };
            FindingLine {
                check: finding.check.id().to_owned(),
                name: finding.check.words().map(str::to_owned),
                ruling: ruling.to_owned(),
                because,
                count,
                unit: Some(finding.check.unit().name().to_owned()),
                evidence: finding.evidence.clone(),
                step: finding.at.step,
                time_ns: finding.at.time.0,
                witness: finding.witness.clone(),
            }
        };
        self.first_findings().into_iter().map(line).collect()
    }

    /// The `[failure]` table for a scenario file that reproduces this trial.
    #[doc(hidden)]
    pub fn failure(&self, signature: &str) -> Failure {
        let focused = self.identities.focused().map(|one| &one.about);
        Failure {
            seed: self.seed,
            signature: signature.to_owned(),
            finding: focused.map(|about| about.identity.to_string()),
            fault: focused.and_then(|about| about.fault.clone()),
            digest: format!("{:016x}", self.digest),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            programs: self.programs.as_ref().map(|files| files.digest.clone()),
            project: self.programs.as_ref().map(|files| files.project.clone()),
            images: self.programs.iter().flat_map(|files| files.images.clone()).collect(),
        }
    }

    /// Attaches the notes that were produced while parsing the scenario.
    #[doc(hidden)]
    pub fn with_notes(mut self, notes: &[String]) -> Outcome {
        self.details.notes = notes.to_vec();
        if let Some(record) = &mut self.record {
            record.details.notes = notes.to_vec();
        }
        self
    }

    /// The outcome of a trial that ended in a panic: a finding if a user's program panicked, otherwise an internal
    /// error.
    pub(crate) fn of_panic(scenario: &Scenario, seed: u64, plan: FaultPlan, panic: &Panic) -> Outcome {
        let Some(during) = &panic.origin else {
            return Outcome::of_internal_error(seed, panic);
        };
        let at = At {
            step: 0,
            time: during.time,
        };
        let mut findings = Findings::default();
        findings.add(panic_finding(&during.program, &panic.location, &panic.message, at));
        Outcome {
            plan,
            sim_seconds: during.time.seconds(),
            ..Outcome::of_findings(scenario, seed, findings)
        }
    }

    /// The outcome of a trial in which Trial itself panicked.
    #[doc(hidden)]
    pub fn of_internal_error(seed: u64, panic: &Panic) -> Outcome {
        let reason = format!("internal error at {}", panic.location);
        let judgement = Judgement::error(reason.clone(), panic.message.clone());
        Outcome::blank(seed, Verdict::Inconclusive { reason }, judgement)
    }

    /// An outcome built from findings alone, with all other results empty.
    pub(crate) fn of_findings(scenario: &Scenario, seed: u64, findings: Findings) -> Outcome {
        let verdict = Verdict::of(&findings, None);
        let judgement = Judgement::of(scenario, &findings, &verdict, &[]);
        Outcome {
            findings,
            ..Outcome::blank(seed, verdict, judgement)
        }
    }

    fn blank(seed: u64, verdict: Verdict, judgement: Judgement) -> Outcome {
        Outcome {
            seed,
            verdict,
            judgement,
            findings: Findings::default(),
            plan: FaultPlan::new(),
            idle_faults: Vec::new(),
            untested: Vec::new(),
            warnings: Vec::new(),
            details: Details::default(),
            digest: 0,
            events: 0,
            sim_seconds: 0.0,
            records_acked: 0,
            records_failed: 0,
            records_unknown: 0,
            records_consumed: 0,
            groups: GroupTotals::default(),
            measures: Vec::new(),
            latencies: Latencies::new(),
            reached: Reached::default(),
            record: None,
            timeline: None,
            programs: None,
            fired: Vec::new(),
            observation: None,
            identities: Identities::default(),
        }
    }
}
