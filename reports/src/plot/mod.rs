//! Throughput, lag, delay, latency, storage and groups over time, as SVG and PNG.
//!
//! A record is first laid out as a `Drawing`, which `svg` and `raster` then paint with plotters. `throughput`, `lag`,
//! `latency`, `storage`, `operations` and `groups` decide what is shown. `compare` draws several records side by side,
//! and `table` draws figures that the caller has computed. `frame` (with `events`, `lanes` and `ticks`) has the parts
//! that all plots of a record share. Equal records give equal files.

mod bands;
mod capacity;
mod close_ups;
mod compare;
mod delay;
mod drawing;
mod events;
mod frame;
mod grid;
mod groups;
mod lag;
mod lanes;
mod latency;
mod marks;
mod members;
mod miss;
mod operations;
mod raster;
mod rebalances;
mod requests;
mod share;
mod sheet;
mod stable;
mod storage;
mod svg;
mod table;
mod throughput;
mod ticks;

use std::io;
use std::path::{Path, PathBuf};

use reports_paint::text;

use crate::capacity::Point;
use crate::curves::Curves;
use crate::record::{Invalid, PLOTS, RunRecord};
use crate::run::grid::Grid;
use crate::{atomic_file, escape};

pub use table::{Table, Unit};

/// An error in drawing a record. Each message completes the phrase "failed to …".
#[derive(Debug, thiserror::Error)]
pub enum PlotError {
    /// The record is inconsistent.
    #[error(
        "draw the run record: it contradicts itself: {0}\nhint: load records with `record::load`, which reports where they come from"
    )]
    Invalid(#[from] Invalid),
    /// The drawing library failed.
    #[error("draw {}: {why}\nhint: this is a defect of Trial; please report it with the record", path.display())]
    Drawing {
        path: PathBuf,
        /// The library's error message.
        why: String,
    },
    /// A file or folder could not be written.
    #[error("write {}: {source}\nhint: make room or choose another folder with --out", path.display())]
    Io {
        /// The plot or its folder.
        path: PathBuf,
        source: io::Error,
    },
}

/// Draws all plots of a record as `.svg` and `.png` into the folder `dir`, creating it if needed. Each file is written
/// atomically. Returns the paths in this order:
/// - `throughput` and `lag`, always;
/// - `delay`, `latency` and `latency-distribution`, if records were timed;
/// - `storage`, if there were disks;
/// - `last-stable-offset`, if there were transactions;
/// - `group-lag`, `assignment` and `processing`, if there were consumer groups;
/// - `network-in`, `network-out`, `reassignment`, `throttle-time` and `cross-zone`, each if its series exists;
/// - likewise `in-flight`, `redeliveries`, `dead-letters`, `requests` and `request-latency`;
/// - `measure-N`, if the Nth measure was missed.
pub fn write_plots(record: &RunRecord, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write_chosen(record, dir, PLOTS)
}

/// Like `write_plots`, but draws only the plots in `names`, a subset of [`PLOTS`]. A missed measure is always drawn.
pub fn write_chosen(record: &RunRecord, dir: &Path, names: &[&str]) -> Result<Vec<PathBuf>, PlotError> {
    record.validate()?;
    let mut drawings = vec![
        ("throughput".to_owned(), throughput::drawing(record)),
        ("lag".to_owned(), lag::drawing(record)),
    ];
    if !record.operations.delays.is_empty() {
        drawings.push(("delay".to_owned(), delay::drawing(record)));
    }
    if !record.latencies.is_empty() {
        drawings.push(("latency".to_owned(), latency::drawing(record)));
        drawings.push(("latency-distribution".to_owned(), latency::distribution_drawing(record)));
    }
    if !record.storage.is_empty() {
        drawings.push(("storage".to_owned(), storage::drawing(record)));
    }
    if !record.stable.is_empty() {
        drawings.push(("last-stable-offset".to_owned(), stable::drawing(record)));
    }
    if !record.groups.is_empty() {
        drawings.push(("group-lag".to_owned(), groups::lag_drawing(record)));
        if record.groups.iter().any(|group| share::series(record, group).is_none()) {
            drawings.push(("assignment".to_owned(), groups::assignment_drawing(record)));
        }
        drawings.push(("processing".to_owned(), groups::processing_drawing(record)));
    }
    drawings.extend(operations::drawings(operations::CHARTS, record));
    drawings.extend(operations::drawings(share::CHARTS, record));
    drawings.extend(operations::drawings(requests::CHARTS, record));
    drawings.retain(|(name, _)| {
        assert!(PLOTS.contains(&name.as_str()), "`PLOTS` lacks {name}");
        names.contains(&name.as_str())
    });
    for (measured, miss) in record.misses() {
        drawings.push((
            format!("measure-{}", miss.measure + 1),
            miss::drawing(record, measured, miss),
        ));
    }
    write(drawings, dir)
}

/// Draws the throughput and lag of several runs on a common scale, into `compare-<name>.svg` and `.png` in the folder
/// `dir`. Normally each run gets one cell of a grid, worst first. With up to four runs, each gets a column with extra
/// rows in two cases. If any run has share groups, the rows show records in flight, retries and dead letters.
/// Otherwise, if any run moved partitions, was throttled or has a time measure, they show latency, broker load and
/// reassignment progress.
pub fn compare(name: &str, records: &[RunRecord], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    records.iter().try_for_each(RunRecord::validate)?;
    write(vec![(format!("compare-{name}"), compare::drawing(name, records))], dir)
}

/// Draws the latencies of a design against its rate into `<name>.svg` and `.png` in the folder `dir`. `points` must be
/// sorted by rate.
pub fn capacity(name: &str, points: &[Point], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), capacity::drawing(name, points))], dir)
}

/// Draws the median and the range of throughput and lag for each named set of trials, into `<name>.svg` and `.png` in
/// the folder `dir`. The curves must be [valid](Curves::is_valid).
pub fn bands(name: &str, title: &str, sets: &[(&str, &[Curves])], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), bands::drawing(title, sets))], dir)
}

/// Draws each trial that ran on real Kafka `version` over the band of the simulated trials, into `kafka.svg` and `.png`
/// in the folder `dir`. The curves must be [valid](Curves::is_valid).
pub fn kafka(
    scenario: &str,
    version: &str,
    kafka: &[Curves],
    model: &[Curves],
    dir: &Path,
) -> Result<Vec<PathBuf>, PlotError> {
    write(
        vec![(
            "kafka".to_owned(),
            bands::kafka_drawing(scenario, version, kafka, model),
        )],
        dir,
    )
}

/// Plots each figure against the varied settings of each grid, into `grid-<scenario>.svg` and `.png` in the folder
/// `dir`.
pub fn grids(run: &crate::run::RunSummary, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    let named = |grid: &Grid<'_>| (format!("grid-{}", grid.scenario), grid::drawing(grid));
    write(Grid::all(run).iter().map(named).collect(), dir)
}

/// Draws figures side by side into `<name>.svg` and `.png` in the folder `dir`.
pub fn table(name: &str, table: &Table, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), table::drawing(table))], dir)
}

/// Fails if the plot's SVG or PNG file may not be overwritten.
pub fn check(name: &str, dir: &Path) -> Result<(), PlotError> {
    ["svg", "png"].iter().try_for_each(|extension| {
        let path = dir.join(format!("{}.{extension}", escape::file_name(name)));
        (atomic_file::Output::at(&path).check()).map_err(|source| PlotError::Io { path, source })
    })
}

fn write(drawings: Vec<(String, drawing::Drawing)>, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    let mut written = Vec::new();
    for (name, drawing) in drawings {
        check(&name, dir)?;
        let drawing = drawing.fitted();
        let files = [
            ("svg", svg::draw(&drawing).map(String::into_bytes)),
            ("png", raster::draw(&drawing)),
        ];
        for (extension, drawn) in files {
            let path = dir.join(format!("{}.{extension}", escape::file_name(&name)));
            let bytes = drawn.map_err(|why| PlotError::Drawing {
                path: path.clone(),
                why,
            })?;
            atomic_file::write(&path, &bytes).map_err(|source| PlotError::Io {
                path: path.clone(),
                source,
            })?;
            written.push(path);
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests;
