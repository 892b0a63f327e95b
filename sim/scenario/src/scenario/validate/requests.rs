//! Validates HTTP requests, and the pipelines that use them as a source.

use super::{Validator, show_duration};
use crate::scenario::request_text::{Segment, segments};
use crate::scenario::{Request, RowSource};

/// Limited because a trial stores the outcome of every request.
const MAX_REQUESTS: f64 = 1e6;

impl Validator<'_> {
    pub(super) fn requests(&mut self) {
        let scenario = self.scenario;
        if !scenario.requests.is_empty() && scenario.programs.iter().all(|group| group.is_load) {
            let hint = "add the service to `[[programs]]`";
            self.add("requests.0", "no program could serve these requests", hint);
        }
        for (index, request) in scenario.requests.iter().enumerate() {
            let path = format!("requests.{index}");
            let earlier = &scenario.requests[..index];
            if earlier.iter().any(|other| other.name == request.name) {
                let message = format!("two requests are named `{}`", request.name);
                self.add(&format!("{path}.name"), message, "rename one");
            }
            if request.name.is_empty() || request.name.contains(char::is_control) {
                let message = "the name is empty or has a control character";
                self.add(&format!("{path}.name"), message, "write one such as `checkout`");
            }
            let has_next = scenario.requests.get(index + 1).is_some_and(|next| !next.is_one_off());
            if request.before_each && (request.rate.is_some() || !has_next) {
                let message = "`before_each` is for a request that stands right before a load";
                self.add(
                    &format!("{path}.before_each"),
                    message,
                    "give a `rate` only to the last of the sequence",
                );
            }
            self.captured_values(&path, request, earlier);
            self.request_times(&path, request);
        }
        for (index, pipeline) in scenario.pipelines.iter().enumerate() {
            if let Some(RowSource::Requests { name, id }) = &pipeline.source {
                self.report(
                    &format!("pipelines.{index}.source"),
                    source(&scenario.requests, name, id.clone()),
                );
            }
        }
    }

    fn captured_values(&mut self, path: &str, request: &Request, earlier: &[Request]) {
        let steps = earlier.iter().rev().take_while(|other| other.before_each);
        let providers = Vec::from_iter(earlier.iter().filter(|other| other.is_one_off()).chain(steps));
        for (key, text) in request.texts() {
            for segment in segments(text).unwrap_or_default() {
                if let Segment::Captured(name) = segment
                    && !providers.iter().any(|other| captures(other, &name))
                {
                    self.add(
                        &format!("{path}.{key}"),
                        format!("no earlier request captures `{name}`"),
                        format!("add `capture = {{ {name} = \"json:FIELD\" }}` to an earlier request without a `rate`"),
                    );
                }
            }
        }
    }

    fn request_times(&mut self, path: &str, request: &Request) {
        if request.rate.is_none() {
            if !request.schedule.is_empty() || !request.start.is_zero() || request.stop.is_some() {
                let hint = "add a `rate`; without one, the request is sent once before the load";
                self.add(path, "`schedule`, `start` and `stop` need a `rate`", hint);
            }
            return;
        }
        self.before_the_end(&format!("{path}.start"), "the load would begin", request.start);
        if let Some(stop) = request.stop.filter(|stop| *stop <= request.start) {
            self.add(
                &format!("{path}.stop"),
                format!("the load stops at {} before it begins", show_duration(stop)),
                format!("`stop` must be after `start`, {}", show_duration(request.start)),
            );
        }
        let before = self.found.len();
        self.bursts(&format!("{path}.schedule"), &request.schedule);
        if self.found.len() == before && request.count(self.scenario.duration) > MAX_REQUESTS {
            let message = "the load would send more than a million requests";
            self.add(&format!("{path}.rate"), message, "lower `rate` or `duration`");
        }
    }
}

fn captures(request: &Request, name: &str) -> bool {
    request.capture.iter().any(|(captured, _)| captured == name)
}

fn source(requests: &[Request], name: &str, id: Option<String>) -> Result<(), (String, String)> {
    let mut loads = requests.iter().filter(|request| request.rate.is_some());
    let Some(load) = loads.find(|request| request.name == name) else {
        let hint = "name one of the `[[requests]]` that has a `rate`";
        return Err((format!("there is no load `{name}`"), hint.to_owned()));
    };
    let hint = "put `${id}` or `${uuid}` into the request, or `capture` a value of its response, and name that in \
                `source`, as in `id = \"ORD-${id}\"` or `id = \"${order}\"`";
    let id = id.or_else(|| load.default_id()).unwrap_or_default();
    let mut placeholders = segments(&id).map_err(|error| (error.to_string(), hint.to_owned()))?;
    placeholders.retain(|segment| !matches!(segment, Segment::Text(_)));
    let is_id = |segment: &Segment| matches!(segment, Segment::Generated(template) if template.has_id());
    let senders = requests.iter().filter(|request| request.before_each).chain([load]);
    let sends_id = senders
        .flat_map(Request::texts)
        .any(|(_, text)| segments(text).unwrap_or_default().iter().any(is_id));
    let identifies = |segment: &Segment| match segment {
        Segment::Captured(name) => captures(load, name),
        _ => sends_id && is_id(segment),
    };
    if id.is_empty() {
        Err((format!("the requests of `{name}` have no id"), hint.to_owned()))
    } else if placeholders.is_empty() || !placeholders.iter().all(identifies) {
        Err((
            format!("`{id}` does not identify a request of `{name}`"),
            hint.to_owned(),
        ))
    } else {
        Ok(())
    }
}
