//! The commands of Trial's built-in programs. Each runs this same executable, with a plan on standard input.

use std::process::ExitCode;
use std::{env, io};

use serde::Serialize;
use sim_scenario::scenario::{Query, RowSource, Scenario, Selection, Time};

use crate::builtin::{requests, stub};
use crate::databases::{self, query};
use crate::gateway::{Command, MIN_SECRET_LEN_IN_LISTING, Watch};

/// The first argument of a built-in program's process. The second is the program's kind.
const ARGUMENT: &str = "__host";

/// Runs a built-in program if this process was started as one. Returns `None` otherwise.
pub fn run_if_builtin() -> Option<ExitCode> {
    let mut arguments = env::args_os().skip(1);
    arguments.next().filter(|first| first == ARGUMENT)?;
    Some(crate::builtin::run(arguments.next()?.to_str()?))
}

/// Fills in the commands of Trial's built-in programs. The secrets in `scenario` must already be resolved.
pub fn install(scenario: &Scenario, time: Time, commands: &mut [Option<Command>]) -> io::Result<()> {
    for ((group, _), command) in scenario.instances().zip(commands[1..].iter_mut().flatten()) {
        if group.is_load {
            set_builtin(command, requests::KIND, &requests::Plan::new(scenario)?)?;
            command.watch = Watch::Requests;
        } else if let Some(stub) = group.stub.clone() {
            let name = group.name.clone();
            set_builtin(command, stub::KIND, &stub::Plan { name, stub })?;
        }
    }
    let queries = commands[1 + scenario.instances().count()..].iter_mut().flatten();
    for ((purpose, _), command) in scenario.queries().zip(queries) {
        match &scenario.read_by(purpose) {
            Some(RowSource::Database(requested)) => {
                match databases::commands::query_plan(scenario, requested, time) {
                    // The user did not ask for this query, so skip it instead of failing. It then returns no rows, and
                    // a check that needs those rows reports their absence.
                    Err(_) if matches!(purpose, Query::Store(_)) => continue,
                    plan => set_builtin(command, query::KIND, &plan?)?,
                }
                if requested.selection == Selection::Everything {
                    // Do not redact short secrets: `init` reads this log as data, and a password such as `orders` may
                    // also be a table's name.
                    command
                        .redacted
                        .retain(|secret| secret.len() >= MIN_SECRET_LEN_IN_LISTING);
                }
            }
            Some(RowSource::Stub(name)) => {
                command.argv = ["sh", "-c", r#"cat "$TRIAL_STATE/stubs/$0.jsonl""#, name]
                    .map(Into::into)
                    .into();
            }
            _ => {}
        }
    }
    Ok(())
}

/// Makes `command` run the built-in program `kind` with `plan`.
pub fn set_builtin(command: &mut Command, kind: &str, plan: &impl Serialize) -> io::Result<()> {
    command.argv = vec![env::current_exe()?.into(), ARGUMENT.into(), kind.into()];
    command.plan = Some(serde_json::to_vec(plan)?);
    // Make the allocator free memory at once. To delay that, it would read the clock, which advances virtual time, at
    // moments that depend on the heap. The trial would then vary with the length of this executable's path.
    command.env.push(("MIMALLOC_PURGE_DELAY".to_owned(), "0".to_owned()));
    // A built-in program starts faster than a snapshot can be restored.
    command.wants_snapshot = false;
    Ok(())
}
