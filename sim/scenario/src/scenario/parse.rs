//! Parses a file into a [`Scenario`]. If the file has random values ([`crate::toml_file::draws`]), each seed gets its
//! own scenario, called a case.

use core::fmt;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use self_cell::self_cell;
use toml::de::DeTable;

use super::document::document;
use super::reading::{Case, Overrides, read_case};
use super::{Evidence, Scenario, Time};
use crate::toml_file::error::{Problem, ScenarioError};
use crate::toml_file::reader::Spans;
use crate::toml_file::sources::Sources;

pub use super::expectation::{allow_hint, allowed_id, check_hint};
pub use super::quirks::{quirk_hint, quirk_set};
pub use super::reading::Parsed;

/// For a file with random values, the number of seeds that `lint` parses, and the maximum that loading parses.
const SEEDS_TRIED: u64 = 40;
/// Loading stops after this many seeds have given consistent cases. A file with fewer is rejected.
pub(super) const MIN_VALID_CASES: u64 = 5;
/// The maximum number of times that a seed redraws to get consistent values.
const MAX_DRAWS: u64 = 1_000;

/// Parses the text of a scenario file. `path` is used in error messages.
pub fn parse(name: &str, path: &str, text: &str) -> Result<Parsed, ScenarioError> {
    parse_sources(name, Sources::one(path, text), &[])
}

/// Parses a file together with its includes. `user_programs` has the name and instance count of each of the user's Rust
/// programs, which faults may target.
pub fn parse_sources(name: &str, sources: Sources, user_programs: &[(String, u32)]) -> Result<Parsed, ScenarioError> {
    parse_cases(name, sources, user_programs, Overrides::default())
}

/// Parses a file for `serve` or `run --exec`, as if it had `evidence = "wire"`, so that its faults may name
/// undeclared topics and groups. `time` overrides the file's setting.
pub fn parse_with_time(name: &str, sources: Sources, time: Option<Time>) -> Result<Parsed, ScenarioError> {
    let evidence = Some(Evidence::Wire);
    parse_cases(name, sources, &[], Overrides { evidence, time })
}

fn parse_cases(
    name: &str,
    sources: Sources,
    user_programs: &[(String, u32)],
    imposed: Overrides,
) -> Result<Parsed, ScenarioError> {
    let document =
        Document::try_new(sources.clone(), document).map_err(|problems| ScenarioError::invalid(&sources, problems))?;
    let cases = Cases {
        name: name.to_owned(),
        sources: sources.clone(),
        user_programs: user_programs.to_vec(),
        imposed,
        cache: Cache {
            document: Arc::new(document),
            tried: (0..SEEDS_TRIED).map(|_| OnceLock::new()).collect(),
        },
        rewrites: BTreeMap::new(),
    };
    cases
        .parse()
        .map_err(|problems| ScenarioError::invalid(&sources, problems))
}

/// A scenario file with random values, from which each seed draws its own scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cases {
    /// The scenario's name.
    name: String,
    /// The file and its includes.
    sources: Sources,
    /// The name and instance count of each of the user's Rust programs.
    user_programs: Vec<(String, u32)>,
    imposed: Overrides,
    cache: Cache,
    /// Replacements for the programs' commands and variables, applied to every case.
    pub(super) rewrites: BTreeMap<(super::Role, String), String>,
}

/// Data derived from the other fields of [`Cases`]. Comparisons ignore it.
#[derive(Clone)]
struct Cache {
    document: Arc<Document>,
    /// The cases of the first seeds, each parsed on first use.
    tried: Arc<[OnceLock<Box<CaseResult>>]>,
}

self_cell! {
    /// The texts, parsed once for all seeds.
    struct Document {
        owner: Sources,
        #[covariant]
        dependent: DeTable,
    }
}

type CaseResult = Result<Case, Vec<Problem>>;

impl PartialEq for Cache {
    fn eq(&self, _: &Cache) -> bool {
        true
    }
}

impl Eq for Cache {}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} cases", self.tried.len())
    }
}

impl Cases {
    /// Returns the first consistent case, which represents the file in listings.
    fn parse(self) -> Result<Parsed, Vec<Problem>> {
        let mut possible = Vec::new();
        let mut conflicts = None;
        for seed in 0..SEEDS_TRIED {
            let case = self.read(seed)?;
            if !case.conflicts.is_empty() {
                conflicts.get_or_insert(case.conflicts);
            } else if case.draws.locations.is_empty() {
                return Ok(case.parsed);
            } else {
                possible.push(case.parsed);
            }
            if possible.len() as u64 == MIN_VALID_CASES {
                let mut parsed = possible.swap_remove(0);
                parsed.scenario.cases = Some(Arc::new(self.clone()));
                return Ok(parsed);
            }
        }
        Err(conflicts.expect("most seeds were impossible"))
    }

    /// Validates more seeds than loading does, for `lint`.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        self.invalid_draws(0..SEEDS_TRIED).map_or(Ok(()), |problems| {
            let sources = self.sources.clone();
            Err(ScenarioError::Invalid { sources, problems })
        })
    }

    /// The problems of the first of `seeds` that draws an invalid value.
    pub(super) fn invalid_draws(&self, seeds: impl Iterator<Item = u64>) -> Option<Vec<Problem>> {
        self.read_all(seeds).find_map(Result::err)
    }

    /// Finds choices that no trial can have, because they conflict with every combination of the other values.
    pub(super) fn impossible_choices(&self) -> Vec<Problem> {
        const DRAWS: u64 = 200;
        /// The minimum number of draws of a choice. With fewer, its conflicts may be bad luck.
        const ENOUGH: usize = 20;
        let cases: Vec<Case> = self.read_all(0..DRAWS).flatten().collect();
        let mut by_choice: BTreeMap<(usize, usize), Vec<&Case>> = BTreeMap::new();
        for case in &cases {
            for choice in &case.draws.chosen {
                by_choice.entry((choice.start, choice.end)).or_default().push(case);
            }
        }
        by_choice.retain(|_, cases| cases.len() >= ENOUGH && cases.iter().all(|case| !case.conflicts.is_empty()));
        let warning = |((start, end), cases): ((usize, usize), Vec<&Case>)| {
            let message = format!("no trial has this choice: {}", cases[0].conflicts[0].message);
            Problem::new(start..end, message).hint("remove it, or what it conflicts with")
        };
        by_choice.into_iter().map(warning).collect()
    }

    fn read(&self, seed: u64) -> CaseResult {
        let document = self.cache.document.borrow_dependent();
        let read = || {
            read_case(
                &self.name,
                &self.sources,
                document,
                &self.user_programs,
                self.imposed,
                seed,
            )
        };
        match usize::try_from(seed).ok().and_then(|index| self.cache.tried.get(index)) {
            Some(tried) => CaseResult::clone(tried.get_or_init(|| Box::new(read()))),
            None => read(),
        }
    }

    /// The cases of `seeds`, including inconsistent ones.
    fn read_all(&self, seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = CaseResult> {
        seeds.map(|seed| self.read(seed))
    }

    /// The scenarios of the first seeds, without applying [`Cases::rewrites`].
    pub(super) fn scenarios(&self) -> impl Iterator<Item = Scenario> {
        self.read_all(0..SEEDS_TRIED).flatten().map(|case| case.parsed.scenario)
    }

    fn rewritten(&self, seed: u64) -> Scenario {
        let mut scenario = self.of(seed).parsed.scenario;
        scenario.visit_texts(&mut |role, text| {
            if let Some(rewritten) = self.rewrites.get(&(role, text.clone())) {
                text.clone_from(rewritten);
            }
        });
        scenario
    }

    pub(super) fn of(&self, seed: u64) -> Case {
        // Redraw if the values conflict, as with more replicas than brokers.
        let seeds = (0..MAX_DRAWS).map(|attempt| seed.wrapping_add(attempt.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let case = self.read_all(seeds).flatten().find(|case| case.conflicts.is_empty());
        case.expect("some draws were possible when the file was read")
    }
}

impl Scenario {
    /// The scenario for one seed. This is `self` unless the file has random values.
    pub fn case(&self, seed: u64) -> Cow<'_, Scenario> {
        match &self.cases {
            None => Cow::Borrowed(self),
            Some(cases) => Cow::Owned(self.completed(Scenario {
                name: self.name.clone(),
                quirks: self.quirks.clone(),
                quirk_set: self.quirk_set,
                self_test: self.self_test,
                allow: self.allow.clone(),
                evidence: self.evidence,
                wall_clock: self.wall_clock,
                time: self.time,
                directory: self.directory.clone(),
                command: self.command.clone(),
                origin: self.origin.clone(),
                ..cases.rewritten(seed)
            })),
        }
    }

    /// Adds what a case lacks because it was parsed from the text alone: the contents of `values_file` and schema
    /// files, and a hunt's defaults.
    fn completed(&self, mut case: Scenario) -> Scenario {
        if self.forbids_loss_by_default {
            case.forbid_unless_named(sim_events::checks::Check::LostWrite);
        }
        for (group, loaded) in case.producers.iter_mut().zip(&self.producers) {
            if group.values_file.is_some() && loaded.values_file.is_none() {
                group.take_samples(loaded.values.clone());
                group.envelopes.clone_from(&loaded.envelopes);
            }
        }
        if case.schemas.iter().any(|schema| schema.file.is_some()) {
            case.schemas.clone_from(&self.schemas);
            // If this fails, a producer gets no serializer, and ends the trial when it sends its first record.
            let _ = case.register_schemas(&Spans::default());
        }
        case
    }
}
