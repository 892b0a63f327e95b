//! `trial capacity`: finds the highest rate that a design sustains, and what limits it.

use core::ops::{ControlFlow, Range};
use core::time::Duration;
use std::collections::BTreeSet;

use reports::capacity::Point;
use reports::escape::terminal;
use reports::latency::Span;
use reports::numbers::{counted, decimal, size, time};
use reports::units::{show_count, show_duration, show_small};
use reports::{atomic_file, plot};
use serde::Serialize;
use sim_runner::sweep::capacity::{Assessment, assess, final_rate, offered, scaled, search, sustained};
use sim_runner::sweep::executor::Executor;
use sim_runner::sweep::keep::KeepError;
use sim_runner::sweep::pool::in_order;
use sim_runner::trial::Wanted;
use sim_runner::trial::outcome::Signature;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use super::Host;
use super::args::{CapacityArgs, Seed};
use super::exit::Exit;
use super::overrides::Overrides;
use super::plan::{PlanError, load_simulated, threads};
use super::printer::Printer;
use super::vary::{Varied, Vary};

/// The number of seeds with which the resulting rate is retested, unless `--seeds` is given.
const SEEDS: u64 = 10;

/// A variant of the scenario, with its label in a comparison.
struct Design {
    name: String,
    scenario: Scenario,
}

#[derive(Serialize)]
struct Line<'a> {
    scenario: &'a str,
    seed: u64,
    #[serde(skip_serializing_if = "str::is_empty")]
    design: &'a str,
    #[serde(flatten)]
    point: &'a Point,
    /// Only set for the highest sustained rate.
    #[serde(flatten)]
    held: Option<&'a Held>,
}

/// The result of retesting a rate with several seeds.
#[derive(Default, Serialize)]
struct Held {
    seeds_tried: u64,
    seeds_held: u64,
    /// The first seed that did not sustain the rate, and why.
    #[serde(skip)]
    first_miss: Option<(u64, String)>,
}

struct SearchResult {
    /// The trials of the search, sorted by rate.
    points: Vec<Point>,
    /// The retest of the highest sustained rate.
    held: Option<Held>,
}

impl SearchResult {
    fn print_json(&self, scenario: &str, seed: u64, design: &str, printer: &mut Printer) {
        let (carried, _) = knee(&self.points);
        for point in &self.points {
            let held = self.held.as_ref().filter(|_| carried == Some(point));
            printer.json(&Line {
                scenario,
                seed,
                design,
                point,
                held,
            });
        }
    }
}

/// Searches for the capacity of one design, or of several.
pub fn capacity(args: &CapacityArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, false);
    if let Some(seeds) = args.seeds.as_ref().filter(|seeds| seeds.0.is_empty()) {
        let error = PlanError::NoSeeds(seeds.0.start);
        printer.report(error.render(printer.terminal));
        return printer.end(error.exit());
    }
    let overrides = Overrides {
        assignments: args.assignments.clone(),
        allow: args.allow.clone(),
        ..Overrides::default()
    };
    let scenario = match load_simulated(&args.file, &overrides) {
        Ok(loaded) => loaded.scenario,
        Err(error) => {
            printer.report(error.render(printer.terminal));
            return printer.end(Exit::Usage);
        }
    };
    let seed = args.seed.map_or(scenario.seeds.start, |Seed(seed)| seed);
    let designs = match designs(args, &scenario.case(seed)) {
        Ok(designs) => designs,
        Err(why) => {
            printer.report(format!("error: {why}"));
            return printer.end(Exit::Usage);
        }
    };
    let design = match (&args.vary, &designs[..]) {
        (Some(_), [one]) => format!(" with {}", one.name),
        _ => String::new(),
    };
    let name = terminal(&scenario.name);
    printer.say(format!("{name}{design}, seed {seed}: all producers together"));
    let exit = match &designs[..] {
        [one] => run_one(one, seed, args, &host.simulator, &mut printer),
        several => run_several(several, seed, args, &host.simulator, &mut printer),
    };
    printer.end(exit)
}

/// One design for each value of `--vary`, as if the scenario file had that value.
fn designs(args: &CapacityArgs, scenario: &Scenario) -> Result<Vec<Design>, String> {
    let mut scenario = sustained(scenario, args.duration);
    // Keep only measures with an upper bound. The others demonstrate an anomaly, and say nothing about capacity.
    scenario.measures.retain(|measure| measure.below.is_some());
    let is_silent = offered(&scenario, Duration::ZERO, scenario.duration) <= 0.0;
    if is_silent {
        return Err(
            "no producer has a rate that could be raised\n  hint: add `[[producers]]` with a `rate`".to_owned(),
        );
    }
    let one = Vary {
        what: Varied::Brokers,
        values: vec![scenario.cluster.brokers],
    };
    let Vary { what, values } = args.vary.as_ref().unwrap_or(&one);
    let design = |value: &u32| {
        let mut varied = scenario.clone();
        match what {
            Varied::Brokers => {
                let cluster = &mut varied.cluster;
                cluster.brokers = *value;
                cluster.combined_controllers = cluster.combined_controllers.min(*value);
            }
            Varied::Partitions => varied.topics.iter_mut().for_each(|topic| topic.partitions = *value),
            Varied::Workers => varied.workers.iter_mut().for_each(|group| group.count = *value),
        }
        let name = format!("{}={value}", what.name());
        match parse(&scenario.name, &name, &to_toml(&varied)) {
            Ok(parsed) => Ok(Design {
                name,
                scenario: parsed.scenario,
            }),
            Err(error) => Err(format!(
                "the scenario is impossible like this:\n{}",
                error.render(false)
            )),
        }
    };
    values.iter().map(design).collect()
}

/// Searches one design. Prints a line for each trial, and draws a plot.
fn run_one(design: &Design, seed: u64, args: &CapacityArgs, executor: &dyn Executor, printer: &mut Printer) -> Exit {
    let Design { scenario, .. } = design;
    let name = scenario.name.replace('/', "-");
    let writable = atomic_file::probe(&args.out).map_err(KeepError::at(&args.out));
    if let Err(error) = writable.and_then(|()| Ok(plot::check(&name, &args.out)?)) {
        return PlanError::from(error).report(printer);
    }
    printer.say("   records/s  carried  publish p50       p99  end to end p99     behind  busiest");
    printer.flush();
    let found = explore(
        scenario,
        seed,
        seeds(args, seed),
        threads(args.jobs),
        executor,
        |point| {
            printer.say(row(point));
            printer.flush();
        },
    );
    let found = match found {
        Ok(found) => found,
        Err(why) => {
            printer.report(format!("error: {why}"));
            return Exit::Internal;
        }
    };
    found.print_json(&scenario.name, seed, "", printer);
    let SearchResult { points, held } = found;
    printer.say(summary(&points, final_rate(scenario)));
    if let Some((point, held)) = knee(&points).0.zip(held) {
        let tried = counted(held.seeds_tried, "seed");
        let miss = held
            .first_miss
            .map(|(seed, why)| format!("; with seed {seed}, {}", terminal(&why)));
        printer.say(format!(
            "{} of {tried} held at {}/s{}",
            held.seeds_held,
            rate(point.rate),
            miss.unwrap_or_default()
        ));
        printer.say(storage(scenario, point));
    }
    match plot::capacity(&name, &points, &args.out) {
        Ok(paths) => printer.say(terminal(&format!("plot: {}", paths[0].display()))),
        Err(error) => {
            printer.report(format!("error: failed to {error}"));
            return Exit::Internal;
        }
    }
    Exit::AsExpected
}

/// Searches several designs, and prints a line for each.
fn run_several(
    designs: &[Design],
    seed: u64,
    args: &CapacityArgs,
    executor: &dyn Executor,
    printer: &mut Printer,
) -> Exit {
    let widest = designs.iter().map(|design| design.name.len()).max().unwrap_or(0);
    printer.say(format!("{:widest$}   records/s  seeds held  what limits it", ""));
    printer.flush();
    let work = |design: &&Design| explore(&design.scenario, seed, seeds(args, seed), 1, executor, |_| {});
    let mut exit = Exit::AsExpected;
    let each = |design: &Design, found: Result<SearchResult, String>| {
        let found = match found {
            Ok(found) => found,
            Err(why) => {
                printer.report(format!("error: {}: {why}", design.name));
                exit = Exit::Internal;
                return ControlFlow::Continue(());
            }
        };
        found.print_json(&design.scenario.name, seed, &design.name, printer);
        let SearchResult { points, held } = found;
        let held = held.map_or_else(
            || "-".to_owned(),
            |held| format!("{} of {}", held.seeds_held, held.seeds_tried),
        );
        let (carried, too_high) = knee(&points);
        let carried = carried.map_or_else(|| "-".to_owned(), |point| rate(point.rate));
        let limit = too_high.and_then(|point| point.limit.as_deref());
        let limit = terminal(limit.unwrap_or("nothing so far; higher rates were not tried"));
        printer.say(format!("{:widest$}  {carried:>10}  {held:>10}  {limit}", design.name));
        printer.flush();
        ControlFlow::Continue(())
    };
    in_order(threads(args.jobs), designs.iter(), work, each);
    exit
}

fn seeds(args: &CapacityArgs, first: u64) -> Range<u64> {
    args.seeds
        .as_ref()
        .map_or(first..first.saturating_add(SEEDS), |seeds| seeds.0.clone())
}

/// Searches with `seed`, and retests the result with `seeds`.
///
/// The point for the lowest unsustainable rate names the setting that limits it.
fn explore(
    scenario: &Scenario,
    seed: u64,
    seeds: Range<u64>,
    threads: usize,
    executor: &dyn Executor,
    mut each: impl FnMut(&Point),
) -> Result<SearchResult, String> {
    let mut broke = None;
    let mut run = |scenario: &Scenario| {
        let assessed = broke.is_none().then(|| assess_trial(scenario, seed, executor))?;
        assessed.map_err(|why| broke = Some(why)).ok()
    };
    let mut tried: Vec<(f64, Assessment)> = Vec::new();
    search(|factor| {
        let is_worthwhile = tried.iter().all(|(_, assessment)| assessment.depends_on_rate());
        let Some(assessment) = is_worthwhile.then(|| run(&scaled(scenario, factor))).flatten() else {
            return false;
        };
        each(&assessment.point);
        let is_carried = assessment.point.trouble.is_none();
        tried.push((factor, assessment));
        is_carried
    });
    tried.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    if let Some((factor, too_high)) = tried.iter_mut().find(|(_, tried)| tried.point.trouble.is_some()) {
        too_high.find_setting(&scaled(scenario, *factor), |relaxed| {
            run(relaxed).is_some_and(|assessment| assessment.point.trouble.is_none())
        });
    }
    if let Some(why) = broke {
        return Err(why);
    }
    let carried = tried
        .iter()
        .take_while(|(_, tried)| tried.point.trouble.is_none())
        .last();
    let held = carried.map(|(factor, _)| try_seeds(&scaled(scenario, *factor), seeds, threads, executor));
    Ok(SearchResult {
        held: held.transpose()?,
        points: tried.into_iter().map(|(_, tried)| tried.point).collect(),
    })
}

fn try_seeds(scenario: &Scenario, seeds: Range<u64>, threads: usize, executor: &dyn Executor) -> Result<Held, String> {
    let mut held = Held::default();
    let mut broke = None;
    let work = |seed: &u64| assess_trial(scenario, *seed, executor).map(|assessment| assessment.point.trouble);
    in_order(threads, seeds, work, |seed, problem| {
        held.seeds_tried += 1;
        match problem {
            Ok(None) => held.seeds_held += 1,
            Ok(Some(why)) => _ = held.first_miss.get_or_insert((seed, why)),
            Err(why) => {
                broke = Some(format!("seed {seed}: {why}"));
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    });
    broke.map_or(Ok(held), Err)
}

fn assess_trial(scenario: &Scenario, seed: u64, executor: &dyn Executor) -> Result<Assessment, String> {
    let options = Wanted {
        record: true,
        ..Wanted::default()
    };
    let outcome = executor.outcome(scenario, seed, options);
    if let Some(Signature::Internal(location)) = &outcome.judgement.cause {
        return Err(format!("a trial panicked: {location}: {}", outcome.judgement.evidence));
    }
    Ok(assess(scenario, &outcome))
}

/// The highest sustained rate and the next rate above it. `points` must be sorted by rate.
fn knee(points: &[Point]) -> (Option<&Point>, Option<&Point>) {
    let first = points
        .iter()
        .position(|point| point.trouble.is_some())
        .unwrap_or(points.len());
    (points[..first].last(), points.get(first))
}

/// Formats records per second as an integer, or with three digits if the rate is small.
fn rate(per_second: f64) -> String {
    match per_second {
        10.0.. => show_count(per_second as u64),
        _ => show_small(per_second, 3),
    }
}

fn row(point: &Point) -> String {
    let latency = |span: Span, figure: fn(&reports::latency::Percentiles) -> f64| {
        let latency = point.latencies.get(&span);
        latency.map_or_else(|| "-".to_owned(), |latency| time(figure(latency)))
    };
    format!(
        "{:>12}  {:<7}  {:>11}  {:>8}  {:>14}  {:>9}  {} {:.0} %",
        rate(point.rate),
        if point.trouble.is_none() { "yes" } else { "no" },
        latency(Span::Publish, |latency| latency.p50_ms),
        latency(Span::Publish, |latency| latency.p99_ms),
        latency(Span::EndToEnd, |latency| latency.p99_ms),
        show_count(point.behind),
        point.busiest,
        point.busy * 100.0
    )
}

/// The summary of a search, as in `carries 1,234 records/s, 1.6 times the rate of the file`.
fn summary(points: &[Point], file_rate: f64) -> String {
    let (carried, too_high) = knee(points);
    let mut text = match carried {
        Some(point) => {
            let times = reports::numbers::decimal((point.rate / file_rate * 100.0).round() / 100.0);
            format!(
                "carries {} records/s, {times} times the rate of the file",
                rate(point.rate)
            )
        }
        None => "no rate was shown to be carried".to_owned(),
    };
    if carried.is_some_and(|point| !point.is_steady) {
        text += " (no steady state yet: a backlog is still shrinking, so latencies are too high; raise `--duration`)";
    }
    match too_high {
        Some(point) => {
            let (problem, limit) = (point.trouble.as_deref(), point.limit.as_deref());
            text += &format!(
                "\nat {}/s {}\nwhat limits it: {}",
                rate(point.rate),
                terminal(problem.unwrap_or_default()),
                terminal(limit.unwrap_or_default())
            );
        }
        None => text += "; higher rates were not tried",
    }
    text
}

/// Describes the disk space that the records use and its cost, then compares each broker's share with the rule of
/// thumb.
///
/// For example: `storage: 512 B a record on all disks, 8.4 GB a day at this rate, 59.1 GB in 7d (retention.ms)`
fn storage(scenario: &Scenario, point: &Point) -> String {
    let hardware = &scenario.cluster.hardware;
    let brokers = f64::from(scenario.cluster.brokers);
    let a_day = point.stored * point.rate * 86_400.0;
    let configs = || scenario.topics.iter().map(|topic| &topic.config);
    let limits: BTreeSet<Option<u64>> = configs().map(|config| config.retention_ms.get()).collect();
    let is_by_age = configs().all(|config| !config.cleanup_policy.compacts() && config.retention_bytes.get().is_none());
    let mut text = format!(
        "storage: {} a record on all disks, {} a day at this rate, ",
        size(point.stored as u64),
        size(a_day as u64)
    );
    let mut share = format!("{} records/s", rate(point.rate / brokers));
    match limits.first().filter(|_| is_by_age && limits.len() == 1) {
        None => text += "of which what is kept depends on each topic's retention and compaction",
        Some(None) => text += "for ever",
        Some(Some(kept_for)) => {
            let kept_for = Duration::from_millis(*kept_for);
            let bytes = a_day * kept_for.as_secs_f64() / 86_400.0;
            text += &format!("{} in {} (`retention.ms`)", size(bytes as u64), show_duration(kept_for));
            if let Some(disk_size) = hardware.disk_size {
                let part = bytes / (disk_size as f64 * brokers);
                text += &format!(", {} % of the disks", decimal((part * 100.0).round()));
            }
            if let Some(price) = hardware.disk_price {
                text += &format!(", {} a month at {} a GB", decimal(bytes / 1e9 * price), decimal(price));
            }
            share += &format!(" and {}", size((bytes / brokers) as u64));
        }
    }
    format!("{text}\neach broker: {share}; a rule of thumb is 10,000 records/s and 1 TB, with records below 1 MB")
}
