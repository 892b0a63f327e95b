//! Replays a trial of `serve` or `run --exec` from its folder, without its clients.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use reports::escape::terminal;
use reports::record::{self, RunRecord};
use sim_programs::RECORDING;
use sim_programs::gateway::{Header, Replayer};
use sim_runner::load::files::{Loaded, load_one};
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::report_line;
use sim_runner::sweep::seed::Seed;
use sim_runner::sweep::wall::timed;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::{Scenario, Time};

use crate::Host;
use crate::exit::Exit;
use crate::overrides::Overrides;
use crate::plan::{self, PlanError, one_seed};
use crate::printer::Printer;
use crate::summary::command;
use crate::trial_line::TrialLine;

const SCENARIO: &str = "scenario.toml";
pub const RECORD: &str = "record.json";

/// A folder with a recording.
pub struct Recording {
    pub folder: PathBuf,
    header: Header,
    /// The result of the trial when it was recorded. `None` if the trial panicked.
    stored: Option<RunRecord>,
}

impl Recording {
    /// The recording at `path`, if any. `path` may be the trial's folder, or the scenario or recording file in it.
    pub fn at(path: &Path) -> Result<Option<Recording>, PlanError> {
        let folder = trial_folder(path);
        let file = folder.join(RECORDING);
        if !file.is_file() {
            return Ok(None);
        }
        let (header, _) =
            Replayer::open(&file).map_err(|error| PlanError::Recording(format!("{}: {error}", file.display())))?;
        let folder = folder.to_owned();
        let stored = record_of(path);
        let stored = stored.map(|file| record::load(&file)).transpose();
        let stored = stored.map_err(|error| PlanError::Recording(format!("failed to {error}")))?;
        Ok(Some(Recording { folder, header, stored }))
    }

    /// Loads the recorded scenario so that its programs can run again. Also returns the default seed.
    pub fn load_to_exec(&self, command: &[OsString], overrides: &Overrides) -> Result<(Loaded, Seed), PlanError> {
        let file = self.folder.join(SCENARIO);
        if load_one(&file)?.scenario.time != Some(Time::Virtual) {
            return Err(PlanError::RecordedInRealTime);
        }
        let mut loaded = plan::load_to_exec(&file, command, overrides)?;
        loaded.scenario.name.clone_from(&self.header.scenario);
        Ok((loaded, Seed(self.header.seed)))
    }

    /// Loads the recorded scenario and seed, neither of which can be overridden. `--allow` only changes how the trial
    /// is judged.
    pub fn load(&self, seed: Option<Seed>, overrides: &Overrides) -> Result<(Loaded, u64), PlanError> {
        let refuse = |why: String| Err(PlanError::Recording(why));
        let Header {
            seed: recorded, site, ..
        } = &self.header;
        if seed.is_some_and(|Seed(seed)| seed != *recorded) || !overrides.quirks.is_empty() {
            return refuse(format!(
                "it only fits seed {recorded} and the quirks that it was run with; leave out --seed and --quirk"
            ));
        }
        if !overrides.assignments.is_empty() {
            return refuse("it only fits the settings that it was run with; leave out --set".to_owned());
        }
        let mut loaded = load_one(&self.folder.join(SCENARIO))?;
        let scenario = &mut loaded.scenario;
        // The clients after the programs are Trial's own queries, whose number differs between versions, so only check
        // a lower bound. The digest decides whether the replay is the recorded trial.
        let has_all_programs = site.ports.len() > scenario.instances().count();
        if !has_all_programs || !scenario.is_judged_from_wire() {
            return refuse(format!("{SCENARIO} is not the scenario that it was recorded with"));
        }
        scenario.name.clone_from(&self.header.scenario);
        Ok((overrides.apply(loaded)?, *recorded))
    }

    /// Whether the recording has a verdict that a different build stored.
    pub fn has_foreign_verdict(&self) -> bool {
        self.stored.is_some() && self.header.version != identity::build()
    }

    /// Whether a replay is known to differ from the recorded trial.
    pub fn differs_from(&self, outcome: &Outcome) -> bool {
        self.stored
            .as_ref()
            .is_some_and(|stored| stored.digest != format!("{:016x}", outcome.digest))
    }

    /// After a replay with the same digest, shows the stored verdict if it may differ from the new one.
    pub fn compare(&self, Outcome { judgement, .. }: &Outcome, printer: &mut Printer) {
        let Some(stored) = &self.stored else {
            return printer.report(format!(
                "warning: without {RECORD}, it is unknown whether this is the recorded trial"
            ));
        };
        let is_judged_alike = (stored.verdict, &stored.signature) == (judgement.word, &judgement.signature);
        if self.has_foreign_verdict() || !is_judged_alike {
            self.print_verdict(stored, printer);
        }
        if !is_judged_alike {
            printer.say("the same events were repeated, and are now judged differently:");
        }
    }

    /// Shows the stored verdict instead of the replay's. Recorded requests do not react to different responses, so the
    /// verdict of a diverging replay would say nothing about the clients.
    pub fn show_stored(&self, quirks: &[String], printer: &mut Printer) -> Exit {
        let stored = self.stored.as_ref().expect("only a stored trial can differ");
        printer.json(&TrialLine::stored(stored.clone(), quirks.to_vec()));
        for finding in &stored.findings {
            printer.info(terminal(&format!(
                "{} ({}): {}",
                finding.check, finding.ruling, finding.evidence
            )));
        }
        self.print_verdict(stored, printer);
        let why = match self.has_foreign_verdict() {
            true => format!(
                "this build cannot repeat the trial, which needs Trial {}",
                self.header.version
            ),
            false => "the scenario or the recording has been changed".to_owned(),
        };
        printer.say(terminal(&format!(
            "not replayed exactly: {why}; the stored verdict stands"
        )));
        Exit::NotDeterministic
    }

    fn print_verdict(&self, stored: &RunRecord, printer: &mut Printer) {
        printer.say(terminal(&format!(
            "stored verdict of Trial {}: {}",
            self.header.version, stored.verdict
        )));
        if let Some(signature) = stored.title.as_ref().or(stored.signature.as_ref()) {
            printer.say(format!("  {}\n  {}", terminal(signature), terminal(&stored.evidence)));
        }
        if let Some(checked) = stored.details.checked_line() {
            printer.say(format!("  {}", terminal(&checked)));
        }
        let draw = || {
            format!(
                "to draw its report: {}",
                command("report", &Path::new(".").join(&self.folder), "", &[])
            )
        };
        printer.info(report_line(&self.folder).unwrap_or_else(draw));
    }
}

/// The folder of a kept trial, given that folder, or the scenario or the recording in it.
fn trial_folder(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if path.ends_with(SCENARIO) || path.ends_with(RECORDING) => folder,
        _ => path,
    }
}

/// The `record.json` of the kept trial at `path`, if there is one.
pub fn record_of(path: &Path) -> Option<PathBuf> {
    Some(trial_folder(path).join(RECORD)).filter(|file| file.exists())
}

/// The scenario and the seed of one simulated trial. `path` is a scenario file, or the folder of a kept trial.
pub fn trial_to_simulate(
    path: &Path,
    seed: Option<Seed>,
    overrides: &Overrides,
    host: &Host,
) -> Result<(Loaded, u64), PlanError> {
    let file = Some(path.join(SCENARIO)).filter(|file| file.is_file());
    let mut loaded = plan::load_simulated(file.as_deref().unwrap_or(path), overrides)?;
    if plan::needs_exec(&loaded.scenario) {
        return Err(PlanError::NeedsExec(loaded.scenario.name));
    }
    // Ignore an unreadable record here: the replay warns about it later.
    let stored = record_of(path).and_then(|file| record::load(&file).ok());
    let seed = seed.or(stored.as_ref().map(|stored| Seed(stored.seed)));
    if let Some(stored) = stored.filter(|_| file.is_some()) {
        loaded.scenario.name = stored.scenario;
    }
    let seed = one_seed(seed, host.seed_variable.as_deref(), &loaded.scenario)?;
    Ok((loaded, seed))
}

/// The scenario and the seed of one trial with `--exec`. `path` is a scenario file, or the folder of a kept trial.
pub fn trial_to_exec(
    path: &Path,
    seed: Option<Seed>,
    overrides: &Overrides,
    host: &Host,
) -> Result<(Loaded, u64), PlanError> {
    let (loaded, seed) = match Recording::at(path)? {
        Some(recording) => {
            let (loaded, recorded) = recording.load_to_exec(&host.command, overrides)?;
            (loaded, seed.or(Some(recorded)))
        }
        None => (plan::load_to_exec(path, &host.command, overrides)?, seed),
    };
    let seed = one_seed(seed, host.seed_variable.as_deref(), &loaded.scenario)?;
    Ok((loaded, seed))
}

impl Executor for Recording {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished> {
        let (header, mut gateway) = Replayer::open(&self.folder.join(RECORDING))?;
        Ok(timed(seed, || {
            sim_programs::run(scenario, seed, &header.site, &mut gateway, options)
        }))
    }
}
