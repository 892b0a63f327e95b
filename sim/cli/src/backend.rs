//! The executors of `hunt`, `shrink` and `why`. They search with warm trials, which start from snapshots, and confirm
//! with cold ones.

use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use sim_programs::executors::real_time::RealTime;
use sim_programs::executors::virtual_time::{Rerun, VirtualTime};
use sim_runner::diagnose::{self, DiagnoseError, Shrinking, Trials};
use sim_runner::sweep::accepting::{Accepting, Known};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::keep::Store;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;

use super::printer::Printer;
use super::progress::Reporting;
use super::trial::Simulator;

/// Creates the executors for a command's trials.
#[derive(Clone)]
pub struct Backend<'a> {
    pub clients: Clients<'a>,
    /// Whether programs in virtual time may start from snapshots.
    pub allows_snapshots: bool,
    /// The known findings, which do not fail a trial.
    pub known: &'a Known,
    pub threads: usize,
    /// Aborts the trials of real programs.
    pub stop: Arc<AtomicBool>,
}

#[derive(Clone)]
pub enum Clients<'a> {
    Simulated(Simulator),
    VirtualTime(VirtualTime),
    RealTime(&'a Store),
}

impl<'a> Backend<'a> {
    /// Runs trials as `trial replay` does.
    pub fn cold(&self) -> Box<dyn Executor + 'a> {
        self.executor(VirtualTime::clone)
    }

    /// Starts programs from snapshots, if that is allowed.
    pub fn warm(&self) -> Box<dyn Executor + 'a> {
        if self.is_warm() {
            self.executor(VirtualTime::warm)
        } else {
            self.cold()
        }
    }

    /// Runs each failing trial of real programs twice, and reports how the two runs differ.
    pub fn checking(&self) -> Box<dyn Executor + 'a> {
        self.executor(|programs| programs.rerunning(Rerun::Failures))
    }

    fn executor(&self, form: fn(&VirtualTime) -> VirtualTime) -> Box<dyn Executor + 'a> {
        let interrupted = Arc::clone(&self.stop);
        let inner: Box<dyn Executor + 'a> = match &self.clients {
            Clients::Simulated(simulator) => Box::new(*simulator),
            Clients::RealTime(store) => Box::new(RealTime {
                interrupted,
                ..RealTime::quiet(store)
            }),
            Clients::VirtualTime(programs) => {
                let mut programs = form(programs);
                programs.interrupted = interrupted;
                Box::new(programs)
            }
        };
        Box::new(Accepting {
            inner,
            known: self.known,
        })
    }

    pub fn is_warm(&self) -> bool {
        self.allows_snapshots && matches!(self.clients, Clients::VirtualTime(_))
    }

    pub fn runs_programs(&self) -> bool {
        !matches!(self.clients, Clients::Simulated(_))
    }

    pub fn is_real_time(&self) -> bool {
        matches!(self.clients, Clients::RealTime(_))
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    pub fn stopped_by(&self, stop: Arc<AtomicBool>) -> Backend<'a> {
        Backend { stop, ..self.clone() }
    }

    /// Shrinks a cold trial until `time` is up or the backend is stopped. The result is confirmed even then.
    pub fn shrink(
        &self,
        scenario: &Scenario,
        outcome: &Outcome,
        time: Duration,
        printer: &Printer,
    ) -> Result<Shrinking, DiagnoseError> {
        let cold = self.stopped_by(Arc::default()).cold();
        let warm = self.warm();
        let trials = Trials {
            executor: &*cold,
            quick: Some(&Reporting::new(&*warm, "shrinking", printer)),
            programs: &[],
            threads: self.threads,
        };
        let stopwatch = Stopwatch::start();
        diagnose::shrink_outcome(trials, scenario, outcome, &|_| {
            stopwatch.elapsed() < time && !self.is_stopped()
        })
    }
}
