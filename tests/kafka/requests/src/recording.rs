//! Recordings of Kafka's responses, which let tests check Trial without running Kafka.
//!
//! After a header line, each sequence starts with a line `sequence SEED STEPS`. Each of its exchanges follows as a line
//! with the API, the version, a digest of the request and the normalized response. The requests are regenerated from
//! the seed.

use std::fmt::Write;

use serde_json::Value;

use crate::{Counters, Exchange, Sequence};

/// The suffix of a recording's first line.
const HEADER: &str = "format 1. Written by `tests/kafka/compare --record requests`.";

/// Kafka's response to one request, as a recording stores it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Observed {
    pub api: String,
    pub version: i16,
    /// A digest of the normalized request.
    pub request: u32,
    /// The normalized response.
    pub response: Value,
}

impl Observed {
    pub fn of(exchange: &Exchange) -> Observed {
        Observed {
            api: exchange.api.clone(),
            version: exchange.version,
            request: digest(exchange),
            response: exchange.response.clone(),
        }
    }
}

pub(crate) fn digest(exchange: &Exchange) -> u32 {
    // Sort the keys, because their order in `serde_json` depends on its cargo features.
    let mut request = exchange.request.clone();
    request.sort_all_objects();
    crc32c::crc32c(format!("{} {} {request}", exchange.api, exchange.version).as_bytes())
}

/// Formats a recording. Each sequence is given as its seed and its exchanges, which may stop before the last step.
pub fn write(release: &str, sequences: &[(u64, &[Exchange])]) -> String {
    let mut text = format!("# Responses of Apache Kafka {release}, {HEADER}\n");
    for (seed, exchanges) in sequences {
        let _ = writeln!(
            text,
            "sequence {seed} {}",
            exchanges.last().map_or(0, |last| last.step + 1)
        );
        for of in *exchanges {
            let _ = writeln!(text, "{} {} {:08x} {}", of.api, of.version, digest(of), of.response);
        }
    }
    text
}

/// Reads a recording.
pub fn read(text: &str) -> Result<Vec<(Sequence, Vec<Observed>)>, String> {
    let mut lines = text.lines().zip(1..);
    if !lines.next().is_some_and(|(line, _)| line.ends_with(HEADER)) {
        return Err(format!("line 1 does not end with `{HEADER}`"));
    }
    let mut sequences: Vec<(Sequence, Vec<Observed>)> = Vec::new();
    for (line, number) in lines {
        let mut parse = || {
            match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
                ["sequence", seed, steps] => {
                    let sequence = Sequence::new(seed.parse().ok()?).without(steps.parse().ok()?..usize::MAX);
                    sequences.push((sequence, Vec::new()));
                }
                [api, version, request, response] => sequences.last_mut()?.1.push(Observed {
                    api: api.to_owned(),
                    version: version.parse().ok()?,
                    request: u32::from_str_radix(request, 16).ok()?,
                    response: serde_json::from_str(response).ok()?,
                }),
                _ => return None,
            }
            Some(())
        };
        parse().ok_or_else(|| format!("line {number} is neither a sequence nor an exchange"))?;
    }
    Ok(sequences)
}

/// Selects a few sequences that together cover every API version and error in `sequences`. A response that is allowed
/// to differ entirely tests nothing, so it does not count.
pub fn representatives<'a>(sequences: &[(u64, &'a [Exchange])]) -> Vec<(u64, &'a [Exchange])> {
    let covered_by = |exchange: &Exchange| {
        let mut counters = Counters::default();
        if exchange.accepted.iter().all(|(_, field)| !field.is_empty()) {
            counters.add(&[Observed::of(exchange)], &[]);
        }
        let versions = counters
            .versions
            .into_iter()
            .map(|(api, version)| (api, format!("v{version}")));
        versions.chain(counters.errors).collect::<Vec<_>>()
    };
    let mut left: Vec<Vec<_>> = sequences
        .iter()
        .map(|(_, all)| all.iter().map(covered_by).collect())
        .collect();
    let mut chosen = Vec::new();
    loop {
        let gain = |index: &usize| std::collections::BTreeSet::from_iter(left[*index].iter().flatten()).len();
        let Some(best) = (0..left.len()).max_by_key(gain).filter(|best| gain(best) > 0) else {
            chosen.sort_by_key(|(seed, _)| *seed);
            return chosen;
        };
        chosen.push(sequences[best]);
        let covered = left[best].concat();
        for of_exchange in left.iter_mut().flatten() {
            of_exchange.retain(|item| !covered.contains(item));
        }
    }
}
