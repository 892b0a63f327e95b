//! Also runs the scenario on the model, and writes the pages that plot real Kafka's curves over the model's range.

use std::error::Error;
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use reports::curves::Curves;
use reports::escape::terminal;
use reports::html::index;
use reports::numbers::counted;
use reports::run::{RunSummary, ScenarioSummary};
use reports::verdict::Word;
use sim_programs::executors::kafka::case_on_kafka;
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::engine::{Engine, Job, SweepResult};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::keep::redraw;
use sim_runner::sweep::summary::{Notes, summarize};
use sim_runner::sweep::{describe, identity};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

use super::{Confirmation, Results};
use crate::bands::{Bands, KafkaCurves};
use crate::folder::mark_unfinished;
use crate::printer::Printer;
use crate::progress::Progress;
use crate::summary::run_summary;
use crate::trial::plain_engine;
use crate::watchdog::Watchdog;

const MODEL_SEEDS: u64 = 20;
/// Fewer seeds, because a trial with real programs takes seconds even on the model.
const MODEL_SEEDS_WITH_PROGRAMS: u64 = 5;

impl Confirmation<'_> {
    /// Writes the summary, the index and, unless plots are off, the overlay.
    pub(super) fn write_pages(
        &self,
        swept: &SweepResult,
        results: &Results,
        printer: &mut Printer,
    ) -> Result<(), Box<dyn Error>> {
        let on_kafka = &swept.scenario_counters[0];
        let summary = self.summary(on_kafka, results);
        let key = &summary.scenarios[0].key;
        let mut bands = Bands::default();
        if !results.curves.is_empty() && !self.is_interrupted() {
            let version = self.executor.kafka.version().to_owned();
            let on_model = self.run_model(printer, |curves| bands.add(key, None, curves));
            for (name, counters) in [("Kafka", on_kafka), ("model", &on_model)] {
                let figures = counters
                    .details
                    .figures
                    .headline()
                    .unwrap_or_else(|| "no figures".to_owned());
                printer.info(format!("  {name}, {}: {figures}", counted(counters.trials, "seed")));
            }
            bands.add_kafka(
                key,
                KafkaCurves {
                    version,
                    trials: results.curves.clone(),
                },
            );
        }
        let folder = self.store.folder()?;
        if self.is_interrupted() && results.tried < self.seeds.len() as u64 {
            mark_unfinished(&folder)?;
        }
        summary
            .save(&folder)
            .map_err(|error| format!("write to {}: {error}", folder.display()))?;
        bands.save(&summary, &folder)?;
        bands.draw(&summary, &folder)?;
        let index = index::draw(&folder, &summary)?;
        for trial in swept.folders.values() {
            redraw(trial)?;
        }
        printer.info(terminal(&format!("all results: {}", index.display())));
        Ok(())
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Runs on the model the same cases as on Kafka, so that both are measured from the wire protocol. The model's
    /// verdicts are ignored.
    fn run_model(&self, printer: &mut Printer, mut each: impl FnMut(Curves)) -> Counters {
        let mut programs = self.executor.time.clone();
        programs.interrupted.clone_from(&self.interrupted);
        let (model, seeds): (&dyn Executor, _) = if self.args.exec {
            (&programs, MODEL_SEEDS_WITH_PROGRAMS)
        } else {
            (&self.host.simulator, MODEL_SEEDS)
        };
        printer.info(format!(
            "running {seeds} seeds on the model for comparison; `--no-plots` skips that"
        ));
        printer.flush();
        let scenario = &self.loaded.scenario;
        let watchdog = Watchdog::new(self.args.wall_limit);
        let executor = |scenario: &Scenario, seed: u64, options: Wanted<'_>| {
            model.outcome(&case_on_kafka(scenario, seed), seed, options)
        };
        let engine = Engine {
            scenarios: vec![scenario],
            around: &|job, execute| {
                let watched = watchdog.watch(scenario, job.seed, false);
                execute(Wanted {
                    gauge: Some(&watched.gauge),
                    ..job.options()
                })
            },
            evidence: describe::evidence,
            is_last: &|_, _| self.is_interrupted(),
            ..plain_engine(&executor, &self.store, self.threads())
        };
        let jobs = (0..seeds).map(|seed| Job {
            seed,
            returns_record: true,
            ..Job::default()
        });
        let progress = Mutex::new(Progress::new(Some(seeds), false, true));
        let mut swept = watchdog.monitored(&progress, || {
            engine.sweep(vec![Counters::default()], jobs, |_, finished, _| {
                if let Some(record) = &finished.outcome.record {
                    each(Curves::of(record));
                }
            })
        });
        swept.scenario_counters.remove(0)
    }

    fn summary(&self, counters: &Counters, results: &Results) -> RunSummary {
        let notes = Notes {
            important: self.not_checked.clone(),
            ..Notes::default()
        };
        let first = self.seeds[0];
        let mut scenario = ScenarioSummary {
            // Include the Kafka version in the key, so that `merge` never adds these trials to those of the model or of
            // another release.
            key: identity::hash([&*identity::scenario_key(&self.loaded), self.executor.kafka.version()]),
            file: self.loaded.path.display().to_string(),
            seeds: vec![(first, first.saturating_add(counters.trials))],
            ..summarize(&self.loaded.scenario, &notes, counters, false, |seed| {
                self.repeat_command(seed)
            })
        };
        scenario.row.detail = self.conclusion(results);
        if self.target.is_unobservable || results.undecided > 0 {
            scenario.row.verdict = scenario.row.verdict.max(Word::Inconclusive);
        }
        run_summary(identity::build(), vec![scenario])
    }
}
