//! The search for failures.
//!
//! A hunt runs in rounds. Each trial of a round is either *drawn* (a new seed of a scenario, as in a sweep) or *mutated*
//! from a case in the [`Corpus`]. A case enters the corpus if it reaches an order of events that no other case has
//! ([`coverage`]), and [`mutate`] changes its faults around the moment of that order.
//!
//! Only a guided hunt mutates. Over seconds, new seeds find defects sooner (`docs/hunting.md`), so that is not the default.
//!
//! A round is planned before any of its trials runs, and cost is counted in events. A hunt therefore depends on its seed
//! and its corpus, and not on the number of threads or on the machine.

pub mod corpus;
pub mod coverage;
#[doc(hidden)]
pub mod derived;
mod envelope;
mod mutate;

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::VecDeque;

use broker_core::random::Random;

pub use corpus::Corpus;
use corpus::{Case, Finding};
use coverage::Moment;
use derived::{Derived, Search};
use envelope::Envelope;
use mutate::Mutation;

use crate::faults::PlannedFault;
use crate::runner::{self, Outcome, Wanted, on_fresh_thread};
use crate::scenario::write::to_toml;
use crate::scenario::{Scenario, cost};
use crate::sweep::pool::in_order;
use crate::sweep::story;
use crate::sweep::tally::Tally;
use crate::{panics, world};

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
/// Drawn seeds are below this, so that people can type them.
const SEEDS: u64 = 1_000_000_000;

/// How a hunt searches.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Decides every draw and mutation.
    pub seed: u64,
    /// Hunts with one seed and different shards run different trials.
    pub shard: u64,
    /// How many trials run at once.
    pub threads: usize,
    /// Whether cases are mutated, and scenarios that reach something new get more time. The corpus grows either way.
    pub is_guided: bool,
}

/// Runs one trial, and says how long that took.
pub type RunTrial<'a> = &'a (dyn Fn(&Scenario, u64, Wanted<'_>) -> (Outcome, Duration) + Sync);

/// A search in progress. Call [`Hunt::round`] until the budget is spent.
pub struct Hunt<'a> {
    sources: Vec<Source<'a>>,
    options: Options,
    /// Shards take turns at the trials of a search.
    shard: (u64, u64),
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
    search: Option<&'a Search>,
}

/// A trial of a hunt.
pub struct Ran {
    /// What ran. It leaves nothing to the seed but the nemesis.
    pub scenario: Scenario,
    /// How it came out.
    pub outcome: Outcome,
    /// How long it took.
    pub wall: Duration,
    /// False if the seed gives the same trial with the scenario's own file.
    pub is_mutated: bool,
    /// Its faults, if a search has derived them.
    #[doc(hidden)]
    pub derived: Option<Derived>,
    source: usize,
    envelope: Envelope,
}

/// Runs a trial. A panic is an outcome.
#[must_use]
pub fn run_caught(scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> Outcome {
    let ran = on_fresh_thread(|| panics::catch(|| runner::run(scenario, seed, wanted)));
    ran.unwrap_or_else(|panic| Outcome::of_internal_error(seed, &panic))
}

impl<'a> Hunt<'a> {
    /// A hunt that goes on from `corpus`. `scenarios` is not empty, and their names differ.
    #[must_use]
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
            shard: (0, 1),
            corpus,
        }
    }

    /// Takes the trials of each scenario from its search, if it has one. This hunt is `shard` m of n, with m from 0.
    #[doc(hidden)]
    pub fn derive(&mut self, searches: &'a [Option<Search>], shard: (u64, u64)) {
        self.shard = shard;
        for (source, search) in self.sources.iter_mut().zip(searches) {
            source.search = search.as_ref();
        }
    }

    /// Runs a round of trials, and adds them to the corpus. `each` gets them in a fixed order, and may end the round: the
    /// trial at which it does so is the last that counts.
    pub fn round<B>(&mut self, run: RunTrial<'_>, mut each: impl FnMut(&Ran) -> ControlFlow<B>) -> ControlFlow<B> {
        let (mut done, mut end) = (Vec::new(), ControlFlow::Continue(()));
        let trials = |source: &Source<'_>| self.corpus.scenarios[&source.scenario.name].tally.trials;
        let mut numbers: Vec<u64> = self.sources.iter().map(trials).collect();
        let numbered = |source: usize| {
            numbers[source] += 1;
            (source, numbers[source] - 1)
        };
        let jobs: Vec<_> = self
            .schedule()
            .into_iter()
            .map(numbered)
            .zip(self.corpus.position..)
            .collect();
        let work = |((source, number), position): &((usize, u64), u64)| self.run(*source, *number, *position, run);
        in_order(self.options.threads, jobs.into_iter(), work, |_, ran| {
            end = each(&ran);
            done.push(ran);
            match end {
                ControlFlow::Continue(()) => ControlFlow::Continue(()),
                ControlFlow::Break(_) => ControlFlow::Break(()),
            }
        });
        done.into_iter().for_each(|ran| self.absorb(ran));
        end
    }

    /// The scenario of each trial of the next round. Early rounds are short, because they learn the most.
    fn schedule(&self) -> Vec<usize> {
        let size = (self.corpus.position / 8).clamp(8, 512);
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

    /// The trial is the `number`th of its scenario, and at `position` in the whole hunt.
    fn run(&self, source: usize, number: u64, position: u64, run: RunTrial<'_>) -> Ran {
        let Options { seed, shard, .. } = self.options;
        let mut random = Random::new(seed, &format!("hunt {shard} {position}"));
        let drawn_seed = random.below(SEEDS);
        let search = self.sources[source].search;
        let derived = search.map(|search| search.trial(number * self.shard.1 + self.shard.0, &mut random));
        let mutated = search
            .is_none()
            .then(|| self.mutate(&self.sources[source], &mut random));
        let (scenario, seed, envelope) = match (&derived, mutated.flatten()) {
            (Some(derived), _) => (derived.scenario.clone(), drawn_seed, None),
            (None, Some((scenario, seed, envelope))) => (scenario, seed, Some(envelope)),
            (None, None) => (
                self.sources[source].scenario.case(drawn_seed).into_owned(),
                drawn_seed,
                None,
            ),
        };
        let wanted = Wanted {
            reached: true,
            ..Wanted::default()
        };
        let (outcome, wall) = run(&scenario, seed, wanted);
        Ran {
            is_mutated: envelope.is_some() || derived.is_some(),
            derived,
            envelope: envelope.unwrap_or_else(|| Envelope::of(&scenario, &outcome.plan)),
            scenario,
            outcome,
            wall,
            source,
        }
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

    fn absorb(&mut self, ran: Ran) {
        let source = &mut self.sources[ran.source];
        let new = self.corpus.coverage.add(&ran.outcome.reached);
        let cost = ran.outcome.events + START_COST;
        let is_discounted = self.options.is_guided && !new.is_empty();
        source.charged += if is_discounted { cost / DISCOUNT } else { cost };
        if !ran.is_mutated {
            source.donors.extend(ran.outcome.plan.iter().cloned());
            source.donors.drain(..source.donors.len().saturating_sub(DONORS));
        }
        self.corpus.position += 1;
        let hunted = self.corpus.scenarios.get_mut(&source.scenario.name);
        let hunted = hunted.expect("every scenario got an entry at the start");
        hunted.tally.merge(ran.tally());
        // The mutations of a failed case would mostly fail in the same way.
        if let Some(signature) = ran.signature() {
            let finding = hunted.findings.entry(signature.to_owned());
            finding.or_insert_with(|| ran.finding(signature));
        } else if !new.is_empty() && ran.derived.is_none() {
            hunted.cases.push(ran.into_case(new));
        }
    }
}

impl Ran {
    /// The signature of its failure, if it failed.
    #[must_use]
    pub fn signature(&self) -> Option<&str> {
        let judgement = &self.outcome.judgement;
        judgement
            .signature
            .as_deref()
            .filter(|_| !judgement.word.is_as_expected())
    }

    fn tally(&self) -> Tally {
        let mut tally = Tally::of(&self.outcome, self.wall, story::evidence);
        if self.is_mutated {
            // With the scenario's own file, this seed gives another trial.
            tally.allowed.values_mut().for_each(|allowed| allowed.first_seed = None);
        }
        tally
    }

    fn finding(&self, signature: &str) -> Finding {
        let seed = self.outcome.seed;
        let scenario = Scenario {
            seeds: seed..seed + 1,
            failure: Some(self.outcome.failure(signature)),
            ..self.scenario.clone()
        };
        Finding {
            seed,
            evidence: story::evidence(&self.outcome),
            scenario: to_toml(&scenario),
            shrunk: None,
        }
    }

    fn into_case(self, new: Vec<coverage::NewOrder>) -> Case {
        let names = world::names(&self.scenario);
        let moment = |(order, time, node): coverage::NewOrder| Moment {
            order,
            nanos: time.0,
            node: names.get(&node).cloned().unwrap_or_default(),
        };
        let scenario = Scenario {
            faults: self.outcome.plan,
            nemesis: None,
            ..self.scenario
        };
        let moments = new.into_iter().map(moment).collect();
        Case::new(scenario, self.outcome.seed, self.envelope, moments)
    }
}
