//! One trial in virtual time, and the second run that checks it.

use core::time::Duration;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, PoisonError};

use reports::escape::terminal;
use sim_gateway::virtual_time::{Account, HOST, Options, Supervised, on_isolated_thread};
use sim_gateway::{Echo, Entropy, Header, Realm, Recorder};

use super::{Rerun, VirtualTime, fingerprint, hosts};
use crate::command::recording::RECORDING;
use crate::command::wall::Stopwatch;
use crate::command::{databases, identity, programs};
use crate::history::SimTime;
use crate::observers::observation::Refused;
use crate::panics;
use crate::runner::{self, Outcome, Wanted, fresh};
use crate::scenario::Scenario;
use crate::sweep::executor::{Finished, Scratch, Trouble};
use crate::sweep::keep::STATE;
use crate::verdict::Word;
use crate::world::external::Site;

/// The default of `limits.busy`.
const BUSY_LIMIT: Duration = Duration::from_secs(10);

struct Run {
    finished: Finished,
    account: Account,
    /// A signal or the watchdog ended it.
    is_aborted: bool,
}

pub(super) fn probe() -> io::Result<()> {
    let options = Options {
        brokers: 1,
        spare_brokers: 0,
        registry: Default::default(),
        commands: vec![None],
        topology: Default::default(),
        captured: Vec::new(),
        seed: 0,
        busy_limit: BUSY_LIMIT,
        realm: None,
        interrupted: Arc::default(),
    };
    on_supervisor_thread(|| Supervised::start(options).map(drop))
}

fn on_supervisor_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let (thread, begin) = fresh::prepare(work);
    on_isolated_thread(thread, begin)
}

pub(super) fn execute(
    executor: &VirtualTime,
    scenario: &Scenario,
    seed: u64,
    wanted: Wanted<'_>,
) -> io::Result<Finished> {
    let Run {
        mut finished,
        account,
        is_aborted,
    } = run(executor, scenario, seed, wanted, executor.echo)?;
    for warning in account.warnings.iter().filter(|_| !executor.is_exploring) {
        if executor
            .warned
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(warning.clone())
        {
            // The trial counts even if nobody reads this.
            let _ = io::stderr().write_all(format!("warning: {}\n", terminal(warning)).as_bytes());
        }
    }
    let outcome = &mut finished.outcome;
    if let Some(observation) = &mut outcome.observation {
        observation
            .refused
            .extend(account.refused.iter().map(|refusal| Refused {
                program: refusal.program.clone(),
                host: refusal.host.clone(),
                port: refusal.port,
            }));
        for (name, client) in &mut observation.clients {
            let seconds = account.file_use.get(name).into_iter().flat_map(|files| &files.seconds);
            client.file_writes = seconds
                .map(|second| SimTime::after(Duration::from_secs(*second)))
                .collect();
        }
    }
    outcome.untested.extend_from_slice(&account.warnings);
    if outcome.judgement.signature.is_some() || scenario.failure.is_some() {
        // A template differs each time that it is built, so its scripts stand for it.
        let mut inputs = account.inputs.clone();
        for (_, server) in databases::prepare(scenario, Path::new("."))? {
            inputs.remove(&server.template);
            inputs.extend(server.scripts);
        }
        outcome.programs = Some(fingerprint::of(&inputs));
    }
    if is_aborted || outcome.judgement.word == Word::Error || wanted.gauge.is_some_and(|gauge| gauge.reason().is_some())
    {
        return Ok(finished);
    }
    let failure = outcome.judgement.failure().map(ToString::to_string);
    if let Some(scratch) = &mut finished.scratch {
        scratch.scenario.failure = failure.as_ref().map(|signature| outcome.failure(signature));
    }
    if executor.rerun == Rerun::All || executor.rerun == Rerun::Failures && failure.is_some() {
        let second = run(executor, scenario, seed, Wanted::default(), Echo::No)?;
        finished.is_verified = !second.is_aborted;
        if let Some(difference) = difference(outcome, &account, &second).filter(|_| !second.is_aborted) {
            let name = terminal(&scenario.name);
            finished.troubles.push(Trouble::NotDeterministic(format!(
                "{name}, seed {seed} is not deterministic: {difference}"
            )));
            // Its seed does not repeat it.
            finished
                .scratch
                .iter_mut()
                .for_each(|scratch| scratch.scenario.failure = None);
        }
    }
    Ok(finished)
}

fn difference(first: &Outcome, account: &Account, second: &Run) -> Option<String> {
    let again = &second.finished.outcome;
    if (first.digest, first.events) == (again.digest, again.events) {
        return None;
    }
    let mut lines = vec![format!(
        "digest {:016x} ({}), then {:016x} ({}); only its recording repeats it",
        first.digest, first.judgement.word, again.digest, again.judgement.word
    )];
    if let Some(difference) = account.journal.first_difference(&second.account.journal) {
        lines.push("the first difference:".to_owned());
        lines.extend(
            difference
                .to_string()
                .lines()
                .map(|line| format!("  {}", terminal(line))),
        );
    }
    lines.push(
        "hint: a program depends on something outside the trial, such as hardware randomness (`rdrand`) or a file that \
         an earlier run wrote; keep such files in $TRIAL_STATE"
            .to_owned(),
    );
    Some(lines.join("\n  "))
}

fn run(executor: &VirtualTime, scenario: &Scenario, seed: u64, wanted: Wanted<'_>, echo: Echo) -> io::Result<Run> {
    let stopwatch = Stopwatch::start();
    let mut scratch = Scratch {
        folder: tempfile::Builder::new().prefix("trial-files-").tempdir()?.keep(),
        scenario: Box::new(scenario.case(seed).into_owned()),
    };
    programs::raise_limits(&mut scratch.scenario);
    let Scratch { folder, scenario } = &scratch;
    let options = Options {
        brokers: scenario.cluster.all_brokers(),
        spare_brokers: scenario.cluster.spare_brokers,
        registry: scenario.registry.clone(),
        commands: programs::commands(scenario, Path::new("."), folder, echo)?,
        seed,
        topology: hosts::topology(scenario, executor.is_exploring),
        captured: hosts::captured(scenario),
        busy_limit: scenario.limits.busy.unwrap_or(BUSY_LIMIT),
        realm: Realm::of(scenario, HOST, Entropy::from_seed(seed), |name| std::env::var_os(name))?,
        interrupted: Arc::clone(&executor.interrupted),
    };
    let version = identity::build().to_owned();
    // The supervisor takes the thread over, so every file is opened on it.
    let (outcome, is_aborted, account) = on_supervisor_thread(|| -> io::Result<_> {
        let supervised = Supervised::start(options)?;
        let site = Site {
            host: supervised.addresses().host.clone(),
            ports: supervised.addresses().ports.clone(),
            ends_with_duration: scenario.command.is_none(),
        };
        let header = Header {
            version,
            scenario: scenario.name.clone(),
            seed,
            site,
        };
        let mut gateway = Recorder::create(&folder.join(RECORDING), &header, supervised)?;
        let ran = panics::catch(|| runner::run_real(scenario, seed, &header.site, &mut gateway, wanted));
        let supervised = gateway.finish()?;
        let outcome = ran.unwrap_or_else(|panic| Outcome::of_internal_error(seed, &panic));
        Ok((outcome, supervised.is_aborted(), supervised.finish(&folder.join(STATE))))
    })?;
    let finished = Finished {
        scratch: Some(scratch),
        ..Finished::new(outcome, stopwatch.elapsed())
    };
    Ok(Run {
        finished,
        account,
        is_aborted,
    })
}
