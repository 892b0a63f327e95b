//! The state of a hunt, and its file `hunt.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use reports::atomic_file;
use reports::findings::{FindingRow, IdentifiedFinding, Status};
use reports::requirements::Requirements;
use serde::{Deserialize, Serialize};
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::describe;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use super::coverage::{Coverage, Moment};
use super::envelope::Envelope;
use super::schedule::SearchState;
use crate::derived::blame::rarity;

/// The name of the file in a hunt's folder.
pub const FILE: &str = "hunt.json";
const FORMAT: u32 = 1;

/// The coverage, cases and findings of a hunt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Corpus {
    /// The number of the next trial, so that a resumed hunt repeats none.
    pub position: u64,
    /// The combined coverage of all trials.
    pub coverage: Coverage,
    /// The state of each scenario, keyed by its name.
    pub scenarios: BTreeMap<String, ScenarioState>,
}

/// One scenario's part of a corpus.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ScenarioState {
    /// A hash of the scenario's text. `cases` are valid only for that text.
    pub source: String,
    /// A hash of the scenario's text, the quirks and the build. `tally` and `findings` are valid only for this key.
    pub key: String,
    /// Whether the scenario tests Trial's own cluster.
    #[serde(default, rename = "self_test", skip_serializing_if = "core::ops::Not::not")]
    pub is_self_test: bool,
    pub tally: Counters,
    /// The first failure of each [key](super::keys).
    pub findings: BTreeMap<String, Finding>,
    /// The failures that no rerun has confirmed, keyed like `findings`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unconfirmed: BTreeMap<String, Unconfirmed>,
    /// For real programs, how often each finding was seen, whether accepted or not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<FindingRow>,
    /// Findings from earlier hunts, or from other builds, quirks or versions of the scenario. They are never dropped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierFinding>,
    /// The cases that added coverage.
    pub cases: Vec<Case>,
    /// The state of the search for derived faults. Like the cases, it survives changes to the build and the programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<SearchState>,
}

/// A finding from before the hunt's build, quirks or scenario changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EarlierFinding {
    pub signature: String,
    /// The [`ScenarioState::source`] of the scenario at the time of the finding.
    pub source: String,
    pub finding: Finding,
    /// Whether the finding no longer reproduces, with its own seed or nearby ones.
    #[serde(default)]
    pub is_dormant: bool,
}

/// A trial whose failure was seen only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unconfirmed {
    pub seed: u64,
    pub evidence: String,
    pub folder: PathBuf,
    pub replay: String,
    pub missed: Requirements,
}

/// A failed trial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub seed: u64,
    /// A description of the failure.
    pub evidence: String,
    /// The text of the scenario file that reproduces the failure.
    pub scenario: String,
    /// The text of a smaller scenario that fails with the same signature.
    pub shrunk: Option<String>,
    /// The finding's identity, if it is about real programs. Absent in older corpora.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<IdentifiedFinding>,
}

/// A trial that is worth mutating. Its scenario lists every fault explicitly, instead of drawing any from the seed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    pub(super) seed: u64,
    pub(super) envelope: Envelope,
    pub(super) moments: Vec<Moment>,
    text: String,
    /// The parsed `text`. A stored corpus has thousands of cases, so each is parsed only when it is first mutated.
    #[serde(skip)]
    parsed: OnceLock<Option<Scenario>>,
}

/// The contents of `hunt.json`.
#[derive(Serialize)]
struct Versioned<'a> {
    format: u32,
    #[serde(flatten)]
    corpus: &'a Corpus,
}

#[derive(Debug, thiserror::Error)]
pub enum CorpusError {
    #[error("failed to access {}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// The file is damaged, or is not a corpus.
    #[error("{} is not the corpus of a hunt: {}", .0.display(), .1)]
    Format(PathBuf, serde_json::Error),
    /// A later version of Trial wrote the file.
    #[error("{} has format {}, and this version reads formats up to {FORMAT}", .0.display(), .1)]
    Newer(PathBuf, u32),
}

impl Corpus {
    pub fn load(folder: &Path) -> Result<Corpus, CorpusError> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }
        let path = folder.join(FILE);
        let bytes = std::fs::read(&path).map_err(|cause| CorpusError::Io(path.clone(), cause))?;
        let damaged = |cause| CorpusError::Format(path.clone(), cause);
        let text = reports::encoding::decode(&bytes).map_err(|error| damaged(serde::de::Error::custom(error)))?;
        match serde_json::from_str(&text).map_err(damaged)? {
            Header { format } if format > FORMAT => Err(CorpusError::Newer(path, format)),
            Header { .. } => serde_json::from_str(&text).map_err(damaged),
        }
    }

    /// Writes the corpus to `folder` atomically.
    pub fn save(&self, folder: &Path) -> Result<(), CorpusError> {
        let file = Versioned {
            format: FORMAT,
            corpus: self,
        };
        let (path, json) = (folder.join(FILE), serde_json::to_vec(&file).expect("it is JSON"));
        atomic_file::write(&path, &json).map_err(|cause| CorpusError::Io(path, cause))
    }

    /// Sets the current hashes of the scenario `name`. Drops its cases if the text (`source`) has changed, and resets
    /// its results if `key` has.
    pub fn rebase(&mut self, name: &str, source: String, key: String) {
        let state = self.scenarios.entry(name.to_owned()).or_default();
        if state.source != source {
            let moments = state.cases.drain(..).flat_map(|case| case.moments);
            moments.for_each(|moment| self.coverage.forget(moment.order));
            state.derived = None;
        }
        if state.key != key {
            state.retire_results();
        }
        (state.source, state.key) = (source, key);
    }

    /// Merges another hunt's corpus into this one. This corpus wins if both have a case for the same order, or if a
    /// scenario's text differs.
    pub fn merge(&mut self, other: Corpus) {
        let cases = self.scenarios.values().flat_map(|state| &state.cases);
        let known: BTreeSet<u64> = cases
            .flat_map(|case| &case.moments)
            .map(|moment| moment.order)
            .collect();
        self.position = self.position.max(other.position);
        self.coverage.merge(other.coverage);
        for (name, mut theirs) in other.scenarios {
            theirs.cases.retain_mut(|case| {
                case.moments.retain(|moment| !known.contains(&moment.order));
                !case.moments.is_empty()
            });
            match self.scenarios.get_mut(&name) {
                Some(ours) => ours.merge(theirs),
                None => drop(self.scenarios.insert(name, theirs)),
            }
        }
    }

    /// The number of trials that the current results cover.
    pub fn trials(&self) -> u64 {
        self.scenarios.values().map(|state| state.tally.trials).sum()
    }

    /// The number of cases in all scenarios.
    pub fn cases(&self) -> u64 {
        self.scenarios.values().map(|state| state.cases.len() as u64).sum()
    }
}

impl EarlierFinding {
    /// The finding's [key](super::keys).
    pub fn key(&self) -> String {
        let about = self.finding.about.as_ref();
        about.map_or_else(|| self.signature.clone(), |about| about.identity.to_string())
    }
}

impl ScenarioState {
    /// Counts the findings of a trial, and keeps the first of each.
    pub(super) fn add_findings(&mut self, scenario: &Scenario, outcome: &Outcome) {
        for key in super::keys(outcome) {
            self.findings
                .entry(key)
                .or_insert_with_key(|key| Finding::new(scenario, outcome, key));
        }
        for (index, occurrence) in outcome.identities.all.iter().enumerate() {
            let about = &occurrence.about;
            let key = about.identity.to_string();
            self.count(about);
            // Save an accepted finding's trial in case the user stops accepting it: later hunts skip tried faults.
            if about.known.is_some()
                && self
                    .earlier
                    .iter()
                    .all(|earlier| earlier.key() != key || earlier.source != self.source)
            {
                let mut unaccepted = outcome.clone();
                unaccepted.identities.all[index].about.known = None;
                self.retire(key.clone(), Finding::new(scenario, &unaccepted, &key));
            }
        }
    }

    /// Counts a trial that had this finding.
    pub fn count(&mut self, about: &IdentifiedFinding) {
        let row = FindingRow {
            finding: about.clone(),
            status: if about.known.is_some() {
                Status::Known
            } else {
                Status::New
            },
            trials: 1,
            rarity: rarity(about.fault.as_deref()),
        };
        row.add_to(&mut self.seen);
    }

    /// Prepares for another hunt: resets the counters, and moves the findings to `earlier`.
    pub fn retire_results(&mut self) {
        self.tally = Counters::default();
        self.seen.clear();
        self.unconfirmed.clear();
        self.retire_findings();
        if let Some(searched) = &mut self.derived {
            searched.schedule = None;
            searched.table.begin_next_hunt();
        }
    }

    /// Moves the findings to `earlier`.
    pub fn retire_findings(&mut self) {
        for (key, finding) in core::mem::take(&mut self.findings) {
            self.retire(key, finding);
        }
    }

    fn retire(&mut self, key: String, finding: Finding) {
        self.remember(EarlierFinding {
            signature: finding.about.as_ref().map_or(key, |about| about.signature.clone()),
            source: self.source.clone(),
            finding,
            is_dormant: false,
        });
    }

    fn remember(&mut self, earlier: EarlierFinding) {
        let texts = [earlier.finding.text(), &earlier.finding.scenario];
        self.earlier.retain(|known| !texts.contains(&known.finding.text()));
        self.earlier.push(earlier);
    }

    fn merge(&mut self, mut other: ScenarioState) {
        if self.key != other.key {
            other.retire_results();
        }
        self.unconfirmed.append(&mut other.unconfirmed);
        if self.source == other.source {
            self.cases.extend(other.cases);
            if let Some(searched) = other.derived {
                self.derived.get_or_insert_default().merge(searched);
            }
        }
        self.tally.merge(other.tally);
        for row in other.seen {
            row.add_to(&mut self.seen);
        }
        for (signature, finding) in other.findings {
            // Keep the finding with the lowest seed, which is also the one that a merged summary names.
            if self
                .findings
                .get(&signature)
                .is_none_or(|known| finding.seed < known.seed)
            {
                self.findings.insert(signature, finding);
            }
        }
        other.earlier.into_iter().for_each(|earlier| self.remember(earlier));
    }
}

impl Finding {
    /// Builds the unshrunk finding for the failure with this [key](super::keys).
    pub fn new(scenario: &Scenario, outcome: &Outcome, key: &str) -> Finding {
        let about = outcome.identities.find(key).map(|one| one.about.clone());
        let signature = about.as_ref().map_or(key, |about| &about.signature);
        let mut outcome = outcome.clone();
        outcome.focus(scenario, key);
        let seed = outcome.seed;
        let scenario = Scenario {
            seeds: seed..seed.saturating_add(1),
            failure: Some(outcome.failure(signature)),
            ..scenario.case(seed).into_owned()
        };
        Finding {
            seed,
            evidence: describe::evidence(&outcome),
            scenario: to_toml(&scenario),
            shrunk: None,
            about,
        }
    }

    /// The text of the shrunk scenario if there is one, and otherwise of the original.
    pub fn text(&self) -> &str {
        self.shrunk.as_ref().unwrap_or(&self.scenario)
    }
}

impl Case {
    pub(super) fn new(scenario: Scenario, seed: u64, envelope: Envelope, moments: Vec<Moment>) -> Case {
        Case {
            seed,
            envelope,
            moments,
            text: to_toml(&scenario),
            parsed: OnceLock::from(Some(scenario)),
        }
    }

    /// The case's scenario, or `None` if this version of Trial cannot parse it.
    pub(super) fn scenario(&self) -> Option<&Scenario> {
        let read = || Some(parse("case", FILE, &self.text).ok()?.scenario);
        self.parsed.get_or_init(read).as_ref()
    }
}
