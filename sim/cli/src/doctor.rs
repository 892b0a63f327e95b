//! `trial doctor`: checks which features this host supports, and suggests remedies.

use std::net::{Ipv4Addr, TcpListener};
use std::{env, io};

use serde::Serialize;
use sim_programs::executors::virtual_time;
use sim_programs::portable;
use sim_runner::sweep::identity;

use super::exit::Exit;
use super::printer::Printer;

#[derive(Serialize)]
struct Check {
    name: &'static str,
    /// Whether `--exec` fails if this check does.
    required: bool,
    /// The error and its remedy, if the check failed.
    problem: Option<String>,
}

#[derive(Serialize)]
struct Diagnosis {
    real_time: bool,
    virtual_time: bool,
    checks: Vec<Check>,
    /// The environment variables whose values are redacted, in whole or in part.
    redacted: Vec<String>,
}

fn check<T>(name: &'static str, result: io::Result<T>, hint: &str) -> Check {
    Check {
        name,
        required: true,
        problem: result.err().map(|error| format!("{error}\n  hint: {hint}")),
    }
}

fn diagnose() -> Diagnosis {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
    let loopback = check(
        "loopback ports",
        listener,
        "bring the loopback interface up, or use virtual time",
    );
    let folder = check(
        "a temporary folder",
        tempfile::tempdir(),
        "set TMPDIR to a folder that you can write to",
    );
    let real_time = loopback.problem.is_none();
    let has_folder = folder.problem.is_none();
    let mut checks = vec![folder];
    if has_folder {
        checks.extend(
            virtual_time::probe_host()
                .into_iter()
                .map(|(name, required, result)| Check {
                    name,
                    required,
                    problem: result.err().map(|error| error.to_string()),
                }),
        );
    }
    let virtual_time = checks.iter().all(|check| !check.required || check.problem.is_none());
    checks.push(loopback);
    let mut redacted: Vec<String> = portable::inherited_secrets()
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    redacted.dedup();
    Diagnosis {
        real_time,
        virtual_time,
        checks,
        redacted,
    }
}

/// Prints the diagnosis. Exits with the same code as `--exec` if real time or virtual time is unavailable.
pub fn doctor(json: bool) -> Exit {
    let mut printer = Printer::new(json, false);
    let diagnosis = diagnose();
    printer.json(&diagnosis);
    printer.say(format!(
        "trial {} on {} {}",
        identity::build(),
        env::consts::OS,
        env::consts::ARCH
    ));
    for Check {
        name,
        required,
        problem,
    } in &diagnosis.checks
    {
        let status = match problem {
            None => "ok",
            Some(_) if *required => "refused",
            Some(_) => "limited",
        };
        printer.say(format!("  {status:8} {name}"));
        for line in problem.iter().flat_map(|problem| problem.lines()) {
            printer.say(format!("{:13}{}", "", line.trim_start()));
        }
    }
    if !diagnosis.redacted.is_empty() {
        printer.say(format!(
            "variables with secrets to redact: {}",
            diagnosis.redacted.join(", ")
        ));
    }
    for (mode, works) in [
        ("simulated trials and recordings", true),
        ("programs in real time", diagnosis.real_time),
        ("programs in virtual time", diagnosis.virtual_time),
    ] {
        printer.say(format!("{mode}: {}", if works { "available" } else { "not available" }));
    }
    printer.end(if diagnosis.real_time && diagnosis.virtual_time {
        Exit::AsExpected
    } else {
        Exit::Usage
    })
}
