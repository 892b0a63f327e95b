//! Puts the changes in a safe order.

use std::collections::BTreeSet;

use reports::escape::{markdown, markdown_code};

use super::FOLDER;
use super::changes::{Changes, Cures};
use super::text::{array, listed, names, paragraph, references, script};
use crate::results::{Present, Strimzi};

/// The maximum number of names that a step lists on the page. Longer lists go into a file.
const INLINE_NAMES: usize = 20;
/// About a quarter of 1 Gbit/s, in bytes per second.
const DEFAULT_THROTTLE: u64 = 30_000_000;

/// Collects the runbook's steps. Each sibling module adds one kind of step.
pub(super) struct Steps<'a> {
    pub present: &'a Present,
    /// The weaknesses that made a rolling restart harmful in the drill.
    pub exposed_by_restarts: Cures,
    /// Whether the described cluster has a replication throttle that no step has removed yet.
    pub is_throttled: bool,
    /// Whether the changes of the upcoming steps are also in a patch of the user's files.
    pub has_patch: bool,
    pub list: Vec<Step>,
    pub files: Vec<(String, String)>,
}

pub(super) struct Step {
    pub number: usize,
    /// The title and the blocks are Markdown.
    pub title: String,
    pub cures: Cures,
    pub blocks: Vec<String>,
    /// Whether the step runs Kafka's tools, and so needs a bootstrap server.
    pub uses_tools: bool,
}

impl Steps<'_> {
    /// Adds the steps in a safe order: replicas, then `min.insync.replicas`, then restarts, then clients.
    pub fn add(&mut self, changes: &Changes) {
        self.remove_throttles(changes);
        self.provision(changes);
        self.lower_minimums(changes);
        self.reassign(changes);
        self.alter_topics(changes);
        self.alter_quotas(changes);
        self.restart(changes);
        // Cruise Control learns the racks from the brokers, which have them only after their restart.
        self.rebalance(changes);
        self.enable_features(changes);
        self.add_partitions(changes);
        self.deploy(changes);
    }

    /// Creates the next step. The caller must push it to `list`.
    pub fn begin(&self, title: String, cures: &Cures) -> Step {
        Step {
            number: self.list.len() + 1,
            title,
            cures: cures.clone(),
            blocks: Vec::new(),
            uses_tools: false,
        }
    }

    /// Adds a file for the step being built, and returns the path that commands should use.
    pub fn file(&mut self, name: &str, content: String) -> String {
        let name = format!("step-{}-{name}", self.list.len() + 1);
        let path = format!("{FOLDER}/{name}");
        self.files.push((name, content));
        path
    }

    /// A shell command that assigns an array. Long arrays are sourced from a file of the step being built.
    pub fn array(&mut self, name: &str, items: &[String]) -> String {
        if items.len() <= INLINE_NAMES {
            return array(name, items);
        }
        format!("source {}", self.file(&format!("{name}.sh"), array(name, items) + "\n"))
    }

    fn provision(&mut self, changes: &Changes) {
        if changes.provisions.is_empty() {
            return;
        }
        let cures = Cures::from_iter(changes.provisions.values().flatten().copied());
        let mut step = self.begin("Provide what the cluster lacks".to_owned(), &cures);
        step.say("Kafka's tools cannot do this. The later steps rely on it:");
        let provisions = changes.provisions.iter();
        step.list(provisions.map(|(change, cures)| format!("{}, for {}", markdown(change), references(cures))));
        if let Some(strimzi) = &self.present.strimzi {
            step.say(&where_nodes_are(strimzi));
        }
        let moves = changes
            .placements
            .values()
            .flat_map(|placement| placement.moves.values());
        let mut added = BTreeSet::from_iter(moves.flat_map(|planned| planned.to.iter().copied()));
        added.retain(|broker| !self.present.brokers.contains(broker));
        if added.is_empty() {
            step.say("Then describe the cluster and drill again, so that the plans fit what you have built.");
        } else {
            step.say(&format!(
                "The plans expect new brokers with these ids: {}. If yours have others, describe the cluster and drill \
                 again. This waits until they run:",
                listed(&added)
            ));
            let check = |broker| format!("wait_until broker_setting {broker} num.partitions >/dev/null");
            step.run_tools(&Vec::from_iter(added.iter().map(check)));
        }
        step.undo("Move every replica off a broker before you remove it. An upgrade may not be reversible.");
        self.list.push(step);
    }

    fn deploy(&mut self, changes: &Changes) {
        for (service, deployments) in &changes.deployments {
            let cures = Cures::from_iter(deployments.values().flatten().copied());
            let mut step = self.begin(format!("Deploy {}", markdown_code(service)), &cures);
            step.list(deployments.iter().map(|((library, change), cures)| {
                format!(
                    "{}: {}, for {}",
                    markdown(library),
                    markdown_code(change),
                    references(cures)
                )
            }));
            step.say(
                "Replace one instance at a time, and go on when it works without errors and its lag has fallen. No \
                 broker knows a client's settings, so check them in the service, and then change them in the scenario.",
            );
            step.undo("Deploy the previous version.");
            self.list.push(step);
        }
    }
}

impl Step {
    pub fn say(&mut self, text: &str) {
        self.blocks.push(paragraph(text));
    }

    pub fn list(&mut self, items: impl Iterator<Item = String>) {
        let lines = Vec::from_iter(items.map(|item| format!("- {item}")));
        self.blocks.push(lines.join("\n"));
    }

    pub fn run(&mut self, commands: &[String]) {
        self.blocks.push(script(commands));
    }

    pub fn run_tools(&mut self, commands: &[String]) {
        self.uses_tools = true;
        self.run(commands);
    }

    /// Starts the step's undo section. Commands added afterwards undo the step.
    pub fn undo(&mut self, text: &str) {
        self.say(format!("**Undo.** {text}").trim_end());
    }
}

/// The replication throttle for moves, in bytes per second per broker and direction.
pub(super) fn throttle(present: &Present) -> u64 {
    present.nic.map_or(DEFAULT_THROTTLE, |nic| (nic / 4).max(1))
}

fn where_nodes_are(strimzi: &Strimzi) -> String {
    if strimzi.pools.is_empty() {
        let cluster = markdown_code(&strimzi.cluster);
        return format!("The brokers' number and volumes are in `spec.kafka` of the Kafka resource {cluster}.");
    }
    format!(
        "The brokers' number and volumes are `spec.replicas` and `spec.storage` of the KafkaNodePool {}. The type of a \
         pool's storage cannot change: add a pool, and move the replicas there.",
        names(strimzi.pools.iter().map(String::as_str))
    )
}
