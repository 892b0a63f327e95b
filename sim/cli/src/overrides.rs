//! `--set`, `--quirk` and `--allow`: what the command line changes in a scenario.

use broker_core::config::UnknownQuirk;
use clap::Args;
use reports::escape::printable;
use sim_events::checks::Check;
use sim_runner::load::files::Loaded;
use sim_scenario::scenario::parse::{allow_hint, allowed_id, quirk_hint, quirk_set};
use sim_scenario::toml_file::assignment::Assignment;

#[derive(Args, Clone, Debug, Default)]
pub struct Overrides {
    /// Change a key of the scenario, such as `workers.billing.count=6`. Select a list entry by its name, or by its
    /// index from 0; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub assignments: Vec<Assignment>,
    /// Plant a known bug in the simulated brokers or clients (`trial list` names them); may be repeated
    #[arg(long = "quirk", value_name = "NAME")]
    pub quirks: Vec<String>,
    /// Report what this check finds, but do not fail on it; may be repeated
    #[arg(long, value_name = "CHECK")]
    pub allow: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum OverrideError {
    #[error("{0}")]
    Quirk(#[from] UnknownQuirk),
    #[error("unknown check `{}` after --allow", printable(.0))]
    Check(String),
    #[error("`{check}` is allowed by --allow, and forbidden by {}", printable(.file))]
    Forbidden { check: &'static str, file: String },
}

impl Overrides {
    /// Adds the quirks and allowed checks to the scenario's own. Assignments are applied earlier, when the scenario is
    /// read.
    pub fn apply(&self, mut loaded: Loaded) -> Result<Loaded, OverrideError> {
        let scenario = &mut loaded.scenario;
        for name in &self.quirks {
            scenario.quirk_set.enable(name)?;
            if !scenario.quirks.contains(name) {
                scenario.quirks.push(name.clone());
            }
        }
        scenario.quirk_set = quirk_set(&scenario.quirks);
        for name in &self.allow {
            let id = allowed_id(name)
                .ok_or_else(|| OverrideError::Check(name.clone()))?
                .to_owned();
            if let Some(check) = Check::from_name(name).filter(|_| scenario.forbid.contains(&id)) {
                let (check, file) = (check.name(), loaded.path.display().to_string());
                return Err(OverrideError::Forbidden { check, file });
            }
            if !scenario.allow.contains(&id) {
                scenario.allow.push(id);
            }
        }
        Ok(loaded)
    }

    /// The arguments that pass these overrides on to another command, without duplicates.
    pub fn arguments(&self) -> Vec<&str> {
        let mut arguments = Vec::new();
        for assignment in &self.assignments {
            arguments.extend(["--set", assignment.as_str()]);
        }
        for (flag, names) in [("--quirk", &self.quirks), ("--allow", &self.allow)] {
            for (index, name) in names.iter().enumerate() {
                if !names[..index].contains(name) {
                    arguments.extend([flag, name]);
                }
            }
        }
        arguments
    }
}

impl OverrideError {
    pub fn hint(&self) -> String {
        match self {
            OverrideError::Quirk(UnknownQuirk(name)) => quirk_hint(name),
            OverrideError::Check(name) => allow_hint(name),
            OverrideError::Forbidden { .. } => "leave out the flag, or remove the check from `forbid`".to_owned(),
        }
    }
}
