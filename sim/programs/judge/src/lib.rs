//! Judges the pipelines of real programs, and explains their findings.
//!
//! `sim-check` has Kafka's rules, and the model of a trial. This crate reads that model through
//! [`Observed`], and is found at link time.
//!
//! Internal to Trial: depend on `sim`, which re-exports what is stable.
#![forbid(unsafe_code)]
#![expect(
    missing_docs,
    reason = "its items are public only for the other crates of real programs"
)]

mod checked;
pub mod contents;
mod distinct;
mod listings;
pub mod names;
mod pipelines;
pub mod rows;
mod sequence;
mod standstill;

use std::collections::BTreeMap;

use broker_core::types::NodeId;
use reports::checked::{Checked, Counts};
use sim_check::Finish;
use sim_check::programs::{Comparison, Distinct, Judge, Linked, Observed, Reported, Reporter, Row, Sequence};
use sim_history::history::{At, Listing};
use sim_scenario::scenario::Pipeline;

struct Programs;

inventory::submit!(Linked(&Programs));

impl Judge for Programs {
    fn rows(&self, pipeline: &Pipeline, listing: &Listing) -> Result<Vec<Row>, String> {
        listings::read(pipeline, listing)
    }

    fn awaits_outputs(&self, trial: &Observed<'_>, now: At) -> bool {
        pipelines::late::are_awaited(trial, now)
    }

    fn has_certain_loss(&self, trial: &Observed<'_>) -> bool {
        pipelines::late::has_certain_loss(trial)
    }

    fn stores_to_search(&self, trial: &Observed<'_>) -> Vec<NodeId> {
        pipelines::late::stores_to_search(trial)
    }

    fn check(&self, trial: &Observed<'_>, reporter: &mut Reporter<'_>, end: &Finish<'_>) -> Comparison {
        pipelines::check(trial, reporter, end)
    }

    fn checked(&self, trial: &Observed<'_>, counts: &[Counts], invariants: &BTreeMap<usize, Option<bool>>) -> Checked {
        checked::checked(trial.contract, counts, invariants)
    }

    fn explain(&self, trial: &Observed<'_>, reported: Reported<'_>) -> (Vec<Distinct>, Vec<Sequence>) {
        let distinct = distinct::list(trial, reported.sightings, reported.drafts, reported.output);
        let sequences = sequence::explain(trial, reported.drafts, reported.output, reported.findings);
        (distinct, sequences)
    }
}
