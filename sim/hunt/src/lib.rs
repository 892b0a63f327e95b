//! The search for failures.
//!
//! A hunt plans rounds of trials for the sweep engine. Each trial is *drawn* (a new seed of a scenario, as in a sweep),
//! *derived* from the traffic of real programs, or *mutated* from a case in the [`Corpus`]. A case enters the corpus if
//! it reaches an order of events that no other case has ([`coverage`]), and [`mutate`] changes its faults around the
//! moment of that order.
//!
//! Only a guided hunt mutates. Over seconds, new seeds find defects sooner (`docs/hunting.md`), so that is not the default.
//!
//! A round is planned before any of its trials runs, and cost is counted in events. A hunt therefore depends on its seed
//! and its corpus, and not on the number of threads or on the machine.
#![forbid(unsafe_code)]

pub mod corpus;
pub mod coverage;
pub mod derived;
mod envelope;
mod mutate;
mod schedule;

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::random::Random;

pub use corpus::Corpus;
use sim_scenario::faults::PlannedFault;
use sim_scenario::scenario::{Scenario, cost};
use sim_world::world;

use crate::derived::{Derived, Search};
use corpus::Case;
use coverage::Moment;
use envelope::Envelope;
use mutate::Mutation;
use sim_runner::sweep::story;
use sim_runner::sweep::tally::Tally;
use sim_runner::trial::Outcome;

/// The share of trials that are mutated, once their scenario has a case in the corpus.
const MUTATED: f64 = 0.5;
/// A trial that reaches something new is charged this many times less.
const DISCOUNT: u64 = 4;
/// What starting a trial costs, in events.
const START_COST: u64 = 1_000;
/// How many moments compete to be mutated. The rarest wins.
const TOURNAMENT: usize = 6;
/// How many recently drawn faults of a scenario are kept for mutations to insert.
const DONORS: usize = 256;
/// Derived trials learn nothing from each other, and threads idle at the end of a round, so their rounds are long.
const DERIVED_ROUND: u64 = 256;
/// Drawn seeds are below this, so that people can type them.
const SEEDS: u64 = 1_000_000_000;

/// How a hunt searches.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Decides every draw and mutation.
    pub seed: u64,
    /// Hunts with one seed and different shards run different trials.
    pub shard: u64,
    /// Whether cases are mutated, and scenarios that reach something new get more time. The corpus grows either way.
    pub is_guided: bool,
}

/// A search in progress. [`Hunt::plan`] a round, run it, and [`Hunt::absorb`] its trials in their order.
pub struct Hunt<'a> {
    sources: Vec<Source<'a>>,
    options: Options,
    /// Whether a derived trial ends soon after a violation. That saves time, but hides its other findings.
    pub ends_trials_early: bool,
    /// Otherwise, how long a derived trial goes on after a violation, to show further findings.
    pub aftermath: Option<core::time::Duration>,
    /// What it has learned and found.
    pub corpus: Corpus,
}

/// A scenario that is hunted in.
struct Source<'a> {
    scenario: &'a Scenario,
    /// The expected cost of a trial.
    estimate: u64,
    /// The cost of its trials, less discounts. The scenario with the least is next.
    charged: u64,
    donors: VecDeque<PlannedFault>,
    /// With it, every trial is derived.
    search: Option<Search>,
}

/// A trial to run.
pub struct Planned {
    /// The index of its scenario.
    pub source: usize,
    /// Its seed.
    pub seed: u64,
    origin: Origin,
}

enum Origin {
    Drawn,
    Mutated(Box<Scenario>, Envelope),
    Derived(Box<Derived>),
}

impl<'a> Hunt<'a> {
    /// A hunt that goes on from `corpus`. `scenarios` is not empty, and their names differ.
    pub fn new(scenarios: Vec<&'a Scenario>, mut corpus: Corpus, options: Options) -> Hunt<'a> {
        let source = |scenario: &'a Scenario| {
            corpus.scenarios.entry(scenario.name.clone()).or_default();
            Source {
                scenario,
                estimate: cost::estimate(scenario).events.saturating_add(START_COST),
                charged: 0,
                donors: VecDeque::new(),
                search: None,
            }
        };
        Hunt {
            sources: scenarios.into_iter().map(source).collect(),
            options,
            ends_trials_early: false,
            aftermath: None,
            corpus,
        }
    }

    /// Takes the trials of a scenario from `search`. `programs` is their fingerprint, and this hunt is `shard` m of n,
    /// with m from 0.
    pub fn derive(&mut self, source: usize, mut search: Search, programs: Option<String>, shard: (u64, u64)) {
        let source = &mut self.sources[source];
        let hunted = self.corpus.scenarios.entry(source.scenario.name.clone()).or_default();
        hunted
            .derived
            .get_or_insert_default()
            .resume(&mut search, programs, self.options.seed, shard);
        source.search = Some(search);
    }

    /// The next round.
    pub fn plan(&self) -> Vec<Planned> {
        let mut counts = vec![0; self.sources.len()];
        let plan = |(source, position): (usize, u64)| {
            counts[source] += 1;
            self.plan_derived(source, counts[source] - 1)
                .unwrap_or_else(|| self.plan_drawn(source, position))
        };
        self.schedule()
            .into_iter()
            .zip(self.corpus.position..)
            .map(plan)
            .collect()
    }

    /// The scenario of each trial of the next round. Early rounds are short, because they learn the most.
    fn schedule(&self) -> Vec<usize> {
        let size = if self.sources.iter().all(|source| source.search.is_some()) {
            DERIVED_ROUND
        } else {
            (self.corpus.position / 8).clamp(8, 512)
        };
        let due = |source: &Source<'_>| source.charged.saturating_add(source.estimate);
        let mut due: Vec<u64> = self.sources.iter().map(due).collect();
        let next = |_| {
            let index = (0..due.len()).min_by_key(|index| due[*index]);
            let index = index.expect("a hunt has a scenario");
            due[index] = due[index].saturating_add(self.sources[index].estimate);
            index
        };
        (0..size).map(next).collect()
    }

    /// A derived trial is the same whichever shard runs it.
    fn plan_derived(&self, source: usize, ahead: u64) -> Option<Planned> {
        let search = self.sources[source].search.as_ref()?;
        let searched = self.corpus.scenarios[&self.sources[source].scenario.name]
            .derived
            .as_ref()?;
        let (number, stream) = searched.upcoming(ahead);
        let mut random = self.random(0, stream);
        let seed = random.below(SEEDS);
        let mut derived = search.trial(number, &mut random);
        if !self.ends_trials_early {
            derived.scenario.limits.after_violation =
                self.sources[source].scenario.limits.after_violation.or(self.aftermath);
        }
        Some(Planned {
            source,
            seed,
            origin: Origin::Derived(Box::new(derived)),
        })
    }

    fn plan_drawn(&self, source: usize, position: u64) -> Planned {
        let mut random = self.random(self.options.shard, position);
        let drawn_seed = random.below(SEEDS);
        let (seed, origin) = match self.mutate(&self.sources[source], &mut random) {
            Some((scenario, seed, envelope)) => (seed, Origin::Mutated(Box::new(scenario), envelope)),
            None => (drawn_seed, Origin::Drawn),
        };
        Planned { source, seed, origin }
    }

    fn random(&self, shard: u64, stream: u64) -> Random {
        Random::new(self.options.seed, &format!("hunt {shard} {stream}"))
    }

    /// A mutated case with its seed, unless this trial is to be drawn.
    fn mutate(&self, source: &Source<'_>, random: &mut Random) -> Option<(Scenario, u64, Envelope)> {
        let cases = &self.corpus.scenarios[&source.scenario.name].cases;
        if !(self.options.is_guided && random.chance(MUTATED)) {
            return None;
        }
        let candidate = |_| {
            let case = mutate::pick(cases, random)?;
            Some((case, mutate::pick(&case.moments, random)?))
        };
        let candidates = (0..TOURNAMENT).filter_map(candidate);
        let (case, moment) = candidates.min_by_key(|(_, moment)| self.corpus.coverage.trials_with(moment.order))?;
        let mutation = Mutation {
            source: source.scenario,
            donors: &source.donors,
            envelope: &case.envelope,
            moment,
        };
        let (scenario, seed) = mutation.apply(case.scenario()?, case.seed, random)?;
        Some((scenario, seed, case.envelope))
    }

    /// Names the faults of a trial's findings by their derived kinds.
    pub fn name_faults(&self, planned: &Planned, outcome: &mut Outcome) {
        let Some((search, derived)) = self.sources[planned.source].search.as_ref().zip(planned.derived()) else {
            return;
        };
        for occurrence in &mut outcome.identities.all {
            if let Some(kind) = search.kind_of(derived, occurrence.fault) {
                occurrence.about.fault = Some(kind.to_owned());
            }
        }
    }

    /// Adds a trial to the corpus. `scenario` is what ran, and `outcome` has [`Outcome::reached`].
    pub fn absorb(&mut self, planned: &Planned, scenario: &Scenario, outcome: &Outcome, wall: Duration) {
        let source = &mut self.sources[planned.source];
        let new = self.corpus.coverage.add(&outcome.reached);
        let cost = outcome.events + START_COST;
        let is_discounted = self.options.is_guided && !new.is_empty();
        source.charged += if is_discounted { cost / DISCOUNT } else { cost };
        let mut tally = Tally::of(outcome, wall, story::evidence);
        if planned.case().is_some() {
            // With the scenario's own file, this seed gives another trial.
            tally.allowed.values_mut().for_each(|allowed| allowed.first_seed = None);
            // The user did not ask for the faults that the search has made up.
            let requirements = &mut tally.details.requirements;
            requirements.retain(|one| one.kind != reports::requirements::Kind::Fault);
        } else {
            source.donors.extend(outcome.plan.iter().cloned());
            source.donors.drain(..source.donors.len().saturating_sub(DONORS));
        }
        self.corpus.position += 1;
        let hunted = self.corpus.scenarios.get_mut(&source.scenario.name);
        let hunted = hunted.expect("every scenario got an entry at the start");
        hunted.tally.merge(tally);
        if let Some((derived, searched)) = planned.derived().zip(hunted.derived.as_mut()) {
            derived.count_in(&mut searched.table, outcome);
            searched.advance();
        }
        hunted.add_findings(scenario, outcome);
        // The mutations of a failed case would mostly fail in the same way, even if that is accepted.
        let has_failed = signature(outcome).is_some() || !outcome.identities.all.is_empty();
        if !has_failed && !new.is_empty() && planned.derived().is_none() {
            hunted.cases.push(planned.to_case(scenario, outcome, new));
        }
    }
}

/// What a hunt files each failure of a trial under: the identities of the unaccepted findings, or else the signature.
/// The first is that of the verdict.
pub fn keys(outcome: &Outcome) -> Vec<String> {
    let identities = &outcome.identities;
    let Some(headline) = identities.headline() else {
        return Vec::from_iter(signature(outcome).map(str::to_owned));
    };
    let others = identities.unaccepted().filter(|one| one.about != headline.about);
    [headline]
        .into_iter()
        .chain(others)
        .map(|one| one.about.identity.to_string())
        .collect()
}

/// The signature of a trial's failure, if it failed.
pub fn signature(Outcome { judgement, .. }: &Outcome) -> Option<&str> {
    judgement
        .signature
        .as_deref()
        .filter(|_| !judgement.word.is_as_expected())
}

impl Planned {
    /// What to run, unless that is the scenario's own file.
    pub fn case(&self) -> Option<&Scenario> {
        match &self.origin {
            Origin::Drawn => None,
            Origin::Mutated(scenario, _) => Some(scenario),
            Origin::Derived(derived) => Some(&derived.scenario),
        }
    }

    /// Its faults, if a search has derived them.
    pub fn derived(&self) -> Option<&Derived> {
        match &self.origin {
            Origin::Derived(derived) => Some(derived),
            Origin::Drawn | Origin::Mutated(..) => None,
        }
    }

    fn to_case(&self, scenario: &Scenario, outcome: &Outcome, new: Vec<coverage::NewOrder>) -> Case {
        let scenario = scenario.case(outcome.seed).into_owned();
        let envelope = match self.origin {
            Origin::Mutated(_, envelope) => envelope,
            Origin::Drawn | Origin::Derived(_) => Envelope::of(&scenario, &outcome.plan),
        };
        let names = world::names(&scenario, &[]);
        let moment = |(order, time, node): coverage::NewOrder| Moment {
            order,
            nanos: time.0,
            node: names.get(&node).cloned().unwrap_or_default(),
        };
        let scenario = Scenario {
            faults: outcome.plan.clone(),
            nemesis: None,
            ..scenario
        };
        Case::new(scenario, outcome.seed, envelope, new.into_iter().map(moment).collect())
    }
}
