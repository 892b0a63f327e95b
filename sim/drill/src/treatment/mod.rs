//! Searches for cures for the harms of one failure.
//!
//! Each cell is rerun with its own cures, and without any other cure that could change its result. Cells share a trial
//! if they need the same changes to every topic and client that they depend on.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::Scenario;

use crate::causes::CauseSearch;
use crate::cure::{Cure, applied};
use crate::failure::Failure;
use crate::kind::Kind;
use crate::operation::Operation;
use crate::prerequisites::Prerequisites;
use crate::procedures::Sources;
use crate::results::{Cell, Cured, Harm, Procedure, Row, Subject};
use crate::scope::{Flows, Scope};
use crate::{defaults, origins};

/// The cure search for one failure. Call [`Treatment::next_batches`] and [`Treatment::take_rerun`] alternately, then
/// [`Treatment::finish`].
pub(crate) struct Treatment<'a> {
    base: &'a Scenario,
    prerequisites: Prerequisites<'a>,
    failure: Failure,
    row: Row,
    /// The search for each cell of `row`, in the same order.
    searches: Vec<Search>,
    /// The folders of the reruns so far.
    reruns: Vec<String>,
}

/// The search for one cell.
#[derive(Default)]
struct Search {
    /// The cures, in the order in which they were proposed.
    cures: Vec<Cure>,
    has_untried: bool,
    was_rerun: bool,
    proof: Option<Proof>,
}

/// Evidence from a rerun that the first `cures` cures of a cell work.
struct Proof {
    cures: usize,
    cured: Cured,
    /// An index into `Treatment::reruns`.
    rerun: usize,
    operations: Vec<Vec<Operation>>,
}

/// The cells that share a rerun.
pub(crate) struct Batch {
    cells: Vec<usize>,
    /// The scenario with the cells' cures applied.
    pub cured: Scenario,
    /// The cells' subjects, and all other subjects that the cures could harm.
    pub subjects: BTreeSet<Subject>,
    /// Whether any operation requires restarting the brokers.
    pub restarts: bool,
}

/// The operations that a rerun must apply to each scope. An empty set means that the scope must stay unchanged.
type Demands<'a> = BTreeMap<Scope, BTreeSet<&'a Operation>>;

impl<'a> Treatment<'a> {
    pub fn new(base: &'a Scenario, failure: &Failure, mut row: Row) -> Treatment<'a> {
        let prerequisites = Prerequisites::of(base);
        let mut searches = Vec::new();
        for cell in &row.cells {
            let mut search = Search::default();
            if cell.harm().is_some() {
                let causes = CauseSearch {
                    scenario: base,
                    failure,
                    row: &row,
                    cell,
                };
                let cures = causes
                    .find()
                    .into_iter()
                    .map(|cure| complete(base, &prerequisites, cure));
                search.add(cures.collect(), failure.kind, cell);
            }
            searches.push(search);
        }
        for (cell, search) in row.cells.iter_mut().zip(&searches) {
            cell.causes = Vec::from_iter(by_setting(&search.cures).into_iter().map(|(cure, _)| cure.cause));
            cell.set_weaknesses(&search.cures);
        }
        Treatment {
            base,
            prerequisites,
            failure: failure.clone(),
            row,
            searches,
            reruns: Vec::new(),
        }
    }

    pub fn kind(&self) -> Kind {
        self.failure.kind
    }

    pub fn reruns(&self) -> usize {
        self.reruns.len()
    }

    /// The reruns for the cells that have untried cures.
    pub fn next_batches(&mut self) -> Vec<Batch> {
        let mut untried = Vec::new();
        for (index, search) in self.searches.iter_mut().enumerate() {
            if std::mem::take(&mut search.has_untried) {
                untried.push((index, search.cures.len()));
            }
        }
        self.batches(&untried)
    }

    /// The reruns that apply only the cures that have already worked.
    pub fn verified_batches(&self) -> Vec<Batch> {
        let searches = self.searches.iter().enumerate();
        self.batches(&Vec::from_iter(
            searches.filter_map(|(index, search)| Some((index, search.proof.as_ref()?.cures))),
        ))
    }

    /// Groups cells into shared reruns. `cells` holds the index of each cell and the number of its cures to apply.
    fn batches(&self, cells: &[(usize, usize)]) -> Vec<Batch> {
        if cells.is_empty() {
            return Vec::new();
        }
        let flows = Flows::of(self.base);
        let dependencies = Vec::from_iter(self.row.cells.iter().map(|cell| flows.dependencies(&cell.subject)));
        let mut groups: Vec<(Demands<'_>, Vec<usize>, Vec<&Cure>)> = Vec::new();
        for &(index, count) in cells {
            let cures = &self.searches[index].cures[..count];
            let demands = demands(&dependencies[index], cures);
            let position = groups.iter().position(|(known, ..)| agree(known, &demands));
            let position = position.unwrap_or_else(|| {
                groups.push(Default::default());
                groups.len() - 1
            });
            let (known, members, all_cures) = &mut groups[position];
            known.extend(demands);
            members.push(index);
            all_cures.extend(cures);
        }
        let mut batches = Vec::new();
        for (demands, cells, cures) in groups {
            let is_changed = |scope: &Scope| demands.get(scope).is_some_and(|operations| !operations.is_empty());
            let mut subjects = BTreeSet::from_iter(cells.iter().map(|index| self.row.cells[*index].subject.clone()));
            for (cell, scopes) in self.row.cells.iter().zip(&dependencies) {
                if cell.subject != Subject::Cluster && scopes.iter().any(is_changed) {
                    subjects.insert(cell.subject.clone());
                }
            }
            let mut operations = demands.values().flatten();
            batches.push(Batch {
                cells,
                restarts: operations.any(|operation| operation.restarts()),
                cured: applied(self.base, cures),
                subjects,
            });
        }
        batches
    }

    /// Records the result of a batch's rerun, and proposes further cures where needed. `file` is the user's scenario.
    pub fn take_rerun(&mut self, file: &Scenario, batch: &Batch, rerun: &Row) {
        self.reruns.push(rerun.folder.clone());
        let kind = self.failure.kind;
        let after = BTreeMap::from_iter(rerun.cells.iter().map(|cell| (&cell.subject, cell)));
        let cures_for = |cell| {
            let causes = CauseSearch {
                scenario: &batch.cured,
                failure: &self.failure,
                row: rerun,
                cell,
            };
            let found = causes.find().into_iter();
            Vec::from_iter(found.map(|cure| complete(self.base, &self.prerequisites, cure)))
        };
        let flows = Flows::of(self.base);
        let mut casualties = Vec::new();
        // If brokers are also controllers, the active controller may be a different broker in the rerun. Harm to that
        // broker's topics is then not a side effect of a cure.
        let has_same_target = !kind.hits_controller() || self.base.cluster.dedicated_controllers > 0;
        for original in self.row.cells.iter().filter(|_| has_same_target && !kind.is_severe()) {
            if let Some(cell) = after.get(&original.subject).filter(|cell| is_casualty(original, cell)) {
                casualties.push((*cell, flows.dependencies(&cell.subject)));
            }
        }
        let sources = Sources {
            file,
            weak: self.base,
            cured: &batch.cured,
        };
        let unharmed_cluster = Cell::new(Subject::Cluster);
        for &index in &batch.cells {
            let (original, search) = (&self.row.cells[index], &mut self.searches[index]);
            search.was_rerun = true;
            let cell = match after.get(&original.subject) {
                _ if rerun.inconclusive.is_some() => continue,
                Some(cell) => *cell,
                None if original.subject == Subject::Cluster => &unharmed_cluster,
                // After a consumer failure, only harmed topics have cells, so a missing cell means no harm.
                None if kind.hits_consumers() && matches!(original.subject, Subject::Topic(_)) => &unharmed_cluster,
                None => continue,
            };
            let mut harmed = Vec::new();
            for (casualty, scopes) in &casualties {
                let mut steps = search.cures.iter().flat_map(|cure| &cure.steps);
                if casualty.subject != cell.subject && steps.any(|step| scopes.contains(&step.scope)) {
                    harmed.push(*casualty);
                }
            }
            let is_cured = is_cured(kind, original, cell, &search.cures);
            let is_relieved = original.is_red(kind) && !cell.is_red(kind);
            if harmed.is_empty() && (is_cured || is_relieved) {
                let operations = |cure: &Cure| Vec::from_iter(cure.steps.iter().map(|step| sources.operation(step)));
                search.proof = Some(Proof {
                    cures: search.cures.len(),
                    cured: Cured {
                        figures: cell.figures,
                        p50_ms: None,
                    },
                    rerun: self.reruns.len() - 1,
                    operations: search.cures.iter().map(operations).collect(),
                });
            }
            if !is_cured {
                search.add(cures_for(cell), kind, cell);
            }
            for casualty in harmed {
                let mut cures = cures_for(casualty);
                cures.retain(Cure::has_edit);
                for cure in &mut cures {
                    cure.cause.of = Some(casualty.subject.clone());
                }
                search.add(cures, kind, casualty);
            }
        }
    }

    pub fn verified(&self) -> impl Iterator<Item = &Cure> {
        self.searches.iter().flat_map(|search| {
            let count = search.proof.as_ref().map_or(0, |proof| proof.cures);
            &search.cures[..count]
        })
    }

    /// Sets the median latencies before and after the cures of a batch's cells.
    pub fn set_latencies(&mut self, batch: &Batch, p50_ms: impl Fn(&Subject) -> Option<(f64, f64)>) {
        for &index in &batch.cells {
            if let Some(proof) = &mut self.searches[index].proof {
                proof.cured.p50_ms = p50_ms(&self.row.cells[index].subject);
            }
        }
    }

    /// Returns the row with its causes and only the cures that worked, and appends their operations to `procedures`.
    pub fn finish(mut self, procedures: &mut Vec<Procedure>) -> Row {
        let first = self
            .searches
            .iter()
            .filter_map(|search| Some(search.proof.as_ref()?.rerun))
            .min();
        self.row.cured_folder = first
            .map_or(self.reruns.last(), |first| self.reruns.get(first))
            .cloned();
        for (cell, search) in self.row.cells.iter_mut().zip(self.searches) {
            let Some(proof) = search.proof else {
                for cause in &mut cell.causes {
                    cause.cure = None;
                    cause.price = None;
                }
                cell.is_uncured = search.was_rerun;
                continue;
            };
            let (tried, untried) = search.cures.split_at(proof.cures);
            cell.causes.clear();
            for (cure, indexes) in by_setting(tried) {
                // A later operation replaces an earlier, insufficient one of the same kind on the same topic or client.
                let mut operations = BTreeMap::new();
                for index in indexes {
                    let mut by_kind: BTreeMap<_, Vec<Operation>> = BTreeMap::new();
                    for (step, operation) in tried[index].steps.iter().zip(&proof.operations[index]) {
                        let kind = (
                            operation.phase(),
                            &step.scope,
                            quota_entity(operation),
                            node_setting(operation),
                        );
                        by_kind.entry(kind).or_default().push(operation.clone());
                    }
                    operations.extend(by_kind);
                }
                if !operations.is_empty() {
                    let mut procedure = Procedure {
                        weakness: cure.cause.text.clone(),
                        subjects: BTreeSet::from([cure.cause.of.as_ref().unwrap_or(&cell.subject).clone()]),
                        is_severe: self.failure.kind.is_severe(),
                        prices: BTreeSet::from_iter(cure.cause.price.clone()),
                        needs: BTreeSet::new(),
                        operations: operations.into_values().flatten().collect(),
                        withheld: BTreeSet::new(),
                    };
                    origins::withhold(self.base, &mut procedure);
                    procedures.push(procedure);
                }
                cell.causes.push(cure.cause);
            }
            for cure in untried.iter().filter(|cure| cure.remains.is_some()) {
                if cell.causes.iter().all(|cause| cause.setting != cure.cause.setting) {
                    cell.causes.push(cure.cause.clone());
                }
            }
            cell.causes
                .retain(|cause| cause.cure.is_some() || cause.advice.is_some());
            cell.cured = Some(proof.cured);
            cell.cured_folder = (Some(proof.rerun) != first).then(|| self.reruns[proof.rerun].clone());
        }
        self.row.other_reruns = self.reruns;
        self.row
            .other_reruns
            .retain(|folder| Some(folder) != self.row.cured_folder.as_ref());
        self.row
    }
}

impl Search {
    /// Adds the proposed cures for a harmed cell, skipping those already known.
    fn add(&mut self, proposed: Vec<Cure>, kind: Kind, cell: &Cell) {
        // Skip reruns for most outages under severe failures: few have a cure, and single failures reveal those.
        let is_worth_a_trial = !kind.is_severe() || cell.has(Harm::Loss) || kind == Kind::ControllerAndBroker;
        for cure in proposed {
            let is_same = |known: &Cure| known.cause.text == cure.cause.text && operations(known).eq(operations(&cure));
            if !self.cures.iter().any(is_same) {
                self.has_untried |= is_worth_a_trial && cure.has_edit();
                self.cures.push(cure);
            }
        }
    }
}

/// Completes a cure with the origin of the value it changes, changes to the broker defaults that the value inherits
/// from, and any disk changes it needs first.
fn complete(base: &Scenario, prerequisites: &Prerequisites<'_>, mut cure: Cure) -> Cure {
    let changed = operations(&cure).find(|operation| !matches!(operation, Operation::Provision { .. }));
    cure.cause.origin = changed.and_then(|operation| origins::trace(base, operation, &cure.cause.text));
    prerequisites.complete(defaults::extend(base, cure))
}

fn operations(cure: &Cure) -> impl Iterator<Item = &Operation> {
    cure.steps.iter().map(|step| &step.operation)
}

fn quota_entity(operation: &Operation) -> Option<(&Option<String>, &Option<String>)> {
    match operation {
        Operation::AlterQuota { user, client_id, .. } => Some((user, client_id)),
        _ => None,
    }
}

fn node_setting(operation: &Operation) -> Option<&str> {
    match operation {
        Operation::ConfigureNodes { settings } => settings.first().map(|setting| setting.name.as_str()),
        _ => None,
    }
}

fn demands<'a>(dependencies: &BTreeSet<Scope>, cures: &'a [Cure]) -> Demands<'a> {
    let mut demands = Demands::from_iter(dependencies.iter().map(|scope| (scope.clone(), BTreeSet::new())));
    for step in cures.iter().flat_map(|cure| &cure.steps) {
        demands.entry(step.scope.clone()).or_default().insert(&step.operation);
    }
    demands
}

fn agree(known: &Demands<'_>, added: &Demands<'_>) -> bool {
    added
        .iter()
        .all(|(scope, operations)| known.get(scope).is_none_or(|known| known == operations))
}

/// Whether a rerun shows a loss or an outage that the subject did not have without the cures.
fn is_casualty(original: &Cell, rerun: &Cell) -> bool {
    [Harm::Loss, Harm::Outage]
        .into_iter()
        .any(|harm| rerun.has(harm) && !original.has(harm))
}

/// Whether the rerun counts as cured. Under a severe failure, any lesser harm is acceptable, such as an outage instead
/// of a loss. Otherwise, only lesser harms that no setting of the library cures may remain.
fn is_cured(kind: Kind, original: &Cell, rerun: &Cell, cures: &[Cure]) -> bool {
    let is_incurable = |harm: &Harm| cures.iter().any(|cure| cure.remains == Some(*harm));
    rerun.harm() < original.harm() && (kind.is_severe() || rerun.harms.iter().all(is_incurable))
}

/// Merges the cures for each setting into one, with the first cause and the last change. Also returns the indexes of
/// the merged cures.
fn by_setting(cures: &[Cure]) -> Vec<(Cure, Vec<usize>)> {
    let mut merged: Vec<(Cure, Vec<usize>)> = Vec::new();
    for (index, cure) in cures.iter().enumerate() {
        match merged
            .iter_mut()
            .find(|(known, _)| (&known.cause.setting, &known.cause.of) == (&cure.cause.setting, &cure.cause.of))
        {
            Some((known, indexes)) => {
                if cure.has_edit() {
                    known.cause.cure.clone_from(&cure.cause.cure);
                }
                indexes.push(index);
            }
            None => merged.push((cure.clone(), vec![index])),
        }
    }
    merged
}

#[cfg(test)]
mod tests;
