//! Learns from the responses to the samples: their tokens and ids, and which changes the API rejects.

use sim_check::programs::names;
use sim_events::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::Capture;

use super::sample::{Slot, Syntax};
use super::{Load, NAME, identifier};
use crate::fields;
use crate::flow::{Dataset, Kind, Row};

const TOKEN: &str = "token";
/// The prefix of the load's row fields that come from the request, followed by the slot's index and name. Fields
/// without it come from the response.
const REQUEST: &str = "request:";
/// The maximum length of a response body that may be an id.
const MAX_ID_BYTES: usize = 64;

fn is_accepted(result: &RequestResult) -> bool {
    result.outcome == RequestOutcome::Accepted
}

/// The values of a response, each named as `capture` would name it.
fn values(result: &RequestResult) -> Vec<(String, Vec<u8>)> {
    let body = result.body.trim();
    let mut values = fields::of_json("json:", body.as_bytes());
    if values.is_empty() && (1..=MAX_ID_BYTES).contains(&body.len()) {
        values.push(("body".to_owned(), body.trim_matches('"').into()));
    }
    let segment = result
        .location
        .iter()
        .filter_map(|url| url.trim_end_matches('/').rsplit('/').next());
    values.extend(segment.map(|segment| ("location".to_owned(), segment.into())));
    values
}

/// Converts a name from [`values`] to a capture.
fn capture(part: &str) -> Capture {
    match part.strip_prefix("json:") {
        Some(path) => Capture::Json(path.to_owned()),
        None if part == "location" => Capture::Location,
        None => Capture::Body,
    }
}

impl Load {
    /// The name of the value captured from an earlier response that replaces this slot, if any.
    pub(super) fn capture_for(&self, sample: usize, slot: &Slot) -> Option<&String> {
        let fits = |name: &str| match name {
            TOKEN => slot.syntax == Syntax::Header && names::ends_in(&slot.name, "authorization token"),
            _ => names::is_id(&slot.name) && names::is_id_of(name, &slot.name),
        };
        let mut earlier = self.captures.iter().filter(|(_, (source, _))| *source < sample);
        earlier.find(|(name, _)| fits(name)).map(|(name, _)| name)
    }

    fn id_name(&self, sample: usize) -> String {
        let resource = identifier(self.samples[sample].resource());
        let singular = match resource.strip_suffix("ies") {
            Some(stem) => format!("{stem}y"),
            None => resource.strip_suffix('s').unwrap_or(&resource).to_owned(),
        };
        format!("{singular}_id").trim_start_matches('_').to_owned()
    }

    /// Passes the tokens and ids from earlier responses on to later requests. The values in the samples are stale,
    /// since they come from another run.
    pub fn link(&mut self, results: &[RequestResult]) {
        if let Some(result) = results.iter().rfind(|result| result.name == NAME)
            && let (Some(302 | 303), Some(location)) = (result.status, &result.location)
            && !names::has_word(location, "login signin sign auth oauth2 error")
        {
            self.redirect = result.status;
        }
        for sample in 0..self.last() {
            let name = self.name(sample);
            let response = results.iter().find(|result| result.name == name && is_accepted(result));
            let parts = Vec::from_iter(response.into_iter().flat_map(values).map(|(part, _)| part));
            let is_token =
                |part: &&String| names::ends_in(part, "token jwt access") && !names::has_word(part, "refresh csrf");
            if let Some(part) = parts.iter().find(is_token) {
                self.captures.entry(TOKEN.to_owned()).or_insert((sample, capture(part)));
                for later in &mut self.samples[sample + 1..] {
                    later.add_default_header("Authorization", "Bearer ");
                }
            }
            let id = self.id_name(sample);
            let is_id =
                |part: &&String| ["id", "_id", "location"].contains(&names::leaf(part)) || names::is_id_of(part, &id);
            let mut later = self.samples[sample + 1..].iter().flat_map(|later| &later.slots);
            let is_used = later.any(|slot| names::is_id(&slot.name) && names::is_id_of(&id, &slot.name));
            if let Some(part) = parts.iter().find(is_id).filter(|_| is_used) {
                self.captures.entry(id).or_insert((sample, capture(part)));
            }
        }
    }

    /// The accepted requests as a dataset. Each row has the unique values that a request sent and received.
    pub fn dataset(&self, results: &[RequestResult]) -> Dataset {
        let patterns = self.patterns();
        let row = |result: &RequestResult| {
            let sent = patterns.iter().map(|(slot, pattern)| {
                let field = format!("{REQUEST}{slot}:{}", self.slots()[*slot].name);
                (field, pattern.render(result.number))
            });
            let sent = Vec::from_iter(sent);
            // Drop values that merely echo the request. They need no capture, and are known even if the response is
            // lost.
            let mut received = values(result);
            received.retain(|(_, value)| sent.iter().all(|(_, sent_value)| sent_value != value));
            Row {
                fields: [sent, received].concat(),
                ..Row::default()
            }
        };
        let accepted = results
            .iter()
            .filter(|result| result.name == NAME && is_accepted(result));
        Dataset {
            name: self.title(NAME),
            kind: Kind::Load,
            rows: accepted.map(row).collect(),
            ..Dataset::default()
        }
    }

    /// The id template for a pipeline's `source`, if the ids are in this field of [`Load::dataset`]. Adds a capture if
    /// one is needed.
    pub fn source_id(&mut self, field: &str) -> String {
        let slot = field
            .strip_prefix(REQUEST)
            .and_then(|rest| rest.split(':').next()?.parse().ok());
        if let Some((_, pattern)) = self.patterns().iter().find(|(index, _)| Some(*index) == slot) {
            return pattern.template();
        }
        let capture = (self.last(), capture(field));
        let mut name = self.id_name(self.last());
        while name == "id" || self.captures.get(&name).is_some_and(|other| *other != capture) {
            name = format!("other_{name}");
        }
        self.captures.insert(name.clone(), capture);
        format!("${{{name}}}")
    }

    /// A probe that finds out which change the API rejects, or `None` if nothing is changed.
    pub fn probe(&self) -> Option<Load> {
        (!self.varied().is_empty()).then(|| Load {
            is_probe: true,
            ..self.clone()
        })
    }

    /// The slots that each request of a probe changes. The first two requests change nothing. Then, for each slot, one
    /// changes only that slot, and one all the others.
    pub(super) fn variants(&self) -> Vec<Vec<usize>> {
        let varied = self.varied();
        let without = |slot: &usize| Vec::from_iter(varied.iter().copied().filter(|other| other != slot));
        let pairs = varied.iter().flat_map(|slot| [vec![*slot], without(slot)]);
        [Vec::new(), Vec::new()].into_iter().chain(pairs).collect()
    }

    /// Stops changing the values that a probe's results blame for the rejection. Returns whether there are any.
    pub fn fix_refused(&mut self, results: &[RequestResult]) -> bool {
        let result = |variant: usize| results.iter().find(|result| result.name == format!("{NAME}-{variant}"));
        let was_accepted = |variant: usize| result(variant).is_some_and(is_accepted);
        let response = |variant: usize| result(variant).map(|result| (result.status, &result.body));
        let varied = Vec::from_iter(self.varied().into_iter().zip((2..).step_by(2)));
        if let Some((slot, _)) = varied.iter().find(|(_, alone)| was_accepted(alone + 1)) {
            self.fixed.insert(*slot);
            return true;
        }
        // Do not blame a change that got the same response as resending the unchanged sample. Both requests may have
        // been rejected for repeating the sample's id.
        let is_blamed = |alone: usize| was_accepted(0) && !was_accepted(alone) && response(alone) != response(1);
        let blamed = Vec::from_iter(
            varied
                .iter()
                .filter(|(_, alone)| is_blamed(*alone))
                .map(|(slot, _)| *slot),
        );
        self.fixed.extend(&blamed);
        !blamed.is_empty()
    }
}
