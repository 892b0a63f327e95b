//! Turns a load into `[[requests]]`.

use core::time::Duration;
use std::collections::BTreeMap;

use sim_scenario::scenario::Request;
use sim_scenario::toml_file::writer::{self, Written};

use super::{Load, RATE};

/// The time between two requests of a probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(400);

impl Load {
    /// The load's `[[requests]]` tables. Its `rate`, `start` and `stop` are taken from `timing`.
    pub fn tables(&self, timing: &Request, hides_secrets: bool) -> Vec<Written> {
        let secrets = if hides_secrets { self.secrets() } else { BTreeMap::new() };
        let first_step = self.first_step();
        let mut requests = Vec::from_iter((0..first_step).map(|sample| self.request(sample, &[], &secrets)));
        let variants = if self.is_probe {
            self.variants()
        } else {
            vec![self.varied()]
        };
        for (varied, number) in variants.iter().zip(0..) {
            for sample in first_step..self.len() {
                let mut request = self.request(sample, varied, &secrets);
                if self.is_probe {
                    request.name = format!("{}-{number}", request.name);
                }
                if sample < self.last() {
                    request.before_each = true;
                } else if self.is_probe {
                    request.rate = Some(1.0);
                    request.start = PROBE_INTERVAL * number;
                    request.stop = Some(request.start + Duration::from_secs(1));
                } else {
                    request.rate = timing.rate;
                    request.start = timing.start;
                    request.stop = timing.stop;
                }
                requests.push(request);
            }
        }
        requests.iter().map(table).collect()
    }

    /// The tables that send the unchanged sample once, shortly before `end`. A load without changes needs none.
    pub fn control(&self, end: Duration) -> Vec<Written> {
        let requests = (end.as_secs_f64() * RATE) as u64;
        // Skip the control request if the load will generate the sample's own id, such as `ORD-2024-001`: it would look
        // like a duplicate.
        let is_repeat = self.patterns().iter().any(|(slot, pattern)| {
            (0..=requests).any(|number| pattern.render(number) == self.slots()[*slot].value.as_bytes())
        });
        if self.varied().is_empty() || is_repeat {
            return Vec::new();
        }
        let control = |sample| {
            let mut request = self.request(sample, &[], &BTreeMap::new());
            request.name += "-control";
            request.before_each = sample < self.last();
            if !request.before_each {
                request.rate = Some(10.0);
                request.start = end.saturating_sub(Duration::from_millis(200));
                request.stop = Some(request.start + Duration::from_millis(100));
            }
            table(&request)
        };
        (self.first_step()..self.len()).map(control).collect()
    }

    /// A sample as a request, with placeholders for captured values, secrets and the `varied` slots.
    fn request(&self, sample: usize, varied: &[usize], secrets: &BTreeMap<&str, String>) -> Request {
        let mut patterns = self.patterns();
        patterns.retain(|(index, _)| varied.contains(index));
        let mut request = self.samples[sample].request(|slot| {
            if let Some(name) = self.capture_for(sample, slot) {
                return Some(format!("${{{name}}}"));
            }
            if slot.is_secret {
                return secrets.get(&*slot.value).map(|variable| format!("${{{variable}}}"));
            }
            let (_, pattern) = patterns
                .iter()
                .find(|(index, _)| self.slots()[*index].identity == slot.identity)?;
            Some(pattern.encoded(|text| slot.encode(text)))
        });
        request.name = self.name(sample);
        if sample == self.last() {
            request.accept.extend(self.redirect);
        }
        for (name, (source, capture)) in &self.captures {
            if *source == sample {
                request.capture.push((name.clone(), capture.clone()));
            }
        }
        request
    }
}

fn table(request: &Request) -> Written {
    let mut table = request.write();
    // Rewrite `body` so that its quotes need no escaping, which makes the JSON easier to edit.
    table.omit("body");
    table.put_some("body", request.body.as_deref().map(writer::text));
    table
}
