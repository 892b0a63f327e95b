//! `rate_file` of producers: their rate follows a CSV file, as monitoring tools and spreadsheets export it.
//!
//! Parsing a scenario replaces the file with `rate` and `schedule`, so that saved and shrunk scenarios do not need it.
//! `sheet` finds the rows, `series` the rates in them, and `times`, `numbers` and `units` parse single cells.

mod error;
mod numbers;
mod series;
mod sheet;
mod times;
mod units;

use core::ops::Range;
use core::time::Duration;

use toml::de::{DeTable, DeValue};

use self::error::RateFileError;
pub use self::series::Selection;
use super::rate::{MAX_RATE, RateChange};
use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::{text, texts};

/// The maximum file size.
pub const MAX_BYTES: u64 = 8 << 20;
/// The maximum number of rate steps made from a file. A plot could not show more, since it has fewer time intervals.
const MAX_STEPS: usize = 500;

const ALL: &str = "all";

section! {
    /// A file of rates, and how to read it.
    pub struct RateFile is RATE_FILE {
        name: "producers.rate_file",
        meaning: "a CSV file of at most 8 MiB with the rate of the whole group over time",
        rules: &[],
    }

    path: String,
        key("path", String, Required, "the file, relative to this one");
    series: Selection => value(Selection::read, Selection::write),
        key("series", Either(&[Word(&[ALL]), NonEmpty(&String)]), Words("the only one in the file"),
            "the time series to add up, each named by its column header or by the label of its rows");
    per: Duration,
        key("per", PositiveDuration, Value("\"1s\""),
            "the unit of time of the values: `\"1m\"` if they are records per minute");
    scale: f64,
        key("scale", Number(0.0, MAX_RATE), Value("1"), "every value is multiplied by this");
    over: Option<Duration>,
        key("over", PositiveDuration, Words("from the producers' `start` to their `stop`"),
            "how much simulated time it takes to play the whole file");
    decimal: Option<String> => value(word, |word| word.as_deref().map(text)),
        key("decimal", Word(&["point", "comma"]), Words("as the values show"),
            "the decimal separator, if values such as `1,234` are ambiguous");
    dates: Option<String> => value(word, |word| word.as_deref().map(text)),
        key("dates", Word(&["day-first", "month-first"]), Words("as the dates show"),
            "how to read dates such as `01/02/2024`, if they are ambiguous and the order matters");
}

fn word(value: &Value<'_>) -> Option<Option<String>> {
    Some(Some(value.word()?.to_owned()))
}

impl Selection {
    fn read(value: &Value<'_>) -> Option<Selection> {
        if value.is_text() {
            let name = value.text()?;
            if name != ALL {
                value.problem(
                    "`series` is `\"all\"` or a list of names",
                    format!("write `series = [{}]`", text(name)),
                );
            }
            return Some(Selection::All);
        }
        let names = value.list()?;
        if names.is_empty() {
            value.problem("`series` names no series", "write at least one, or `\"all\"`");
        }
        let names = names.iter().map(|name| Some(name.text()?.to_owned()));
        names.collect::<Option<_>>().map(Selection::Named)
    }

    fn write(&self) -> Option<String> {
        match self {
            Selection::Only => None,
            Selection::All => Some(text(ALL)),
            Selection::Named(names) => Some(texts(names)),
        }
    }
}

impl RateFile {
    /// The rate steps for each of `count` producers that run during `active`. The first step is at its start.
    pub(super) fn steps(
        &self,
        bytes: &[u8],
        count: u32,
        active: Range<Duration>,
    ) -> Result<Vec<RateChange>, RateFileError> {
        let content = sheet::text(bytes)?;
        let samples = {
            let sheet = sheet::Sheet::read(&content)?;
            let times = sheet.times(self.dates.as_deref().map(|order| order == "day-first"))?;
            let decimal = self
                .decimal
                .as_deref()
                .map(|word| if word == "comma" { ',' } else { '.' });
            let options = series::Options {
                decimal,
                per: Some(self.per.as_secs_f64()).filter(|seconds| *seconds != 1.0),
                is_scaled: self.scale != 1.0,
            };
            series::samples(&sheet, &times, &self.series, &options)?
        };
        let over = self.over.unwrap_or(active.end.saturating_sub(active.start));
        let factor = self.scale / f64::from(count.max(1));
        let step = |(share, value): (f64, f64)| {
            let micros = libm::round(over.as_secs_f64() * share * 1e6) as u64;
            let rate: f64 = format!("{:.5e}", value * factor).parse().unwrap_or(f64::INFINITY);
            if rate > MAX_RATE {
                let message = format!("it asks for more than {MAX_RATE} records per second");
                return Err(RateFileError::new(
                    message,
                    "choose a series of records, or lower `scale`",
                ));
            }
            Ok(RateChange::step(active.start + Duration::from_micros(micros), rate))
        };
        let mut steps = downsample(&samples)
            .into_iter()
            .map(step)
            .collect::<Result<Vec<_>, _>>()?;
        steps.dedup_by(|next, previous| next.rate == previous.rate);
        Ok(steps)
    }
}

/// Reduces (time, value) samples to at most [`MAX_STEPS`] values, each with its start as a fraction of the total time.
/// A sample holds until the next, and the last one for the median interval. Neighbours are averaged, which preserves
/// the number of records.
fn downsample(samples: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let mut lengths: Vec<f64> = samples.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
    let mut sorted = lengths.clone();
    sorted.sort_by(f64::total_cmp);
    lengths.push(sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or(1.0));
    let (total, size) = (lengths.iter().sum::<f64>(), samples.len().div_ceil(MAX_STEPS));
    let merged = |(part, lengths): (&[(f64, f64)], &[f64])| {
        let records: f64 = part
            .iter()
            .zip(lengths)
            .map(|((_, value), length)| value * length)
            .sum();
        (
            (part[0].0 - samples[0].0) / total,
            records / lengths.iter().sum::<f64>(),
        )
    };
    samples.chunks(size).zip(lengths.chunks(size)).map(merged).collect()
}

/// Every file that a scenario's text names as a `rate_file`, with the byte offset of its name.
pub fn named_in(text: &str) -> Vec<(String, usize)> {
    fn visit(value: &toml::Spanned<DeValue<'_>>, keys: (bool, bool), found: &mut Vec<(String, usize)>) {
        match value.get_ref() {
            DeValue::String(name) if keys == (true, true) => found.push((name.to_string(), value.span().start)),
            DeValue::Array(items) => items.iter().for_each(|item| visit(item, keys, found)),
            DeValue::Table(table) => {
                for (key, inner) in table {
                    let key = key.get_ref();
                    visit(inner, (keys.0 || key == "rate_file", keys.1 || key == "path"), found);
                }
            }
            _ => {}
        }
    }
    let mut found = Vec::new();
    if text.contains("rate_file") {
        let (document, _) = DeTable::parse_recoverable(text);
        if let Some(producers) = document.get_ref().get("producers") {
            visit(producers, (false, false), &mut found);
        }
    }
    found
}
