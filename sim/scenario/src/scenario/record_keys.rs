//! `keys` of producers: which keys their records have.

use core::time::Duration;

use crate::toml_file::keys::{Rule, belongs};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{section, together};
use crate::toml_file::writer::{Written, float, text};

section! {
    /// The keys of records.
    #[derive(Default)]
    pub struct RecordKeys is KEYS {
        name: "producers.keys",
        meaning: "how keys are drawn",
        rules: &[
            belongs("exponent", "distribution", &["zipf"], &[]),
            belongs("share", "distribution", &["hot"], &[]),
            belongs("start", "distribution", &["hot"], &[]),
            belongs("stop", "distribution", &["hot"], &[]),
            Rule::Excludes("salted", &["compound"]),
        ],
    }

    distribution: Keys => together(Keys::read, Keys::write),
        key("distribution", Word(&["uniform", "zipf", "hot"]), Required, "`uniform`, `zipf` or `hot`"),
        key("count", Whole(1, 10_000_000), Required, "how many keys there are"),
        key("exponent", Number(0.0, 100.0), Value("1.0"), "for `zipf`: key number k has weight 1/k^exponent"),
        key("share", Probability, Value("0.5"),
            "for `hot`: the share of all records that the one hot key gets, 0 to 1");
    strategy: KeyStrategy => together(KeyStrategy::read, KeyStrategy::write),
        key("salted", Whole(1, 1_000_000), Words("none: the key as it is"),
            "adds a random number below this to each key. A hot key then spreads over partitions, and its records lose \
             their order"),
        key("compound", Whole(1, 1_000_000), Words("none: the key as it is"),
            "adds a second field with this many values to each key. A hot key then spreads over partitions, and \
             records with the same key and field keep their order");
    start: Option<Duration>,
        key("start", Duration, Words("from the beginning"),
            "for `hot`: when the key becomes hot; until then keys are uniform");
    stop: Option<Duration>,
        key("stop", Duration, Words("never"), "for `hot`: when keys become uniform again");
}

impl RecordKeys {
    /// Whether the `hot` distribution's key is hot at this time in the scenario.
    pub fn is_hot_at(&self, time: Duration) -> bool {
        self.start.is_none_or(|start| start <= time) && self.stop.is_none_or(|stop| time < stop)
    }

    /// Reads `"none"`, or a table.
    pub(super) fn read_value(value: &Value<'_>) -> Option<RecordKeys> {
        if value.is_table() {
            return Some(RecordKeys::read(&value.table()?));
        }
        let word = value.text()?;
        if word != "none" {
            value.problem(
                format!("`keys` cannot be `{word}`"),
                "write `\"none\"` or `{ distribution = \"zipf\", count = 1000, exponent = 1.0 }`",
            );
        }
        Some(RecordKeys::default())
    }

    /// Writes `"none"`, or a table.
    pub(super) fn write_value(&self) -> String {
        match self.distribution {
            Keys::None => text("none"),
            _ => self.write().inline(),
        }
    }
}

impl From<Keys> for RecordKeys {
    fn from(distribution: Keys) -> RecordKeys {
        RecordKeys {
            distribution,
            ..RecordKeys::default()
        }
    }
}

/// How keys are drawn.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum Keys {
    /// No keys, so the sticky partitioner chooses the partition.
    #[default]
    None,
    /// All `count` keys are equally likely.
    Uniform { count: u64 },
    /// Key number k with weight 1/k^exponent.
    Zipf { count: u64, exponent: f64 },
    /// One hot key gets a share of all records, and the other keys are equally likely.
    Hot {
        count: u64,
        /// The hot key's share of all records, from 0 to 1.
        share: f64,
    },
}

impl Keys {
    fn read(table: &Table<'_>) -> Option<Keys> {
        let count = table.required("count").and_then(|value| value.count());
        let distribution = table.required("distribution")?.word()?;
        table.reject_inapplicable_keys("distribution", distribution);
        let number = |name: &str| table.read(name, |value| value.number());
        Some(match distribution {
            "uniform" => Keys::Uniform { count: count? },
            "zipf" => Keys::Zipf {
                count: count?,
                exponent: number("exponent")?,
            },
            _ => Keys::Hot {
                count: count?,
                share: number("share")?,
            },
        })
    }

    fn write(&self, written: &mut Written) {
        let (distribution, count, more) = match *self {
            Keys::None => return,
            Keys::Uniform { count } => ("uniform", count, None),
            Keys::Zipf { count, exponent } => ("zipf", count, Some(("exponent", exponent))),
            Keys::Hot { count, share } => ("hot", count, Some(("share", share))),
        };
        written.put("distribution", text(distribution));
        written.put("count", count);
        if let Some((name, number)) = more {
            written.put(name, float(number));
        }
    }
}

/// How a producer turns a drawn key into the record's key, which determines how its records spread over partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum KeyStrategy {
    /// The key is unchanged, so all of its records go to one partition, in order.
    #[default]
    Plain,
    /// The key plus a random salt below this number. A hot key spreads over partitions and loses its order.
    Salted(u32),
    /// The key plus a second field with this many distinct values. A hot key spreads over partitions, and each pair
    /// keeps its order.
    Compound(u32),
}

impl KeyStrategy {
    fn read(table: &Table<'_>) -> Option<KeyStrategy> {
        let (salted, compound) = (table.get("salted"), table.get("compound"));
        if let (Some(_), Some(compound)) = (&salted, &compound) {
            compound.problem("keys are `salted` or `compound`, not both", "remove one");
        }
        let [salts, values] = [salted, compound].map(|value| value?.count());
        salts.map(KeyStrategy::Salted).or(values.map(KeyStrategy::Compound))
    }

    fn write(&self, written: &mut Written) {
        match self {
            KeyStrategy::Plain => {}
            KeyStrategy::Salted(salts) => written.put("salted", salts),
            KeyStrategy::Compound(values) => written.put("compound", values),
        }
    }
}
