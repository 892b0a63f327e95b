//! Removes the parts of a Compose file that cannot run on this machine, and tells the user.

use reports::escape::terminal;

use crate::Console;
use crate::deployment::Program;
use crate::group::GroupExt;

/// Leaves out the servers and init scripts that cannot run here. The service may not need them.
pub(super) fn check_databases(programs: &mut [Program], console: &mut dyn Console) {
    for program in programs {
        let Some(database) = &mut program.group.database else {
            continue;
        };
        let name = terminal(&program.group.name);
        if let Err(error) = sim_programs::databases::check_installed(database.kind) {
            console.report(format!("warning: the database `{name}` is left as a comment: {error}"));
            program.is_commented_out = true;
        }
        for path in std::mem::take(&mut database.init) {
            let (usable, errors) = sim_programs::databases::usable_scripts(database.kind, &path);
            database.init.extend(usable);
            for error in errors {
                console.report(format!("warning: `{name}` starts without an init script: {error}"));
            }
        }
    }
}

/// Leaves out the services that have no command, and the jobs that depend on them. `named` lists the services that the
/// user asked for explicitly.
pub(super) fn check_commands(programs: &mut [Program], named: &[&str], console: &mut dyn Console) {
    for program in &mut *programs {
        program.is_commented_out |= program.lacks_command();
    }
    let mut warn = |names: Vec<String>, text: &str, hint: &str| {
        if !names.is_empty() {
            let names = terminal(&names.join(", "));
            console.report(format!(
                "warning: {text}, so they are left as comments: {names}\n  hint: {hint}"
            ));
        }
    };
    let lacking = |is_job: bool| {
        let chosen = programs
            .iter()
            .filter(|program| program.lacks_command() && program.group.is_job() == is_job);
        Vec::from_iter(chosen.map(|program| program.group.name.clone()))
    };
    let hint = "start one with `--program 'NAME=COMMAND'`, or say with `--service NAME` that the command does";
    warn(lacking(false), "these services have no command", hint);
    let hint = "give one a command for this machine with `--program 'NAME=COMMAND'`; it runs once, before the load";
    warn(lacking(true), "these one-off jobs need their containers", hint);

    let is_stranded = |job: &Program, all: &[Program]| {
        let is_implied = job.group.is_job() && !job.is_commented_out && !named.contains(&&*job.group.name);
        is_implied && all.iter().any(|other| other.is_commented_out && job.needs(other))
    };
    let mut stranded = Vec::new();
    while let Some(index) = programs.iter().position(|job| is_stranded(job, programs)) {
        programs[index].is_commented_out = true;
        stranded.push(programs[index].group.name.clone());
    }
    warn(
        stranded,
        "these one-off jobs need services that do not run",
        "start those with `--program 'NAME=COMMAND'`",
    );
}

/// Warns about the Compose keys of the running programs that a scenario cannot express.
pub(super) fn check_keys(programs: &[Program], console: &mut dyn Console) {
    let affected = programs
        .iter()
        .filter(|program| !program.is_commented_out && !program.left_out.is_empty());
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
