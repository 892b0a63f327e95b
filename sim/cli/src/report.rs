//! `trial report`: draws the reports of a stored run or trial again, and exports them.

use std::collections::BTreeMap;
use std::path::Path;

use reports::atomic_file::{Format, Output};
use reports::diagnosis::SHRUNK_FOLDER;
use reports::escape::{relative_path, terminal};
use reports::html::trial::{self, SERIES, TRACE, Trial};
use reports::html::{Error, index};
use reports::numbers::counted;
use reports::openmetrics::Exposition;
use reports::plot;
use reports::record::RunRecord;
use reports::requirements::Listing;
use reports::run::{self, FailureSummary, RunSummary, ScenarioSummary};
use reports::summary::SummaryRow;
use sim_runner::sweep::keep::{KeepError, meaning, report_line};

use super::args::ReportArgs;
use super::bands::Bands;
use super::conclusion::{Conclusion, print_not_checked};
use super::exit::Exit;
use super::plan::PlanError;
use super::printer::Printer;
use super::summary::run_summary;
use super::{drill, folder};

/// Draws every trial that can be read, and reports the others.
pub fn report(args: &ReportArgs) -> Exit {
    let mut printer = Printer::new(false, args.quiet);
    let exit = draw_all(args, &mut printer).unwrap_or_else(|error| fail(&error, &mut printer));
    printer.end(exit)
}

fn draw_all(args: &ReportArgs, printer: &mut Printer) -> Result<Exit, Error> {
    let folder = &args.folder;
    let has_summary = folder.join(run::FILE).is_file();
    let trials = if folder.is_dir() {
        trial::find(folder)?
    } else {
        Vec::new()
    };
    if trials.is_empty() && !has_summary {
        let (what, exit) = match folder.is_dir() {
            true => ("has no stored run or trial", Exit::NothingSelected),
            false => ("is not a folder", Exit::Usage),
        };
        printer.report(format!(
            "error: {} {what}\n  hint: name the folder of a run, such as trial-runs/latest, or of one of its trials",
            terminal(&folder.to_string_lossy())
        ));
        return Ok(exit);
    }
    if args.baseline.is_given() && folder::is_drill(folder) && !has_summary {
        printer.report(
            "error: `report` compares only runs\n  hint: compare drills with `trial drill FILE --baseline DIR`",
        );
        return Ok(Exit::Usage);
    }
    if let Some(Err(error)) = (args.openmetrics.as_ref()).map(|file| folder::check_export(file, Format::Metrics)) {
        return Ok(PlanError::from(error).report(printer));
    }
    let refusal = folder::check(folder).err();
    if let Some(error) = &refusal
        && args.baseline.is_given()
    {
        printer.report(error.render());
        return Ok(Exit::Usage);
    }
    // The trials of an unfinished run are still drawn, but they do not amount to a verdict.
    let mut exit = match refusal {
        Some(_) if args.strict.is_strict() => Exit::Usage,
        _ => Exit::AsExpected,
    };
    let summary = has_summary.then(|| RunSummary::load(folder)).transpose();
    let mut summary = summary.unwrap_or_else(|error| {
        printer.report(format!(
            "error: {error}\n  hint: the index lists only the trials that were kept"
        ));
        exit = Exit::Usage;
        None
    });

    let (mut kept, mut drawn, mut without_events) = (Kept::default(), 0, 0);
    let mut metrics = Exposition::default();
    let mut of_trials = Listing::default();
    let mut stored = Exit::AsExpected;
    for path in &trials {
        let result = Trial::load(path).and_then(|trial| {
            let record = trial.record();
            of_trials.add(&record.scenario, record.details.requirements.clone());
            stored = stored.or_worse(Exit::of(record.verdict));
            // Only index the trial if `folder` is its run's folder, and not one above or below that.
            if *path
                == folder
                    .join(relative_path(&record.scenario))
                    .join(record.seed.to_string())
            {
                index::begin(folder)?;
                kept.add(record);
            }
            // Skip shrunk trials: they have the name of their original, but a different scenario.
            if args.openmetrics.is_some() && (path == folder || !path.ends_with(SHRUNK_FOLDER)) {
                metrics.add(record);
            }
            if !args.no_plots {
                exit = exit.or_worse(draw_skipped_plots(record, path, printer));
            }
            draw(&trial, args).map(|()| trial.has_timeline())
        });
        match result {
            Ok(has_timeline) => {
                drawn += 1;
                without_events += u64::from(!has_timeline);
            }
            Err(error) => exit = exit.or_worse(fail(&error, printer)),
        }
    }
    let exports = [(args.csv, SERIES), (args.perfetto, TRACE)];
    let exports: Vec<&str> = exports
        .iter()
        .filter(|(is_requested, _)| *is_requested)
        .map(|(_, file)| *file)
        .collect();
    let beside = (!exports.is_empty()).then(|| format!(", with {} beside each", exports.join(" and ")));
    printer.info(format!(
        "drew {}{}",
        counted(drawn, "report"),
        beside.unwrap_or_default()
    ));
    if let Some(file) = &args.openmetrics {
        exit = exit.or_worse(export_metrics(&metrics, file, printer));
    }
    if without_events > 0 {
        printer.info(format!(
            "note: {} stored without events; `trial replay --out` records them",
            counted(without_events, "trial")
        ));
    }
    if folder::is_drill(folder) && !has_summary {
        return Ok(match drill::redraw(folder, printer) {
            Ok(stored) => conclude(stored, exit, args, printer),
            Err(failed) => exit.or_worse(failed),
        });
    }
    match &mut summary {
        Some(summary) => exit = exit.or_worse(over_seeds(summary, args, printer)),
        None if args.baseline.is_given() => {
            printer.report(format!(
                "error: {} has no summary to compare with the baseline\n  hint: name the folder of a finished run",
                terminal(&folder.to_string_lossy())
            ));
            exit = exit.or_worse(Exit::Usage);
        }
        None => {}
    }
    let stored = match &summary {
        Some(summary) => Conclusion::of_run(summary).of_part(summary.is_single_shard()),
        // Without a summary the run is inconclusive: its kept trials say nothing about the trials that it did not keep.
        None if !kept.scenarios.is_empty() => Conclusion::new(stored.or_worse(Exit::Inconclusive), of_trials),
        None => Conclusion::new(stored, of_trials),
    };
    let last = match summary.is_some() || !kept.scenarios.is_empty() {
        true => {
            if let Some(error) = &refusal {
                printer.report(terminal(&format!("warning: {error}")));
            }
            let index = match summary {
                Some(summary) if refusal.is_none() => index::draw(folder, &summary)?,
                Some(summary) => index::draw_without_verdict(folder, &summary)?,
                None => index::draw_without_verdict(folder, &kept.summary())?,
            };
            Some(terminal(&format!("all results: {}", index.display())))
        }
        false => trials
            .first()
            .and_then(|first| report_line(first))
            .filter(|_| drawn > 0),
    };
    last.into_iter().for_each(|line| printer.info(line));
    Ok(conclude(stored, exit, args, printer))
}

/// Repeats the stored verdict, unless `--no-strict` asks only for the reports. `exit` is the result of drawing and
/// comparing.
fn conclude(mut stored: Conclusion, exit: Exit, args: &ReportArgs, printer: &mut Printer) -> Exit {
    if !args.strict.is_strict() && !args.baseline.is_given() {
        return exit;
    }
    print_not_checked(&stored.requirements, printer);
    stored.worsen(exit);
    stored.finish(args.strict, printer)
}

fn draw(trial: &Trial<'_>, args: &ReportArgs) -> Result<(), Error> {
    if args.csv {
        trial.export_series()?;
    }
    if args.perfetto {
        trial.export_trace()?;
    }
    trial.draw(meaning).map(drop)
}

/// Draws the plots over seeds and settings, and compares the run with its baseline.
fn over_seeds(summary: &mut RunSummary, args: &ReportArgs, printer: &mut Printer) -> Exit {
    let mut exit = Exit::AsExpected;
    if let Some(comparison) = args.baseline.judge(summary) {
        printer.say(comparison.text());
        exit = comparison.exit();
        if let Err(error) = summary.save(&args.folder) {
            exit = exit.or_worse(PlanError::from(KeepError::at(&args.folder)(error)).report(printer));
        }
    }
    let drawn = Bands::load(&[&args.folder]).and_then(|bands| {
        bands.draw(summary, &args.folder)?;
        reports::plot::grids(summary, &args.folder)?;
        args.baseline.write(summary, &bands, &args.folder)
    });
    if let Err(error) = drawn {
        printer.report(format!("error: failed to {error}"));
        exit = exit.or_worse(error.exit());
    }
    exit
}

fn draw_skipped_plots(record: &RunRecord, folder: &Path, printer: &mut Printer) -> Exit {
    let is_skipped = |name: &&str| !folder.join(format!("{name}.svg")).is_file();
    let skipped = Vec::from_iter(reports::record::PLOTS.iter().copied().filter(is_skipped));
    if let Err(error) = plot::write_chosen(record, folder, &skipped) {
        return PlanError::from(KeepError::from(error)).report(printer);
    }
    Exit::AsExpected
}

fn export_metrics(metrics: &Exposition, file: &Path, printer: &mut Printer) -> Exit {
    let name = terminal(&file.to_string_lossy());
    if metrics.trials() == 0 {
        printer.report(format!(
            "error: no kept trial has metrics for {name}\n  hint: run the trials again with --keep"
        ));
        return Exit::NothingSelected;
    }
    printer.flush();
    if let Err(error) = Output::new(file, Format::Metrics).write(metrics.to_string().as_bytes()) {
        return PlanError::from(KeepError::at(file)(error)).report(printer);
    }
    printer.info(format!(
        "wrote the metrics of {} to {name}",
        counted(metrics.trials() as u64, "trial")
    ));
    Exit::AsExpected
}

fn fail(error: &Error, printer: &mut Printer) -> Exit {
    printer.report(format!("error: failed to {error}"));
    match error {
        Error::Write { cause, .. } => Exit::of_write(cause),
        Error::Record(_) | Error::Read { .. } | Error::Format { .. } | Error::Newer { .. } => Exit::Usage,
    }
}

/// A summary rebuilt from the kept trials of a run that has none, because it was interrupted or comes from an older
/// `trial exec`.
#[derive(Default)]
struct Kept {
    build: String,
    scenarios: BTreeMap<String, ScenarioSummary>,
}

impl Kept {
    fn add(&mut self, record: &RunRecord) {
        let name = &record.scenario;
        self.build.clone_from(&record.build);
        let scenario = self.scenarios.entry(name.clone()).or_insert_with(|| ScenarioSummary {
            key: name.clone(),
            file: String::new(),
            seeds: Vec::new(),
            row: SummaryRow {
                teaches: record.teaches.clone(),
                ..SummaryRow::new(name)
            },
            failures: Vec::new(),
        });
        scenario.row.merge(SummaryRow {
            trials: 1,
            verdict: record.verdict,
            detail: record.title.clone().or(record.signature.clone()).unwrap_or_default(),
            sim_seconds: record.sim_seconds,
            records: record.totals.acked,
            details: record.details.clone(),
            ..SummaryRow::new(name)
        });
        let Some(signature) = record.signature.clone().filter(|_| !record.verdict.is_as_expected()) else {
            return;
        };
        match scenario.failures.iter_mut().find(|known| known.signature == signature) {
            Some(known) => known.count += 1,
            None => scenario.failures.push(FailureSummary {
                signature,
                title: record.title.clone(),
                verdict: Some(record.verdict),
                check: record.deciding_check().map(str::to_owned),
                count: 1,
                seed: record.seed,
                evidence: record.evidence.clone(),
                replay: String::new(),
            }),
        }
    }

    fn summary(&self) -> RunSummary {
        run_summary(&self.build, self.scenarios.values().cloned().collect())
    }
}
