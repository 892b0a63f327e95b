//! Runs the scenario on the model too, and writes the pages that show Kafka's curves over its band.

use std::error::Error;
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use reports::curves::Curves;
use reports::escape::terminal;
use reports::html::index;
use reports::numbers::counted;
use reports::run::{RunSummary, SCHEMA_VERSION, ScenarioSummary};
use reports::verdict::Word;
use sim_programs::executors::kafka::case_on_kafka;
use sim_runner::sweep::engine::{Engine, Job, Swept};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::keep::redraw;
use sim_runner::sweep::summary::{Notes, summarize};
use sim_runner::sweep::tally::Tally;
use sim_runner::sweep::{identity, story};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

use super::{Confirmation, Results};
use crate::bands::{Bands, KafkaCurves};
use crate::folder::mark_unfinished;
use crate::progress::Progress;
use crate::voice::Voice;
use crate::watchdog::Watchdog;

const MODEL_SEEDS: u64 = 20;
/// A trial with real programs takes seconds on the model too.
const MODEL_SEEDS_WITH_PROGRAMS: u64 = 5;

impl Confirmation<'_> {
    /// Writes the summary, the index and, unless plots are off, the overlay.
    pub(super) fn write_pages(
        &self,
        swept: &Swept,
        results: &Results,
        voice: &mut Voice,
    ) -> Result<(), Box<dyn Error>> {
        let on_kafka = &swept.tallies[0];
        let summary = self.summary(on_kafka, results);
        let key = &summary.scenarios[0].key;
        let mut bands = Bands::default();
        if !results.curves.is_empty() && !self.is_interrupted() {
            let version = self.executor.kafka.version().to_owned();
            let on_model = self.run_model(voice, |curves| bands.add(key, None, curves));
            for (name, tally) in [("Kafka", on_kafka), ("model", &on_model)] {
                let figures = tally
                    .details
                    .figures
                    .headline()
                    .unwrap_or_else(|| "no figures".to_owned());
                voice.remark(format!("  {name}, {}: {figures}", counted(tally.trials, "seed")));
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
        voice.remark(terminal(&format!("all results: {}", index.display())));
        Ok(())
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Runs the cases that Kafka would get, so that both are measured from the wire. Their verdicts do not count.
    fn run_model(&self, voice: &mut Voice, mut each: impl FnMut(Curves)) -> Tally {
        let mut programs = self.executor.time.clone();
        programs.interrupted.clone_from(&self.interrupted);
        let (model, seeds): (&dyn Executor, _) = if self.args.exec {
            (&programs, MODEL_SEEDS_WITH_PROGRAMS)
        } else {
            (&self.host.simulator, MODEL_SEEDS)
        };
        voice.remark(format!(
            "running {seeds} seeds on the model for comparison; `--no-plots` skips that"
        ));
        voice.flush();
        let scenario = &self.loaded.scenario;
        let watchdog = Watchdog::new(self.args.wall_limit);
        let engine = Engine {
            scenarios: vec![scenario],
            executor: &|scenario: &Scenario, seed: u64, wanted: Wanted<'_>| {
                model.outcome(&case_on_kafka(scenario, seed), seed, wanted)
            },
            around: &|job, execute| {
                let watched = watchdog.watch(scenario, job.seed, false);
                execute(Wanted {
                    gauge: Some(&watched.gauge),
                    ..job.wanted()
                })
            },
            evidence: story::evidence,
            threads: self.threads(),
            store: &self.store,
            per_signature: 0,
            at_most: 0,
            keeps_expected: false,
            keeps_all: false,
            is_last: &|_, _| self.is_interrupted(),
        };
        let jobs = (0..seeds).map(|seed| Job {
            seed,
            returns_record: true,
            ..Job::default()
        });
        let progress = Mutex::new(Progress::new(Some(seeds), false, true));
        let mut swept = watchdog.patrolled(&progress, || {
            engine.sweep(vec![Tally::default()], jobs, |_, finished, _| {
                if let Some(record) = &finished.outcome.record {
                    each(Curves::of(record));
                }
            })
        });
        swept.tallies.remove(0)
    }

    fn summary(&self, tally: &Tally, results: &Results) -> RunSummary {
        let notes = Notes {
            important: self.not_checked.clone(),
            ..Notes::default()
        };
        let first = self.seeds[0];
        let mut scenario = ScenarioSummary {
            // `merge` must not add these trials to those of the model, or of another release.
            key: identity::hash([&*identity::scenario_key(&self.loaded), self.executor.kafka.version()]),
            file: self.loaded.path.display().to_string(),
            seeds: vec![(first, first.saturating_add(tally.trials))],
            ..summarize(&self.loaded.scenario, &notes, tally, false, |seed| {
                self.repeat_command(seed)
            })
        };
        scenario.row.detail = self.conclusion(results);
        if self.sought.is_hidden || results.undecided > 0 {
            scenario.row.verdict = scenario.row.verdict.max(Word::Inconclusive);
        }
        RunSummary {
            schema_version: SCHEMA_VERSION,
            build: identity::build().to_owned(),
            scenarios: vec![scenario],
            not_deterministic: Vec::new(),
            shards: Vec::new(),
            missing_shards: Vec::new(),
            selection: None,
            not_run: Default::default(),
        }
    }
}
