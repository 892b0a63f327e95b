//! Throughput, lag, delay, latency, storage and groups over time, as SVG and PNG.
//!
//! A record becomes a `Scene`, the scene becomes files: `throughput`, `lag`, `latency`, `storage`, `operations` and
//! `groups` decide what is shown, `compare` draws several records side by side, `table` figures that somebody has made
//! of them, `frame` is what the plots of one record share (`events`, `lanes`, `ticks`), `svg` and `raster` paint it
//! with plotters. Equal records give equal files.

mod bands;
mod capacity;
mod close_ups;
mod compare;
mod delay;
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
mod scene;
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
use crate::{escape, whole};

pub use table::{Table, Unit};

/// Why a record was not drawn. Reads on after "failed to".
#[derive(Debug, thiserror::Error)]
pub enum PlotError {
    /// Its parts do not fit together.
    #[error(
        "draw the run record: it contradicts itself: {0}\nhint: load records with `record::load`, which reports where they come from"
    )]
    Invalid(#[from] Invalid),
    /// The drawing library refused.
    #[error("draw {}: {why}\nhint: this is a defect of Trial; please report it with the record", path.display())]
    Drawing {
        /// The plot.
        path: PathBuf,
        /// What it said.
        why: String,
    },
    /// The file system refused.
    #[error("write {}: {source}\nhint: make room or choose another folder with --out", path.display())]
    Io {
        /// The plot or its folder.
        path: PathBuf,
        /// What it said.
        source: io::Error,
    },
}

/// Draws `throughput` and `lag`, if records were timed `delay`, `latency` and `latency-distribution`, if there were
/// disks `storage`, if there were transactions `last-stable-offset`, and if there were consumer groups `group-lag`,
/// `assignment` and `processing`, and as far as it has their series `network-in`, `network-out`, `reassignment`,
/// `throttle-time`, `cross-zone`, `in-flight`, `redeliveries`, `dead-letters`, `requests` and `request-latency`, and
/// `measure-N` if the Nth measure was missed, each as `.svg` and `.png`, into the folder `dir`, which is created if
/// need be, and returns their paths in this order. Each file is there whole or not at all.
pub fn write_plots(record: &RunRecord, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write_chosen(record, dir, PLOTS)
}

/// The same for those that `names` has, which are from [`PLOTS`]. A missed measure is always drawn.
pub fn write_chosen(record: &RunRecord, dir: &Path, names: &[&str]) -> Result<Vec<PathBuf>, PlotError> {
    record.validate()?;
    let mut scenes = vec![
        ("throughput".to_owned(), throughput::scene(record)),
        ("lag".to_owned(), lag::scene(record)),
    ];
    if !record.operations.delays.is_empty() {
        scenes.push(("delay".to_owned(), delay::scene(record)));
    }
    if !record.latencies.is_empty() {
        scenes.push(("latency".to_owned(), latency::scene(record)));
        scenes.push(("latency-distribution".to_owned(), latency::distribution_scene(record)));
    }
    if !record.storage.is_empty() {
        scenes.push(("storage".to_owned(), storage::scene(record)));
    }
    if !record.stable.is_empty() {
        scenes.push(("last-stable-offset".to_owned(), stable::scene(record)));
    }
    if !record.groups.is_empty() {
        scenes.push(("group-lag".to_owned(), groups::lag_scene(record)));
        if record.groups.iter().any(|group| share::series(record, group).is_none()) {
            scenes.push(("assignment".to_owned(), groups::assignment_scene(record)));
        }
        scenes.push(("processing".to_owned(), groups::processing_scene(record)));
    }
    scenes.extend(operations::scenes(operations::CHARTS, record));
    scenes.extend(operations::scenes(share::CHARTS, record));
    scenes.extend(operations::scenes(requests::CHARTS, record));
    scenes.retain(|(name, _)| {
        assert!(PLOTS.contains(&name.as_str()), "`PLOTS` lacks {name}");
        names.contains(&name.as_str())
    });
    for (measured, miss) in record.misses() {
        scenes.push((
            format!("measure-{}", miss.measure + 1),
            miss::scene(record, measured, miss),
        ));
    }
    write(scenes, dir)
}

/// Draws throughput and lag of several runs side by side, in the same scale, into `compare-<name>.svg` and `.png` in the folder
/// `dir`; each run in a field of its own, the worst first. Up to four runs of which any moved partitions, was throttled
/// or measures a time get a column each instead, with latency, the load of brokers and the progress of the move below
/// the lag. So do runs with share groups, with records in flight, retries and dead letters.
pub fn compare(name: &str, records: &[RunRecord], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    records.iter().try_for_each(RunRecord::validate)?;
    write(vec![(format!("compare-{name}"), compare::scene(name, records))], dir)
}

/// Draws the latencies of a design by its rate into `<name>.svg` and `.png` in the folder `dir`. The points are in the order of
/// their rates.
pub fn capacity(name: &str, points: &[Point], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), capacity::scene(name, points))], dir)
}

/// Draws the median and the range of throughput and lag for each named set of trials, into `<name>.svg` and `.png` in
/// the folder `dir`. The curves must be [valid](Curves::is_valid).
pub fn bands(name: &str, title: &str, sets: &[(&str, &[Curves])], dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), bands::scene(title, sets))], dir)
}

/// Draws each trial on Kafka `version` over the band of the model's trials, into `kafka.svg` and `.png` in the folder
/// `dir`. The curves must be [valid](Curves::is_valid).
pub fn kafka(
    scenario: &str,
    version: &str,
    kafka: &[Curves],
    model: &[Curves],
    dir: &Path,
) -> Result<Vec<PathBuf>, PlotError> {
    write(
        vec![("kafka".to_owned(), bands::kafka_scene(scenario, version, kafka, model))],
        dir,
    )
}

/// Draws each figure over the settings of each grid into `grid-<scenario>.svg` and `.png` in the folder `dir`.
pub fn grids(run: &crate::run::RunSummary, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    let named = |grid: &Grid<'_>| (format!("grid-{}", grid.scenario), grid::scene(grid));
    write(Grid::all(run).iter().map(named).collect(), dir)
}

/// Draws figures side by side into `<name>.svg` and `.png` in the folder `dir`.
pub fn table(name: &str, table: &Table, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    write(vec![(name.to_owned(), table::scene(table))], dir)
}

/// Refuses a plot if one of its two files could not be replaced.
pub fn check(name: &str, dir: &Path) -> Result<(), PlotError> {
    ["svg", "png"].iter().try_for_each(|ending| {
        let path = dir.join(format!("{}.{ending}", escape::file_name(name)));
        (whole::Output::at(&path).check()).map_err(|source| PlotError::Io { path, source })
    })
}

fn write(scenes: Vec<(String, scene::Scene)>, dir: &Path) -> Result<Vec<PathBuf>, PlotError> {
    let mut written = Vec::new();
    for (name, scene) in scenes {
        check(&name, dir)?;
        let scene = scene.fitted();
        let files = [
            ("svg", svg::draw(&scene).map(String::into_bytes)),
            ("png", raster::draw(&scene)),
        ];
        for (ending, drawn) in files {
            let path = dir.join(format!("{}.{ending}", escape::file_name(&name)));
            let bytes = drawn.map_err(|why| PlotError::Drawing {
                path: path.clone(),
                why,
            })?;
            whole::write(&path, &bytes).map_err(|source| PlotError::Io {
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
