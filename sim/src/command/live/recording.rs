//! Replays a trial of `serve` or `exec` from its folder, without its clients.

use core::time::Duration;
use std::path::{Path, PathBuf};

use sim_gateway::{Header, Replayer};

use crate::command::identity;
use crate::command::plan::PlanError;
use crate::command::wall::Stopwatch;
use crate::load::files::{Loaded, load_one};
use crate::panics::{self, Panic};
use crate::runner::{self, Outcome, Wanted, on_fresh_thread};
use crate::scenario::Scenario;
use crate::sweep::seed::Seed;

/// The recording in a trial's folder.
pub(super) const RECORDING: &str = "traffic.bin";
const SCENARIO: &str = "scenario.toml";

/// A folder with a recording.
pub struct Recording {
    folder: PathBuf,
    header: Header,
}

impl Recording {
    /// The recording that `path` means, if any: it is the trial's folder, or the scenario or the recording in that.
    pub fn at(path: &Path) -> Result<Option<Recording>, PlanError> {
        let folder = match path.parent() {
            Some(folder) if path.ends_with(SCENARIO) || path.ends_with(RECORDING) => folder,
            _ => path,
        };
        let file = folder.join(RECORDING);
        if !file.is_file() {
            return Ok(None);
        }
        let (header, _) =
            Replayer::open(&file).map_err(|error| PlanError::Recording(format!("{}: {error}", file.display())))?;
        let folder = folder.to_owned();
        Ok(Some(Recording { folder, header }))
    }

    /// Its scenario and seed, which cannot be changed.
    pub fn load(&self, seed: Option<Seed>, quirks: &[String]) -> Result<(Loaded, u64), PlanError> {
        let refuse = |why: String| Err(PlanError::Recording(why));
        let Header {
            seed: recorded, site, ..
        } = &self.header;
        if seed.is_some_and(|Seed(seed)| seed != *recorded) || !quirks.is_empty() {
            return refuse(format!(
                "it only fits seed {recorded} and the quirks that it was run with; leave out --seed and --quirk"
            ));
        }
        let mut loaded = load_one(&self.folder.join(SCENARIO))?;
        let scenario = &mut loaded.scenario;
        let clients = 1 + scenario
            .programs
            .iter()
            .map(|group| group.count as usize)
            .sum::<usize>();
        if site.ports.len() != clients || !scenario.is_judged_from_wire() {
            return refuse(format!("{SCENARIO} is not the scenario that it was recorded with"));
        }
        scenario.name.clone_from(&self.header.scenario);
        Ok((loaded, *recorded))
    }

    /// Runs the trial again.
    pub fn replay(&self, scenario: &Scenario, wanted: Wanted<'_>) -> (Result<Outcome, Panic>, Duration) {
        let stopwatch = Stopwatch::start();
        let run = || {
            let (header, mut gateway) =
                Replayer::open(&self.folder.join(RECORDING)).expect("it was opened a moment ago");
            runner::run_real(scenario, header.seed, &header.site, &mut gateway, wanted)
        };
        (on_fresh_thread(|| panics::catch(run)), stopwatch.elapsed())
    }

    /// How a replay with this digest differs from the recorded trial, if it does.
    pub fn difference(&self, digest: u64) -> Option<String> {
        let recorded = reports::record::load(&self.folder.join("record.json")).ok()?.digest;
        let (digest, version) = (format!("{digest:016x}"), &self.header.version);
        (recorded != digest).then(|| match version == identity::build() {
            true => format!("the recorded digest is {recorded}; the scenario or the recording has been changed"),
            false => format!("the recorded digest is {recorded}; replay it with version {version}, which recorded it"),
        })
    }
}
