//! `trial play`: a web page for watching and changing a scenario.
//!
//! The page holds the scenario's text and history, and sends both with each change. The server applies the change, runs
//! the trial from its seed, and returns the updated text and history with a report. The server's only state is the last
//! few reports.

mod controls;
mod history;
mod panel;
mod producers;
mod server;
mod text;
mod trials;

use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Serialize;
use sim_runner::load::files::{self, Loaded};
use sim_runner::load::shipped;
use sim_scenario::scenario::{Expectation, Scenario};

use crate::Host;
use crate::args::{PlayArgs, Seed};
use crate::exit::Exit;
use crate::overrides::Overrides;
use crate::plan::{PlanError, load_simulated};
use crate::printer::Printer;
use crate::signals::interruption;
use history::History;
use producers::ExplicitSettings;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("{0}")]
    Refused(String),
    #[error("failed to listen on port {0}: {1}\n  hint: choose another with --port, or leave that out")]
    Port(u16, io::Error),
    #[error("failed to serve the page: {0}")]
    Io(#[from] io::Error),
}

/// A scenario that the page offers.
#[derive(Serialize)]
struct Choice {
    name: String,
    /// What the scenario demonstrates. Shown until the user changes the scenario.
    lesson: String,
    text: String,
    history: History,
    /// The seed as a string, because JavaScript's numbers only have 53 bits.
    seed: String,
}

/// Serves the page until Ctrl-C.
pub fn play(args: &PlayArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(false, false);
    let exit = match serve(args, host, &mut printer) {
        Ok(()) => Exit::AsExpected,
        Err(Error::Plan(error)) => {
            printer.report(error.render(printer.terminal));
            error.exit()
        }
        Err(error) => {
            printer.report(format!("error: {error}"));
            match error {
                Error::Io(_) => Exit::Internal,
                _ => Exit::Usage,
            }
        }
    };
    printer.end(exit)
}

fn serve(args: &PlayArgs, host: &Host, printer: &mut Printer) -> Result<(), Error> {
    let mut choices = Vec::new();
    if let Some(file) = &args.file {
        choices.push(choice(file, args.seed)?);
    } else {
        for found in files::find(&[shipped::path("tour")]).map_err(PlanError::from)? {
            choices.push(choice(&found.path, args.seed)?);
        }
    }
    let port = args.port.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|cause| Error::Port(port, cause))?;
    let mut secret = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut secret)?;
    let site = server::Site {
        port: listener.local_addr()?.port(),
        token: format!("{:032x}", u128::from_le_bytes(secret)),
        page: reports::html::page::play(&choices),
    };
    let address = format!("http://127.0.0.1:{}/{}/", site.port, site.token);
    let stop = interruption();
    printer.say(format!("open {address}\nCtrl-C stops the server"));
    printer.flush();
    if !args.no_open && io::stdout().is_terminal() {
        let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
        // Ignore errors: without a desktop, the printed address is enough.
        let _ = Command::new(opener)
            .arg(&address)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
    }
    Ok(server::serve(&site, &listener, host.simulator, &stop)?)
}

fn choice(file: &Path, seed: Option<Seed>) -> Result<Choice, Error> {
    let Loaded { scenario, sources, .. } = load_simulated(file, &Overrides::default())?;
    let recorded = scenario.failure.as_ref().map(|failure| failure.seed);
    let named = seed.map(|Seed(seed)| seed).or(recorded);
    let seed = named.unwrap_or(scenario.seeds.start);
    let case = scenario.case(seed);
    trials::check(&case).map_err(Error::Refused)?;
    let is_in_tour = shipped::filter(file).is_some_and(|name| name.starts_with("tour/"));
    // The page's text must be self-contained, so inline whatever the file takes from other files.
    let (text, lesson) = if is_in_tour {
        (text::write(&without_lesson(&case)), scenario.teaches.clone())
    } else if text::yields(sources.text(), seed, &case) {
        (sources.text().to_owned(), String::new())
    } else if !text::has_draws(&scenario) {
        (text::write(&case), String::new())
    } else if named.is_some() {
        (text::with_fixed_seed(&text::write(&case), seed), String::new())
    } else {
        return Err(Error::Refused(
            "the scenario reads other files and leaves values to the seed, and the page's text cannot do both\n  \
             hint: put it all in one file, or pass --seed to play with the values that one seed draws"
                .to_owned(),
        ));
    };
    Ok(Choice {
        name: scenario.name.clone(),
        lesson,
        history: History::new(text.trim_start(), ExplicitSettings::of(&case, sources.texts())),
        text: text.trim_start().to_owned(),
        seed: seed.to_string(),
    })
}

/// Removes from a tour scenario the assertions that prove its lesson, since any change would make them fail.
fn without_lesson(scenario: &Scenario) -> Scenario {
    Scenario {
        teaches: String::new(),
        compare: None,
        expect: Expectation::Pass,
        forbid: Vec::new(),
        measures: Vec::new(),
        ..scenario.clone()
    }
}
