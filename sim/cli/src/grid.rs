//! `run --vary`: expands each scenario into one scenario per combination of settings.

use core::str::FromStr;
use std::collections::BTreeMap;

use reports::escape::printable;
use reports::summary::Cell;
use sim_runner::load::files::Loaded;
use sim_scenario::secrets::masked_assignment;
use sim_scenario::toml_file::assignment::Assignment;

use super::overrides::Overrides;

const MAX_CELLS: usize = 256;

/// The assignments of one varied key. Never empty.
#[derive(Clone, Debug)]
pub struct Axis(Vec<Assignment>);

/// Each cell with the overrides that reproduce it from the original file, by the name of the cell's scenario.
pub type Cells = BTreeMap<String, (Cell, Overrides)>;

#[derive(Debug, thiserror::Error)]
pub enum GridError {
    #[error("the grid has {0} cells, and at most {MAX_CELLS} are allowed")]
    TooLarge(usize),
    #[error("`{}` is varied, and also given to another --vary or to --set", printable(.0))]
    RepeatedKey(String),
    #[error("`time` cannot be varied, because all trials of a run use the same kind of clock")]
    Time,
    #[error("`{}` cannot be varied, because its values are secrets and would name the results", printable(.0))]
    Secret(String),
}

impl GridError {
    pub fn hint(&self) -> &'static str {
        match self {
            GridError::TooLarge(_) => "begin with a few values that are far apart, then vary around the best",
            GridError::RepeatedKey(_) => "list all of its values in one --vary",
            GridError::Time => "run once with `--set time=virtual`, and once with `--set time=real`",
            GridError::Secret(_) => "run once for each value, with `--set`",
        }
    }
}

/// Replaces each scenario with its cells, which `load` reads. Without axes, a scenario keeps its name and does not
/// become a cell.
pub fn expand<E: From<GridError>>(
    scenarios: &[Loaded],
    axes: &[Axis],
    shared: &Overrides,
    load: impl Fn(&Loaded, &Overrides) -> Result<Loaded, E>,
) -> Result<(Vec<Loaded>, Cells), E> {
    let combinations = combinations(axes, &shared.assignments)?;
    let mut expanded = Vec::new();
    let mut cells = Cells::new();
    for base in scenarios {
        for (index, settings) in combinations.iter().enumerate() {
            let mut overrides = shared.clone();
            overrides.assignments.extend_from_slice(settings);
            let mut loaded = load(base, &overrides)?;
            if !settings.is_empty() {
                let label = Vec::from_iter(settings.iter().map(Assignment::as_str)).join(",");
                loaded.scenario.name = format!("{}/{label}", base.scenario.name);
                let mut cell = Cell::default();
                cell.scenario.clone_from(&base.scenario.name);
                cell.index = index;
                let scenario = &loaded.scenario;
                cell.has_bounded_checks = !scenario.forbid.is_empty()
                    || !scenario.at_most.is_empty()
                    || !scenario.at_least.is_empty()
                    || !scenario.counts_at_most.is_empty()
                    || !scenario.counts_at_least.is_empty();
                cell.settings = settings.iter().map(|it| (it.key().into(), it.value().into())).collect();
                cells.insert(loaded.scenario.name.clone(), (cell, overrides));
            }
            expanded.push(loaded);
        }
    }
    Ok((expanded, cells))
}

/// Every combination of the axes' values. The last axis changes fastest.
fn combinations(axes: &[Axis], fixed: &[Assignment]) -> Result<Vec<Vec<Assignment>>, GridError> {
    let size = axes
        .iter()
        .map(|Axis(values)| values.len())
        .fold(1, usize::saturating_mul);
    if size > MAX_CELLS {
        return Err(GridError::TooLarge(size));
    }
    let mut combinations = vec![Vec::new()];
    for Axis(values) in axes {
        let key = values[0].key();
        if key == "time" {
            return Err(GridError::Time);
        }
        if values.iter().any(|one| masked_assignment(one.as_str()) != one.as_str()) {
            return Err(GridError::Secret(key.to_owned()));
        }
        if fixed.iter().chain(&combinations[0]).any(|other| other.key() == key) {
            return Err(GridError::RepeatedKey(key.to_owned()));
        }
        combinations = combinations
            .iter()
            .flat_map(|earlier| {
                values
                    .iter()
                    .map(move |value| earlier.iter().chain([value]).cloned().collect())
            })
            .collect();
    }
    Ok(combinations)
}

impl FromStr for Axis {
    type Err = String;

    /// Reads `KEY=2,3,6` and `KEY=2..6`. A range includes its end, like that of `capacity --vary`.
    fn from_str(text: &str) -> Result<Axis, String> {
        let (key, list) = text
            .split_once('=')
            .ok_or("write KEY=VALUES, such as `workers.billing.count=2,3,6`")?;
        let mut assignments = Vec::new();
        for item in split(list) {
            for value in values(item.trim())? {
                let assignment = format!("{key}={value}").parse()?;
                if assignments.contains(&assignment) {
                    return Err(format!("`{}` is listed twice", printable(&value)));
                }
                assignments.push(assignment);
            }
        }
        Ok(Axis(assignments))
    }
}

/// Expands a range into its numbers. Any other item is returned as it is.
fn values(item: &str) -> Result<Vec<String>, String> {
    if item.is_empty() {
        return Err("a value is missing; write a list such as `2,3,6`, or a range such as `2..6`".to_owned());
    }
    let is_numeric = item
        .trim_start_matches('-')
        .starts_with(|first: char| first.is_ascii_digit());
    let Some((first, last)) = item.split_once("..").filter(|_| is_numeric) else {
        return Ok(vec![item.to_owned()]);
    };
    let (Ok(first), Ok(last)) = (first.parse::<i64>(), last.parse::<i64>()) else {
        return Err("a range takes two whole numbers, such as `2..6`; list other values, such as `1s,5s`".to_owned());
    };
    if first > last {
        return Err(format!("the range {item} is empty; write the lower number first"));
    }
    if first.abs_diff(last) >= MAX_CELLS as u64 {
        return Err(format!(
            "a grid has at most {MAX_CELLS} cells; list a few values, such as `{first},{last}`"
        ));
    }
    Ok((first..=last).map(|number| number.to_string()).collect())
}

/// Splits at the commas that are outside quotes and brackets.
fn split(list: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0_usize;
    let mut quote = None;
    let mut is_escaped = false;
    list.split(move |next| {
        match (quote, next) {
            _ if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(open), _) if open == next => quote = None,
            (None, '"' | '\'') => quote = Some(next),
            (None, '[' | '{' | '(') => depth += 1,
            (None, ']' | '}' | ')') => depth = depth.saturating_sub(1),
            (None, ',') => return depth == 0,
            _ => {}
        }
        false
    })
}
