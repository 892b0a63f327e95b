//! `trial serve` and `trial exec`: trials in real time, with real clients.

pub mod fault;
mod recording;
mod trial;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;

use reports::escape::{shell_word, terminal};
use reports::numbers::counted;
use signal_hook::consts::{SIGINT, SIGTERM};
use sim_gateway::{Addresses, Echo};

use super::Host;
use super::args::live::{ExecArgs, LiveArgs, ServeArgs};
use super::exit::Exit;
use super::line::TrialLine;
use super::plan::{PlanError, one_seed, threads, with_quirks};
use super::verdict::{Occasion, exit_of, verdict_text};
use super::voice::Voice;
use super::wall;
use crate::load::files::{self, Loaded};
use crate::scenario::Expectation;
use crate::sweep::keep::{Store, report_line};
use crate::sweep::story::story;
use crate::sweep::summary::Notes;
use crate::sweep::{Came, judge};
use trial::{Live, Mode, Ran};

pub use recording::Recording;

const BROKER_PORT: u16 = 9092;
const CONTROL_PORT: u16 = 9091;

/// The cluster of `trial serve` without a file: as fast as the host allows.
const DEFAULT_SCENARIO: &str = r#"
[cluster]
brokers = 3
network = { latency_min = "10us", latency_mean = "10us" }
hardware = { cpu_per_request = "0s", cpu_per_byte = "0s", fsync = "0s", nic = "100GB/s", disk = "100GB/s" }
"#;

/// Serves a cluster until it is interrupted.
pub fn serve(args: &ServeArgs, host: &Host) -> Exit {
    let loaded = match &args.file {
        Some(file) => files::load_for_real_clients(file),
        None => files::text_for_real_clients("serve", DEFAULT_SCENARIO),
    };
    let default_control = if args.port == BROKER_PORT { CONTROL_PORT } else { 0 };
    let (port, control_port) = (args.port, args.control_port.unwrap_or(default_control));
    let mode = Mode::Serve { port, control_port };
    run(&args.common, host, loaded.map_err(Into::into), (None, 1), mode)
}

/// Runs a command or the scenario's programs against a cluster.
pub fn exec(args: &ExecArgs, host: &Host) -> Exit {
    let seeds = args.seeds.as_ref().map(|seeds| seeds.0.clone());
    let echo = match (&seeds, args.common.json) {
        (Some(_), _) => Echo::No,
        (None, true) => Echo::Stderr,
        (None, false) => Echo::Alike,
    };
    let directory = args
        .file
        .parent()
        .filter(|folder| folder.is_dir())
        .map_or(PathBuf::from("."), Path::to_owned);
    let mode = Mode::Exec {
        command: &args.command,
        directory,
        echo,
    };
    // A trial in real time mostly waits.
    let jobs = args.jobs.map_or_else(|| threads(None) * 4, usize::from);
    run(
        &args.common,
        host,
        files::load_for_real_clients(&args.file).map_err(Into::into),
        (seeds, jobs),
        mode,
    )
}

fn run(
    args: &LiveArgs,
    host: &Host,
    loaded: Result<Loaded, PlanError>,
    (seeds, jobs): (Option<Range<u64>>, usize),
    mode: Mode<'_>,
) -> Exit {
    let mut voice = Voice::new(args.json, false);
    let prepared = loaded.and_then(|loaded| {
        let loaded = with_quirks(loaded, &args.quirks)?;
        let seed = match one_seed(args.seed, host.seed_variable.as_deref(), &loaded.scenario) {
            Err(PlanError::NoSeed) => loaded.scenario.seeds.start,
            seed => seed?,
        };
        let store = args.out.as_deref().map_or_else(|| Store::by_time(wall::now), Store::at);
        store.prepare()?;
        Ok((loaded, seed, store.with_plots(!args.no_plots)))
    });
    let (loaded, seed, store) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => {
            voice.report(error.render(voice.terminal));
            return voice.end(error.exit());
        }
    };
    match (&mode, loaded.scenario.programs.is_empty()) {
        (Mode::Exec { command: [], .. }, true) => {
            voice.report("error: there is nothing to run\n  hint: add `-- COMMAND`, or [[programs]] to the scenario");
            return voice.end(Exit::Usage);
        }
        (Mode::Serve { .. }, false) => {
            voice.report("warning: the scenario's programs are not started; only `trial exec` runs them")
        }
        _ => {}
    }
    if seeds.as_ref().is_some_and(Range::is_empty) {
        voice.report("error: the range of seeds is empty");
        return voice.end(Exit::NothingSelected);
    }
    if !args.bind.is_loopback() {
        voice.report(format!(
            "warning: listening on {} with no authentication: anyone who can reach it can read and write every topic",
            args.bind
        ));
    }
    // A client that waits for a coordinator needs the reason now, not in the summary.
    for note in Notes::of(&loaded.scenario, &loaded.marks).important {
        voice.report(format!("warning: {note}"));
    }
    let live = Live {
        args,
        scenario: &loaded.scenario,
        store,
        interrupted: interruption(),
        mode,
        is_sweep: seeds.is_some(),
    };
    voice.flush();
    let exit = run_seeds(&live, &loaded, (seeds, seed), jobs, &mut voice);
    voice.end(exit)
}

/// A flag that the first SIGINT or SIGTERM sets. A second one ends the process, and with it its children.
fn interruption() -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&flag))
            .and_then(|_| signal_hook::flag::register(signal, Arc::clone(&flag)))
            .expect("these signals can be handled");
    }
    flag
}

/// Runs `seeds`, or else the one `seed` with all its details.
fn run_seeds(
    live: &Live<'_>,
    loaded: &Loaded,
    (seeds, seed): (Option<Range<u64>>, u64),
    jobs: usize,
    voice: &mut Voice,
) -> Exit {
    let is_sweep = live.is_sweep;
    let left: Mutex<Box<dyn Iterator<Item = u64> + Send>> = Mutex::new(match seeds {
        Some(seeds) => Box::new(seeds),
        None => Box::new([seed].into_iter()),
    });
    let notes = Notes::of(&loaded.scenario, &loaded.marks);
    let ready = |addresses: &Addresses| {
        if let Mode::Serve { .. } = live.mode {
            // The trial goes on if nobody reads them.
            let _ = writeln!(io::stderr(), "control={}", addresses.control);
            let _ = writeln!(io::stdout(), "bootstrap.servers={}", addresses.bootstrap(0));
        }
    };
    let mut missing = match &loaded.scenario.expect {
        Expectation::Pass => Vec::new(),
        Expectation::Finds(names) => names.clone(),
    };
    let (mut exit, mut verdicts) = (Exit::AsExpected, BTreeMap::new());
    thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for _ in 0..if is_sweep { jobs } else { 1 } {
            let (sender, left, notes) = (sender.clone(), &left, &notes);
            let next = move || left.lock().unwrap_or_else(PoisonError::into_inner).next();
            scope.spawn(move || {
                while let Some(seed) = next().filter(|_| !is_sweep || !live.interrupted.load(Ordering::Relaxed)) {
                    let _ = sender.send((seed, live.run(seed, ready, |outcome| outcome.with_notes(&notes.all))));
                }
            });
        }
        drop(sender);
        for (seed, ran) in results {
            let ran = match ran {
                Ok(ran) => ran,
                Err(error) => {
                    live.interrupted.store(true, Ordering::Relaxed);
                    exit = exit.or_worse(report_failure(&error, voice));
                    continue;
                }
            };
            let ruled = judge(seed, &ran.outcome, ran.wall);
            voice.json(&TrialLine::new(&ran.scenario, &ruled));
            missing.retain(|name| !ruled.found.contains(&name.as_str()));
            *verdicts.entry(ruled.verdict.to_string()).or_insert(0) += 1;
            exit = exit.or_worse(exit_of(ruled.came));
            let verdict = verdict_text(&ran.scenario, &ruled, Occasion::First);
            match is_sweep {
                true if ruled.came == Came::AsExpected => voice.say(format!("seed {seed}: {}", ruled.verdict)),
                true => voice.say(format!("seed {seed}: {verdict}\n{}", files_text(&ran))),
                false => {
                    ran.outcome.iter().for_each(|outcome| voice.remark(story(outcome)));
                    voice.remark(files_text(&ran));
                    voice.say(verdict);
                }
            }
            voice.flush();
        }
    });
    if is_sweep {
        let counts: Vec<String> = verdicts
            .iter()
            .map(|(verdict, count)| format!("{count} {verdict}"))
            .collect();
        voice.say(format!(
            "{} · {}",
            counted(verdicts.values().sum(), "trial"),
            counts.join(" · ")
        ));
    }
    if !missing.is_empty() && exit == Exit::AsExpected {
        voice.say(format!("expected, but found in no trial: {}", missing.join(", ")));
        return Exit::Violation;
    }
    exit
}

fn files_text(ran: &Ran) -> String {
    let folder = ran.folder.to_string_lossy();
    format!(
        "files: {}\n{}replay: trial replay {}",
        terminal(&folder),
        report_line(&ran.folder).map(|line| line + "\n").unwrap_or_default(),
        shell_word(&folder)
    )
}

fn report_failure(error: &io::Error, voice: &mut Voice) -> Exit {
    let (hint, exit) = match error.kind() {
        io::ErrorKind::AddrInUse => (
            "\n  hint: choose other ports with --port and --control-port; 0 picks free ones",
            Exit::Usage,
        ),
        io::ErrorKind::AddrNotAvailable => ("\n  hint: --bind takes an address of this machine", Exit::Usage),
        io::ErrorKind::InvalidInput => ("\n  hint: each broker needs a port, from --port on", Exit::Usage),
        _ => ("", Exit::Internal),
    };
    voice.report(format!("error: {}{hint}", terminal(&error.to_string())));
    exit
}
