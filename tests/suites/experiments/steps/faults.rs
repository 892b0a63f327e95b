//! Steps that inject faults, and steps that observe nodes without sending a request.

use sim_world::world::external::Control;

use crate::experiments::context::{Call, Outcome, listed, ok, yes_or_no};

/// The node id of the first dedicated controller in a trial. In scripts, controllers are numbered right after the
/// brokers.
const FIRST_CONTROLLER: u32 = 101;

fn target(call: &Call, word: &str) -> String {
    match word.parse::<u32>() {
        Ok(node) if node <= call.context.brokers => format!("'broker {node}'"),
        Ok(node) => format!("'controller {}'", node - call.context.brokers),
        Err(_) => "'client external'".to_owned(),
    }
}

async fn inject(call: &Call, fault: String, ended_by: Option<String>) -> Outcome {
    let state = call.context.host.control(Control::Inject(fault)).await;
    let id = state.expect("the fault is accepted").injected;
    call.context.faults.borrow_mut().extend(ended_by.zip(id));
    Ok(ok())
}

pub async fn on_node(call: &Call, kind: &str, ended_by: Option<&str>) -> Outcome {
    let node = &call.words[0];
    let fault = format!("{kind} = {}", target(call, node));
    inject(call, fault, ended_by.map(|step| format!("{step} {node}"))).await
}

pub async fn on_links(call: &Call, step: &str) -> Outcome {
    let api = call.option("request").or(call.option("response")).unwrap_or_default();
    let message = format!("api = '{api}', response = {}", call.option("response").is_some());
    for other in call.words.iter().filter(|word| **word != call.words[0]) {
        let (from, to) = (target(call, &call.words[0]), target(call, other));
        let fault = match step {
            "cut" => format!("partition = [[{from}], [{to}]]"),
            "hold" => format!("link = {{ from = {from}, to = {to}, stall = true }}"),
            "hold_next" => format!("hold = {{ from = {from}, to = {to}, {message} }}"),
            _ => format!("drop = {{ from = {from}, to = {to}, {message} }}"),
        };
        inject(call, fault, Some("mend".to_owned())).await?;
    }
    Ok(ok())
}

pub async fn end(call: &Call, step: &str) -> Outcome {
    let line = format!("{step} {}", call.words.concat());
    let is_ended = |(end, _): &mut (String, usize)| end == line.trim_end();
    let ended: Vec<_> = call.context.faults.borrow_mut().extract_if(.., is_ended).collect();
    for (_, id) in ended {
        call.context.host.control(Control::Heal(Some(id))).await?;
    }
    Ok(ok())
}

pub async fn running(call: &Call) -> Outcome {
    let state = call.context.host.control(Control::State).await?;
    let (_, status) = state.brokers[call.words[0].parse::<usize>().unwrap() - 1];
    Ok(yes_or_no(status != "down"))
}

pub async fn controller(call: &Call) -> Outcome {
    let state = call.context.host.control(Control::State).await?;
    Ok(listed(state.controller.map(
        |node| match node.0.checked_sub(FIRST_CONTROLLER) {
            Some(index) => call.context.brokers + 1 + index,
            None => node.0,
        },
    )))
}

pub fn other(call: &Call) -> Outcome {
    let mut brokers = (1..=call.context.brokers).map(|broker| broker.to_string());
    Ok(brokers.find(|broker| !call.words.contains(broker)).ok_or("none")?)
}

pub fn via(call: &Call) -> String {
    call.context.via.set(call.words[0].parse().unwrap());
    ok()
}
