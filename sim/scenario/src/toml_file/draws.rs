//! Draws a value per seed wherever a file gives a choice or a range instead of a fixed value.
//!
//! Drawing happens before the reader runs, so the reader only sees fixed values. Each draw has its own random stream,
//! named after its key path, so adding or removing a draw does not change the others.

use core::ops::Range;
use core::time::Duration;
use std::sync::OnceLock;

use broker_core::random::Random;
use reports::units;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::error::Problem;
use super::keys::{Section, Type};
use super::writer;

/// Examples of the draw syntax, each with an explanation.
pub const EXAMPLES: [(&str, &str); 5] = [
    (
        "rate = { from = 10, to = 500 }",
        "a number, a length of time or a size from the one to the other",
    ),
    (
        "rate = { from = 10, to = 500, log = true }",
        "the same, with 10 to 50 as likely as 100 to 500",
    ),
    (
        "config = { acks = { choose = [\"1\", \"all\"] } }",
        "one of these values",
    ),
    (
        "brokers = [3, 5]",
        "the same, for plain values outside of `config`; a list of targets means all of them",
    ),
    (
        "[[faults]] … sometimes = 0.5",
        "a table that is there for half of the seeds: in lists of tables, and `[nemesis]`",
    ),
];

pub(super) const CHOOSE: &str = "choose";
const FROM: &str = "from";
const TO: &str = "to";
const LOG: &str = "log";
/// The key that includes a table for only a fraction of the seeds.
pub const SOMETIMES: &str = "sometimes";
/// The help text of [`SOMETIMES`].
pub const SOMETIMES_MEANS: &str = "the share of seeds that have this table (default: all)";

/// Storage for the text of drawn numbers.
///
/// A parsed document borrows its text, so the text of drawn numbers must outlive the document.
#[derive(Default)]
pub struct Numbers(Vec<OnceLock<String>>);

impl Numbers {
    /// Allocates an empty slot for each range in `document`, for [`draw`] to fill.
    pub(crate) fn slots_for(document: &DeTable<'_>) -> Numbers {
        let ranges = document.values().map(count_ranges).sum();
        Numbers(vec![OnceLock::new(); ranges])
    }

    /// The numbers that `seed` draws in `document`.
    pub fn of(document: &DeTable<'_>, section: &'static Section, seed: u64) -> Numbers {
        let numbers = Numbers::slots_for(document);
        draw(&mut document.clone(), section, seed, &numbers);
        numbers
    }
}

/// The draws made for one seed. Spans are byte ranges of the file's text.
#[derive(Clone, Default)]
pub struct Draws {
    /// The span of each choice, range and `sometimes` probability.
    pub locations: Vec<Range<usize>>,
    /// The spans of the values that were chosen.
    pub chosen: Vec<Range<usize>>,
    /// The keys whose values vary with the seed.
    pub keys: Vec<DrawnKey>,
    /// The path and the keys of each table that `sometimes` left out.
    pub(crate) absent: Vec<(String, Vec<String>)>,
}

/// A key whose value is drawn per seed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DrawnKey {
    /// The key's path, with list entries identified by name or index: `producers.app.rate`.
    pub path: String,
    /// The span of the key's choice, range or probability.
    pub span: Range<usize>,
    /// Whether the choice is written as a plain list, which can be mistaken for "all of these".
    pub is_bare_list: bool,
}

/// Replaces the choices and ranges in `document` with the values that `seed` draws. Returns the draws made, and a
/// problem for each invalid one.
pub fn draw<'i>(
    document: &mut DeTable<'i>,
    section: &'static Section,
    seed: u64,
    numbers: &'i Numbers,
) -> (Draws, Vec<Problem>) {
    let mut drawer = Drawer {
        seed,
        locations: numbers.0.iter(),
        ..Drawer::default()
    };
    drawer.table(document, Some(section), "");
    (drawer.draws, drawer.problems)
}

#[derive(Default)]
struct Drawer<'i> {
    seed: u64,
    draws: Draws,
    problems: Vec<Problem>,
    /// The unused slots of [`Numbers`].
    locations: core::slice::Iter<'i, OnceLock<String>>,
}

impl<'i> Drawer<'i> {
    fn table(&mut self, entries: &mut DeTable<'i>, section: Option<&'static Section>, path: &str) {
        let mut left_out = Vec::new();
        for (key, value) in entries.iter_mut().filter(|(_, value)| may_draw(value.get_ref())) {
            let takes = section.and_then(|section| Some(section.key(key.get_ref())?.takes));
            if matches!(takes, Some(Type::Strings)) {
                continue;
            }
            let path = format!("{path}.{}", key.get_ref());
            if let DeValue::Table(table) = value.get_mut()
                && !self.is_included(table, &path)
            {
                left_out.push(key.get_ref().to_string());
                continue;
            }
            self.value(value, takes, &path);
        }
        for key in left_out {
            entries.remove(key.as_str());
        }
    }

    fn value(&mut self, value: &mut Spanned<DeValue<'i>>, takes: Option<Type>, path: &str) {
        let span = value.span();
        let is_plain = takes.is_some_and(Type::is_scalar);
        let (is_bare_list, varies) = match value.get_ref() {
            DeValue::Array(choices) => (true, is_plain && choices.len() > 1),
            DeValue::Table(table) => (false, is_draw(table, takes)),
            _ => (false, false),
        };
        if varies {
            self.note(path, span.clone(), is_bare_list);
        }
        let drawn = match value.get_mut() {
            DeValue::Array(choices) if is_plain => self.choose(choices, &span, path),
            DeValue::Table(table) if varies => match table.get(CHOOSE) {
                Some(choices) => match choices.get_ref() {
                    DeValue::Array(choices) => self.choose(choices, &span, path),
                    _ => self.error(&span, "`choose` must be a list", "write `{ choose = [1, 2] }`"),
                },
                None => self.number(table, &span, path),
            },
            DeValue::Table(table) if is_plain && [CHOOSE, FROM, TO].iter().any(|key| table.contains_key(*key)) => {
                let hint = "write a value, `{ choose = [1, 2] }` or `{ from = 10, to = 500 }`";
                self.error(&span, "this table is no choice and no range", hint)
            }
            DeValue::Table(table) => {
                return self.table(table, takes.and_then(Type::section), path);
            }
            DeValue::Array(items) => return self.items(items, takes.and_then(Type::items), path),
            _ => return,
        };
        if let Some(drawn) = drawn {
            *value = drawn;
            // A chosen table may contain further draws.
            if !is_plain {
                self.value(value, takes, &format!("{path} "));
            }
        }
    }

    /// Draws within the items of a list. Tables are identified by name, so adding or removing one does not change the
    /// draws of the others.
    fn items(&mut self, items: &mut DeArray<'i>, takes: Option<Type>, path: &str) {
        let all = core::mem::replace(items, DeArray::new());
        for (index, mut item) in all.into_iter().enumerate() {
            let name = item.get_ref().get("name").and_then(|name| name.get_ref().as_str());
            let path = match name {
                Some(name) => format!("{path}.{name}"),
                None => format!("{path}.{index}"),
            };
            if let DeValue::Table(table) = item.get_mut()
                && !self.is_included(table, &path)
            {
                continue;
            }
            self.value(&mut item, takes, &path);
            items.push(item);
        }
    }

    /// Removes the `sometimes` key from `table`, and returns whether this seed includes the table.
    fn is_included(&mut self, table: &mut DeTable<'i>, path: &str) -> bool {
        let Some(probability) = table.remove(SOMETIMES) else {
            return true;
        };
        self.draws.locations.push(probability.span());
        self.note(path, probability.span(), false);
        match number_of(probability.get_ref()).filter(|probability| (0.0..=1.0).contains(probability)) {
            Some(probability) if self.random(path).chance(probability) => true,
            Some(_) => {
                let keys = table.keys().map(|key| key.get_ref().to_string());
                self.draws.absent.push((path.to_owned(), keys.collect()));
                false
            }
            None => {
                let hint = "a number from 0 to 1: the share of seeds that have this table";
                self.error::<()>(&probability.span(), "`sometimes` must be a probability", hint);
                true
            }
        }
    }

    fn choose(&mut self, choices: &DeArray<'i>, span: &Range<usize>, path: &str) -> Option<Spanned<DeValue<'i>>> {
        self.draws.locations.push(span.clone());
        if choices.is_empty() {
            return self.error(span, "there is nothing to choose from", "name at least one value");
        }
        let index = self.random(path).below(choices.len() as u64) as usize;
        self.draws.chosen.push(choices[index].span());
        Some(choices[index].clone())
    }

    fn number(&mut self, table: &DeTable<'i>, span: &Range<usize>, path: &str) -> Option<Spanned<DeValue<'i>>> {
        self.draws.locations.push(span.clone());
        let mut random = self.random(path);
        let is_log = matches!(table.get(LOG).map(Spanned::get_ref), Some(DeValue::Boolean(true)));
        let ends = [FROM, TO].map(|end| table.get(end).map(|value| Bound::of(value.get_ref())));
        let [Some(Some(from)), Some(Some(to))] = ends else {
            let hint = "write `{ from = 10, to = 500 }`, with two numbers, lengths of time or sizes";
            return self.error(span, "a range needs `from` and `to`", hint);
        };
        let Some(text) = from.draw(to, is_log, &mut random) else {
            let hint = "`from` is the smaller one, both are of one kind, and with `log` above zero";
            return self.error(span, "this range has no values", hint);
        };
        let text = self.locations.next()?.get_or_init(|| text);
        let parsed = DeValue::parse(text).expect("a number that was just written");
        Some(Spanned::new(span.clone(), parsed.into_inner()))
    }

    fn note(&mut self, path: &str, span: Range<usize>, is_bare_list: bool) {
        // Remove the spaces that `Self::value` appends to a key when it descends into a chosen table.
        let path = path.trim_start_matches('.').trim_end().replace(" .", ".");
        self.draws.keys.push(DrawnKey {
            path,
            span,
            is_bare_list,
        });
    }

    fn random(&self, path: &str) -> Random {
        Random::new(self.seed, &format!("draw {path}"))
    }

    fn error<T>(&mut self, span: &Range<usize>, message: &str, hint: &str) -> Option<T> {
        self.problems.push(Problem::new(span.clone(), message).hint(hint));
        None
    }
}

/// An upper bound on the number of ranges in a value.
fn count_ranges(value: &Spanned<DeValue<'_>>) -> usize {
    match value.get_ref() {
        DeValue::Table(table) => {
            usize::from(table.contains_key(FROM)) + table.values().map(count_ranges).sum::<usize>()
        }
        DeValue::Array(items) => items.iter().map(count_ranges).sum(),
        _ => 0,
    }
}

/// Whether a value can be a draw, or contain one.
fn may_draw(value: &DeValue<'_>) -> bool {
    matches!(value, DeValue::Table(_) | DeValue::Array(_))
}

/// Whether an inline table is a choice or a range, rather than an ordinary table.
pub(super) fn is_draw(table: &DeTable<'_>, takes: Option<Type>) -> bool {
    if matches!(takes, Some(Type::Strings)) {
        return false;
    }
    let has_only = |names: &[&str]| table.keys().all(|key| names.contains(&key.get_ref().as_ref()));
    // A table that declares a `from` key, such as a network link, is not a range.
    let has_ends = takes
        .and_then(Type::section)
        .is_some_and(|section| section.key(FROM).is_some());
    table.contains_key(CHOOSE) && has_only(&[CHOOSE])
        || !has_ends && (table.contains_key(FROM) || table.contains_key(TO)) && has_only(&[FROM, TO, LOG])
}

/// One end of a range.
#[derive(Clone, Copy)]
enum Bound {
    Integer(i64),
    Number(f64),
    Time(Duration),
    Size(u64),
}

impl Bound {
    fn of(value: &DeValue<'_>) -> Option<Bound> {
        match value {
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
                .ok()
                .map(Bound::Integer),
            DeValue::Float(_) => number_of(value).map(Bound::Number),
            DeValue::String(text) => match (units::duration(text), units::bytes(text)) {
                (Ok(time), _) => Some(Bound::Time(time)),
                (_, Ok(size)) => Some(Bound::Size(size)),
                _ => None,
            },
            _ => None,
        }
    }

    /// Draws a value between `self` and `to`, inclusive, and formats it as TOML.
    fn draw(self, to: Bound, is_log: bool, random: &mut Random) -> Option<String> {
        match (self, to) {
            (Bound::Integer(from), Bound::Integer(to)) => {
                let width = to.checked_sub(from).and_then(|width| u64::try_from(width).ok())?;
                let drawn = match is_log {
                    true => (logarithmic(from as f64, to as f64 + 1.0, random)? as i64).min(to),
                    false => from + random.within(0..=width) as i64,
                };
                Some(drawn.to_string())
            }
            (Bound::Time(from), Bound::Time(to)) => {
                let nanos = between(from.as_nanos() as u64, to.as_nanos() as u64, is_log, random)?;
                Some(writer::duration(Duration::from_nanos(nanos)))
            }
            (Bound::Size(from), Bound::Size(to)) => Some(between(from, to, is_log, random)?.to_string()),
            (Bound::Integer(from), Bound::Number(to)) => {
                Bound::Number(from as f64).draw(Bound::Number(to), is_log, random)
            }
            (Bound::Number(from), Bound::Integer(to)) => {
                Bound::Number(from).draw(Bound::Number(to as f64), is_log, random)
            }
            (Bound::Number(from), Bound::Number(to)) if from <= to => {
                let drawn = match is_log {
                    true => logarithmic(from, to, random)?,
                    false => from + (to - from) * random.unit(),
                };
                Some(writer::float(drawn.clamp(from, to)))
            }
            _ => None,
        }
    }
}

/// Draws a number between `from` and `to`, inclusive. For readability, it is rounded to three significant digits if the
/// range allows.
fn between(from: u64, to: u64, is_log: bool, random: &mut Random) -> Option<u64> {
    if from > to {
        return None;
    }
    let drawn = match is_log {
        true => logarithmic(from as f64, to as f64, random)? as u64,
        false => random.within(from..=to),
    };
    let digits = drawn.checked_ilog10().unwrap_or(0);
    let step = 10_u64.pow(digits.saturating_sub(2));
    Some((drawn / step * step).clamp(from, to))
}

fn logarithmic(from: f64, to: f64, random: &mut Random) -> Option<f64> {
    let is_possible = 0.0 < from && from <= to;
    is_possible.then(|| from * libm::exp(libm::log(to / from) * random.unit()))
}

fn number_of(value: &DeValue<'_>) -> Option<f64> {
    match value {
        DeValue::Integer(number) => number.as_str().parse().ok(),
        DeValue::Float(number) => number.as_str().parse().ok().filter(|number: &f64| number.is_finite()),
        _ => None,
    }
}
