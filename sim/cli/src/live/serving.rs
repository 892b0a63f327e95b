//! The parts specific to `trial serve`: its ports, and running without a verdict.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use reports::escape::terminal;
use sim_programs::gateway::control::{TOKEN_VARIABLE, Token};
use sim_runner::sweep::executor::Executor;
use sim_runner::trial::Wanted;

use crate::args::live::ServeArgs;
use crate::exit::Exit;
use crate::plan::RunPlan;
use crate::printer::Printer;
use crate::run::report_error;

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

/// Sets the flag when standard input receives a byte or is closed, as happens when the parent process dies.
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
    printer: &mut Printer,
) -> Exit {
    let (loaded, seeds) = &plan.scenarios[0];
    let judgement = match executor.execute(&loaded.scenario, seeds.start, Wanted::default()) {
        Ok(finished) => finished.outcome.judgement,
        Err(error) => return report_error(&error, printer),
    };
    let exit = Exit::of(judgement.word);
    if interrupted.load(Ordering::Relaxed) && exit != Exit::Internal {
        return Exit::AsExpected;
    }
    printer.report(terminal(&format!(
        "error: the cluster stopped early: {}",
        judgement.headline()
    )));
    exit.or_worse(Exit::Inconclusive)
}
