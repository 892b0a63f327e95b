//! `filter`: selects the pipeline inputs that must produce a result.

use super::matching::{MATCH, Match};
use crate::toml_file::keys::Section;
use crate::toml_file::reader::Table;
use crate::toml_file::section::{Binding, section, strings, value};

section! {
    /// Selects inputs by the value of one of their parts, such as a field.
    pub struct Filter is FILTER {
        name: "pipelines.filter",
        meaning: "the conditions that an input must meet to have a result. An input that lacks the part named in `by` \
         must have no result",
        rules: &[],
    }

    by: Match => value(Match::read, |by| Some(by.write())),
        key("by", Form(&MATCH), Required, "the part of the record to test, written like `match`");
    keep: Vec<String> => strings(),
        key("keep", List(&String), Words("any"), "selects records in which `by` has one of these values");
    drop: Vec<String> => strings(),
        key("drop", List(&String), Words("none"), "selects records in which `by` has none of these values");
    at_least: Option<f64>,
        key("at_least", Number(-1e18, 1e18), Words("no bound"),
            "selects records in which `by` is a number of at least this");
    below: Option<f64>,
        key("below", Number(-1e18, 1e18), Words("no bound"),
            "selects records in which `by` is a number less than this");
}

pub(super) const ONLY_INPUTS: Section = Section {
    name: "pipelines.only_inputs",
    meaning: "the conditions that a record or a row must meet to be an input",
    ..FILTER
};

pub(super) const ONLY_OUTPUTS: Section = Section {
    name: "pipelines.only_outputs",
    meaning: "the conditions that a record or a row must meet to be a result",
    ..FILTER
};

/// Binds a filter to a key other than `filter`.
pub(super) fn selection<'a>() -> Binding<'a, Option<Filter>> {
    value(
        |value| Some(Some(Filter::read_checked(&value.table()?))),
        |filter: &Option<Filter>| Some(filter.as_ref()?.write().inline()),
    )
}

impl Filter {
    pub(super) fn read_checked(table: &Table<'_>) -> Filter {
        let filter = Filter::read(table);
        if filter.by.is_search() && filter.at_least.or(filter.below).is_some() {
            table.problem(
                "`contains` gives no number to compare",
                "name the number's field in `by`",
            );
        }
        filter
    }

    /// Whether an input passes the filter, given the part that `by` selects.
    pub fn accepts(&self, part: &[u8]) -> bool {
        let is_among = |values: &[String]| values.iter().any(|value| value.as_bytes() == part);
        let number = str::from_utf8(part).ok().and_then(|text| text.parse::<f64>().ok());
        (self.keep.is_empty() || is_among(&self.keep))
            && !is_among(&self.drop)
            && self
                .at_least
                .is_none_or(|min| number.is_some_and(|number| number >= min))
            && self
                .below
                .is_none_or(|bound| number.is_some_and(|number| number < bound))
    }
}
