//! The cautions that precede the first step: the risks, what was not checked, and what was only assumed.

use std::collections::{BTreeMap, BTreeSet};

use reports::escape::{markdown, markdown_code, shell_word};

use super::changes::Cures;
use super::text::{listed, names, paragraph, references};
use crate::operation::Operation;
use crate::results::{Procedure, Results};

const TOPICS: &str = "kafka-topics.sh --bootstrap-server \"$KAFKA\" --describe";
const BROKERS: &str = "kafka-configs.sh --bootstrap-server \"$KAFKA\" --describe --entity-type brokers --all";

/// The "Read this first" section. `cured` pairs each procedure with the number of its weakness.
pub(super) fn cautions(results: &Results, cured: &[(usize, &Procedure)]) -> Vec<String> {
    let risks = results.risks.iter();
    let mut lines = Vec::from_iter(risks.map(|risk| format!("- **Risk:** {}.", markdown(risk))));
    for one in results.requirements.not_checked() {
        lines.push(format!(
            "- **Not checked:** {}: {}.",
            markdown(&one.title()),
            markdown(&one.reason)
        ));
    }
    if !results.present.examples.is_empty() {
        lines.push(format!(
            "- **Assumed:** {} is an example of a topic with the brokers' defaults, so no step names it. {} shows whether \
             your topics have its weaknesses.",
            names(results.present.examples.iter().map(String::as_str)),
            markdown_code(TOPICS)
        ));
    }
    lines.extend(withheld(cured));
    if lines.is_empty() {
        return Vec::new();
    }
    let lead =
        "The steps were verified on a simulated cluster, which cannot show the following. Check each before you start.";
    vec!["## Read this first".to_owned(), paragraph(lead), lines.join("\n")]
}

/// One line for each topic or client whose assumed values a cure would change, saying how to find the real values.
fn withheld(cured: &[(usize, &Procedure)]) -> Vec<String> {
    let mut owners: BTreeMap<(String, String), (Cures, BTreeSet<String>)> = BTreeMap::new();
    for (number, procedure) in cured {
        for operation in &procedure.withheld {
            let (owner, source) = match operation {
                Operation::Deploy { service, members, .. } => {
                    let source = match members {
                        Some(_) => markdown_code(
                            "kafka-consumer-groups.sh --bootstrap-server \"$KAFKA\" --describe --all-groups",
                        ),
                        None => "Its configuration file, or the settings that it logs at its start,".to_owned(),
                    };
                    (markdown_code(service), source)
                }
                other => match other.topic() {
                    Some(topic) => (
                        markdown_code(topic),
                        markdown_code(&format!("{TOPICS} --topic={}", shell_word(topic))),
                    ),
                    None => ("the brokers".to_owned(), markdown_code(BROKERS)),
                },
            };
            let (cures, changes) = owners.entry((owner, source)).or_default();
            cures.insert(*number);
            changes.extend(requested_changes(operation));
        }
    }
    let line = |((owner, source), (cures, changes)): ((String, String), (Cures, BTreeSet<String>))| {
        format!(
            "- **Assumed:** the cure of {} would give {owner} {}. No file shows the present state, so there is no step. \
             {source} shows it; import that, and drill again.",
            references(&cures),
            listed(changes.iter().map(|change| markdown_code(change)))
        )
    };
    owners.into_iter().map(line).collect()
}

fn requested_changes(operation: &Operation) -> Vec<String> {
    match operation {
        Operation::Reassign { factor, .. } => vec![format!("{factor} replicas")],
        Operation::AddPartitions { to, .. } => vec![format!("{to} partitions")],
        Operation::AlterTopic { settings, .. } | Operation::ConfigureNodes { settings } => Vec::from_iter(
            settings
                .iter()
                .map(|setting| format!("{}={}", setting.name, setting.to)),
        ),
        Operation::Deploy { change, .. } => vec![change.clone()],
        _ => Vec::new(),
    }
}
