//! The runs without faults from which `trial hunt --exec` derives its search.

use reports::escape::terminal;
use reports::numbers::counted;

use crate::command::args::hunt::HuntArgs;
use crate::command::voice::Voice;
use crate::hunt::derived::{Odd, Options, Search, obstacle_to_two, with_second_instances};
use crate::observers::observation::Client;
use crate::runner::Wanted;
use crate::scenario::Scenario;
use crate::sweep::executor::Executor;

/// What the runs without faults have shown.
pub enum Observed {
    /// The scenario has faults of its own, or nothing to derive any from.
    Nothing,
    /// It fails as it is, so faults would show nothing more.
    Failure,
    Search(Box<Search>),
}

pub fn observe(scenario: &Scenario, executor: &dyn Executor, args: &HuntArgs, voice: &mut Voice) -> Observed {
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
    let outcome = executor.outcome(&base, seed, Wanted::default());
    let (Some(observation), true) = (&outcome.observation, outcome.judgement.word.is_as_expected()) else {
        remark(format!("it fails without faults: {}", outcome.judgement.headline()));
        return Observed::Failure;
    };
    let is_member = |name: &str| {
        let has_session = |client: &Client| !client.groups.is_empty() && !client.reads.is_empty();
        observation.clients.get(&format!("{name}/1")).is_some_and(has_session)
    };
    let two = with_second_instances(base.clone(), is_member);
    let beside = (two != base).then(|| executor.outcome(&two, seed, Wanted::default()).observation);
    let options = Options {
        odd: match args.odd_inputs.as_deref() {
            Some([]) => Odd::ALL.to_vec(),
            kinds => kinds.unwrap_or_default().to_vec(),
        },
        longest: args.time.filter(|_| !executor.is_deterministic()).map(|time| time / 2),
        obstacle_to_two: beside.flatten().and_then(|observation| obstacle_to_two(&observation)),
    };
    match Search::new(&base, observation, &options) {
        Some(search) => {
            remark(format!(
                "derived {} from a run without any",
                counted(search.single_faults() as u64, "fault")
            ));
            Observed::Search(Box::new(search))
        }
        None => {
            remark("no fault can be derived from what its programs do, so only the seeds differ".to_owned());
            Observed::Nothing
        }
    }
}
