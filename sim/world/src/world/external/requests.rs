//! The HTTP load: keeps the outcomes that its process reports, and lists them for the pipelines that use it as their
//! source.

use serde_json::json;
use sim_events::history::{At, Environment, Listing, SimTime};
use sim_events::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::request_text::{Segment, segments};
use sim_scenario::scenario::{Request, RowSource};

use super::{ProcessCommand, World};

impl World<'_> {
    /// The node of the HTTP load's process, while that is still running.
    pub(super) fn running_load(&self) -> Option<usize> {
        let instance = self.scenario.instances().position(|(group, _)| group.is_load)?;
        self.node_of(1 + instance).filter(|node| self.nodes[*node].is_alive())
    }

    /// Stops the HTTP load if the trial ends early. Otherwise the load exits by itself after its last response.
    pub(super) fn stop_requests(&mut self) {
        let end = self.shared.load_origin.unwrap_or_default() + self.scenario.duration;
        if let Some(node) = self.running_load().filter(|_| SimTime(self.now) < SimTime::after(end)) {
            self.command_process(node, ProcessCommand::Stop);
        }
    }

    pub(super) fn request_ended(&mut self, result: Box<RequestResult>) {
        let at = self.at();
        if let Some(external) = &mut self.external {
            external.requests.insert(result.number, (at, (*result).clone()));
        }
        self.note_everywhere(Environment::RequestEnded(result));
    }

    pub(super) fn list_requests(&mut self) {
        let scenario = self.scenario;
        for (pipeline, spec) in scenario.pipelines.iter().enumerate() {
            if let Some(RowSource::Requests { name, id }) = &spec.source
                && let Some(load) = scenario.requests.iter().find(|load| load.name == *name)
            {
                let id = id.clone().or_else(|| load.default_id()).unwrap_or_default();
                self.note_everywhere(Environment::Listed(Box::new(Listing {
                    pipeline,
                    is_source: true,
                    output: listing(load, &id, &self.results_of(load)),
                })));
            }
        }
    }

    /// Why the trial cannot pass, if some HTTP load had no request accepted. Loads that are a pipeline's source are
    /// skipped, because the pipeline reports that itself.
    pub(in crate::world) fn unaccepted_load(&self) -> Option<String> {
        let is_source = |load: &Request| {
            let mut sources = self.scenario.pipelines.iter().map(|pipeline| &pipeline.source);
            sources.any(|source| matches!(source, Some(RowSource::Requests { name, .. }) if *name == load.name))
        };
        let mut loads = self
            .scenario
            .requests
            .iter()
            .filter(|load| load.rate.is_some() && !is_source(load));
        loads.find_map(|load| {
            let results = self.results_of(load);
            // A load without any results is not an error, because `trial serve` sends no requests.
            let why = check_accepted(&results).err().filter(|_| !results.is_empty())?;
            Some(format!("the load {why}"))
        })
    }

    fn results_of(&self, load: &Request) -> Vec<&(At, RequestResult)> {
        let results = self.external.iter().flat_map(|external| external.requests.values());
        results.filter(|(_, result)| result.name == load.name).collect()
    }
}

fn check_accepted(results: &[&(At, RequestResult)]) -> Result<(), String> {
    let (_, last) = results.last().ok_or("sent no request")?;
    if results
        .iter()
        .all(|(_, result)| result.outcome != RequestOutcome::Accepted)
    {
        return Err(format!("had no request accepted: {last}; see {}-1.log", Request::HOST));
    }
    Ok(())
}

/// One line of JSON for each request that has an id, or the reason why the load cannot serve as a source.
fn listing(load: &Request, template: &str, results: &[&(At, RequestResult)]) -> Result<String, String> {
    check_accepted(results)?;
    let pieces = segments(template).map_err(|error| error.to_string())?;
    let mut lines = String::new();
    for (at, result) in results {
        if let Some(id) = id_of(&pieces, result) {
            let line = json!({
                "id": id,
                "outcome": result.outcome,
                "note": result.to_string(),
                "step": at.step,
                "due": at.time.0.saturating_sub(result.latency.as_nanos() as u64),
                "ended": at.time.0,
            });
            lines.extend([line.to_string(), "\n".to_owned()]);
        } else if result.outcome == RequestOutcome::Accepted {
            let name = &load.name;
            return Err(format!(
                "lacks an id: {result} without `{template}`; check the `capture` of {name}"
            ));
        }
    }
    Ok(lines)
}

fn id_of(segments: &[Segment], result: &RequestResult) -> Option<String> {
    let parts = segments.iter().map(|segment| match segment {
        Segment::Text(text) => Some(text.clone()),
        Segment::Generated(template) => String::from_utf8(template.render(result.number, b"", 0, 0)).ok(),
        Segment::Captured(name) | Segment::Variable(name) => {
            let (_, value) = result.captured.iter().find(|(captured, _)| captured == name)?;
            Some(value.clone())
        }
    });
    parts.collect()
}
