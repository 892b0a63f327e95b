//! The search for failures.
//!
//! A hunt plans rounds of trials for the sweep engine. Each trial is *drawn* (a new seed of a scenario, as in a sweep),
//! *derived* from the traffic of real programs, or *mutated* from a case in the [`Corpus`]. A case enters the corpus if
//! it is the first to reach some order, a pair of consecutive events on one node ([`coverage`]). [`mutate`] then
//! changes its faults around that moment.
//!
//! Only a guided hunt mutates. That is not the default, since in hunts of a few seconds new seeds find defects sooner
//! (`docs/hunting.md`).
//!
//! Each round is planned before any of its trials runs, and cost is measured in simulated events. A hunt therefore
//! depends only on its seed and corpus, not on the machine or the number of threads.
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
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::describe;
use sim_runner::trial::Outcome;

/// The share of trials that are mutated, once their scenario has a case in the corpus.
const MUTATED_SHARE: f64 = 0.5;
/// The cost of a trial that adds coverage is divided by this, so that its scenario gets more trials.
const DISCOUNT: u64 = 4;
/// The fixed cost of starting a trial, in events.
const START_COST: u64 = 1_000;
/// How many candidate moments (`coverage::Moment`) each mutation samples. It aims at the one with the rarest order.
const TOURNAMENT_SIZE: usize = 6;
/// How many recently drawn faults of a scenario are kept for mutations to insert.
const MAX_DONORS: usize = 256;
/// The number of trials in a round if all are derived. Rounds can be long, since derived trials do not depend on
/// earlier results, and threads idle at the end of each round.
const DERIVED_ROUND: u64 = 256;
/// The upper bound for drawn seeds, which keeps them short enough to type.
const SEED_LIMIT: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed for all draws and mutations.
    pub seed: u64,
    /// The shard's number. Hunts with the same seed and different shards run different trials.
    pub shard: u64,
    /// Whether to mutate cases, and give more time to scenarios that add coverage. The corpus grows either way.
    pub is_guided: bool,
}

/// A hunt in progress. [`Hunt::plan`] a round, run it, and [`Hunt::absorb`] its trials in order.
pub struct Hunt<'a> {
    sources: Vec<Source<'a>>,
    options: Options,
    /// Whether a derived trial ends soon after its first violation. This saves time, but hides later findings.
    pub ends_trials_early: bool,
    /// If `ends_trials_early` is false, how long a derived trial continues after a violation, to reveal further
    /// findings.
    pub after_violation: Option<core::time::Duration>,
    /// The coverage, cases and findings so far.
    pub corpus: Corpus,
}

/// One of the hunt's scenarios, with its scheduling state.
struct Source<'a> {
    scenario: &'a Scenario,
    /// The expected cost of a trial.
    estimate: u64,
    /// The total cost of the scenario's trials, after discounts. The scenario with the lowest total runs next.
    charged: u64,
    donors: VecDeque<PlannedFault>,
    /// If set, all of the scenario's trials are derived from this search.
    search: Option<Search>,
}

/// A trial to run.
pub struct Planned {
    /// The index of the trial's scenario.
    pub source: usize,
    pub seed: u64,
    origin: Origin,
}

enum Origin {
    Drawn,
    Mutated(Box<Scenario>, Envelope),
    Derived(Box<Derived>),
}

impl<'a> Hunt<'a> {
    /// Creates a hunt that continues from `corpus`. `scenarios` must be non-empty and have distinct names.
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
            after_violation: None,
            corpus,
        }
    }

    /// Makes the scenario at index `source` take its trials from `search`. `programs` is the fingerprint of its
    /// programs, and `shard` is (index from 0, number of shards).
    pub fn derive(&mut self, source: usize, mut search: Search, programs: Option<String>, shard: (u64, u64)) {
        let source = &mut self.sources[source];
        let hunted = self.corpus.scenarios.entry(source.scenario.name.clone()).or_default();
        hunted
            .derived
            .get_or_insert_default()
            .resume(&mut search, programs, self.options.seed, shard);
        source.search = Some(search);
    }

    /// Plans the next round of trials.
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

    /// The scenario index for each trial of the next round. Early rounds are short, because feedback matters most then.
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

    /// Plans a derived trial. Its randomness does not depend on the shard, so it is the same whichever shard runs it.
    fn plan_derived(&self, source: usize, ahead: u64) -> Option<Planned> {
        let search = self.sources[source].search.as_ref()?;
        let searched = self.corpus.scenarios[&self.sources[source].scenario.name]
            .derived
            .as_ref()?;
        let (number, stream) = searched.upcoming(ahead);
        let mut random = self.random(0, stream);
        let seed = random.below(SEED_LIMIT);
        let mut derived = search.trial(number, &mut random);
        if !self.ends_trials_early {
            derived.scenario.limits.after_violation = self.sources[source]
                .scenario
                .limits
                .after_violation
                .or(self.after_violation);
        }
        Some(Planned {
            source,
            seed,
            origin: Origin::Derived(Box::new(derived)),
        })
    }

    fn plan_drawn(&self, source: usize, position: u64) -> Planned {
        let mut random = self.random(self.options.shard, position);
        let drawn_seed = random.below(SEED_LIMIT);
        let (seed, origin) = match self.mutate(&self.sources[source], &mut random) {
            Some((scenario, seed, envelope)) => (seed, Origin::Mutated(Box::new(scenario), envelope)),
            None => (drawn_seed, Origin::Drawn),
        };
        Planned { source, seed, origin }
    }

    fn random(&self, shard: u64, stream: u64) -> Random {
        Random::new(self.options.seed, &format!("hunt {shard} {stream}"))
    }

    /// Returns a mutated case with its seed and fault limits, or `None` if this trial should use a new seed instead.
    fn mutate(&self, source: &Source<'_>, random: &mut Random) -> Option<(Scenario, u64, Envelope)> {
        let cases = &self.corpus.scenarios[&source.scenario.name].cases;
        if !(self.options.is_guided && random.chance(MUTATED_SHARE)) {
            return None;
        }
        let candidate = |_| {
            let case = mutate::pick(cases, random)?;
            Some((case, mutate::pick(&case.moments, random)?))
        };
        let candidates = (0..TOURNAMENT_SIZE).filter_map(candidate);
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

    /// Labels each of a trial's findings with the kind of derived fault that caused it.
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

    /// Adds a trial to the corpus. `scenario` is the one that ran, and `outcome` must include [`Outcome::reached`].
    pub fn absorb(&mut self, planned: &Planned, scenario: &Scenario, outcome: &Outcome, wall: Duration) {
        let source = &mut self.sources[planned.source];
        let new = self.corpus.coverage.add(&outcome.reached);
        let cost = outcome.events + START_COST;
        let is_discounted = self.options.is_guided && !new.is_empty();
        source.charged += if is_discounted { cost / DISCOUNT } else { cost };
        let mut counters = Counters::of(outcome, wall, describe::evidence);
        if planned.case().is_some() {
            // The seed would not reproduce this trial with the original scenario file, so do not report it.
            counters
                .allowed
                .values_mut()
                .for_each(|allowed| allowed.first_seed = None);
            // Faults that the search added are not the user's requirements.
            let requirements = &mut counters.details.requirements;
            requirements.retain(|one| one.kind != reports::requirements::Kind::Fault);
        } else {
            source.donors.extend(outcome.plan.iter().cloned());
            source.donors.drain(..source.donors.len().saturating_sub(MAX_DONORS));
        }
        self.corpus.position += 1;
        let hunted = self.corpus.scenarios.get_mut(&source.scenario.name);
        let hunted = hunted.expect("every scenario got an entry at the start");
        hunted.tally.merge(counters);
        if let Some((derived, searched)) = planned.derived().zip(hunted.derived.as_mut()) {
            derived.count_in(&mut searched.table, outcome);
            searched.advance();
        }
        hunted.add_findings(scenario, outcome);
        // Do not keep failed cases, even with accepted failures: most of their mutations would fail in the same way.
        let has_failed = signature(outcome).is_some() || !outcome.identities.all.is_empty();
        if !has_failed && !new.is_empty() && planned.derived().is_none() {
            hunted.cases.push(planned.to_case(scenario, outcome, new));
        }
    }
}

/// The keys under which a hunt files a trial's failures: the identities of its unaccepted findings, or else its
/// signature. The first key is that of the failure that decided the verdict.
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
    /// The scenario to run, or `None` to run the original one.
    pub fn case(&self) -> Option<&Scenario> {
        match &self.origin {
            Origin::Drawn => None,
            Origin::Mutated(scenario, _) => Some(scenario),
            Origin::Derived(derived) => Some(&derived.scenario),
        }
    }

    /// The trial's derived faults, if it comes from a search.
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
