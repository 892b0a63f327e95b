//! Judges the `transform` steps of a transaction history as the work of four kinds of service at once: a plain worker,
//! a worker that forwards its inputs, a pipeline, and a pipeline that counts each input under its own key. For the
//! pipelines, input `A` is a producer's retry of input `a`.

use std::collections::BTreeMap;

use broker_core::protocol::Record;
use broker_core::trace::Event;
use broker_core::types::Timestamp;
use sim_check::Checks;
use sim_events::checks::Findings;
use sim_events::history::{At, Entry, Environment, Hop, Listing, NOWHERE, Observer, Transformed, Uid, What};
use sim_scenario::scenario::parse::parse;

use crate::interpreter;
use crate::script::{Step, feed_steps};
use crate::transactions::V1;
use crate::transactions::script::{self, Cluster};

const SERVICES: &str = r#"duration = "1s"
    topics = [{ name = "orders" }, { name = "out" }]
    workers = [{ name = "w", group = "g", topics = ["orders"] }]
    pipelines = [
        { input = "orders", outputs = ["out"], match = "key", group = "g", guarantee = "GUARANTEE" },
        { input = "orders", outputs = ["out"], match = "key", group = "g", guarantee = "GUARANTEE", aggregate = { function = "count", result = "value" } },
    ]"#;

pub(super) fn findings(text: &str, cluster: Cluster, guarantee: &str) -> Findings {
    let services = SERVICES.replace("GUARANTEE", guarantee);
    let scenario = parse("services", "services.toml", &services)
        .expect("it is valid")
        .scenario;
    let mut contract = script::contract(cluster);
    contract.pipelines = scenario.pipelines;
    contract.workers = scenario.workers;

    let mut steps = script::steps(text, cluster);
    let mut outputs = BTreeMap::new();
    for step in &steps {
        if let Step::Line(_, What::Transformed(transformed)) = step {
            outputs.insert(transformed.output, transformed.clone());
        }
    }
    for step in &mut steps {
        if let Step::Line(_, What::SendInvoked(send)) = step {
            send.hop = outputs
                .get(&send.uid)
                .map(|transformed| dead_letter(transformed).into());
        }
    }
    let mut checks = feed_steps(Checks::of(&contract), &steps);
    for step in &steps {
        if let Step::Event(node, event @ Event::TxnOffsetApplied(_)) = step {
            checks.server_event(checks.now(), *node, event);
        }
    }
    show_pipelines(&mut checks, &outputs);
    script::finish(checks).findings
}

/// The source lists two ids. The sink has both at first, and then only one.
pub(super) fn findings_of_shrinking_sink(keys: &str) -> Findings {
    let text =
        format!("topics = [{{ name = 'orders' }}]\npipelines = [{{ source = 'cat ids', match = 'value', {keys} }}]");
    let mut contract = script::contract(V1);
    contract.pipelines = parse("sink", "sink.toml", &text)
        .expect("it is valid")
        .scenario
        .pipelines;
    let mut checks = Checks::of(&contract);
    for (step, (is_source, output)) in (1..).zip([(true, "a\nb\n"), (false, "a\nb\n"), (false, "a\n")]) {
        let listing = Listing {
            pipeline: 0,
            is_source,
            output: Ok(output.to_owned()),
        };
        let at = At { step, ..At::default() };
        checks.entry(&Entry {
            at,
            process: NOWHERE,
            incarnation: 0,
            what: What::Environment(Environment::Listed(listing.into())),
        });
    }
    script::finish(checks).findings
}

fn dead_letter(transformed: &Transformed) -> Hop {
    Hop {
        origin: transformed.input.expect("scripts name their inputs"),
        from: (transformed.partition, transformed.offset),
        attempts: 1,
        not_before: None,
        dead_letter: true,
    }
}

/// Gives the pipelines the committed inputs and outputs, which they would otherwise take from Produce requests.
fn show_pipelines(checks: &mut Checks, outputs: &BTreeMap<Uid, Transformed>) {
    let (retry, original) = (interpreter::uid("A"), interpreter::uid("a"));
    checks.assume_retry(retry, original);
    let mut counts: BTreeMap<Uid, u32> = BTreeMap::new();
    for stored in checks.stored_records() {
        let (topic, input) = match outputs.get(&stored.uid).and_then(|transformed| transformed.input) {
            Some(input) => ("out", input),
            None if stored.is_transactional => continue,
            None if stored.uid == retry => ("orders", original),
            None => ("orders", stored.uid),
        };
        let count = counts.entry(input).or_default();
        *count += u32::from(topic == "out" && stored.is_effective);
        let record = Record {
            offset: stored.offset,
            timestamp: Timestamp(0),
            key: Some(input.0.to_string().into()),
            value: Some(count.to_string().into()),
            headers: Vec::new(),
        };
        checks.show_to_pipelines(&stored, topic, &record);
    }
}
