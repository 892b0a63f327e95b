//! A trial in the Trace Event Format, the JSON that Perfetto and `chrome://tracing` open.

use serde_json::{Value, json};

use crate::html::series::{Lag, series};
use crate::html::timeline::Timeline;
use crate::record::RunRecord;

/// The pid of the trace process that holds faults, findings and series. Each node gets one of the following pids.
const SIMULATOR: usize = 1;

/// The events of a trace under construction.
#[derive(Default)]
struct Trace(Vec<Value>);

pub(crate) fn trace(record: &RunRecord, timeline: Option<&Timeline>) -> String {
    let mut trace = Trace::default();
    trace.process(SIMULATOR, "simulator");
    for fault in &record.faults {
        trace.span(SIMULATOR, "fault", &fault.name, (fault.from, fault.to), &json!({}));
    }
    for series in series(record, Lag::PerConsumer) {
        for (bucket, value) in series.values.iter().enumerate() {
            trace.0.extend(value.map(|value| {
                let name = format!("{}: {}", series.chart, series.name);
                let time = micros(bucket as f64 * series.step);
                json!({"ph": "C", "pid": SIMULATOR, "name": name, "ts": time, "args": {series.unit: value}})
            }));
        }
    }
    if let Some(timeline) = timeline {
        trace.timeline(timeline);
    }
    let events: Vec<String> = trace.0.iter().map(Value::to_string).collect();
    format!(
        "{{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n{}\n]}}\n",
        events.join(",\n")
    )
}

impl Trace {
    fn timeline(&mut self, timeline: &Timeline) {
        let process = |node: usize| SIMULATOR + 1 + node;
        let (events, messages) = (&timeline.events, &timeline.messages);
        let text = |event: usize| &timeline.strings[events.text[event]];
        for (index, node) in timeline.nodes.iter().enumerate() {
            self.process(process(index), &node.name);
        }
        for outage in &timeline.outages {
            let (times, details) = ((outage.from, outage.to), json!({"cause": outage.cause}));
            self.span(process(outage.node), "outage", &outage.state, times, &details);
        }
        for (index, time) in events.time.iter().enumerate() {
            let pid = events.node[index].map_or(SIMULATOR, process);
            let partition = events.partition[index].map(|partition| &timeline.partitions[partition]);
            self.0.push(json!({
                "ph": "i", "s": "t", "pid": pid, "tid": pid, "ts": micros(*time),
                "cat": timeline.kinds[events.kind[index]], "name": text(index),
                "args": {"step": events.step[index], "partition": partition},
            }));
        }
        for (index, (sent, received)) in messages.sent.iter().zip(&messages.received).enumerate() {
            let details = json!({"to": timeline.nodes[messages.to[index]].name, "text": text(messages.event[index])});
            let (label, times) = (
                &timeline.strings[messages.label[index]],
                (*sent, received.unwrap_or(*sent)),
            );
            self.span(process(messages.from[index]), "message", label, times, &details);
        }
    }

    fn process(&mut self, pid: usize, name: &str) {
        for kind in ["process_name", "thread_name"] {
            let event = json!({"ph": "M", "pid": pid, "tid": pid, "name": kind, "args": {"name": name}});
            self.0.push(event);
        }
    }

    /// Adds a span as a pair of async events, because the format requires other duration events to nest.
    fn span(&mut self, pid: usize, category: &str, name: &str, (from, to): (f64, f64), details: &Value) {
        let id = format!("{:#x}", self.0.len());
        for (phase, time) in [("b", from), ("e", to)] {
            self.0.push(json!({
                "ph": phase, "pid": pid, "tid": pid, "ts": micros(time), "cat": category, "name": name,
                "id2": {"local": id}, "args": details,
            }));
        }
    }
}

fn micros(seconds: f64) -> u64 {
    (seconds * 1e6).round() as u64
}
