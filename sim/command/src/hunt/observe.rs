//! The runs without faults from which `trial hunt --exec` derives its search.

use std::collections::{BTreeMap, BTreeSet};

use reports::escape::terminal;
use reports::numbers::counted;
use sim_engine::observers::observation::{Client, Observation};
use sim_engine::runner::Wanted;
use sim_engine::sweep::executor::Executor;
use sim_history::verdict::Word;
use sim_scenario::scenario::Scenario;

use crate::args::hunt::HuntArgs;
use crate::search::derived::{
    Odd, Options, Search, single_instance_reasons, unused_databases, with_restarts, with_second_instances,
};
use crate::voice::Voice;

/// What the runs without faults have shown.
pub enum Observed {
    /// The scenario has faults of its own, or nothing to derive any from.
    Nothing,
    /// It fails as it is, so faults would show nothing more.
    Failure(String),
    /// The search, the fingerprint of the programs, and the databases that they have not used.
    Search(Box<Search>, Option<String>, BTreeSet<String>),
}

pub fn observe(
    scenario: &Scenario,
    executor: &dyn Executor,
    args: &HuntArgs,
    hunt_seed: u64,
    voice: &mut Voice,
) -> Observed {
    let mut remark = |text: String| {
        voice.remark(terminal(&format!("{}: {text}", scenario.name)));
        voice.flush();
    };
    let seed = scenario.seeds.start;
    let base = Scenario {
        cases: None,
        failure: None,
        ..scenario.case(seed).into_owned()
    };
    if !base.faults.is_empty() || base.nemesis.is_some() {
        if args.odd_inputs.is_some() {
            remark("it has faults of its own, so `--odd-inputs` has no effect; give its producers `odd`".to_owned());
        }
        return Observed::Nothing;
    }
    let outcome = executor.outcome(
        &base,
        seed,
        Wanted {
            fingerprint: true,
            ..Wanted::default()
        },
    );
    let is_usable = outcome.judgement.word.is_as_expected() || outcome.judgement.is_model_defect();
    let (Some(observation), true) = (&outcome.observation, is_usable) else {
        return Observed::Failure(outcome.judgement.headline());
    };
    let options = Options {
        seed: hunt_seed,
        odd: match args.odd_inputs.as_deref() {
            Some([]) => Odd::ALL.to_vec(),
            kinds => kinds.unwrap_or_default().to_vec(),
        },
        longest: args.time.filter(|_| !executor.is_deterministic()).map(|time| time / 2),
        skipped: args.skipped_kinds(),
        single_instance: try_second_instances(&base, observation, executor),
    };
    match Search::new(&base, observation, &options) {
        Some(search) => {
            remark(format!(
                "derived {} from a run without any",
                counted(search.single_faults() as u64, "fault")
            ));
            let unused = unused_databases(&base, observation);
            for name in &unused {
                remark(format!(
                    "no program called {name}, so it gets no faults, and trials may do without it"
                ));
            }
            Observed::Search(Box::new(search), outcome.programs.map(|files| files.project), unused)
        }
        None => {
            remark("no fault can be derived from what its programs do, so only the seeds differ".to_owned());
            Observed::Nothing
        }
    }
}

/// Gives each consumer group's only member a second instance. Returns those that cannot have one, with the reasons.
fn try_second_instances(base: &Scenario, alone: &Observation, executor: &dyn Executor) -> BTreeMap<String, String> {
    let is_member = |client: &Client| !client.groups.is_empty() && !client.reads.is_empty();
    let singles = base
        .programs
        .iter()
        .filter(|group| group.count == 1)
        .map(|group| group.name.as_str());
    let members = Vec::from_iter(singles.filter(|name| alone.clients.get(&format!("{name}/1")).is_some_and(is_member)));
    if members.is_empty() {
        return BTreeMap::new();
    }
    let doubled = with_restarts(with_second_instances(base.clone(), |name| members.contains(&name)));
    let outcome = executor.outcome(&doubled, base.seeds.start, Wanted::default());
    let mut reasons = single_instance_reasons(&doubled, &outcome.observation.unwrap_or_default());
    reasons.retain(|name, _| members.contains(&name.as_str()));
    // An instance that gets no partition may never be ready, for example.
    if reasons.is_empty() && outcome.judgement.word == Word::Inconclusive && !outcome.judgement.is_model_defect() {
        reasons.extend(
            members
                .iter()
                .map(|name| ((*name).to_owned(), outcome.judgement.headline().to_string())),
        );
    }
    reasons
}
