//! What only `trial serve` does: its ports, its announcement, and a run without a verdict.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use reports::escape::{json_line, terminal};
use serde_json::{Map, json};
use sim_gateway::control::{TOKEN_VARIABLE, Token};

use crate::command::args::live::ServeArgs;
use crate::command::exit::Exit;
use crate::command::plan::RunPlan;
use crate::command::run::report_error;
use crate::command::voice::Voice;
use crate::runner::Wanted;
use crate::sweep::executor::Executor;

/// The token that `--control-bind` needs.
pub(super) fn token() -> io::Result<Token> {
    Token::from_environment().ok_or_else(|| {
        io::Error::other(format!(
            "--control-bind needs {TOKEN_VARIABLE}, with at least 16 printable ASCII characters and no spaces\n  \
             hint: export {TOKEN_VARIABLE}=$(openssl rand -hex 16)"
        ))
    })
}

pub(super) fn check_ports(args: &ServeArgs, brokers: u32) -> io::Result<()> {
    match args.advertise_ports.len() {
        count if count == 0 || count == brokers as usize => Ok(()),
        count => Err(io::Error::other(format!(
            "--advertise-ports needs one port for each broker: {brokers}, not {count}\n  \
             hint: list them from broker 1 on, with commas"
        ))),
    }
}

/// Prints the line that the test libraries wait for. The trial goes on if nobody reads it.
pub(super) fn announce(variables: &[(OsString, OsString)]) {
    // This one tells a library that it runs inside `trial exec`.
    let variables = variables.iter().filter(|(name, _)| name != "TRIAL_PROGRAM");
    let environment: Map<_, _> = variables
        .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into()))
        .collect();
    let line = json!({ "environment": environment }).to_string();
    let _ = writeln!(io::stdout(), "{}", json_line(&line));
}

/// Sets the flag when standard input has a byte or ends, as it does when the parent process dies.
#[expect(
    clippy::disallowed_methods,
    reason = "it is outside the trial, and its read may never return"
)]
pub(super) fn stop_on_input(interrupted: Arc<AtomicBool>) {
    thread::spawn(move || {
        let _ = io::stdin().read_exact(&mut [0]);
        interrupted.store(true, Ordering::Relaxed);
    });
}

/// Runs the plan's one trial until it is interrupted, and discards its outcome.
pub(super) fn run_unjudged(
    plan: &RunPlan,
    executor: &dyn Executor,
    interrupted: &AtomicBool,
    voice: &mut Voice,
) -> Exit {
    let (loaded, seeds) = &plan.scenarios[0];
    let judgement = match executor.execute(&loaded.scenario, seeds.start, Wanted::default()) {
        Ok(finished) => finished.outcome.judgement,
        Err(error) => return report_error(&error, voice),
    };
    let exit = Exit::of(judgement.word);
    if interrupted.load(Ordering::Relaxed) && exit != Exit::Internal {
        return Exit::AsExpected;
    }
    voice.report(terminal(&format!(
        "error: the cluster stopped early: {}",
        judgement.headline()
    )));
    exit.or_worse(Exit::Inconclusive)
}
