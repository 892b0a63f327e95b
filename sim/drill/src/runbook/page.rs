//! Lays out the runbook's page: the weaknesses, the preparations, the steps, and the weaknesses that remain.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use reports::escape::{markdown, markdown_code, shell_word};
use reports::numbers::size;

use super::cautions::cautions;
use super::changes::{Changes, Cures};
use super::steps::{Step, Steps, throttle};
use super::text::{abridged, fenced, listed, option, paragraph, references, tool};
use super::{CHECKS_FILE, FOLDER, MARKER, Runbook, patch};
use crate::kind::Kind;
use crate::results::{Present, Procedure, Results, Subject};

/// The verified cures, by the number of their weakness.
type Cured<'a> = BTreeMap<usize, Vec<&'a Procedure>>;

/// Builds the runbook, or returns `None` if there is nothing to report. `folder` is where the page will be written.
pub(super) fn runbook<'a>(results: &'a Results, weaknesses: &[&'a str], folder: &Path) -> Option<Runbook> {
    let mut texts = weaknesses.to_vec();
    let mut cured = Cured::new();
    for procedure in &results.procedures {
        if number(&texts, &procedure.weakness).is_none() {
            texts.push(&procedure.weakness);
        }
        cured
            .entry(number(&texts, &procedure.weakness)?)
            .or_default()
            .push(procedure);
    }
    if texts.is_empty() && !results.present.is_degraded {
        return None;
    }
    let numbered = cured
        .iter()
        .flat_map(|(number, procedures)| procedures.iter().map(|procedure| (*number, *procedure)));
    let cautions = cautions(results, &Vec::from_iter(numbered));
    let (required, optional) = split(cured, &texts);
    let (mut changes, mut optional_changes) = (merged(&required, results), merged(&optional, results));
    // The patches need the real values, not those that the steps temporarily lower for a move.
    let mut patched_later = merged(&optional, results);
    patched_later.rebase_on(&changes);
    let [patch, optional_patch] = patch::sections(results, [&changes, &patched_later], folder);
    changes.complete();
    optional_changes.rebase_on(&changes);
    optional_changes.complete();

    let restarts = results.cells().filter(|(row, _)| row.kind == Kind::RollingRestart);
    let causes = restarts.flat_map(|(_, cell)| &cell.causes);
    let mut steps = Steps {
        present: &results.present,
        exposed_by_restarts: Cures::from_iter(causes.filter_map(|cause| number(&texts, &cause.text))),
        is_throttled: !results.present.throttles.is_empty(),
        has_patch: patch.file.is_some(),
        list: Vec::new(),
        files: Vec::new(),
    };
    steps.add(&changes);
    let required_count = steps.list.len();
    steps.has_patch = false;
    steps.add(&optional_changes);
    let (required_steps, optional_steps) = steps.list.split_at(required_count);

    let mut blocks = vec![format!(
        "<!-- {MARKER} -->\n# Runbook for {}",
        markdown_code(&results.file)
    )];
    blocks.extend(introduction(results, !required.is_empty()));
    if !cautions.is_empty() {
        blocks.extend(cautions);
        blocks.extend((!required.is_empty()).then(|| "## Weaknesses".to_owned()));
    }
    blocks.extend(overview(&required, &texts, required_steps, &changes));
    if results.present.is_degraded {
        blocks.extend(repair(&results.present));
    }
    if !steps.list.is_empty() {
        blocks.extend(preparation(&results.present, &steps));
    }
    blocks.extend(required_steps.iter().flat_map(|step| section(step, "##")));
    if !patch.blocks.is_empty() {
        blocks.push("## Patch your files".to_owned());
        blocks.extend(patch.blocks);
    }
    if !required_steps.is_empty() {
        blocks.push("## Drill again".to_owned());
        blocks.push(paragraph(
            "Describe the cluster again, import it and drill it. That tests the cures together, on what you have now. \
             A drill into this folder moves this runbook and its undo plans to `earlier/`.",
        ));
    }
    let mut uncured = Vec::from_iter((1..).zip(texts.iter().copied()));
    uncured.retain(|(number, _)| !required.contains_key(number) && !optional.contains_key(number));
    blocks.extend(without_steps(results, &uncured));
    if !optional.is_empty() {
        blocks.push("## Optional: double failures".to_owned());
        blocks.push(paragraph(
            "Only double failures or worse show these weaknesses, so they fail no drill. Weigh each against its price. \
             The steps start from the cluster as those above leave it.",
        ));
        blocks.extend(overview(&optional, &texts, optional_steps, &optional_changes));
        blocks.extend(optional_steps.iter().flat_map(|step| section(step, "###")));
        if !optional_patch.blocks.is_empty() {
            blocks.push("### Patch your files for these too".to_owned());
            blocks.extend(optional_patch.blocks);
        }
    }
    Some(Runbook {
        page: blocks.join("\n\n") + "\n",
        files: Vec::from_iter(steps.files.into_iter().chain(patch.file).chain(optional_patch.file)),
    })
}

fn number(texts: &[&str], weakness: &str) -> Option<usize> {
    Some(texts.iter().position(|text| *text == weakness)? + 1)
}

/// Splits the cures into required ones (those for single failures, and their prerequisites) and optional ones.
fn split<'a>(cured: Cured<'a>, texts: &[&str]) -> (Cured<'a>, Cured<'a>) {
    let (mut required, mut optional) = (Cured::new(), Cured::new());
    for (number, procedures) in cured {
        for procedure in procedures {
            let part = if procedure.is_severe {
                &mut optional
            } else {
                &mut required
            };
            part.entry(number).or_default().push(procedure);
        }
    }
    let mut pending = Vec::from_iter(required.values().flat_map(|procedures| needs(procedures, texts)));
    while let Some(next) = pending.pop() {
        if !required.contains_key(&next)
            && let Some(procedures) = optional.remove(&next)
        {
            pending.extend(needs(&procedures, texts));
            required.insert(next, procedures);
        }
    }
    (required, optional)
}

fn needs(procedures: &[&Procedure], texts: &[&str]) -> Cures {
    let needed = procedures.iter().flat_map(|procedure| &procedure.needs);
    Cures::from_iter(needed.filter_map(|weakness| number(texts, weakness)))
}

fn merged(cured: &Cured<'_>, results: &Results) -> Changes {
    let mut changes = Changes::default();
    for (number, procedures) in cured {
        for operation in procedures.iter().flat_map(|procedure| &procedure.operations) {
            changes.add(*number, operation);
        }
    }
    if results.present.is_placed {
        // A cure that spreads all topics has no moves for topics that are already well placed.
        let placements = &mut changes.placements;
        placements.retain(|_, placement| !placement.moves.is_empty() || placement.factor != placement.from_factor);
    }
    changes
}

fn introduction(results: &Results, has_cures: bool) -> Vec<String> {
    let mut blocks = vec![paragraph(if has_cures {
        "These steps cure the weaknesses that the drill found, with the same numbers. Each cure was verified in the \
         simulator; Trial has not touched your cluster. Follow the steps in order. To cure only some weaknesses, take \
         only their steps and those of the cures that they need. Undo steps in the opposite order."
    } else {
        "The drill has verified no cure for a single failure."
    })];
    if results.shard.is_some() || results.missing_rows() > 0 {
        blocks.push(paragraph(
            "**This covers only a part of the drill,** so steps may be missing. Run `trial merge` on all shards first.",
        ));
    }
    blocks
}

fn overview(cured: &Cured<'_>, texts: &[&str], steps: &[Step], changes: &Changes) -> Vec<String> {
    if cured.is_empty() {
        return Vec::new();
    }
    let mut table = "| | weakness | affects | steps | price |\n|---|---|---|---|---|".to_owned();
    for (number, procedures) in cured {
        let cure_steps = steps.iter().filter(|step| step.cures.contains(number));
        let mut cure_steps = Vec::from_iter(cure_steps.map(|step| step.number.to_string())).join(", ");
        if cure_steps.is_empty() && procedures.iter().all(|procedure| procedure.operations.is_empty()) {
            cure_steps += "none: it rests on an assumption";
        } else if cure_steps.is_empty() {
            cure_steps += "none of its own";
        }
        let needed = needs(procedures, texts);
        if !needed.is_empty() {
            cure_steps += &format!("; needs {}", references(&needed));
        }
        let prices = BTreeSet::from_iter(procedures.iter().flat_map(|procedure| &procedure.prices));
        table += &format!(
            "\n| [{number}] | {} | {} | {cure_steps} | {} |",
            markdown(texts[number - 1]),
            subjects(procedures.iter().flat_map(|procedure| &procedure.subjects)),
            Vec::from_iter(prices.into_iter().map(|price| markdown(price))).join("; ")
        );
    }
    let mut blocks = vec![table];
    if !changes.conflicts.is_empty() {
        blocks.push("**Some cures disagree,** so a weakness may remain after these steps:".to_owned());
        blocks.push(Vec::from_iter(changes.conflicts.iter().map(|conflict| format!("- {conflict}"))).join("\n"));
    }
    blocks
}

fn subjects<'a>(subjects: impl Iterator<Item = &'a Subject>) -> String {
    let subjects = BTreeSet::from_iter(subjects);
    abridged(Vec::from_iter(
        subjects.into_iter().map(|subject| markdown(subject.name())),
    ))
}

fn repair(present: &Present) -> Vec<String> {
    let restartable = match present.restartable[..] {
        _ if !present.is_placed => String::new(),
        [] => " No broker can be restarted now without harm.".to_owned(),
        [broker] => format!(" Only broker {broker} can be restarted now."),
        _ => format!(
            " Brokers {} can be restarted now, one at a time.",
            listed(&present.restartable)
        ),
    };
    let list = |filter| tool("topics", &format!("--describe --{filter}-partitions"));
    let commands = [
        connection(),
        list("unavailable"),
        list("under-replicated"),
        tool("reassign-partitions", "--list"),
    ];
    vec![
        "## Repair the cluster first".to_owned(),
        paragraph(&format!(
            "**The cluster was already degraded when it was described.**{restartable} \
             Make room on full disks, bring back the brokers that are down, and let their replicas catch up. Do not force an unclean election \
             while a broker with the records can return. With `KAFKA` set to a bootstrap server, this shows what is left:"
        )),
        fenced("sh", &commands.join("\n")),
        paragraph("Then describe the cluster and drill again. Take no step below until all replicas are in sync."),
    ]
}

fn connection() -> String {
    r#"cluster=(--bootstrap-server "$KAFKA" ${COMMAND_CONFIG:+"--command-config=$COMMAND_CONFIG"})"#.to_owned()
}

fn preparation(present: &Present, steps: &Steps<'_>) -> Vec<String> {
    let uses_tools = steps.list.iter().any(|step| step.uses_tools);
    let has_plans = steps.files.iter().any(|(name, _)| name.ends_with(".json"));
    let mut blocks = vec!["## Before you start".to_owned()];
    let mut text = "Run the blocks in one bash or zsh, in the folder of this file.".to_owned();
    let mut commands = vec![format!("source {FOLDER}/{CHECKS_FILE}")];
    if uses_tools {
        text += " Put Kafka's `bin` on the `PATH`, and set `KAFKA` to a bootstrap server. If the cluster needs a login \
                 or TLS, set `COMMAND_CONFIG` to a file with the client's properties.";
        commands.push(connection());
    }
    text += " A block stops at the first command that fails; then find out why before you go on. The checks only read, \
             and refuse a step if the cluster has changed since it was described.";
    blocks.push(paragraph(&text));
    if has_plans {
        let source = if present.nic.is_some() {
            "a quarter of the network that the scenario gives"
        } else {
            "a guess, since the scenario gives no network"
        };
        blocks.push(paragraph(&format!(
            "Moves are throttled to {}/s for each broker, which is {source}. A move ends only if that is more than its \
             partitions receive. To change it meanwhile, repeat the `--execute` command with `--additional`.",
            size(throttle(present))
        )));
        commands.push(format!("throttle={}", throttle(present)));
    }
    if let Some(strimzi) = &present.strimzi {
        blocks.push(paragraph(
            "Strimzi manages this cluster. The YAML in the steps has only the fields that change, so merge it into your \
             manifests, and do not apply it as it is. If a tool such as Argo CD or Flux applies those, commit each \
             change in place of its `kubectl patch`, which the tool would revert.",
        ));
        let namespace = strimzi.namespace.as_ref().map(|name| option("namespace", name));
        commands.push(format!("namespace=({})", namespace.unwrap_or_default()));
        commands.push(format!(
            "is_reconciled {}",
            shell_word(&format!("kafka/{}", strimzi.cluster))
        ));
    }
    if uses_tools {
        commands.push("all_in_sync".to_owned());
    }
    if uses_tools || present.strimzi.is_some() {
        blocks.push(fenced("sh", &commands.join("\n")));
        return blocks;
    }
    Vec::new()
}

fn section(step: &Step, level: &str) -> Vec<String> {
    let purpose = match references(&step.cures) {
        cures if cures.is_empty() => "the steps that follow".to_owned(),
        cures => cures,
    };
    let heading = format!("{level} Step {}: {}\nFor {purpose}.", step.number, step.title);
    [vec![heading], step.blocks.clone()].concat()
}

fn without_steps(results: &Results, uncured: &[(usize, &str)]) -> Vec<String> {
    if uncured.is_empty() {
        return Vec::new();
    }
    // Only results stored before runbooks existed can have cures but no procedures.
    let why_no_steps = if results.procedures.is_empty() {
        "These results have no steps for it; drill again."
    } else {
        "The steps for other weaknesses include that."
    };
    let mut lines = Vec::new();
    for (number, text) in uncured {
        let mut found = Vec::new();
        for (row, cell) in results.cells() {
            let causes = cell.causes.iter().filter(|cause| cause.text == *text);
            found.extend(causes.map(|cause| (row, cell, cause)));
        }
        let advice = found.iter().find_map(|(_, _, cause)| cause.advice.clone());
        let cure = found.iter().find_map(|(_, _, cause)| cause.cure.as_ref());
        let cure = cure.map(|cure| format!("Cure: {cure}. {why_no_steps}"));
        let remedy = advice.or(cure).unwrap_or_else(|| "No cure was verified.".to_owned());
        let is_severe = found.iter().all(|(row, ..)| row.kind.is_severe());
        lines.push(format!(
            "- [{number}] {}: {}{}. {}",
            subjects(found.iter().map(|(_, cell, _)| &cell.subject)),
            markdown(text),
            if is_severe { " (this fails no drill)" } else { "" },
            markdown(&remedy)
        ));
    }
    vec!["## Weaknesses without steps".to_owned(), lines.join("\n")]
}
