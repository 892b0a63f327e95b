//! The credentials of a trial in real time.

use std::env;
use std::io::{self, Write as _};

use sim_scenario::scenario::Scenario;
use tempfile::TempDir;

use crate::gateway::Reactor;
use crate::security::{Entropy, Files, Realm};

/// The clients' credential files. They live outside the output folder, and are removed on drop.
pub(super) struct Credentials {
    pub files: Files,
    _folder: TempDir,
}

impl Credentials {
    /// Secures the reactor's ports, if the scenario has `[security]`.
    pub fn issue(scenario: &Scenario, reactor: &mut Reactor) -> io::Result<Option<Credentials>> {
        // Other processes can reach these ports, so the secrets must not be derivable from the seed.
        let (host, entropy) = (&reactor.addresses().host, Entropy::from_system()?);
        let Some(realm) = Realm::of(scenario, host, entropy, |name| env::var_os(name))? else {
            return Ok(None);
        };
        let folder = tempfile::Builder::new().prefix("trial-credentials-").tempdir()?;
        let files = reactor.secure(realm, folder.path())?;
        Ok(Some(Credentials { files, _folder: folder }))
    }

    /// Prints the paths for the user of `trial serve`.
    pub fn announce(&self) {
        let _ = writeln!(io::stderr(), "credentials={}", self.files.folder.display());
        if let Some(ca) = &self.files.ca {
            let _ = writeln!(io::stderr(), "ca={}", ca.display());
        }
    }
}
