//! The steps that need no restart: the settings of topics, quotas and features.

use std::collections::BTreeMap;

use reports::escape::{markdown_code, shell_word};

use super::changes::{Change, Changes, Cures, MIN_ISR, Owner};
use super::steps::{Step, Steps};
use super::text::{for_each, listed, names, option, tool};

const TOPICS: &str = "\"${topics[@]}\"";
/// The name that `[[quotas]]` uses for the default quota of users or clients.
pub(super) const DEFAULT_ENTITY: &str = "<default>";
const ELIGIBLE_LEADERS: &str = "eligible.leader.replicas.version";

/// The config changes that one step applies to each of its topics.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Alteration {
    pub settings: BTreeMap<String, Change>,
    /// The number of in-sync replicas that each partition must have before the change.
    pub in_sync: Option<u32>,
    /// Whether the change only lowers `min.insync.replicas` for the duration of a move.
    pub is_temporary: bool,
}

/// Selects the value that a command sets: `to` to apply a change, or `from` to undo it.
pub(super) type Side = fn(&Change) -> &str;
pub(super) const OLD: Side = |change| &change.from;
pub(super) const NEW: Side = |change| &change.to;

impl Steps<'_> {
    pub(super) fn alter_topics(&mut self, changes: &Changes) {
        let mut groups: BTreeMap<(Cures, Alteration), Vec<&str>> = BTreeMap::new();
        for (owner, settings) in &changes.settings {
            let Owner::Topic(topic) = owner else { continue };
            let factor = changes.placements.get(topic).map(|placement| placement.factor);
            let alteration = Alteration {
                settings: settings.clone(),
                in_sync: settings
                    .get(MIN_ISR)
                    .and_then(|change| factor.or(change.to.parse().ok())),
                is_temporary: false,
            };
            groups.entry((cures_of(settings), alteration)).or_default().push(topic);
        }
        for ((_, alteration), topics) in groups {
            self.alter(&alteration, &topics);
        }
    }

    /// Adds a step for the topics that have a `KafkaTopic`, and one for the others.
    pub(super) fn alter(&mut self, alteration: &Alteration, topics: &[&str]) {
        let Alteration { settings, .. } = alteration;
        let (managed, others): (Vec<&str>, Vec<&str>) = topics.iter().partition(|topic| self.has_resource(topic));
        for (topics, is_managed) in [(managed, true), (others, false)] {
            if topics.is_empty() {
                continue;
            }
            let until = if alteration.is_temporary { " for the move" } else { "" };
            let title = format!(
                "Set {} on {}{until}",
                assignments(settings),
                names(topics.iter().copied())
            );
            let mut step = self.begin(title, &cures_of(settings));
            if alteration.is_temporary {
                step.say(
                    "Kafka caps `min.insync.replicas` at the number of replicas, so this is the value in force today for \
                     the partitions with the fewest. \
                     Without this step, adding replicas would raise it at once, and writes with `acks=all` would fail \
                     until they have caught up. A later step raises it again.",
                );
            } else if settings.contains_key(MIN_ISR) {
                step.say(
                    "Change `min.insync.replicas` only while all replicas are in sync. A partition with fewer than the \
                     new value refuses writes, and Kafka 4 forgets the topic's eligible leader replicas when it changes.",
                );
            }
            let deletes = settings.iter().any(|(name, change)| shortens_retention(name, change));
            if deletes {
                step.say("**This deletes the records beyond the new limit,** whether or not they have been read.");
            }
            let undo = if deletes { "Deleted records do not return." } else { "" };
            if is_managed {
                // The Topic Operator applies the value regardless of the replicas' state, so check that first.
                if settings.contains_key(MIN_ISR) {
                    let mut checks = vec!["wait_until all_in_sync".to_owned()];
                    if let Some(count) = alteration.in_sync {
                        checks.push(self.array("topics", &Vec::from_iter(topics.iter().map(ToString::to_string))));
                        checks.push(format!("have_in_sync {count} {TOPICS}"));
                    }
                    step.run_tools(&checks);
                }
                self.change_config(&mut step, &topics, settings, undo);
            } else {
                self.alter_with_tools(&mut step, &topics, alteration, undo);
            }
            self.list.push(step);
        }
    }

    fn alter_with_tools(&mut self, step: &mut Step, topics: &[&str], alteration: &Alteration, undo: &str) {
        let Alteration { settings, .. } = alteration;
        let topics = self.array("topics", &Vec::from_iter(topics.iter().map(ToString::to_string)));
        let alter = |side: Side| {
            let entity = "--entity-type topics --entity-name=\"$topic\"";
            let mut commands = vec![for_each(
                &format!("topic in {TOPICS}"),
                &alter_configs(entity, settings, side),
            )];
            for (name, change) in settings.iter().filter(|(_, change)| !side(change).is_empty()) {
                let (name, value) = (shell_word(name), shell_word(side(change)));
                commands.push(format!("wait_until have_setting {name} {value} {TOPICS}"));
            }
            commands
        };
        let mut start = vec![topics];
        if settings.contains_key(MIN_ISR) {
            start.push("wait_until all_in_sync".to_owned());
        }
        let mut checks = start.clone();
        checks.extend(alteration.in_sync.map(|count| format!("have_in_sync {count} {TOPICS}")));
        for (name, change) in settings.iter().filter(|(_, change)| !change.from.is_empty()) {
            let words = [name, &change.from, &change.to].map(|word| shell_word(word));
            checks.push(format!("setting_fits {} {TOPICS}", words.join(" ")));
        }
        step.run_tools(&[checks, alter(NEW)].concat());
        step.undo(undo);
        step.run_tools(&[start, alter(OLD)].concat());
    }

    /// Removes existing replication throttles, which would also slow down replicas that catch up after a restart.
    pub(super) fn remove_throttles(&mut self, changes: &Changes) {
        let mut owners = changes.settings.keys();
        let changes_nodes = owners.any(|owner| matches!(owner, Owner::Nodes | Owner::Broker(_)));
        if !self.is_throttled || !changes_nodes && changes.placements.is_empty() {
            return;
        }
        self.is_throttled = false;
        let mut entities: BTreeMap<String, BTreeMap<String, Change>> = BTreeMap::new();
        for throttle in &self.present.throttles {
            let entity = match (throttle.broker, &throttle.topic) {
                (_, Some(topic)) => format!("--entity-type topics {}", option("entity-name", topic)),
                (Some(broker), _) => format!("--entity-type brokers --entity-name {broker}"),
                (None, None) => "--entity-type brokers --entity-default".to_owned(),
            };
            let change = Change {
                cures: Cures::new(),
                from: throttle.value.clone(),
                to: String::new(),
            };
            entities
                .entry(entity)
                .or_default()
                .insert(throttle.setting.clone(), change);
        }
        let commands = |side: Side| {
            Vec::from_iter(
                entities
                    .iter()
                    .flat_map(|(entity, settings)| alter_configs(entity, settings, side)),
            )
        };
        let mut step = self.begin(
            "Remove the replication throttle that was left behind".to_owned(),
            &Cures::new(),
        );
        step.say(
            "A reassignment sets these, and only its `--verify` removes them. With them, a broker that restarts may take \
             hours to catch up. This first waits for any reassignment that still runs.",
        );
        step.run_tools(
            &[
                vec!["wait_until nothing_moves".to_owned()],
                commands(NEW),
                vec!["wait_until no_throttle".to_owned()],
            ]
            .concat(),
        );
        step.undo("");
        step.run_tools(&commands(OLD));
        self.list.push(step);
    }

    pub(super) fn alter_quotas(&mut self, changes: &Changes) {
        for (owner, settings) in &changes.settings {
            let Owner::Quota { user, client_id } = owner else {
                continue;
            };
            let title = format!("Set {} for {}", assignments(settings), owner.title());
            let mut step = self.begin(title, &cures_of(settings));
            match (user, client_id) {
                (Some(user), None) if self.present.strimzi.is_some() && user != DEFAULT_ENTITY => {
                    self.change_quotas(&mut step, user, settings);
                }
                _ => {
                    let entities = [
                        entity("users", user.as_deref()),
                        entity("clients", client_id.as_deref()),
                    ];
                    let entity = Vec::from_iter(entities.into_iter().flatten()).join(" ");
                    let mut commands = alter_configs(&entity, settings, NEW);
                    for (name, change) in settings {
                        let (name, value) = (shell_word(name), shell_word(&change.to));
                        commands.push(format!("wait_until has_quota {name} {value} {entity}"));
                    }
                    step.run_tools(&commands);
                    step.undo("");
                    step.run_tools(&alter_configs(&entity, settings, OLD));
                }
            }
            self.list.push(step);
        }
    }

    pub(super) fn enable_features(&mut self, changes: &Changes) {
        for (name, change) in changes.settings.get(&Owner::Features).into_iter().flatten() {
            let feature = format!("{name}={}", change.to);
            let mut step = self.begin(format!("Enable the feature {}", markdown_code(&feature)), &change.cures);
            let mut commands = vec!["wait_until all_in_sync".to_owned()];
            if let (ELIGIBLE_LEADERS, Some(broker)) = (name.as_str(), self.present.brokers.first()) {
                step.say(
                    "It needs Kafka 4.0 or later on all nodes, and in `metadata.version`. With it, only the topics' and \
                     the cluster-wide `min.insync.replicas` count: Kafka ignores that of `server.properties`, and \
                     refuses one for a single broker. So this first makes the brokers' value the cluster-wide one, which \
                     Kafka would otherwise take from the active controller's file.",
                );
                commands.push(format!("minimum=$(broker_setting {broker} {MIN_ISR})"));
                let alter =
                    format!("--alter --entity-type brokers --entity-default --add-config \"{MIN_ISR}=$minimum\"");
                commands.push(tool("configs", &alter));
            }
            commands.push(tool("features", &format!("upgrade {}", option("feature", &feature))));
            commands.push(format!("wait_until has_feature {} {}", shell_word(name), change.to));
            step.run_tools(&commands);
            step.undo("");
            let old = option("feature", &format!("{name}={}", change.from));
            step.run_tools(&[tool("features", &format!("downgrade {old}"))]);
            self.list.push(step);
        }
    }
}

pub(super) fn cures_of(settings: &BTreeMap<String, Change>) -> Cures {
    Cures::from_iter(settings.values().flat_map(|change| &change.cures).copied())
}

/// Lists the new values, for use in a sentence.
pub(super) fn assignments(settings: &BTreeMap<String, Change>) -> String {
    listed(
        settings
            .iter()
            .map(|(name, change)| markdown_code(&format!("{name}={}", change.to))),
    )
}

/// Commands that set the values selected by `side`, and delete the settings whose value is empty. `entity` is already
/// quoted.
pub(super) fn alter_configs(entity: &str, settings: &BTreeMap<String, Change>, side: Side) -> Vec<String> {
    let (mut added, mut deleted) = (Vec::new(), Vec::new());
    for (name, change) in settings {
        match side(change) {
            "" => deleted.push(name.clone()),
            list if list.contains(',') => added.push(format!("{name}=[{list}]")),
            value => added.push(format!("{name}={value}")),
        }
    }
    let mut commands = Vec::new();
    for (action, items) in [("add-config", added), ("delete-config", deleted)] {
        if !items.is_empty() {
            let arguments = format!("--alter {entity} \\\n  {}", option(action, &items.join(",")));
            commands.push(tool("configs", &arguments));
        }
    }
    commands
}

fn entity(kind: &str, name: Option<&str>) -> Option<String> {
    Some(match name? {
        DEFAULT_ENTITY => format!("--entity-type {kind} --entity-default"),
        name => format!("--entity-type {kind} {}", option("entity-name", name)),
    })
}

pub(super) fn shortens_retention(name: &str, change: &Change) -> bool {
    // Kafka's -1 means unlimited.
    let limit = |value: &str| value.parse().unwrap_or(u64::MAX);
    matches!(name.trim_start_matches("log."), "retention.ms" | "retention.bytes")
        && limit(&change.to) < limit(&change.from)
}
