//! The HTTP load of a draft (`[[requests]]`). Decides which values of the sample requests are made unique, captured
//! from responses, or kept secret.

mod markup;
mod responses;
mod sample;
mod tables;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use reports::secrets::{Redactor, hide};
use sim_check::IdSet;
use sim_check::programs::names;
use sim_scenario::scenario::Capture;

use super::flow::{Dataset, Row};
use super::ids::IdPattern;
use crate::request::SampleRequest;
use sample::{Sample, Slot, Syntax};

/// Requests per second.
pub(super) const RATE: f64 = 2.0;
/// The name of the last sample request, which is the one sent repeatedly.
pub(super) const NAME: &str = "load";
/// The name of the control request: the unchanged sample, which shows whether Trial's changes cause a rejection.
pub(super) const CONTROL: &str = "load-control";
/// The maximum number of values to make unique in a request. Each gets its own prefix digit, from 1 to 9.
const MAX_VARIED: usize = 9;

#[derive(Clone, PartialEq)]
pub(super) struct Load {
    /// The sample requests; never empty. The last is the load itself, and the others prepare for it.
    samples: Vec<Sample>,
    /// Values with this risk or lower are made unique.
    risk: Risk,
    /// The indices of the last sample's slots that are made unique whatever their risk, because some dataset has no
    /// other tracer.
    needed: BTreeSet<usize>,
    /// The indices of the last sample's slots that must stay unchanged, because a new value did not work.
    fixed: BTreeSet<usize>,
    /// The values captured from responses, by name: (index of the sample, part of its response).
    captures: BTreeMap<String, (usize, Capture)>,
    /// The redirect status with which the API signals that it accepted a form.
    redirect: Option<u16>,
    /// Whether this is a probe, which sends each change to the sample separately to find the one that the API rejects.
    is_probe: bool,
}

/// How likely the application is to reject a request if a value is changed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Risk {
    /// The request's own id, or free text.
    Low,
    /// A string that may refer to something that exists, such as a customer.
    Reference,
    /// Any other string, or a number that refers to something.
    High,
}

impl Load {
    pub fn new(requests: Vec<SampleRequest>) -> Option<Load> {
        let samples = Vec::from_iter(requests.into_iter().map(Sample::new));
        let slots = samples.iter().flat_map(|sample| &sample.slots);
        slots.filter(|slot| slot.is_secret).for_each(|slot| hide(&slot.value));
        (!samples.is_empty()).then(|| Load {
            samples,
            risk: Risk::Low,
            needed: BTreeSet::new(),
            fixed: BTreeSet::new(),
            captures: BTreeMap::new(),
            redirect: None,
            is_probe: false,
        })
    }

    /// The number of samples.
    pub fn len(&self) -> usize {
        self.samples.len()
    }

    fn last(&self) -> usize {
        self.samples.len() - 1
    }

    fn slots(&self) -> &[Slot] {
        &self.samples[self.last()].slots
    }

    fn name(&self, sample: usize) -> String {
        if sample == self.last() {
            NAME.to_owned()
        } else {
            format!("{}-{}", self.samples[sample].resource(), sample + 1)
        }
    }

    /// The method and path of the named request, such as `POST /orders`.
    pub fn title(&self, name: &str) -> String {
        let index = (0..self.last()).find(|index| self.name(*index) == name);
        let sample = &self.samples[index.unwrap_or(self.last())];
        self.redact(&format!("{} {}", sample.method, sample.path()))
    }

    /// The load's title with the values that are made unique, such as `POST /orders (new id, email)`.
    pub fn summary(&self) -> String {
        match &Vec::from_iter(self.varied().iter().map(|slot| self.slots()[*slot].name.as_str()))[..] {
            [] => self.title(NAME),
            names => format!("{} (new {})", self.title(NAME), names.join(", ")),
        }
    }

    fn risk_of(&self, slot: &Slot) -> Option<Risk> {
        const TEXTS: &str = "email name username title message msg text content body comment note description subject";
        let name = &slot.name;
        if slot.is_secret || self.capture_for(self.last(), slot).is_some() {
            return None;
        }
        let is_request_id = names::is_id_of(name, "request event message correlation transaction external")
            || names::has_word(name, "idempotency");
        // Only a generic name is safe to change: a `product_name` may have to exist in a catalogue.
        let is_general = names::words(name).len() == 1 || names::has_word(name, "email data payload first last full");
        let is_text = names::ends_in(name, TEXTS) && slot.syntax != Syntax::JsonNumber;
        let is_request_specific = is_request_id
            || names::is_id_of(name, self.samples[self.last()].resource())
            || is_general && (is_text || names::is_id(name));
        let is_prepared = (0..self.last()).any(|sample| self.shares(sample, slot));
        match slot.syntax {
            Syntax::Header => is_request_id.then_some(Risk::Low),
            Syntax::Segment => Some(Risk::Reference),
            _ if is_request_specific && !is_prepared && !slot.is_nested => Some(Risk::Low),
            Syntax::JsonNumber => names::is_id(name).then_some(Risk::High),
            _ if names::is_kind(name) || names::is_time(name) => None,
            _ if slot.is_nested || names::has_word(name, "product item sku") => Some(Risk::High),
            _ if is_text || names::is_id(name) || names::ends_in(name, "customer user") => Some(Risk::Reference),
            _ => Some(Risk::High),
        }
    }

    fn shares(&self, sample: usize, slot: &Slot) -> bool {
        self.samples[sample].identities.contains(&slot.identity)
    }

    /// The indices of the last sample's slots that are made unique.
    fn varied(&self) -> Vec<usize> {
        let slots = self.slots();
        let mut seen = BTreeSet::new();
        let candidates = (0..slots.len())
            .filter(|index| seen.insert(&slots[*index].identity))
            .filter(|index| !self.fixed.contains(index));
        let risks = BTreeSet::from_iter(candidates.filter_map(|index| Some((self.risk_of(&slots[index])?, index))));
        let allowed = risks
            .into_iter()
            .filter(|(risk, index)| *risk <= self.risk || self.needed.contains(index));
        allowed.map(|(_, index)| index).take(MAX_VARIED).collect()
    }

    /// The index of each varied slot, with the pattern of its unique values.
    fn patterns(&self) -> Vec<(usize, IdPattern)> {
        let pattern =
            |(slot, digit): (usize, usize)| (slot, IdPattern::of(&self.slots()[slot].value).distinctive(digit));
        self.varied().into_iter().zip(1..).map(pattern).collect()
    }

    /// A copy that makes riskier values unique too, or `None` if there are none.
    pub fn widened(&self) -> Option<Load> {
        let risks = [Risk::Reference, Risk::High]
            .into_iter()
            .filter(|risk| *risk > self.risk);
        let mut loads = risks.map(|risk| Load { risk, ..self.clone() });
        loads.find(|load| load.varied() != self.varied() || load.first_step() != self.first_step())
    }

    /// A copy that sends the sample unchanged, or `None` if this load already does.
    pub fn unchanged(&self) -> Option<Load> {
        self.keeping(self.varied())
    }

    /// A copy that leaves unchanged the ids of rows that `dataset` had from the start, or `None` if this load changes
    /// none.
    pub fn keeping_references_to(&self, dataset: &Dataset) -> Option<Load> {
        let mut slots = self.varied();
        slots.retain(|index| refers_to(&self.slots()[*index], dataset));
        self.keeping(slots)
    }

    fn keeping(&self, slots: Vec<usize>) -> Option<Load> {
        let mut load = self.clone();
        load.fixed.extend(slots);
        (load.fixed != self.fixed).then_some(load)
    }

    /// A copy with one more unique value: one that occurs in every row of `dataset`, and does not refer to a
    /// `preloaded` row. `None` if there is none.
    pub fn tracing(&self, dataset: &Dataset, preloaded: &[&Dataset]) -> Option<Load> {
        let varied = self.varied();
        let mut search = IdSet::default();
        for slot in self.slots() {
            search.insert(slot.value.as_bytes());
        }
        let values_of = |row: &Row| BTreeSet::from_iter(row.fields.iter().flat_map(|(_, value)| search.find(value)));
        let rows = Vec::from_iter(dataset.rows.iter().map(values_of));
        let candidates = self.slots().iter().enumerate().filter(|(index, slot)| {
            let is_in_every_row = rows.iter().all(|values| values.contains(slot.value.as_bytes()));
            let is_reference = || preloaded.iter().any(|dataset| refers_to(slot, dataset));
            is_in_every_row && !is_reference() && !self.fixed.contains(index) && !varied.contains(index)
        });
        let safest = candidates
            .filter_map(|(index, slot)| Some((self.risk_of(slot)?, index)))
            .min();
        let (_, index) = safest?;
        let mut load = self.clone();
        load.needed.insert(index).then_some(load)
    }

    /// The index of the first sample that must be resent before each request of the load, because each request uses up
    /// what that sample creates.
    fn first_step(&self) -> usize {
        let varied = self.varied();
        let is_step = |sample: &usize| {
            let mut ids = self.captures.iter().filter(|(name, _)| names::is_id(name));
            varied.iter().any(|slot| self.shares(*sample, &self.slots()[*slot]))
                || self.risk > Risk::Low && ids.any(|(_, (source, _))| source == sample)
        };
        (0..self.last()).find(is_step).unwrap_or(self.last())
    }

    /// Maps each secret in the samples to the variable that replaces it in the scenario file.
    fn secrets(&self) -> BTreeMap<&str, String> {
        let mut secrets = BTreeMap::new();
        let mut variables = BTreeSet::new();
        for (index, sample) in self.samples.iter().enumerate() {
            for slot in sample.slots.iter().filter(|slot| slot.is_secret) {
                if secrets.contains_key(&*slot.value) || self.capture_for(index, slot).is_some() {
                    continue;
                }
                // With this prefix, the value is also redacted from the programs' output.
                let mut variable = format!("SECRET_{}", identifier(&slot.name).to_ascii_uppercase());
                while !variables.insert(variable.clone()) {
                    variable += &secrets.len().to_string();
                }
                secrets.insert(&*slot.value, variable);
            }
        }
        secrets
    }

    pub fn variables(&self) -> BTreeSet<String> {
        self.secrets().into_values().collect()
    }

    pub fn redact(&self, text: &str) -> String {
        let slots = self.samples.iter().flat_map(|sample| &sample.slots);
        let secrets = slots.filter(|slot| slot.is_secret).map(|slot| slot.value.as_str());
        Redactor::default().with(secrets).redact(text)
    }

    /// One sentence for each guess that was made about the samples.
    pub fn guesses(&self) -> Vec<String> {
        let name = |slot: &usize| format!("`{}`", self.slots()[*slot].name);
        let varied = Vec::from_iter(self.varied().iter().map(name)).join(", ");
        let mut guesses = Vec::from_iter((!varied.is_empty()).then(|| format!("each request gets a new {varied}")));
        for slot in &self.fixed {
            guesses.push(format!(
                "{} stays as it is, because a new value did not work",
                name(slot)
            ));
        }
        for sample in self.first_step()..self.last() {
            guesses.push(format!(
                "{} is sent before each request",
                self.title(&self.name(sample))
            ));
        }
        for (name, (sample, _)) in &self.captures {
            guesses.push(format!(
                "`{name}` comes from the response to {}",
                self.title(&self.name(*sample))
            ));
        }
        guesses.extend(
            self.redirect
                .map(|status| format!("status {status} means that a request is accepted")),
        );
        let differences = BTreeSet::from_iter(self.samples.iter().flat_map(|sample| &sample.differences));
        guesses.extend(
            differences
                .iter()
                .map(|difference| format!("unlike in the sample, {difference}")),
        );
        guesses
    }
}

/// Whether a slot holds the id of a row in `dataset`.
fn refers_to(slot: &Slot, dataset: &Dataset) -> bool {
    // A short id occurs in most tables by chance, so the names must match too.
    let is_match =
        |field: &str| slot.value.len() >= 6 || names::is_id_of(&slot.name, &dataset.name) && names::is_id(field);
    let mut cells = dataset.rows.iter().flat_map(|row| &row.fields);
    names::is_id(&slot.name)
        && cells.any(|(field, value)| {
            *value == slot.value.as_bytes() && is_match(field) && !dataset.updated.contains(field)
        })
}

fn identifier(name: &str) -> String {
    names::words(name)
        .join("_")
        .replace(|letter: char| !letter.is_ascii(), "_")
}
