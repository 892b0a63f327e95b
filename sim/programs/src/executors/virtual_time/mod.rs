//! The executor of real programs in virtual time.

#[cfg(virtual_time)]
mod bytecode;
#[cfg(virtual_time)]
mod fingerprint;
#[cfg(virtual_time)]
mod hosts;
#[cfg(virtual_time)]
mod nondeterminism;
#[cfg(virtual_time)]
mod snapshots;
#[cfg(virtual_time)]
mod trial;
#[cfg(virtual_time)]
mod unused;

#[cfg(not(virtual_time))]
mod trial {
    use super::{Cluster, Finished, Scenario, VirtualTime, Wanted, io};

    pub(super) fn probe() -> io::Result<()> {
        Err(crate::docker::refusal())
    }

    pub fn probe_host() -> Vec<(&'static str, bool, io::Result<()>)> {
        vec![("Linux", true, probe())]
    }

    pub(super) fn execute_on_kafka(
        _: Cluster,
        _: &VirtualTime,
        _: &Scenario,
        _: u64,
        _: Wanted<'_>,
    ) -> io::Result<Finished> {
        unreachable!("the probe has failed")
    }

    pub(super) fn execute(_: &VirtualTime, _: &Scenario, _: u64, _: Wanted<'_>) -> io::Result<Finished> {
        unreachable!("the probe has failed")
    }
}

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

use crate::error::LoadError;
use crate::gateway::Echo;
use crate::kafka::Cluster;
pub use trial::probe_host;

/// Whether this build has virtual time.
pub const IS_SUPPORTED: bool = cfg!(virtual_time);

/// Runs scenarios that [`crate::programs::load_in`] has loaded for virtual time.
#[derive(Clone)]
#[cfg_attr(not(virtual_time), expect(dead_code, reason = "no trial runs here"))]
pub struct VirtualTime {
    /// Where the command's output is shown.
    pub echo: Echo,
    pub rerun: Rerun,
    is_warm: bool,
    /// Whether `trial init` is still discovering the scenario. If so, no warnings are printed, and every host name
    /// resolves, so that a program goes on to connect and thereby reveals the port that it expects.
    pub is_exploring: bool,
    /// Whether a trial with a finding hashes the programs' files. The hashes are only needed if the failure is kept.
    pub fingerprints_findings: bool,
    /// The warnings that were not printed because of `is_exploring`.
    pub withheld: Arc<Mutex<Vec<String>>>,
    /// The databases that a warm trial starts only if it turns out to need them, by scenario name.
    pub unused: BTreeMap<String, BTreeSet<String>>,
    pub interrupted: Arc<AtomicBool>,
    /// The warnings printed so far, so that each appears once across all trials.
    warned: Arc<Mutex<BTreeSet<String>>>,
}

/// Which trials are run a second time, to check that they are deterministic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rerun {
    None,
    Failures,
    All,
}

impl VirtualTime {
    /// An executor that shows no output and reruns nothing.
    pub fn new() -> Result<VirtualTime, LoadError> {
        trial::probe().map_err(LoadError::Host)?;
        Ok(VirtualTime {
            echo: Echo::No,
            rerun: Rerun::None,
            is_warm: false,
            is_exploring: false,
            fingerprints_findings: true,
            withheld: Arc::default(),
            unused: BTreeMap::new(),
            interrupted: Arc::default(),
            warned: Arc::default(),
        })
    }

    /// A copy of this executor whose programs start from snapshots. A seed gives a different trial warm than it does
    /// cold.
    pub fn warm(&self) -> VirtualTime {
        VirtualTime {
            is_warm: true,
            ..self.clone()
        }
    }

    /// Runs a trial with real Kafka nodes instead of simulated ones.
    pub fn on_kafka(
        &self,
        kafka: Cluster,
        scenario: &Scenario,
        seed: u64,
        requested: Wanted<'_>,
    ) -> io::Result<Finished> {
        trial::execute_on_kafka(kafka, self, scenario, seed, requested)
    }

    pub fn rerunning(&self, rerun: Rerun) -> VirtualTime {
        VirtualTime { rerun, ..self.clone() }
    }
}

impl Executor for VirtualTime {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn cancel(&self) {
        self.interrupted.store(true, Ordering::Relaxed);
    }

    fn execute(&self, scenario: &Scenario, seed: u64, requested: Wanted<'_>) -> io::Result<Finished> {
        trial::execute(self, scenario, seed, requested)
    }
}
