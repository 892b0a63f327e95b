//! The steps that move replicas, and that add partitions.

use std::collections::BTreeMap;

use reports::escape::markdown_code;
use reports::numbers::counted;

use super::FOLDER;
use super::changes::{Change, Changes, Cures, MIN_ISR, Owner, Placement};
use super::settings::Alteration;
use super::steps::{Step, Steps};
use super::strimzi::Mover;
use super::text::{for_each, names, option, tool};
use crate::operation::Move;

/// The maximum number of partitions moved at once. This limits the extra disk space, and the work lost by a
/// cancellation.
const BATCH_SIZE: usize = 50;

impl Steps<'_> {
    pub(super) fn lower_minimums(&mut self, changes: &Changes) {
        let mut groups: BTreeMap<Change, Vec<&str>> = BTreeMap::new();
        for (topic, placement) in &changes.placements {
            if let Some(minimum) = placement.excessive_minimum {
                let change = Change {
                    cures: placement.cures.clone(),
                    from: minimum.to_string(),
                    to: placement.from_factor.to_string(),
                };
                groups.entry(change).or_default().push(topic);
            }
        }
        for (change, topics) in groups {
            let alteration = Alteration {
                settings: BTreeMap::from([(MIN_ISR.to_owned(), change)]),
                in_sync: None,
                is_temporary: true,
            };
            self.alter(&alteration, &topics);
        }
    }

    pub(super) fn reassign(&mut self, changes: &Changes) {
        // Group topics by cures, new and old replication factor, mover, and whether there is a plan.
        let mut groups: BTreeMap<_, Vec<(&str, &Placement)>> = BTreeMap::new();
        for (topic, placement) in &changes.placements {
            let factors = (placement.factor, placement.from_factor);
            let key = (
                &placement.cures,
                factors,
                self.mover(topic, placement),
                !placement.moves.is_empty(),
            );
            groups.entry(key).or_default().push((topic, placement));
        }
        for ((cures, (factor, from_factor), mover, has_plan), placements) in groups {
            let topics = Vec::from_iter(placements.iter().map(|(topic, _)| *topic));
            let title = if factor == from_factor {
                format!("Move the replicas of {}", names(topics.iter().copied()))
            } else {
                format!(
                    "Give {} {}",
                    names(topics.iter().copied()),
                    counted(factor.into(), "replica")
                )
            };
            let mut step = self.begin(title, cures);
            match mover {
                Mover::Rebalance => continue,
                Mover::TopicOperator => self.change_replicas(&mut step, &topics, from_factor, factor),
                Mover::Tools if has_plan => self.execute_plans(&mut step, &placements),
                Mover::Tools => self.ask_for_description(&mut step, &topics, factor),
            }
            self.list.push(step);
            if mover == Mover::Tools && factor != from_factor {
                self.declare_replicas(cures, &topics, from_factor, factor);
            }
        }
    }

    /// Writes the reassignment plans and adds the commands that run them. All topics must have the same old and new
    /// replication factors.
    fn execute_plans(&mut self, step: &mut Step, placements: &[(&str, &Placement)]) {
        let Placement {
            factor, from_factor, ..
        } = *placements[0].1;
        let mut moves: Vec<(&str, &Move)> = Vec::new();
        for (topic, placement) in placements {
            moves.extend(placement.moves.values().map(|planned| (*topic, planned)));
        }
        for (batch, moves) in (1..).zip(moves.chunks(BATCH_SIZE)) {
            self.file(&format!("plan-{batch}.json"), plan(moves, |planned| &planned.to));
            self.file(&format!("undo-{batch}.json"), plan(moves, |planned| &planned.from));
        }
        let batches = moves.len().div_ceil(BATCH_SIZE);
        let number = step.number;
        let in_batches = |body: &[String]| {
            let batch = if batches == 1 { "1" } else { "$batch" };
            let prefix = format!("{FOLDER}/step-{number}");
            let files = format!("plan={prefix}-plan-{batch}.json undo={prefix}-undo-{batch}.json");
            let commands = [&[files], body].concat();
            if batches == 1 {
                commands.join("\n")
            } else {
                for_each(&format!("batch in {{1..{batches}}}"), &commands)
            }
        };

        let new_replicas = |planned: &Move| planned.to.iter().filter(|id| !planned.from.contains(id)).count();
        let copies: usize = moves.iter().map(|(_, planned)| new_replicas(planned)).sum();
        let parts = if batches == 1 {
            String::new()
        } else {
            format!(", in {batches} batches")
        };
        step.say(&format!(
            "This copies {} of {}{parts}. The brokers that receive them need the disk space, which \
             `kafka-log-dirs.sh --describe` shows. `--verify` removes the throttle, and any other replication throttle \
             on the brokers.",
            counted(copies as u64, "replica"),
            counted(moves.len() as u64, "partition")
        ));
        if moves
            .iter()
            .any(|(_, planned)| planned.from.first() != planned.to.first())
        {
            step.say(
                "Some partitions get another preferred leader. It takes over within five minutes, unless \
                 `auto.leader.rebalance.enable` is off; then use `kafka-leader-election.sh`.",
            );
        }
        if factor > from_factor && placements.iter().any(|(topic, _)| topic.starts_with("__")) {
            step.say(
                "No broker setting does this: Kafka reads the replication factor of an internal topic only when it \
                 creates the topic.",
            );
        }
        let topics = Vec::from_iter(placements.iter().map(|(topic, _)| (*topic).to_owned()));
        let [pause, resume] = self.pause_topics(&topics).unwrap_or_default();
        if !pause.is_empty() {
            step.say("The topics' resources are paused meanwhile, or the Topic Operator would remove the throttle.");
        }
        let while_paused = |commands: &[String]| [&pause, commands, &resume].concat();
        let topics = self.array("topics", &topics);
        // This check also catches partitions that were added after the cluster was described, and so are in no plan.
        let check = format!("have_in_sync {factor} \"${{topics[@]}}\"");
        step.run_tools(&while_paused(&[in_batches(&execute("$plan", "$undo")), topics, check]));

        let loss = if factor > from_factor {
            " That deletes the added replicas."
        } else {
            ""
        };
        step.undo(&format!(
            "This cancels what still runs, and moves the replicas back.{loss}"
        ));
        let cancel = reassign_tool("--cancel --preserve-throttles", "$plan");
        step.run_tools(&while_paused(&[
            in_batches(&[cancel]),
            in_batches(&execute("$undo", "$plan")),
        ]));
    }

    fn ask_for_description(&mut self, step: &mut Step, topics: &[&str], factor: u32) {
        step.say(&format!(
            "**There is no plan, since the scenario does not say where the replicas are.** Give `trial init` the output \
             of `kafka-topics.sh --describe` and of `kafka-configs.sh --describe --entity-type brokers --all`, and drill \
             again. Or reassign each partition yourself, to {} in as many racks as you have. Go on only when this passes:",
            counted(factor.into(), "broker")
        ));
        let topics = self.array("topics", &Vec::from_iter(topics.iter().map(ToString::to_string)));
        step.run_tools(&[topics, format!("have_in_sync {factor} \"${{topics[@]}}\"")]);
        step.undo("`kafka-reassign-partitions.sh --execute` prints the plan that leads back. Keep it.");
    }

    pub(super) fn add_partitions(&mut self, changes: &Changes) {
        for (owner, settings) in &changes.settings {
            let Owner::Partitions(topic) = owner else { continue };
            for Change { cures, to, .. } in settings.values() {
                self.add_partitions_to(topic, to, cures);
            }
        }
    }

    /// `count` is the new number of partitions, in decimal.
    fn add_partitions_to(&mut self, topic: &str, count: &str, cures: &Cures) {
        let mut step = self.begin(format!("Give {} {count} partitions", markdown_code(topic)), cures);
        step.say(
            "**Keys move to other partitions,** so a key's new records can be read before its old ones. If that order \
             matters, first stop the producers and let the consumers catch up. A consumer with \
             `auto.offset.reset=latest` skips what a new partition gets before the consumer has noticed it.",
        );
        if self.has_resource(topic) {
            self.change_partitions(&mut step, topic, count);
        } else {
            let alter = format!("--alter {} --partitions {count}", option("topic", &pattern(topic)));
            let topics = self.array("topics", &[topic.to_owned()]);
            let check = format!("wait_until have_partitions {count} \"${{topics[@]}}\"");
            step.run_tools(&[topics, tool("topics", &alter), check]);
        }
        step.undo("This cannot be undone: Kafka removes no partition.");
        self.list.push(step);
    }
}

/// The commands that carry out one plan. `plan` and `back` are the shell variables for the plan and its undo plan.
fn execute(plan: &str, back: &str) -> Vec<String> {
    vec![
        "wait_until all_in_sync".to_owned(),
        format!("plan_fits \"{plan}\" \"{back}\""),
        reassign_tool("--execute --throttle \"$throttle\"", plan),
        format!("wait_until plan_is_done \"{plan}\""),
        reassign_tool("--verify", plan),
    ]
}

fn reassign_tool(action: &str, plan: &str) -> String {
    tool(
        "reassign-partitions",
        &format!("{action} --reassignment-json-file \"{plan}\""),
    )
}

/// A reassignment plan as JSON. `checks.sh` parses it too, and needs one partition per line.
fn plan(moves: &[(&str, &Move)], replicas: impl Fn(&Move) -> &Vec<u32>) -> String {
    let lines = moves.iter().map(|(topic, planned)| {
        let (topic, replicas) = (serde_json::json!(topic), serde_json::json!(replicas(planned)));
        format!(
            r#"  {{"topic":{topic},"partition":{},"replicas":{replicas}}}"#,
            planned.partition
        )
    });
    format!(
        "{{\"version\":1,\"partitions\":[\n{}\n]}}\n",
        Vec::from_iter(lines).join(",\n")
    )
}

/// Escapes a topic name. `kafka-topics.sh` takes a regular expression, so `a.b` would also alter `a-b`.
fn pattern(topic: &str) -> String {
    let mut pattern = String::new();
    for c in topic.chars() {
        if c.is_ascii_punctuation() && !matches!(c, '-' | '_') {
            pattern.push('\\');
        }
        pattern.push(c);
    }
    pattern
}
