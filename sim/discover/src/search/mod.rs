//! Runs and refines a draft until its pipelines hold, or nothing is left to try.
//!
//! Each run yields an [`Analysis`], which updates the [`Knowledge`]. [`choice::next`] then picks an experiment, and
//! this module carries it out.

mod choice;
mod summary;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use reports::escape::terminal;
use sim_runner::observers::observation::Refused;
use sim_runner::sweep::describe;

use super::analysis::Analysis;
use super::draft::{Draft, Purpose};
use super::error::Error;
use super::knowledge::Knowledge;
use super::load::Load;
use super::runs::{Run, Runner};
use super::{flow, pipelines, rate};
use choice::Experiment;
use summary::summary;

const MAX_RUNS: usize = 24;

pub(super) struct Search<'a> {
    pub runner: Runner<'a>,
    pub knowledge: Knowledge,
    /// The latest run of the draft. `analysis` belongs to it.
    pub run: Run,
    pub analysis: Rc<Analysis>,
}

impl<'a> Search<'a> {
    /// Runs the whole search.
    pub fn run(mut knowledge: Knowledge, mut runner: Runner<'a>) -> Result<Search<'a>, Error> {
        let run = runner.run(&knowledge.draft, Purpose::Analysis, &summary(&knowledge.draft, None))?;
        let analysis = knowledge.learn(&run);
        let mut search = Search {
            runner,
            knowledge,
            run,
            analysis,
        };
        while let Some(experiment) = choice::next(&search.knowledge, &search.analysis) {
            if search.runner.runs == MAX_RUNS {
                let warning = "warning: each run asked for another change, so the search was cut short";
                search.runner.console.report(warning.to_owned());
                break;
            }
            search.perform(experiment)?;
        }
        search.try_lossy_hops()?;
        // A search that was cut short must still report a refuted pipeline.
        while search.runner.runs >= MAX_RUNS && !search.analysis.refuted.is_empty() {
            search.perform(Experiment::Withdraw)?;
        }
        search.runner.journal.keep_draft(&search.knowledge.draft)?;
        Ok(search)
    }

    fn perform(&mut self, experiment: Experiment) -> Result<(), Error> {
        let waits = matches!(experiment, Experiment::Wait | Experiment::Check { waits: true });
        let knowledge = &mut self.knowledge;
        match experiment {
            Experiment::Broker(refused) => return self.try_broker(&refused),
            Experiment::Probe(probe) => return self.probe(probe),
            Experiment::Overload => return self.overload(),
            Experiment::Repeat => self.print_refusals(),
            Experiment::Wait => {}
            Experiment::KeepReferences(load) => knowledge.replace_load(load),
            Experiment::VaryLoad(load) => {
                knowledge.keep_fallback(&self.analysis);
                knowledge.replace_load(load);
            }
            Experiment::VaryRecords(records) => knowledge.replace_records(records),
            Experiment::Revert => knowledge.revert(),
            Experiment::StartLater => knowledge.draft.starts_late = true,
            Experiment::Check { .. } => knowledge.adopt(&self.analysis),
            Experiment::Withdraw => self.withdraw(),
        }
        self.knowledge.tried.wait |= waits;
        let draft = &self.knowledge.draft;
        let mut summary = summary(draft, Some(&self.analysis.draft));
        let mut purpose = Purpose::Analysis;
        if waits {
            summary += "; waiting for late outputs";
            purpose = Purpose::Wait;
        }
        self.run = self.runner.run(draft, purpose, &summary)?;
        self.analysis = self.knowledge.learn(&self.run);
        Ok(())
    }

    /// If no dataset received every input, proposes pipelines to those that received some, and requires every input to
    /// arrive there. Without any pipeline, the scenario would pass whatever the service loses.
    fn try_lossy_hops(&mut self) -> Result<(), Error> {
        let draft = &mut self.knowledge.draft;
        if !draft.pipelines.is_empty() {
            return Ok(());
        }
        let flow = flow::lossy_hops(&self.analysis.datasets, &self.analysis.flow);
        draft.pipelines = pipelines::propose(&self.analysis.datasets, &flow, &self.run, draft.load.as_mut());
        if !draft.pipelines.is_empty() {
            self.perform(Experiment::Wait)?;
            if !self.analysis.refuted.is_empty() {
                self.perform(Experiment::Withdraw)?;
            }
        }
        Ok(())
    }

    fn print_refusals(&mut self) {
        for refused in self.run.refusals() {
            let line = format!("  {} was refused at {}:{}", refused.program, refused.host, refused.port);
            self.runner.console.progress(terminal(&line));
        }
    }

    /// Tries a broker at a refused address. The address and the run are kept only if the program then reaches the
    /// cluster.
    fn try_broker(&mut self, refused: &Refused) -> Result<(), Error> {
        self.knowledge
            .tried
            .brokers
            .insert((refused.host.clone(), refused.port));
        let mut draft = self.knowledge.draft.clone();
        draft.hosts.add_broker(&refused.host, refused.port);
        let run = self
            .runner
            .run(&draft, Purpose::Analysis, &summary(&draft, Some(&self.analysis.draft)))?;
        if run.has_reached_cluster(&refused.program) {
            self.knowledge.draft = draft;
            self.analysis = self.knowledge.learn(&run);
            self.run = run;
        }
        Ok(())
    }

    fn probe(&mut self, probe: Load) -> Result<(), Error> {
        let draft = Draft {
            load: Some(probe),
            starts_late: false,
            pipelines: Vec::new(),
            ..self.knowledge.draft.clone()
        };
        let run = self
            .runner
            .run(&draft, Purpose::Measure, "to find out why no request was accepted")?;
        let load = self
            .knowledge
            .draft
            .load
            .as_mut()
            .expect("a probe is made from the load");
        self.knowledge.tried.probe = !load.fix_refused(&run.observation.requests);
        Ok(())
    }

    fn overload(&mut self) -> Result<(), Error> {
        let draft = Draft {
            rate: Some(rate::OVERLOAD),
            pipelines: Vec::new(),
            ..self.knowledge.draft.clone()
        };
        let run = self.runner.run(&draft, Purpose::Measure, "to measure its throughput")?;
        // Fall back to the previous run: under overload, a service that commits once per poll may not finish a large
        // batch in time.
        let throughput = rate::throughput(&draft, &run).or_else(|| rate::throughput(&draft, &self.run));
        self.knowledge.draft.rate = throughput.and_then(rate::sustainable);
        self.knowledge.tried.overload = true;
        Ok(())
    }

    fn withdraw(&mut self) {
        let mut titles = Vec::new();
        for index in &self.analysis.refuted {
            let pipeline = &mut self.knowledge.draft.pipelines[*index];
            pipeline.has_failed = true;
            titles.push(terminal(&pipeline.title));
        }
        self.runner.console.report(format!(
            "warning: this may be your first bug: these pipelines did not hold without faults:\n  {}\n  {}\n  \
             hint: the file has them, and so fails; if the service does not promise one, correct or remove it",
            titles.join("\n  "),
            describe::evidence(&self.run.finished.outcome)
        ));
    }
}
