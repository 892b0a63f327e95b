//! Runs one trial in virtual time, and reruns it to check that it is deterministic.
//!
//! If a program exits or spins soon after one of its system calls was refused, the message names that call. A call that
//! is optional for most programs is named only if the program exits at once, or prints the error.

use core::time::Duration;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, PoisonError};

use reports::escape::terminal;
use sim_events::checks::Word;
use sim_events::history::SimTime;
use sim_runner::observers::observation::Refused;
use sim_runner::sweep::executor::{Finished, RunError, Scratch};
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::STATE;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted, fresh};
use sim_scenario::scenario::{Scenario, Time};
use sim_world::panics;
use sim_world::world::external::{Gateway, GatewayLocation};

use super::{Rerun, VirtualTime, bytecode, fingerprint, hosts, nondeterminism, snapshots, unused};
use crate::databases;
pub use crate::gateway::virtual_time::probe_host;
use crate::gateway::virtual_time::{HOST, Options, RunReport, Supervised, on_isolated_thread};
use crate::gateway::{Echo, Header, Recorder};
use crate::kafka::Cluster;
use crate::security::{Entropy, Realm};
use crate::{RECORDING, containers, portable, programs, temp_space};

/// The default of `limits.busy`.
const BUSY_LIMIT: Duration = Duration::from_secs(10);
/// The maximum number of runs after the second, while waiting for the programs' caches to settle.
const SETTLING_RUNS: u32 = 2;

struct Run {
    finished: Finished,
    trace: RunReport,
    /// Whether a signal, the watchdog or the wall-time limit ended the run.
    is_aborted: bool,
    started: nondeterminism::Timestamp,
}

impl Run {
    fn trial(&self) -> (u64, u64) {
        (self.finished.outcome.digest, self.finished.outcome.events)
    }

    fn verdict(&self) -> (Word, Option<&String>) {
        let judgement = &self.finished.outcome.judgement;
        (judgement.word, judgement.signature.as_ref())
    }
}

pub(super) fn probe() -> io::Result<()> {
    temp_space::check_space()?;
    let options = Options::outside_trial(vec![None], BUSY_LIMIT);
    on_supervisor_thread(|| Supervised::start(options).map(drop))
}

fn on_supervisor_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let (thread, begin) = fresh::prepare(work);
    on_isolated_thread(thread, begin).map_err(temp_space::explain)
}

pub(super) fn execute(
    executor: &VirtualTime,
    scenario: &Scenario,
    seed: u64,
    requested: Wanted<'_>,
) -> io::Result<Finished> {
    let mut first = match run_without_unused(executor, scenario, seed, requested) {
        Some(run) => run,
        None => run(executor, scenario, seed, requested, executor.echo)?,
    };
    let judgement = &first.finished.outcome.judgement;
    let is_complete = !first.is_aborted && judgement.word != Word::Error;
    if is_complete
        && (executor.rerun == Rerun::All || executor.rerun == Rerun::Failures && judgement.failure().is_some())
    {
        first = verify(executor, scenario, requested, first)?;
    }
    let Run {
        mut finished, trace, ..
    } = first;
    for warning in &trace.warnings {
        if executor.is_exploring {
            executor
                .withheld
                .lock()
                .expect("no holder panics")
                .push(warning.clone());
        } else {
            warn_once(executor, warning);
        }
    }
    let is_repeatable = finished.difference().is_none();
    let outcome = &mut finished.outcome;
    if let Some(observation) = &mut outcome.observation {
        let refusals = trace.refused.iter();
        observation
            .refused
            .extend(refusals.map(|refusal| Refused::new(&refusal.program, &refusal.host, refusal.port)));
        for (name, client) in &mut observation.clients {
            let seconds = trace.file_use.get(name).into_iter().flat_map(|files| &files.seconds);
            client.file_writes = seconds
                .map(|second| SimTime::after(Duration::from_secs(*second)))
                .collect();
        }
    }
    outcome.untested.extend_from_slice(&trace.warnings);
    let has_finding = outcome.judgement.signature.is_some();
    if has_finding && executor.fingerprints_findings || scenario.failure.is_some() || requested.fingerprint {
        // A database template differs each time it is built, so hash its scripts instead.
        let mut inputs = trace.inputs.clone();
        for (_, server) in databases::commands::prepare(scenario, Path::new("."))? {
            inputs.remove(&server.template);
            inputs.extend(server.scripts);
        }
        // Trial's built-in programs are not among the user's programs.
        inputs.remove(&std::env::current_exe()?);
        let attached = portable::attach(scenario);
        inputs.extend(containers::init_scripts(&attached));
        let images = containers::digests(&attached)?;
        let directory = attached
            .command
            .and_then(|command| command.directory)
            .or(attached.directory);
        outcome.programs = Some(fingerprint::of(
            &inputs,
            images,
            Path::new(&directory.unwrap_or_default()),
        ));
    }
    if is_complete && let Some(scratch) = &mut finished.scratch {
        let failure = outcome.judgement.failure().filter(|_| is_repeatable);
        scratch.scenario.failure = failure.map(|signature| outcome.failure(&signature.to_string()));
    }
    Ok(finished)
}

/// Runs a warm trial without the unused databases. `None` if there are none, if the run ended in an error, or if a
/// program tried to reach one.
fn run_without_unused(executor: &VirtualTime, scenario: &Scenario, seed: u64, requested: Wanted<'_>) -> Option<Run> {
    let names = executor.unused.get(&scenario.name).filter(|_| executor.is_warm)?;
    let run = run(
        executor,
        &unused::without(scenario, names),
        seed,
        requested,
        executor.echo,
    )
    .ok()?;
    let is_sound = run.finished.outcome.judgement.word != Word::Error;
    (is_sound && !unused::were_missed(scenario, names, &run.trace.refused)).then_some(run)
}

fn warn_once(executor: &VirtualTime, warning: &str) {
    let mut warned = executor.warned.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.insert(warning.to_owned()) {
        // A failure to print must not fail the trial.
        let _ = io::stderr().write_all(format!("warning: {}\n", terminal(warning)).as_bytes());
    }
}

/// Reruns a trial to check determinism, and returns the run to report. That is normally `first`. But if `first` filled
/// a cache on disk, the seed no longer reproduces it, so a later run with the same verdict is returned.
fn verify(executor: &VirtualTime, scenario: &Scenario, requested: Wanted<'_>, mut first: Run) -> io::Result<Run> {
    let seed = first.finished.outcome.seed;
    let second = run(executor, scenario, seed, Wanted::default(), Echo::No)?;
    first.finished.is_verified = !second.is_aborted;
    if second.is_aborted || second.trial() == first.trial() {
        return Ok(first);
    }
    let changed = nondeterminism::changed_files(&first.trace, &second.trace, first.started);
    // Rerun until two runs agree. Skip that when tracing, since the first run's trace has already been printed.
    if !changed.is_empty() && !requested.trace && second.verdict() == first.verdict() {
        let mut previous = second.trial();
        for _ in 0..SETTLING_RUNS {
            let mut next = run(executor, scenario, seed, requested, Echo::No)?;
            if next.is_aborted || next.verdict() != first.verdict() {
                break;
            }
            if next.trial() == previous {
                let files = nondeterminism::list(&changed);
                warn_once(
                    executor,
                    &format!("a first run changed {files}; the later runs agree, and are the ones reported"),
                );
                next.finished.is_verified = true;
                return Ok(next);
            }
            previous = next.trial();
        }
    }
    let mut lines = difference(scenario, &first, &second);
    lines.extend(nondeterminism::hints(&changed, &second.trace));
    first
        .finished
        .errors
        .push(RunError::NotDeterministic(lines.join("\n  ")));
    Ok(first)
}

fn difference(scenario: &Scenario, first: &Run, second: &Run) -> Vec<String> {
    let [one, other] = [first, second].map(|run| &run.finished.outcome);
    let mut lines = vec![format!(
        "{}, seed {} is not deterministic: digest {:016x} ({}), then {:016x} ({}); only its recording repeats it",
        terminal(&scenario.name),
        one.seed,
        one.digest,
        one.judgement.word,
        other.digest,
        other.judgement.word
    )];
    if let Some(difference) = first.trace.journal.first_difference(&second.trace.journal) {
        lines.push("the first difference:".to_owned());
        lines.extend(
            difference
                .to_string()
                .lines()
                .map(|line| format!("  {}", terminal(line))),
        );
    }
    lines
}

fn run(executor: &VirtualTime, scenario: &Scenario, seed: u64, requested: Wanted<'_>, echo: Echo) -> io::Result<Run> {
    run_on(None, executor, scenario, seed, requested, echo)
}

pub(super) fn execute_on_kafka(
    kafka: Cluster,
    executor: &VirtualTime,
    scenario: &Scenario,
    seed: u64,
    requested: Wanted<'_>,
) -> io::Result<Finished> {
    let run = run_on(Some(kafka), executor, scenario, seed, requested, Echo::No)?;
    for warning in &run.trace.warnings {
        warn_once(executor, warning);
    }
    Ok(run.finished)
}

/// Runs a trial on real nodes, or else on the model.
fn run_on(
    kafka: Option<Cluster>,
    executor: &VirtualTime,
    scenario: &Scenario,
    seed: u64,
    requested: Wanted<'_>,
    echo: Echo,
) -> io::Result<Run> {
    let stopwatch = Stopwatch::start();
    let mut scratch = Scratch {
        folder: tempfile::Builder::new().prefix("trial-files-").tempdir()?.keep(),
        scenario: Box::new(scenario.case(seed).into_owned()),
    };
    let started = nondeterminism::changed_at(&scratch.folder).unwrap_or_default();
    programs::raise_limits(&mut scratch.scenario);
    let Scratch { folder, scenario } = &scratch;
    // A snapshot contains the passwords that this entropy generates, so all warm trials must use the same seed.
    let entropy = Entropy::from_seed(if executor.is_warm { 0 } else { seed });
    let options = Options {
        brokers: scenario.cluster.broker_nodes(),
        spare_brokers: scenario.cluster.spare_brokers,
        registry: scenario.registry.clone(),
        commands: programs::commands(scenario, Time::Virtual, Path::new("."), folder, echo)?,
        seed,
        wall_clock: databases::commands::wall_clock(scenario),
        topology: hosts::topology(scenario, executor.is_exploring),
        captured: hosts::captured(scenario),
        busy_limit: scenario.limits.busy.unwrap_or(BUSY_LIMIT),
        realm: Realm::of(scenario, HOST, entropy, |name| std::env::var_os(name))?,
        snapshots: executor.is_warm.then(snapshots::shared),
        kafka: kafka.map(|cluster| (cluster, folder.clone())),
        interrupted: Arc::clone(&executor.interrupted),
    };
    bytecode::prepare(&options.commands);
    let version = identity::build().to_owned();
    // The supervisor takes over this thread, which has its own file descriptor table, so every file has to be opened on
    // it.
    let (outcome, is_aborted, trace) = on_supervisor_thread(|| -> io::Result<_> {
        let mut supervised = Supervised::start(options)?;
        let location = GatewayLocation {
            host: supervised.addresses().host.clone(),
            ports: supervised.addresses().ports.clone(),
            ends_with_duration: scenario.command.is_none(),
            searches_stores: true,
        };
        let header = Header {
            version,
            scenario: scenario.name.clone(),
            seed,
            site: location,
        };
        let run =
            |gateway: &mut dyn Gateway| panics::catch(|| crate::run(scenario, seed, &header.site, gateway, requested));
        // Do not record real nodes: a recording is replayed against the model, so it could not reproduce what they did.
        let (ran, supervised) = if supervised.has_real_brokers() {
            (run(&mut supervised), supervised)
        } else {
            let mut recorder = Recorder::create(&folder.join(RECORDING), &header, supervised)?;
            (run(&mut recorder), recorder.finish()?)
        };
        let outcome = ran.unwrap_or_else(|panic| Outcome::of_internal_error(seed, &panic));
        if outcome.judgement.word != Word::Pass {
            temp_space::check_space()?;
        }
        Ok((outcome, supervised.is_aborted(), supervised.finish(&folder.join(STATE))))
    })?;
    snapshots::print_notes(executor.is_exploring);
    let finished = Finished {
        scratch: Some(scratch),
        ..Finished::new(outcome, stopwatch.elapsed())
    };
    Ok(Run {
        finished,
        trace,
        is_aborted: is_aborted || requested.gauge.is_some_and(|gauge| gauge.reason().is_some()),
        started,
    })
}
