//! Tells the user what was found, what was guessed, and what is missing.

use reports::escape::terminal;
use sim_engine::observers::observation::Refused;
use sim_engine::sweep::story;

use super::draft::Draft;
use super::flow::{Kind, Omitted, Reason};
use super::names;
use super::places::Survey;
use super::records::Records;
use super::runs::Run;
use crate::Console;

pub(super) fn joined(items: impl IntoIterator<Item = impl ToString>) -> String {
    terminal(&Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", "))
}

/// Why a run shows no hop, and what to supply.
pub(super) fn gap(draft: &Draft, survey: &Survey, run: &Run) -> String {
    let better_input = if draft.load.is_some() {
        "Give it a `--request` that it can process, after those that create what it needs."
    } else {
        "Give it records that it accepts with `--records FILE`, or a request with `--request`."
    };
    let is_dead = |omitted: &&Omitted| omitted.reason == Reason::DeadLetters;
    let omitted = &survey.flow.omitted;
    let (dead, written): (Vec<_>, Vec<_>) = survey
        .written()
        .partition(|place| names::is_for_dead_letters(&place.name));
    let has_input = draft.load.is_some() || !draft.consumers.is_empty();
    let has_listing = |index| !run.sink_output(index).is_empty();
    if let Some(omitted) = omitted
        .iter()
        .filter(is_dead)
        .find(|omitted| omitted.reached == omitted.inputs)
    {
        let place = joined([&survey.places[omitted.place]]);
        format!(
            "Every input failed: all {} became dead letters ({place}). {better_input}",
            omitted.inputs
        )
    } else if written.is_empty() && !dead.is_empty() {
        format!(
            "The service wrote only dead letters, to {}. {better_input}",
            joined(dead)
        )
    } else if !omitted.is_empty() {
        "No place kept every input. Complete the pipeline, with a `filter` if only some have a result.".to_owned()
    } else if let Some(program) = run
        .programs(|client| matches!(client.early_exit, Some(Some(_))))
        .first()
    {
        let remedy = if has_input { better_input } else { "" };
        format!("{} failed before any input had a result. {remedy}", terminal(program))
    } else if !has_input {
        "The service read no topic. Give it a sample request with `--request 'curl …'`.".to_owned()
    } else if !(0..draft.hosts.databases().count()).all(has_listing) {
        format!("The programs never caught up, so their databases were not read. {better_input}")
    } else if written.is_empty() {
        format!(
            "Nothing was written to a topic, a built-in database or a stub. {better_input} Or add a `sink` that \
             prints what it stores."
        )
    } else if draft.load.is_none() && draft.inputs.is_empty() {
        format!(
            "The service feeds itself, but no id leads from one place to another: {}. Add a `sink`, or say in \
             `match` what they share.",
            joined(written)
        )
    } else {
        format!(
            "No id of the inputs was found in {}. Say in `match` what they have in common, or use an `aggregate`.",
            joined(written)
        )
    }
}

/// `run` is the one that was surveyed, and `last` that of the file.
pub(super) fn report(draft: &Draft, survey: &Survey, run: &Run, last: &Run, console: &mut dyn Console) {
    let mut flow = Vec::from_iter(draft.held().zip(&last.observation.compared).map(|(pipeline, counts)| {
        if counts.total == 0 {
            return format!(
                "{}: not compared in the last run, {}",
                pipeline.title, pipeline.guarantee
            );
        }
        format!(
            "{}: {} of {}, {}",
            pipeline.title, counts.matched, counts.total, pipeline.guarantee
        )
    }));
    let is_empty = flow.is_empty();
    flow.extend(
        survey
            .flow
            .omitted
            .iter()
            .filter(|omitted| omitted.reason == Reason::Temporary)
            .map(|omitted| {
                format!(
                    "not checked: {}, which looks like a cache or an outbox",
                    survey.places[omitted.place]
                )
            }),
    );
    let untraced = survey.untraced().filter(|_| !is_empty);
    flow.extend(untraced.map(|place| format!("not checked: {place}, which has no id of the inputs")));
    let unchecked = survey.unchecked_programs(run);
    if !is_empty && !unchecked.is_empty() {
        flow.push(format!("not checked: the work of {}", joined(unchecked)));
    }
    for (heading, lines) in [("flow:", flow), ("guessed:", guesses(draft))] {
        if !lines.is_empty() {
            console.say(heading.to_owned());
        }
        for line in lines {
            console.say(format!("  {}", terminal(&line)));
        }
    }
    console.flush();
    for warning in surroundings(draft, run)
        .into_iter()
        .chain(results(draft, survey, run, last))
    {
        console.report(format!("warning: {}", draft.redact(&warning)));
    }
}

fn guesses(draft: &Draft) -> Vec<String> {
    let mut guesses = Vec::from_iter(draft.load.iter().flat_map(super::load::Load::guesses));
    let ids = joined(draft.records.ids().iter().map(|id| format!("`{id}`")));
    match draft.records {
        _ if draft.inputs.is_empty() || ids.is_empty() => {}
        Records::Guessed { .. } => {
            guesses.push(format!("the records of {} are JSON with {ids}", joined(&draft.inputs)))
        }
        Records::File { .. } => guesses.push(format!("each record of {} gets a new {ids}", joined(&draft.inputs))),
    }
    for program in &draft.generators {
        guesses.push(format!(
            "{program} makes up the inputs, so it stops when the scenario's duration ends"
        ));
    }
    let servers = draft
        .hosts
        .servers()
        .filter(|(program, _)| draft.hosts.guessed.contains(&program.name));
    guesses.extend(servers.map(|(_, title)| format!("a refused connection was meant for {title}")));
    let settings = &draft.topic_settings;
    let assumed = draft.topics.iter().filter(|topic| settings.partitions(topic).is_none());
    let (single, several): (Vec<_>, Vec<_>) = assumed.partition(|topic| settings.unpartitioned.contains(*topic));
    for (topics, partitions) in [
        (several, "3 partitions"),
        (single, "1 partition, because a program reads only partition 0"),
    ] {
        if !topics.is_empty() {
            guesses.push(format!(
                "these topics exist from the start, with {partitions}: {}",
                joined(topics)
            ));
        }
    }
    if draft.held().next().is_some() {
        guesses.push("what held without faults must also hold with them".to_owned());
    }
    guesses
}

/// Warnings about servers, topics and secrets.
fn surroundings(draft: &Draft, run: &Run) -> Vec<String> {
    let mut warnings = Vec::new();
    for Refused {
        program, host, port, ..
    } in run.refusals()
    {
        warnings.push(format!(
            "{} was refused at {}:{port}, where no program listens\n  \
             hint: start that server with `--program 'NAME=COMMAND'`, with its host as NAME, or use `--real-time`",
            terminal(program),
            terminal(host)
        ));
    }
    for address in &draft.hosts.stand_ins {
        warnings.push(format!(
            "a program was refused at {}, so a stub answers `{{}}` there\n  \
             hint: give the stub `responses`, or start the real server with `--program 'NAME=COMMAND'`",
            terminal(address)
        ));
    }
    let by_compose = draft
        .topics
        .iter()
        .filter(|topic| draft.topic_settings.is_created(topic));
    let mut created = &draft.created | &by_compose.cloned().collect();
    let missing = &(&draft.written - &created) - &draft.provided;
    created.retain(|topic| !names::is_relay(topic));
    if (!created.is_empty() || draft.topic_settings.forbids_auto_creation) && !missing.is_empty() {
        warnings.push(format!(
            "the deployment creates {}, but writes to {}, which only this scenario creates\n  \
             hint: if nothing creates it in production, that is a bug; remove it from `[[topics]]` to see the effect",
            if created.is_empty() {
                "no topic".to_owned()
            } else {
                joined(created)
            },
            joined(missing)
        ));
    }
    let variables = joined(draft.load.iter().flat_map(super::load::Load::variables));
    if !variables.is_empty() {
        warnings.push(format!(
            "the requests' secrets are not in the file\n  hint: export {variables} before you run it"
        ));
    }
    if matches!(draft.records, Records::File { .. }) && draft.inputs.is_empty() {
        warnings
            .push("`--records` is not used: the programs read no topic other than those that they write".to_owned());
    }
    warnings
}

/// Warnings about what became of the inputs.
fn results(draft: &Draft, survey: &Survey, run: &Run, last: &Run) -> Vec<String> {
    let mut warnings = Vec::new();
    for Omitted {
        place,
        reason,
        reached,
        inputs,
    } in &survey.flow.omitted
    {
        let meaning = match reason {
            Reason::Temporary => continue,
            Reason::DeadLetters => "as failures",
            Reason::Partial | Reason::LateStart => "so it has no pipeline. If all should arrive, that is a bug",
            Reason::Unrelated => "but it shares no id with an earlier topic or the request, so it has no pipeline",
        };
        warnings.push(format!(
            "{reached} of {inputs} inputs reached {}, {meaning}",
            joined([&survey.places[*place]])
        ));
    }
    let hops = &survey.flow.hops;
    for (index, place) in survey.places.iter().enumerate().filter(|_| !hops.is_empty()) {
        if place.is_fed() && hops.iter().all(|hop| hop.from.place != index) {
            warnings.push(format!(
                "no result of {} was found, so it has no pipeline",
                joined([place])
            ));
        }
    }
    for hop in hops.iter().filter(|hop| !hop.is_once) {
        let place = &survey.places[hop.to[0].place];
        if place.kind == Kind::Stub {
            warnings.push(format!(
                "without faults, {} received several calls or mails for one input, so duplicates are not checked\n  \
                 hint: if it should receive one, that is a bug; set `guarantee = \"exactly-once\"` to see it",
                joined([place])
            ));
        }
    }
    let (accepted, others) = last.load_results();
    if let Some(other) = others.last() {
        let total = accepted.len() + others.len();
        let body = terminal(&draft.redact(other.body.trim()));
        warnings.push(format!(
            "only {} of {total} requests were accepted; {other} {body}",
            accepted.len()
        ));
    }
    let outcome = &last.finished.outcome;
    if !outcome.judgement.word.is_as_expected() {
        // An inconclusive trial has its reason in the signature.
        let reason = match &outcome.judgement.signature {
            Some(signature) if outcome.judgement.evidence.is_empty() => terminal(signature),
            _ => story::evidence(outcome),
        };
        let word = outcome.judgement.word;
        warnings.push(format!("without faults, the verdict is `{word}`: {reason}"));
    } else if let Some(failure) = last.failure() {
        warnings.push(format!("without faults, {failure}"));
    }
    if let Some(gap) = &draft.gap {
        let mut warning = format!("the pipeline is left as a comment, so no output will be checked. {gap}");
        if let Some(result) = accepted.last() {
            warning = format!("{warning}\n  {result}: {}", terminal(&draft.redact(result.body.trim())));
        }
        if run.clients().any(|(_, client)| client.lists_topics) && survey.written().next().is_none() {
            warning += if draft.consumers.is_empty() {
                "\n  hint: an input"
            } else {
                "\n  hint: an output"
            };
            warning += " topic is probably missing. The service asks for the list of all topics, so Trial cannot see \
                        which it needs; name it with `--topic NAME`";
        }
        if draft.hosts.databases().next().is_some() {
            warning += "\n  hint: a database gets its tables from `--sql FILE`, and its users from `env` or \
                        `--from compose.yml`";
        }
        warnings.push(warning);
    }
    warnings
}
