//! One derived fault, as people think of it. It may take several of a scenario's faults, and a burst of records.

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
/// A longer attempt is there for timeouts, whatever its kind.
const LONGEST_STEADY: Duration = seconds(60);
/// How long a new partition has the trial to itself. Other attempts may use the wait for its discovery.
const NEW_PARTITION_LEAD: Duration = seconds(15);
/// The same for other work on the cluster, if the next attempt lasts at least `LONG`.
const CLUSTER_LEAD: Duration = seconds(6);
const LONG: Duration = seconds(30);

pub(super) struct Attempt {
    pub kind: Kind,
    /// What it is aimed at: a row of the printed table.
    pub target: String,
    /// What tells it from the others of its kind and target, such as a length.
    pub variant: String,
    pub importance: Importance,
    /// Their times count from the attempt's start.
    pub faults: Vec<PlannedFault>,
    pub burst: Option<Burst>,
    pub odd: Option<Odd>,
    pub transactional: Option<Transactional>,
    /// Until its faults are over.
    pub length: Duration,
    /// From then until the programs work again.
    pub recovery: Duration,
    /// What it adds to the trial's `settle`.
    pub settle: Duration,
    /// An estimate of the CPU time that it adds to a trial, in seconds of the usual load.
    pub cost: f64,
    /// The programs that need a second instance for it.
    pub doubled: Option<String>,
    /// The programs that see several cores in its trial.
    pub multicore: Option<String>,
}

/// How promising an attempt is among those of its kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Importance {
    /// Discovery and handshakes.
    Incidental = 1,
    /// Group membership, and other steps that carry no data.
    Minor = 2,
    /// Reads, and lengths that another attempt exceeds.
    Secondary = 4,
    /// Steps that move records, rows and offsets.
    Primary = 8,
    /// The program was seen to have what the kind is made for.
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
    /// How long the load usually takes for as many. The programs are known to keep up with that.
    pub usual_time: Duration,
    /// The work of processing them, in seconds of the usual load.
    pub cost: f64,
}

/// Producers that send in transactions throughout a trial.
#[derive(Clone, Copy)]
pub(super) struct Transactional {
    /// Their index in the scenario.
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

    /// Names it after the length of its main fault.
    pub fn of_length(self, length: Duration) -> Attempt {
        self.variant(format!("{} s", length.as_secs()))
    }

    pub fn at_most(mut self, importance: Importance) -> Attempt {
        self.importance = self.importance.min(importance);
        self
    }

    /// Keeps the load going for longer, while a trigger waits or the faults have their effect.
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

    /// Unique within a search, and independent of the seed and of the other attempts.
    pub fn name(&self) -> String {
        let name = format!("{} at {}", self.kind.name(), self.target);
        if self.variant.is_empty() {
            name
        } else {
            format!("{name} ({})", self.variant)
        }
    }

    /// From its start to that of the next attempt.
    pub fn span(&self) -> Duration {
        match self.kind {
            Kind::NewPartition => NEW_PARTITION_LEAD,
            _ => self.length + self.recovery + REST,
        }
    }

    /// How soon after its start `next` may begin, if that need not wait for its end. Client libraries deal with the
    /// cluster in the background, so they can do that while a long fault waits for a timeout.
    pub fn lead_over(&self, next: &Attempt) -> Option<Duration> {
        let is_routine = self.kind.area() == Area::Cluster && self.is_unlikely() && !self.kind.is_combination();
        let leaves_connections = matches!(next.kind.area(), Area::Service | Area::Dependency)
            && next.kind != Kind::ClusterUnreachable
            && self.restarted().chain(next.restarted()).next().is_none();
        (is_routine && leaves_connections && next.length >= LONG).then_some(CLUSTER_LEAD)
    }

    /// The periods in which it needs the usual load: around the start and the end of each fault, and as it recovers.
    pub fn busy_periods(&self) -> Vec<Range<Duration>> {
        let around = |moment: Duration, wait| moment.saturating_sub(load::BEFORE)..moment + wait + load::AFTER;
        let recovered = self.length + self.recovery;
        let mut periods = vec![around(recovered, Duration::ZERO)];
        let is_long = self.length > LONGEST_STEADY && self.kind != Kind::ServiceStaysDown;
        if self.kind.needs_steady_load() && !is_long {
            periods.push(around(Duration::ZERO, self.length));
        }
        // A trigger delays its fault by up to the time that the attempt waits.
        let wait = self.length.saturating_sub(end_of(&self.faults));
        for fault in &self.faults {
            let moments = [fault.at].into_iter().chain(fault.until);
            periods.extend(moments.map(|moment| around(moment + fault.occasions.delay, wait)));
        }
        periods.extend(self.burst.map(|burst| around(burst.at, burst.length)));
        periods
    }

    /// Sets its cost, once it is complete.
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

    /// How likely it is to find something that production would meet, relative to the others.
    pub fn chance(&self) -> f64 {
        let relevance = match self.kind.frequency() {
            Frequency::Routine => 2.0,
            Frequency::Common => 1.0,
            Frequency::Seldom => 0.4,
        };
        relevance * f64::from(self.kind.weight() as u32 * self.importance as u32)
    }

    /// Its chance, for what it costs.
    pub fn promise(&self) -> f64 {
        self.chance() / self.cost.sqrt()
    }

    /// Whether its kind seldom finds anything.
    pub fn is_unlikely(&self) -> bool {
        self.kind.weight() <= Weight::Occasional
    }

    /// The clients that it kills or stops.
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

    /// Whether it begins with the trial, before anything is committed.
    pub fn is_at_start(&self) -> bool {
        matches!(self.kind, Kind::KillAtFirstRecord | Kind::StopAtFirstRecord)
    }
}

fn end_of(faults: &[PlannedFault]) -> Duration {
    let end = |fault: &PlannedFault| fault.until.unwrap_or(fault.at) + fault.occasions.delay;
    faults.iter().map(end).max().unwrap_or_default()
}
