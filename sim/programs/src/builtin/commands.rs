//! The programs that Trial supplies itself. Each is this executable again, with a plan on its standard input.

use std::process::ExitCode;
use std::{env, io};

use serde::Serialize;
use sim_scenario::scenario::{Listed, Query, Scenario, Selection, Time};

use crate::builtin::{requests as load, stub};
use crate::databases::{commands as databases, query};
use crate::gateway::{Command, SHORTEST_SECRET_IN_LISTING, Watch};

/// The first argument of such a process. Its kind follows.
const ARGUMENT: &str = "__host";

/// Runs the host that this process was started as, if any.
pub fn run_if_host() -> Option<ExitCode> {
    let mut arguments = env::args_os().skip(1);
    arguments.next().filter(|first| first == ARGUMENT)?;
    Some(crate::builtin::run(arguments.next()?.to_str()?))
}

/// Fills in the commands of Trial's own programs. The `scenario` has its secrets.
pub fn install(scenario: &Scenario, time: Time, commands: &mut [Option<Command>]) -> io::Result<()> {
    for ((group, _), command) in scenario.instances().zip(commands[1..].iter_mut().flatten()) {
        if group.is_load {
            host(command, load::KIND, &load::Plan::new(scenario)?)?;
            command.watch = Watch::Requests;
        } else if let Some(stub) = group.stub.clone() {
            let name = group.name.clone();
            host(command, stub::KIND, &stub::Plan { name, stub })?;
        }
    }
    let queries = commands[1 + scenario.instances().count()..].iter_mut().flatten();
    for ((purpose, _), command) in scenario.queries().zip(queries) {
        match &scenario.read_by(purpose) {
            Some(Listed::Database(wanted)) => {
                match databases::query_plan(scenario, wanted, time) {
                    // The user has not asked for this query. It lists nothing, and the checks say so if it is needed.
                    Err(_) if matches!(purpose, Query::Store(_)) => continue,
                    plan => host(command, query::KIND, &plan?)?,
                }
                if wanted.selection == Selection::Everything {
                    // `init` reads this log as data, and a password such as `orders` may also name a table.
                    command
                        .redacted
                        .retain(|secret| secret.len() >= SHORTEST_SECRET_IN_LISTING);
                }
            }
            Some(Listed::Stub(name)) => {
                command.argv = ["sh", "-c", r#"cat "$TRIAL_STATE/stubs/$0.jsonl""#, name]
                    .map(Into::into)
                    .into();
            }
            _ => {}
        }
    }
    Ok(())
}

/// Makes a command run one of Trial's own hosts.
pub fn host(command: &mut Command, kind: &str, plan: &impl Serialize) -> io::Result<()> {
    command.argv = vec![env::current_exe()?.into(), ARGUMENT.into(), kind.into()];
    command.plan = Some(serde_json::to_vec(plan)?);
    // To delay a purge, the allocator reads the clock, which takes virtual time. When it does depends on the heap, and
    // so on the length of this executable's path.
    command.env.push(("MIMALLOC_PURGE_DELAY".to_owned(), "0".to_owned()));
    // It starts in less time than a snapshot takes to restore.
    command.wants_snapshot = false;
    Ok(())
}
