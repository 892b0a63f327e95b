//! An attempt is one derived fault as the user sees it. It may consist of several scenario faults and a burst of
//! records.

use core::ops::Range;
use core::time::Duration;

use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::restart::Restart;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::{PlannedFault, Target};

use super::kinds::{Area, Frequency, Kind, Weight};
use super::odd::Odd;
use super::prices::Prices;
use super::{load, seconds};

/// How long the programs work undisturbed between two attempts.
const REST: Duration = seconds(2);
/// An attempt longer than this is only meant to trigger timeouts, so it gets no steady load, whatever its kind.
const LONGEST_STEADY: Duration = seconds(60);
/// How long after adding a partition the next attempt may start, while clients are still waiting to discover it.
const NEW_PARTITION_LEAD: Duration = seconds(15);
/// How long after a routine cluster fault the next attempt may start, if that attempt lasts at least `LONG`.
const CLUSTER_LEAD: Duration = seconds(6);
const LONG: Duration = seconds(30);

pub(super) struct Attempt {
    pub kind: Kind,
    /// The attempt's target, which is a row of the printed table.
    pub target: String,
    /// Distinguishes attempts of the same kind and target, for example by length.
    pub variant: String,
    pub importance: Importance,
    /// The faults, with times relative to the attempt's start.
    pub faults: Vec<PlannedFault>,
    pub burst: Option<Burst>,
    pub odd: Option<Odd>,
    pub transactional: Option<Transactional>,
    /// The time from the attempt's start until its faults are over.
    pub length: Duration,
    /// The time from the end of the faults until the programs work again.
    pub recovery: Duration,
    /// The time that the attempt adds to the trial's `settle`.
    pub settle: Duration,
    /// The estimated CPU time that the attempt adds to a trial, as seconds of the usual load.
    pub cost: f64,
    /// The name of the program that needs a second instance for this attempt.
    pub doubled: Option<String>,
    /// The name of the program that sees several cores in this attempt's trial.
    pub multicore: Option<String>,
}

/// How promising an attempt is among those of its kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Importance {
    /// Discovery and handshakes.
    Incidental = 1,
    /// Group membership, and other steps that carry no data.
    Minor = 2,
    /// Reads, and shorter variants of another attempt.
    Secondary = 4,
    /// Steps that move records, rows and offsets.
    Primary = 8,
    /// The program was seen doing exactly what this kind of fault targets.
    Essential = 24,
}

/// A load, by its index in the scenario.
#[derive(Clone, Copy)]
pub(super) enum Sender {
    Producers(usize),
    Requests(usize),
}

/// Records or requests that a load sends at once.
#[derive(Clone, Copy)]
pub(super) struct Burst {
    pub sender: Sender,
    pub at: Duration,
    pub length: Duration,
    pub records: u32,
    /// How long the load usually takes to send this many records. The programs are known to keep up with that rate.
    pub usual_time: Duration,
    /// The cost of processing the burst, as seconds of the usual load.
    pub cost: f64,
}

/// Producers that send in transactions throughout a trial.
#[derive(Clone, Copy)]
pub(super) struct Transactional {
    /// The index of the `[[producers]]` entry.
    pub producers: usize,
    pub abort_rate: f64,
}

impl Attempt {
    pub fn new(kind: Kind, target: &str, faults: Vec<PlannedFault>) -> Attempt {
        Attempt {
            kind,
            target: target.to_owned(),
            variant: String::new(),
            importance: Importance::Primary,
            length: end_of(&faults),
            faults,
            burst: None,
            odd: None,
            transactional: None,
            recovery: Duration::ZERO,
            settle: Duration::ZERO,
            cost: 0.0,
            doubled: None,
            multicore: None,
        }
    }

    pub fn variant(mut self, variant: impl Into<String>) -> Attempt {
        self.variant = variant.into();
        self
    }

    /// Names the variant after the length of the attempt's main fault.
    pub fn of_length(self, length: Duration) -> Attempt {
        self.variant(format!("{} s", length.as_secs()))
    }

    pub fn at_most(mut self, importance: Importance) -> Attempt {
        self.importance = self.importance.min(importance);
        self
    }

    /// Extends the attempt, so that the load continues while a trigger waits or the faults take effect.
    pub fn waiting(mut self, wait: Duration) -> Attempt {
        self.length += wait;
        self
    }

    pub fn recovering(mut self, recovery: Duration) -> Attempt {
        self.recovery = recovery;
        self
    }

    pub fn doubling(mut self, programs: &str) -> Attempt {
        self.doubled = Some(programs.to_owned());
        self
    }

    pub fn with_cores(mut self, programs: &str) -> Attempt {
        self.multicore = Some(programs.to_owned());
        self
    }

    pub fn with_burst(mut self, burst: Burst) -> Attempt {
        self.settle += burst.usual_time;
        self.burst = Some(burst);
        self
    }

    /// The attempt's name, which is unique within a search and independent of the seed and of other attempts.
    pub fn name(&self) -> String {
        let name = format!("{} at {}", self.kind.name(), self.target);
        if self.variant.is_empty() {
            name
        } else {
            format!("{name} ({})", self.variant)
        }
    }

    /// The time from this attempt's start to the start of the next.
    pub fn span(&self) -> Duration {
        match self.kind {
            Kind::NewPartition => NEW_PARTITION_LEAD,
            _ => self.length + self.recovery + REST,
        }
    }

    /// If `next` may overlap this attempt, the delay between their starts. Client libraries recover from a cluster
    /// fault in the background, so that recovery can overlap a long attempt that only waits for a timeout.
    pub fn lead_over(&self, next: &Attempt) -> Option<Duration> {
        let is_routine = self.kind.area() == Area::Cluster && self.is_unlikely() && !self.kind.is_combination();
        let leaves_connections = matches!(next.kind.area(), Area::Service | Area::Dependency)
            && next.kind != Kind::ClusterUnreachable
            && self.restarted().chain(next.restarted()).next().is_none();
        (is_routine && leaves_connections && next.length >= LONG).then_some(CLUSTER_LEAD)
    }

    /// The periods in which the attempt needs the usual load: around the start and end of each fault, and during
    /// recovery.
    pub fn busy_periods(&self) -> Vec<Range<Duration>> {
        let around = |moment: Duration, wait| moment.saturating_sub(load::BEFORE)..moment + wait + load::AFTER;
        let recovered = self.length + self.recovery;
        let mut periods = vec![around(recovered, Duration::ZERO)];
        let is_long = self.length > LONGEST_STEADY && self.kind != Kind::ServiceStaysDown;
        if self.kind.needs_steady_load() && !is_long {
            periods.push(around(Duration::ZERO, self.length));
        }
        // A trigger can delay its fault by as much as the attempt's extra waiting time.
        let wait = self.length.saturating_sub(end_of(&self.faults));
        for fault in &self.faults {
            let moments = [fault.at].into_iter().chain(fault.until);
            periods.extend(moments.map(|moment| around(moment + fault.timing.delay, wait)));
        }
        periods.extend(self.burst.map(|burst| around(burst.at, burst.length)));
        periods
    }

    /// Computes `cost`. Call this last, once the attempt is otherwise complete.
    pub fn priced(mut self, prices: &Prices) -> Attempt {
        let gaps = load::gaps(self.busy_periods()).into_iter();
        let thinned: f64 = gaps.map(|gap| (gap.end - gap.start).as_secs_f64()).sum();
        let unthinned = (self.length + self.recovery + REST).as_secs_f64() - thinned;
        let starts = self.restarted().count() + usize::from(self.doubled.is_some());
        self.cost = unthinned * prices.second
            + thinned * prices.thinned_second
            + starts as f64 * prices.restart
            + self.burst.map_or(0.0, |burst| burst.cost);
        self
    }

    /// The relative likelihood that the attempt finds a bug that production would hit.
    pub fn chance(&self) -> f64 {
        let relevance = match self.kind.frequency() {
            Frequency::Routine => 2.0,
            Frequency::Common => 1.0,
            Frequency::Seldom => 0.4,
        };
        relevance * f64::from(self.kind.weight() as u32 * self.importance as u32)
    }

    /// The attempt's `chance`, discounted by its cost.
    pub fn score(&self) -> f64 {
        self.chance() / self.cost.sqrt()
    }

    /// Whether attempts of this kind seldom find anything.
    pub fn is_unlikely(&self) -> bool {
        self.kind.weight() <= Weight::Occasional
    }

    /// The clients that the attempt kills or stops.
    pub fn restarted(&self) -> impl Iterator<Item = &str> {
        self.faults.iter().filter_map(|PlannedFault { fault, .. }| {
            let restarts = fault.of_kind::<Kill>().is_some()
                || fault.of_kind::<PowerLoss>().is_some()
                || fault.of_kind::<Stop>().is_some()
                || fault.of_kind::<Restart>().is_some();
            match fault.target() {
                Some(Target::Client(name)) if restarts => Some(name.as_str()),
                _ => None,
            }
        })
    }

    /// Whether the attempt must run at the start of the trial, before anything is committed.
    pub fn is_at_start(&self) -> bool {
        matches!(self.kind, Kind::KillAtFirstRecord | Kind::StopAtFirstRecord)
    }
}

fn end_of(faults: &[PlannedFault]) -> Duration {
    let end = |fault: &PlannedFault| fault.until.unwrap_or(fault.at) + fault.timing.delay;
    faults.iter().map(end).max().unwrap_or_default()
}
