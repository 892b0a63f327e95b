//! Removes the parts of a Compose file that cannot run on this machine, and tells the user.

use reports::escape::terminal;

use crate::Console;
use crate::deployment::Program;

/// Leaves out the servers and init scripts that cannot run here. The service may not need them.
pub(super) fn check_databases(programs: &mut [Program], console: &mut dyn Console) {
    for program in programs {
        let Some(database) = &mut program.group.database else {
            continue;
        };
        let name = terminal(&program.group.name);
        if let Err(error) = sim_databases::check_installed(database.kind) {
            console.report(format!("warning: the database `{name}` is left as a comment: {error}"));
            program.is_idle = true;
        }
        for path in std::mem::take(&mut database.init) {
            let (usable, errors) = sim_databases::usable_scripts(database.kind, &path);
            database.init.extend(usable);
            for error in errors {
                console.report(format!("warning: `{name}` starts without an init script: {error}"));
            }
        }
    }
}

/// Lists the keys that the running programs lose.
pub(super) fn check_keys(programs: &[Program], console: &mut dyn Console) {
    let affected = programs
        .iter()
        .filter(|program| !program.is_idle && !program.left_out.is_empty());
    let lists = Vec::from_iter(affected.map(|program| {
        let keys = Vec::from_iter(program.left_out.iter().map(String::as_str));
        format!("{} ({})", program.group.name, keys.join(", "))
    }));
    if !lists.is_empty() {
        let hint = if programs.iter().any(|program| program.group.image.is_some()) {
            "a scenario has no such keys, so check that the services work without them"
        } else {
            "programs run on this machine and see its files, so check the paths in their `env`"
        };
        console.report(format!(
            "warning: left out these parts of the Compose file: {}\n  hint: {hint}",
            terminal(&lists.join(", "))
        ));
    }
}
