//! What the responses to the samples say: their tokens and ids, and which changes the API refuses.

use sim_check::programs::names;
use sim_events::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::Capture;

use super::sample::{Slot, Syntax};
use super::{Load, NAME, identifier};
use crate::fields;
use crate::flow::{Kind, Place, Row};

const TOKEN: &str = "token";
/// Precedes the index and the name of a slot in a field of the load's rows. Other fields are parts of the response.
const REQUEST: &str = "request:";
/// A longer body is no id.
const LONGEST_ID: usize = 64;

fn is_accepted(result: &RequestResult) -> bool {
    result.outcome == RequestOutcome::Accepted
}

/// The values of a response, each named as `capture` would name it.
fn values(result: &RequestResult) -> Vec<(String, Vec<u8>)> {
    let body = result.body.trim();
    let mut values = fields::of_json("json:", body.as_bytes());
    if values.is_empty() && (1..=LONGEST_ID).contains(&body.len()) {
        values.push(("body".to_owned(), body.trim_matches('"').into()));
    }
    let segment = result
        .location
        .iter()
        .filter_map(|url| url.trim_end_matches('/').rsplit('/').next());
    values.extend(segment.map(|segment| ("location".to_owned(), segment.into())));
    values
}

/// The capture of a part that [`values`] has named.
fn capture(part: &str) -> Capture {
    match part.strip_prefix("json:") {
        Some(path) => Capture::Json(path.to_owned()),
        None if part == "location" => Capture::Location,
        None => Capture::Body,
    }
}

impl Load {
    /// The earlier response's value that replaces a slot of a sample.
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

    /// Passes the tokens and ids that earlier requests got on to later ones. Those in the samples are of another run.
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

    /// The accepted requests, with the unique values that they had and got.
    pub fn place(&self, results: &[RequestResult]) -> Place {
        let shapes = self.shapes();
        let row = |result: &RequestResult| {
            let sent = shapes.iter().map(|(slot, shape)| {
                let field = format!("{REQUEST}{slot}:{}", self.slots()[*slot].name);
                (field, shape.render(result.number))
            });
            let sent = Vec::from_iter(sent);
            // An echo needs no capture. The request also has the value if its response is lost.
            let mut received = values(result);
            received.retain(|(_, value)| sent.iter().all(|(_, own)| own != value));
            Row {
                fields: [sent, received].concat(),
                ..Row::default()
            }
        };
        let accepted = results
            .iter()
            .filter(|result| result.name == NAME && is_accepted(result));
        Place {
            name: self.title(NAME),
            kind: Kind::Load,
            rows: accepted.map(row).collect(),
            ..Place::default()
        }
    }

    /// The `source` of a pipeline whose ids are in this field of [`Load::place`]. It adds the capture that it needs.
    pub fn source_id(&mut self, field: &str) -> String {
        let slot = field
            .strip_prefix(REQUEST)
            .and_then(|rest| rest.split(':').next()?.parse().ok());
        if let Some((_, shape)) = self.shapes().iter().find(|(index, _)| Some(*index) == slot) {
            return shape.template();
        }
        let capture = (self.last(), capture(field));
        let mut name = self.id_name(self.last());
        while name == "id" || self.captures.get(&name).is_some_and(|other| *other != capture) {
            name = format!("other_{name}");
        }
        self.captures.insert(name.clone(), capture);
        format!("${{{name}}}")
    }

    /// The requests that show which change is refused, unless nothing is changed.
    pub fn probe(&self) -> Option<Load> {
        (!self.varied().is_empty()).then(|| Load {
            is_probe: true,
            ..self.clone()
        })
    }

    /// The slots that each request of a probe changes: none twice, and then for each slot only it, and all but it.
    pub(super) fn variants(&self) -> Vec<Vec<usize>> {
        let varied = self.varied();
        let without = |slot: &usize| Vec::from_iter(varied.iter().copied().filter(|other| other != slot));
        let pairs = varied.iter().flat_map(|slot| [vec![*slot], without(slot)]);
        [Vec::new(), Vec::new()].into_iter().chain(pairs).collect()
    }

    /// Leaves alone the values that a probe's results blame. Returns whether they blame any.
    pub fn fix_refused(&mut self, results: &[RequestResult]) -> bool {
        let result = |variant: usize| results.iter().find(|result| result.name == format!("{NAME}-{variant}"));
        let was_accepted = |variant: usize| result(variant).is_some_and(is_accepted);
        let answer = |variant: usize| result(variant).map(|result| (result.status, &result.body));
        let varied = Vec::from_iter(self.varied().into_iter().zip((2..).step_by(2)));
        if let Some((slot, _)) = varied.iter().find(|(_, alone)| was_accepted(alone + 1)) {
            self.fixed.insert(*slot);
            return true;
        }
        // An API that refuses a repeated id also does so when something else has changed.
        let is_blamed = |alone: usize| was_accepted(0) && !was_accepted(alone) && answer(alone) != answer(1);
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
