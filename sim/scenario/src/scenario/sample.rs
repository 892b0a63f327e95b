//! Applies a static check to a scenario whose values may be drawn per seed.

use super::Scenario;
use super::parse::MIN_VALID_CASES;
use super::reading::Parsed;
use crate::toml_file::draws::DrawnKey;
use crate::toml_file::error::Problem;
use crate::toml_file::reader::Spans;

const SEEDS: u64 = 16;
/// A file with more drawn keys than this is a swarm, which explores odd combinations on purpose.
const FEW_DRAWS: usize = 4;

/// The cases of a scenario's first seeds.
#[derive(Default)]
pub(super) struct Sample {
    cases: Vec<(u64, Parsed)>,
    /// The keys that any sampled case draws, in file order.
    pub drawn: Vec<DrawnKey>,
    /// The errors of the first sampled seed that drew an invalid value and had to redraw.
    pub invalid: Vec<Problem>,
}

impl Sample {
    pub fn of(scenario: &Scenario, marks: &Spans) -> Sample {
        Sample::with_swarm_seeds(scenario, marks, SEEDS)
    }

    /// A sample that is cheap enough to take before every run. A swarm is slow to parse, so it gets only as many seeds
    /// as loading has already read.
    pub fn quick(scenario: &Scenario, marks: &Spans) -> Sample {
        Sample::with_swarm_seeds(scenario, marks, MIN_VALID_CASES)
    }

    fn with_swarm_seeds(scenario: &Scenario, marks: &Spans, swarm_seeds: u64) -> Sample {
        let first = scenario.seeds.start;
        let Some(cases) = &scenario.cases else {
            let (scenario, marks) = (scenario.clone(), marks.clone());
            return Sample {
                cases: vec![(first, Parsed { scenario, marks })],
                ..Sample::default()
            };
        };
        let mut sample = Sample::default();
        let is_swarm = cases.of(first).draws.keys.len() > FEW_DRAWS;
        let seeds = first..first.saturating_add(if is_swarm { swarm_seeds } else { SEEDS });
        sample.invalid = cases.invalid_draws(seeds.clone()).unwrap_or_default();
        for seed in seeds {
            let case = cases.of(seed);
            sample.cases.push((seed, case.parsed));
            sample.drawn.extend(case.draws.keys);
        }
        sample.drawn.sort_by_key(|key| key.span.start);
        sample.drawn.dedup_by_key(|key| key.span.start);
        sample
    }

    pub fn is_swarm(&self) -> bool {
        self.drawn.len() > FEW_DRAWS
    }

    /// Runs `check` on each case, and returns the problems in file order. A problem names its seed unless all seeds
    /// report it identically. For a swarm, only problems that all seeds have are returned.
    pub fn problems(&self, check: impl Fn(&Scenario, &Spans) -> Vec<Problem>) -> Vec<Problem> {
        self.find(check, self.is_swarm())
    }

    /// Like [`Sample::problems`], but a swarm also gets the problems that only some seeds have.
    pub fn problems_of_any_seed(&self, check: impl Fn(&Scenario, &Spans) -> Vec<Problem>) -> Vec<Problem> {
        self.find(check, false)
    }

    fn find(&self, check: impl Fn(&Scenario, &Spans) -> Vec<Problem>, needs_all: bool) -> Vec<Problem> {
        let of_case = |(seed, case): &(u64, Parsed)| (*seed, check(&case.scenario, &case.marks));
        let by_seed: Vec<(u64, Vec<Problem>)> = self.cases.iter().map(of_case).collect();
        let mut problems = Vec::new();
        for (index, (seed, found)) in by_seed.iter().enumerate() {
            for problem in found {
                let has_similar = |(_, others): &(u64, Vec<Problem>)| others.iter().any(|it| is_similar(it, problem));
                if by_seed[..index].iter().any(has_similar) || needs_all && !by_seed.iter().all(has_similar) {
                    continue;
                }
                let mut reported = problem.clone();
                if !by_seed.iter().all(|(_, others)| others.contains(problem)) {
                    reported.message = format!("{} (seed {seed})", problem.message);
                }
                problems.push(reported);
            }
        }
        problems.sort_by_key(|problem| problem.span.start);
        problems
    }
}

/// Whether two problems have the same span, and the same message up to the first digit.
fn is_similar(one: &Problem, other: &Problem) -> bool {
    let lead = |message: &str| message.split(|c: char| c.is_ascii_digit()).next().map(str::to_owned);
    one.span == other.span && lead(&one.message) == lead(&other.message)
}
