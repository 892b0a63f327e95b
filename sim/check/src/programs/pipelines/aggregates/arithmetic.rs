//! Which values an aggregate can have, given the inputs that it must and may include.

use std::collections::BTreeSet;

use serde_json::Value;
use sim_events::describe;
use sim_scenario::scenario::Aggregation;

/// The contribution of one input.
#[derive(Clone, Copy)]
pub(super) struct Term<'a> {
    /// `None` adds nothing to a count or a sum, and deletes a last value.
    pub operand: Option<&'a [u8]>,
    /// The input's partition, since inputs are ordered only within a partition.
    pub partition: usize,
    pub is_required: bool,
    pub may_repeat: bool,
}

pub(super) fn number(text: &[u8]) -> Option<f64> {
    let number: f64 = str::from_utf8(text).ok()?.trim().parse().ok()?;
    number.is_finite().then_some(number)
}

/// Whether these terms, oldest first, can give `result`. An absent count or sum is 0.
pub(super) fn can_give(function: Aggregation, terms: &[Term<'_>], result: Option<&[u8]>) -> bool {
    if function == Aggregation::Last {
        return last_values(terms).into_iter().any(|last| match (last, result) {
            (Some(last), Some(result)) => are_equal(last, result),
            _ => last == result,
        });
    }
    let (min, max) = bounds(terms);
    // The service may add in another order, and databases print only 15 digits.
    let magnitude: f64 = terms
        .iter()
        .filter_map(|term| number(term.operand?))
        .map(f64::abs)
        .sum();
    let rounding = magnitude * f64::EPSILON * (terms.len() + 64) as f64;
    result
        .map_or(Some(0.0), number)
        .is_some_and(|result| (min - rounding..=max + rounding).contains(&result))
}

/// Formats the results that the terms can give, for a finding.
pub(super) fn expected(function: Aggregation, terms: &[Term<'_>]) -> String {
    if function == Aggregation::Last {
        return Vec::from_iter(last_values(terms).into_iter().take(3).map(show)).join(" or ");
    }
    let (min, max) = bounds(terms);
    if min < max {
        format!("{min} to {max}")
    } else {
        min.to_string()
    }
}

pub(super) fn show(value: Option<&[u8]>) -> String {
    value.map_or("none".to_owned(), |value| {
        describe::key(value).chars().take(200).collect()
    })
}

fn bounds(terms: &[Term<'_>]) -> (f64, f64) {
    let mut min = 0.0;
    let mut max = 0.0;
    for term in terms {
        let Some(operand) = term.operand.and_then(number).filter(|operand| *operand != 0.0) else {
            continue;
        };
        let smallest = if term.is_required { operand } else { 0.0 };
        let largest = if term.may_repeat {
            operand * f64::INFINITY
        } else {
            operand
        };
        min += smallest.min(largest);
        max += smallest.max(largest);
    }
    (min, max)
}

/// The possible last values: in each partition, the last required operand and those after it.
fn last_values<'a>(terms: &[Term<'a>]) -> Vec<Option<&'a [u8]>> {
    let mut decided = BTreeSet::new();
    let mut values = Vec::new();
    for term in terms.iter().rev() {
        if !decided.contains(&term.partition) {
            values.push(term.operand);
        }
        if term.is_required {
            decided.insert(term.partition);
        }
    }
    if decided.is_empty() {
        values.push(None);
    }
    values
}

/// Compares values as JSON where possible, since a store may reformat a number or a document.
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    match [one, other].map(serde_json::from_slice::<Value>) {
        [Ok(one), Ok(other)] if one.is_f64() || other.is_f64() => one.as_f64() == other.as_f64(),
        [Ok(one), Ok(other)] => one == other,
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses test terms: `?` marks an optional term, `+` one that may repeat, and `|` starts the next partition.
    fn terms(text: &str) -> Vec<Term<'_>> {
        let partitions = text.split('|').enumerate();
        Vec::from_iter(partitions.flat_map(|(partition, words)| {
            words.split_whitespace().map(move |word| Term {
                operand: value(word.trim_end_matches(['?', '+'])),
                partition,
                is_required: !word.ends_with('?'),
                may_repeat: word.ends_with('+'),
            })
        }))
    }

    fn value(word: &str) -> Option<&[u8]> {
        (word != "none").then_some(word.as_bytes())
    }

    #[test]
    fn terms_give_only_their_values() {
        use Aggregation::{Last, Sum};
        for (function, inputs, possible, impossible) in [
            (Sum, "1 2 | 3", "6 6.00", "5 7 none six inf"),
            (Sum, "0.1 0.2", "0.3", "0.3000001"),
            (Sum, "1000000000000 1", "1000000000001", "1000000000000"),
            (Sum, "5 -2? 1?", "3 6", "2 7"),
            (Sum, "5+ 0+", "5 15", "4"),
            (Sum, "-5+", "-5 -10", "0"),
            (Sum, "", "0 none", "1"),
            (Last, "a b c?", "b c", "a none"),
            (Last, "a b | c d", "b d", "a c"),
            (Last, "a none?", "a none", "b"),
            (Last, "a?", "a none", "b"),
            (Last, "5", "5.00", "5.01"),
            (Last, "9007199254740993", "9007199254740993", "9007199254740992"),
            (Last, r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#, r#"{"a":1}"#),
        ] {
            for (results, is_possible) in [(possible, true), (impossible, false)] {
                for result in results.split(' ') {
                    assert_eq!(
                        can_give(function, &terms(inputs), value(result)),
                        is_possible,
                        "{inputs} = {result}"
                    );
                }
            }
        }
    }
}
