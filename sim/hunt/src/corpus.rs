//! The state of a hunt, and its file `hunt.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use reports::findings::{FindingRow, Identified, Status};
use reports::requirements::Requirements;
use reports::whole;
use serde::{Deserialize, Serialize};
use sim_runner::sweep::story;
use sim_runner::sweep::tally::Tally;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use super::coverage::{Coverage, Moment};
use super::envelope::Envelope;
use super::schedule::Searched;
use crate::derived::blame::rarity;

/// The name of the file in a hunt's folder.
pub const FILE: &str = "hunt.json";
/// The version of its format.
const FORMAT: u32 = 1;

/// What a hunt has learned and found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Corpus {
    /// Numbers the next trial, so that a resumed hunt repeats none.
    pub position: u64,
    /// What all trials have reached.
    pub coverage: Coverage,
    /// By name.
    pub scenarios: BTreeMap<String, Hunted>,
}

/// One scenario's part of a corpus.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Hunted {
    /// A hash of the scenario's text. The cases are of that text.
    pub source: String,
    /// A hash of its text, the quirks and the build. The tally and the findings are of those.
    pub key: String,
    /// Whether the scenario tests Trial's own cluster.
    #[serde(default, rename = "self_test", skip_serializing_if = "core::ops::Not::not")]
    pub is_self_test: bool,
    /// Its trials.
    pub tally: Tally,
    /// The first failure of each [key](super::keys).
    pub findings: BTreeMap<String, Finding>,
    /// The failures that no rerun has confirmed, by their keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unconfirmed: BTreeMap<String, Unconfirmed>,
    /// With real programs, how often each finding was seen, accepted or not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<FindingRow>,
    /// The findings of other hunts, builds, quirks or texts of the scenario. They are never dropped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Earlier>,
    /// The cases that reached something new.
    pub cases: Vec<Case>,
    /// Its derived faults. Like the cases, they outlast changes of the build and of the programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derived: Option<Searched>,
}

/// A finding from before the hunt's build, quirks or scenario changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Earlier {
    /// How it failed.
    pub signature: String,
    /// The [`Hunted::source`] that it was found with.
    pub source: String,
    /// The trial.
    pub finding: Finding,
    /// Whether it has been run again without failing, with nearby seeds too.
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
    /// Its seed.
    pub seed: u64,
    /// What happened.
    pub evidence: String,
    /// The text of its scenario file.
    pub scenario: String,
    /// The text of a smaller one that fails with the same signature.
    pub shrunk: Option<String>,
    /// What it is, if it is about real programs. Older corpora do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<Identified>,
}

/// A trial that is worth mutating. Its scenario lists every fault, and leaves nothing to the seed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    pub(super) seed: u64,
    pub(super) envelope: Envelope,
    pub(super) moments: Vec<Moment>,
    text: String,
    /// A stored corpus has thousands of cases, so each is parsed when it is first mutated.
    #[serde(skip)]
    parsed: OnceLock<Option<Scenario>>,
}

/// The file's content.
#[derive(Serialize)]
struct Versioned<'a> {
    format: u32,
    #[serde(flatten)]
    corpus: &'a Corpus,
}

/// Why a corpus cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum CorpusError {
    /// The file system refused.
    #[error("failed to access {}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// The file is damaged, or something else.
    #[error("{} is not the corpus of a hunt: {}", .0.display(), .1)]
    Format(PathBuf, serde_json::Error),
    /// A later version wrote it.
    #[error("{} has format {}, and this version reads formats up to {FORMAT}", .0.display(), .1)]
    Newer(PathBuf, u32),
}

impl Corpus {
    /// Reads the corpus in `folder`.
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

    /// Writes it to `folder`, whole or not at all.
    pub fn save(&self, folder: &Path) -> Result<(), CorpusError> {
        let file = Versioned {
            format: FORMAT,
            corpus: self,
        };
        let (path, json) = (folder.join(FILE), serde_json::to_vec(&file).expect("it is JSON"));
        whole::write(&path, &json).map_err(|cause| CorpusError::Io(path, cause))
    }

    /// Declares which text (`source`) and build (`key`) the scenario `name` has now, and drops the cases and counts
    /// of others.
    pub fn rebase(&mut self, name: &str, source: String, key: String) {
        let hunted = self.scenarios.entry(name.to_owned()).or_default();
        if hunted.source != source {
            let moments = hunted.cases.drain(..).flat_map(|case| case.moments);
            moments.for_each(|moment| self.coverage.forget(moment.order));
            hunted.derived = None;
        }
        if hunted.key != key {
            hunted.retire_results();
        }
        (hunted.source, hunted.key) = (source, key);
    }

    /// Adds another hunt's corpus. Where two cases were kept for one order, or a scenario's text differs, this corpus wins.
    pub fn merge(&mut self, other: Corpus) {
        let cases = self.scenarios.values().flat_map(|hunted| &hunted.cases);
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

    /// How many trials its results are of.
    pub fn trials(&self) -> u64 {
        self.scenarios.values().map(|hunted| hunted.tally.trials).sum()
    }

    /// How many cases it has.
    pub fn cases(&self) -> u64 {
        self.scenarios.values().map(|hunted| hunted.cases.len() as u64).sum()
    }
}

impl Earlier {
    /// Its [key](super::keys).
    pub fn key(&self) -> String {
        let about = self.finding.about.as_ref();
        about.map_or_else(|| self.signature.clone(), |about| about.identity.to_string())
    }
}

impl Hunted {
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
            // A later hunt does not try this fault again, so it needs the trial once the finding is no longer accepted.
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
    pub fn count(&mut self, about: &Identified) {
        let mut row = FindingRow::default();
        row.finding = about.clone();
        row.status = if about.known.is_some() {
            Status::Known
        } else {
            Status::New
        };
        row.trials = 1;
        row.rarity = rarity(about.fault.as_deref());
        row.add_to(&mut self.seen);
    }

    /// Prepares it for another hunt: drops the tally, and moves the findings to the earlier ones.
    pub fn retire_results(&mut self) {
        self.tally = Tally::default();
        self.seen.clear();
        self.unconfirmed.clear();
        self.retire_findings();
        if let Some(searched) = &mut self.derived {
            searched.schedule = None;
            searched.table.begin_next_hunt();
        }
    }

    /// Moves the findings to the earlier ones.
    pub fn retire_findings(&mut self) {
        for (key, finding) in core::mem::take(&mut self.findings) {
            self.retire(key, finding);
        }
    }

    fn retire(&mut self, key: String, finding: Finding) {
        self.remember(Earlier {
            signature: finding.about.as_ref().map_or(key, |about| about.signature.clone()),
            source: self.source.clone(),
            finding,
            is_dormant: false,
        });
    }

    fn remember(&mut self, earlier: Earlier) {
        let texts = [earlier.finding.text(), &earlier.finding.scenario];
        self.earlier.retain(|known| !texts.contains(&known.finding.text()));
        self.earlier.push(earlier);
    }

    fn merge(&mut self, mut other: Hunted) {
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
            // A merged summary names the lowest seed too.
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
    /// The finding of a failed trial that has this [key](super::keys), not yet shrunk.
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
            evidence: story::evidence(&outcome),
            scenario: to_toml(&scenario),
            shrunk: None,
            about,
        }
    }

    /// The text of its smallest file.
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

    /// `None` if this version cannot read it.
    pub(super) fn scenario(&self) -> Option<&Scenario> {
        let read = || Some(parse("case", FILE, &self.text).ok()?.scenario);
        self.parsed.get_or_init(read).as_ref()
    }
}
