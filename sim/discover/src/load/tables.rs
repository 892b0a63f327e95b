//! Turns a load into `[[requests]]`.

use core::time::Duration;
use std::collections::BTreeMap;

use sim_scenario::scenario::Request;
use sim_scenario::toml_file::writer::{self, Written};

use super::{Load, RATE};

/// The time between two requests of a probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(400);

impl Load {
    /// Its tables. The load takes its `rate`, `start` and `stop` from `timing`.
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
        // The load reaches an id such as `ORD-2024-001` by itself, and the sample would look like its duplicate.
        let is_repeat = self.shapes().iter().any(|(slot, shape)| {
            (0..=requests).any(|number| shape.render(number) == self.slots()[*slot].value.as_bytes())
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

    /// A sample with placeholders for what is captured, secret, or one of the load's `varied` slots.
    fn request(&self, sample: usize, varied: &[usize], secrets: &BTreeMap<&str, String>) -> Request {
        let mut shapes = self.shapes();
        shapes.retain(|(index, _)| varied.contains(index));
        let mut request = self.samples[sample].request(|slot| {
            if let Some(name) = self.capture_for(sample, slot) {
                return Some(format!("${{{name}}}"));
            }
            if slot.is_secret {
                return secrets.get(&*slot.value).map(|variable| format!("${{{variable}}}"));
            }
            let (_, shape) = shapes
                .iter()
                .find(|(index, _)| self.slots()[*index].identity == slot.identity)?;
            Some(shape.encoded(|text| slot.encode(text)))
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
    // JSON is easier to edit without escaped quotes.
    table.omit("body");
    table.put_some("body", request.body.as_deref().map(writer::text));
    table
}
