//! Tells the user what was found, what was guessed, and what is missing.

use std::collections::BTreeMap;

use reports::escape::terminal;
use sim_check::programs::names;
use sim_events::checks::{Check, Word};
use sim_runner::observers::observation::Refused;
use sim_runner::sweep::describe;

use super::analysis::Analysis;
use super::draft::Draft;
use super::flow::{Dataset, Kind, Reason};
use super::knowledge::Knowledge;
use super::pipelines;
use super::records::Records;
use super::runs::Run;
use crate::Console;

pub(super) fn joined(items: impl IntoIterator<Item = impl ToString>) -> String {
    terminal(&Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", "))
}

/// Explains why a run shows no hop, and what the user should supply.
pub(super) fn missing_flow_reason(draft: &Draft, analysis: &Analysis, run: &Run) -> String {
    let better_input = if draft.load.is_some() {
        "Give it a `--request` that it can process, after those that create what it needs."
    } else {
        "Give it records that it accepts with `--records FILE`, or a request with `--request`."
    };
    let omitted = &analysis.flow.omitted;
    let (dead, written): (Vec<_>, Vec<_>) = analysis.written().partition(|dataset| names::is_failure(&dataset.name));
    let has_input = draft.load.is_some() || !draft.consumers.is_empty();
    if let Some(omitted) = omitted.iter().find(|omitted| omitted.reason == Reason::AllFailed) {
        let dataset = joined([&analysis.datasets[omitted.dataset]]);
        format!(
            "Every input failed: all {} became dead letters ({dataset}). {better_input}",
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
    } else if analysis.lacks_listing {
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

/// Prints the result of a search whose last run is `run`. Returns the number of warnings that logs may explain.
pub(super) fn report(knowledge: &Knowledge, run: &Run, console: &mut dyn Console) -> usize {
    let Knowledge { draft, basis, .. } = knowledge;
    for (heading, lines) in [
        ("flow:", flow(draft, basis, run)),
        ("roles:", roles(draft, basis)),
        ("guessed:", guesses(draft)),
    ] {
        if !lines.is_empty() {
            console.say(heading.to_owned());
        }
        for line in lines {
            console.say(format!("  {}", terminal(&line)));
        }
    }
    console.flush();
    let results = [
        empty_topic_warnings(draft, basis),
        input_warnings(basis),
        verdict_warnings(draft, basis, run),
    ]
    .concat();
    for warning in setup_warnings(knowledge, run).iter().chain(&results) {
        console.report(format!("warning: {warning}"));
    }
    results.len()
}

fn flow(draft: &Draft, analysis: &Analysis, run: &Run) -> Vec<String> {
    let mut lines = Vec::new();
    for (proposal, counts) in draft.held().zip(&run.observation.compared) {
        let compared = match counts.total {
            0 => "not compared in the last run".to_owned(),
            total => format!("{} of {total}", counts.matched),
        };
        lines.push(format!(
            "{}: {compared}, {}",
            proposal.title, proposal.pipeline.guarantee
        ));
    }
    for proposal in draft.pipelines.iter().filter(|proposal| proposal.has_failed) {
        lines.push(format!("{}: fails, {}", proposal.title, proposal.pipeline.guarantee));
    }
    if !lines.is_empty() && !analysis.unchecked_programs.is_empty() {
        lines.push(format!(
            "not checked: the work of {}",
            joined(&analysis.unchecked_programs)
        ));
    }
    lines
}

/// One line per `Reason`, listing the datasets that have it.
fn roles(draft: &Draft, analysis: &Analysis) -> Vec<String> {
    let mut groups: BTreeMap<Reason, Vec<&Dataset>> = BTreeMap::new();
    for (dataset, &reason) in analysis.datasets.iter().zip(&analysis.flow.reasons) {
        let is_promised = matches!(reason, Reason::PassedOn | Reason::Reached | Reason::Divided);
        let is_checked = draft
            .pipelines
            .iter()
            .any(|proposal| proposal.ends.contains(&dataset.to_string()));
        let reason = if is_promised && !is_checked {
            Reason::Refuted
        } else {
            reason
        };
        groups.entry(reason).or_default().push(dataset);
    }
    let line = |(reason, datasets): (Reason, Vec<&Dataset>)| {
        let (role, why) = reason.meaning();
        format!("{role}: {} ({why})", joined(datasets))
    };
    groups.into_iter().map(line).collect()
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
    guesses.extend(
        draft
            .rate
            .map(|rate| format!("the programs are slow, so they get {rate} inputs a second")),
    );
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
fn setup_warnings(knowledge: &Knowledge, run: &Run) -> Vec<String> {
    let Knowledge { draft, topics, .. } = knowledge;
    let mut warnings = Vec::new();
    let way_out = if draft.hosts.programs.iter().any(|program| program.image.is_some()) {
        "add that server to the Compose file, or a `stub` for it to the scenario"
    } else {
        "start that server with `--program 'NAME=COMMAND'`, with its host as NAME, or use `--real-time`"
    };
    for Refused {
        program, host, port, ..
    } in run.refusals()
    {
        warnings.push(format!(
            "{} was refused at {}:{port}, where no program listens\n  hint: {way_out}",
            terminal(program),
            terminal(host)
        ));
    }
    for address in &draft.hosts.stubbed_addresses {
        warnings.push(format!(
            "a program was refused at {}, so a stub answers `{{}}` there\n  \
             hint: give the stub `responses`, or start the real server with `--program 'NAME=COMMAND'`",
            terminal(address)
        ));
    }
    for script in draft.hosts.unused_scripts() {
        let path = &script.path;
        warnings.push(terminal(&format!(
            "{path} was not run, because there is no SQL database"
        )));
    }
    let by_compose = draft
        .topics
        .iter()
        .filter(|topic| draft.topic_settings.is_created(topic));
    let mut created = &topics.created | &by_compose.cloned().collect();
    let missing = &(&topics.written - &created) - &topics.provided;
    created.retain(|topic| !names::is_intermediate(topic) && !draft.topic_settings.internal.contains(topic));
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
    let (_, mut variables) = crate::command_secrets::conceal(&draft.hosts.programs);
    variables.extend(draft.load.iter().flat_map(super::load::Load::variables));
    if !variables.is_empty() {
        warnings.push(format!(
            "the secrets are not in the file\n  hint: export {} before you run it",
            joined(variables)
        ));
    }
    if matches!(draft.records, Records::File { .. }) && draft.inputs.is_empty() {
        warnings
            .push("`--records` is not used: the programs read no topic other than those that they write".to_owned());
    }
    warnings
}

/// Warnings about topics that got no records.
fn empty_topic_warnings(draft: &Draft, analysis: &Analysis) -> Vec<String> {
    let describe = |topic: &Dataset| {
        format!(
            "{} is read by {}, but nothing wrote to it",
            joined([topic]),
            joined(&topic.readers)
        )
    };
    let mut warnings = Vec::from_iter(analysis.datasets_with(Reason::Silent).map(describe));
    if draft.caveats.lacks_records {
        warnings.push("no record was sent to Kafka, so the scenario fails until one is".to_owned());
    } else if draft.caveats.starves_consumers {
        warnings.push("no record reached a consumer, so the scenario fails until one does".to_owned());
    }
    if let (Some(first), Some(error)) = (warnings.first_mut(), &analysis.repeated_error) {
        *first = format!("{first}\n  {error}");
    }
    warnings
}

/// Warnings about inputs that failed or did not reach every output.
fn input_warnings(analysis: &Analysis) -> Vec<String> {
    let mut warnings = Vec::new();
    for omitted in &analysis.flow.omitted {
        let meaning = match omitted.reason {
            Reason::SomeFailed | Reason::AllFailed => "as failures",
            Reason::Partial | Reason::LateStart if analysis.flow.hops.is_empty() => {
                "and no place got them all. If all should arrive, that is a bug"
            }
            Reason::Partial | Reason::LateStart => "so it has no pipeline. If all should arrive, that is a bug",
            Reason::Unrelated => "but it shares no id with an earlier topic or the request, so it has no pipeline",
            Reason::NamedAuxiliary => "but its name suggests bookkeeping. If it is a result, add a pipeline",
            _ => continue,
        };
        let dataset = joined([&analysis.datasets[omitted.dataset]]);
        warnings.push(format!(
            "{} of {} inputs reached {dataset}, {meaning}",
            omitted.reached, omitted.inputs
        ));
    }
    let hops = &analysis.flow.hops;
    for (index, dataset) in analysis.datasets.iter().enumerate() {
        if dataset.is_fed() && !hops.is_empty() && hops.iter().all(|hop| hop.from.dataset != index) {
            warnings.push(format!(
                "no result of {} was found, so it has no pipeline",
                joined([dataset])
            ));
        }
    }
    for hop in hops {
        let dataset = &analysis.datasets[hop.to[0].dataset];
        if let Some(failure) = &hop.failure {
            warnings.push(format!(
                "every result in {} is `{}`, so the successful outcome is not checked\n  \
                 hint: give a sample that succeeds, or the seed data that it needs",
                joined([dataset]),
                terminal(failure)
            ));
        }
        let siblings = hops
            .iter()
            .filter(|other| other.from.dataset == hop.from.dataset && other.programs == hop.programs);
        let mut results = siblings.flat_map(|other| &other.to);
        if hop.failure.is_none() && results.all(|end| names::is_failure(&analysis.datasets[end.dataset].name)) {
            warnings.push(format!(
                "{} is checked as a result, although its name suggests failures\n  \
                 hint: if it holds dead letters, give a sample that succeeds",
                joined([dataset])
            ));
        }
        if let (Kind::Table(_), Some(only)) = (&dataset.kind, &hop.to[0].only)
            && !only.is_negated
            && let Some(state) = only.values.iter().find(|state| names::is_unfinished(state))
        {
            warnings.push(format!(
                "`{}` counts as a final state in {}, because no input got further\n  \
                 hint: if they should, that is a bug; put the final states in `only_outputs` to see it",
                terminal(state),
                joined([dataset])
            ));
        }
        if dataset.kind == Kind::Stub && !hop.is_once {
            warnings.push(format!(
                "without faults, {} received several calls or mails for one input, so duplicates are not checked\n  \
                 hint: if it should receive one, that is a bug; set `guarantee = \"exactly-once\"` to see it",
                joined([dataset])
            ));
        }
    }
    warnings
}

/// Warnings about the last run's verdict, and about a scenario that checks no output.
fn verdict_warnings(draft: &Draft, analysis: &Analysis, run: &Run) -> Vec<String> {
    let mut warnings = Vec::from_iter(run.warnings.iter().map(|warning| terminal(warning)));
    let (accepted, others) = run.load_results();
    if let Some(other) = others.last() {
        let total = accepted.len() + others.len();
        let body = terminal(other.body.trim());
        warnings.push(format!(
            "only {} of {total} requests were accepted; {other} {body}",
            accepted.len()
        ));
    }
    let outcome = &run.finished.outcome;
    // Ignore a verdict caused by the pipeline that only lists a database's contents. It has no inputs and so is
    // inconclusive, but it comes last and hides no other verdict.
    let listing = format!("the pipeline from {}", pipelines::listing("").origin());
    let blames_listing = outcome
        .judgement
        .signature
        .iter()
        .any(|signature| signature.contains(&listing));
    let is_listed = run.listings(draft).all(|contents| !contents.is_empty());
    if !(outcome.judgement.word.is_as_expected() || blames_listing && is_listed) {
        // An inconclusive trial has its reason in the signature.
        let reason = match &outcome.judgement.signature {
            Some(signature) if outcome.judgement.evidence.is_empty() => terminal(signature),
            Some(signature) if outcome.judgement.word == Word::Inconclusive => {
                format!("{}: {}", terminal(signature), describe::evidence(outcome))
            }
            _ => describe::evidence(outcome),
        };
        let verdict = outcome.judgement.word;
        warnings.push(format!("without faults, the verdict is `{verdict}`: {reason}"));
    } else if let Some(failure) = run.failure() {
        warnings.push(format!("without faults, {failure}"));
    }
    for check in Check::ADVISORY {
        if let Some(finding) = outcome.findings.kept().iter().find(|finding| finding.check == check) {
            warnings.push(format!(
                "this may be your first bug: without faults, Trial found `{}`: {}\n  \
                 hint: the file forbids it; if it is intended, move it from `forbid` to `allow`",
                check.name(),
                terminal(&finding.evidence)
            ));
        }
    }
    if let Some(missing_flow_reason) = &draft.caveats.gap {
        let mut warning =
            format!("the pipeline is left as a comment, so no output will be checked. {missing_flow_reason}");
        if let Some(result) = accepted.last() {
            warning = format!("{warning}\n  {result}: {}", terminal(result.body.trim()));
        }
        if run.clients().any(|(_, client)| client.lists_topics) && analysis.written().next().is_none() {
            warning += if draft.consumers.is_empty() {
                "\n  hint: an input"
            } else {
                "\n  hint: an output"
            };
            warning += " topic is probably missing. The service asks for the list of all topics, so Trial cannot see \
                        which it needs; name it with `--topic NAME`";
        }
        if draft.hosts.databases().next().is_some() {
            warning += "\n  hint: a database gets its tables from `--sql` or `--migrate`, and its users from `env` or \
                        `--from compose.yml`";
        }
        warnings.push(warning);
    }
    warnings
}
