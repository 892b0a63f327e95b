//! From the text of a file to a [`Scenario`], or to one for each seed: a file may leave values to it
//! ([`crate::toml_file::draws`]).

use core::fmt;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use self_cell::self_cell;
use toml::de::DeTable;

use super::document::document;
use super::reading::{Case, Imposed, read_case};
use super::{Evidence, Scenario, Time};
use crate::toml_file::error::{Problem, ScenarioError};
use crate::toml_file::reader::Marks;
use crate::toml_file::sources::Sources;

pub use super::expectation::{allow_hint, allowed_id, check_hint};
pub use super::quirks::{quirk_hint, quirk_set};
pub use super::reading::Parsed;

/// How many seeds `lint` tries, and loading at most.
const TRIED: u64 = 40;
/// Loading stops once this many of them were possible. A file with fewer is refused.
pub(super) const POSSIBLE: u64 = 5;
/// How often a seed draws until the values are possible together.
const MOST_DRAWS: u64 = 1_000;

/// Reads the text of a scenario file. `path` is for messages.
pub fn parse(name: &str, path: &str, text: &str) -> Result<Parsed, ScenarioError> {
    parse_sources(name, Sources::one(path, text), &[])
}

/// The same for a file with those that it includes, and for a stage on which programs of a user play too, by name and number
/// of instances: faults may affect them.
pub fn parse_sources(name: &str, sources: Sources, own: &[(String, u32)]) -> Result<Parsed, ScenarioError> {
    parse_cases(name, sources, own, Imposed::default())
}

/// Reads a file for `trial serve` or `trial exec`: as if it said `evidence = "wire"`, so that its faults may name topics and
/// groups that it does not declare. `time` overrides the file's.
pub fn parse_with_time(name: &str, sources: Sources, time: Option<Time>) -> Result<Parsed, ScenarioError> {
    let evidence = Some(Evidence::Wire);
    parse_cases(name, sources, &[], Imposed { evidence, time })
}

fn parse_cases(name: &str, sources: Sources, own: &[(String, u32)], imposed: Imposed) -> Result<Parsed, ScenarioError> {
    let document =
        Document::try_new(sources.clone(), document).map_err(|problems| ScenarioError::invalid(&sources, problems))?;
    let cases = Cases {
        name: name.to_owned(),
        sources: sources.clone(),
        own: own.to_vec(),
        imposed,
        cache: Cache {
            document: Arc::new(document),
            tried: (0..TRIED).map(|_| OnceLock::new()).collect(),
        },
        rewrites: BTreeMap::new(),
    };
    cases
        .parse()
        .map_err(|problems| ScenarioError::invalid(&sources, problems))
}

/// A text of which each seed makes a scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cases {
    /// The scenario's name.
    name: String,
    /// The file, with those that it includes.
    sources: Sources,
    /// The programs of a user, by name and number of instances.
    own: Vec<(String, u32)>,
    imposed: Imposed,
    cache: Cache,
    /// What replaces the programs' commands and variables in each case.
    pub(super) rewrites: BTreeMap<(super::Role, String), String>,
}

/// What follows from the other fields of [`Cases`], and so takes no part in comparisons.
#[derive(Clone)]
struct Cache {
    document: Arc<Document>,
    /// The cases of the first seeds, each read when it is first needed.
    tried: Arc<[OnceLock<Box<Reading>>]>,
}

self_cell! {
    /// The texts, parsed once for all seeds.
    struct Document {
        owner: Sources,
        #[covariant]
        dependent: DeTable,
    }
}

type Reading = Result<Case, Vec<Problem>>;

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
    /// The first possible case, which stands for all of them in lists.
    fn parse(self) -> Result<Parsed, Vec<Problem>> {
        let mut possible = Vec::new();
        let mut conflicts = None;
        for seed in 0..TRIED {
            let case = self.read(seed)?;
            if !case.conflicts.is_empty() {
                conflicts.get_or_insert(case.conflicts);
            } else if case.draws.places.is_empty() {
                return Ok(case.parsed);
            } else {
                possible.push(case.parsed);
            }
            if possible.len() as u64 == POSSIBLE {
                let mut parsed = possible.swap_remove(0);
                parsed.scenario.cases = Some(Arc::new(self.clone()));
                return Ok(parsed);
            }
        }
        Err(conflicts.expect("most seeds were impossible"))
    }

    /// Reads more seeds than loading does, for `lint`.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        self.invalid_draws(0..TRIED).map_or(Ok(()), |problems| {
            let sources = self.sources.clone();
            Err(ScenarioError::Invalid { sources, problems })
        })
    }

    /// The problems of the first of `seeds` that draws an invalid value.
    pub(super) fn invalid_draws(&self, seeds: impl Iterator<Item = u64>) -> Option<Vec<Problem>> {
        self.readings(seeds).find_map(Result::err)
    }

    /// The choices that no trial will have, since they go with nothing else in the file.
    pub(super) fn impossible_choices(&self) -> Vec<Problem> {
        const DRAWS: u64 = 200;
        /// A choice that was drawn less often may have had bad luck.
        const ENOUGH: usize = 20;
        let cases: Vec<Case> = self.readings(0..DRAWS).flatten().collect();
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

    fn read(&self, seed: u64) -> Reading {
        let document = self.cache.document.borrow_dependent();
        let read = || read_case(&self.name, &self.sources, document, &self.own, self.imposed, seed);
        match usize::try_from(seed).ok().and_then(|index| self.cache.tried.get(index)) {
            Some(tried) => Reading::clone(tried.get_or_init(|| Box::new(read()))),
            None => read(),
        }
    }

    /// The cases of `seeds`, possible or not.
    fn readings(&self, seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = Reading> {
        seeds.map(|seed| self.read(seed))
    }

    /// The scenarios of the first seeds, as the file has them.
    pub(super) fn scenarios(&self) -> impl Iterator<Item = Scenario> {
        self.readings(0..TRIED).flatten().map(|case| case.parsed.scenario)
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
        // What is not possible together, as more replicas than brokers, is drawn again.
        let seeds = (0..MOST_DRAWS).map(|turn| seed.wrapping_add(turn.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let case = self.readings(seeds).flatten().find(|case| case.conflicts.is_empty());
        case.expect("some draws were possible when the file was read")
    }
}

impl Scenario {
    /// The scenario of one seed: this one, unless the file leaves something to the seed.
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

    /// A case is read from the text alone, without the files of `values_file` and `schemas`, and without a hunt's defaults.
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
            // A producer that is left without its serializer ends the trial at its first record.
            let _ = case.register_schemas(&Marks::default());
        }
        case
    }
}
