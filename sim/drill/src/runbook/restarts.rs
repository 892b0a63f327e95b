//! The steps that change `server.properties`, with a restart of one node at a time.

use std::collections::BTreeMap;

use reports::escape::{markdown_code, printable, shell_word};

use super::changes::{Change, Changes, Cures, MIN_ISR, Owner, RACK};
use super::settings::{NEW, OLD, Side, alter_configs, assignments, cures_of, shortens_retention};
use super::steps::{Step, Steps};
use super::text::{array, fenced, for_each, references};
use crate::operation::is_dynamic;

const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";
const HEARTBEAT: &str = "broker.heartbeat.interval.ms";

/// The changes applied by one rolling restart.
#[derive(Default)]
pub(super) struct Restart {
    pub settings: BTreeMap<String, Change>,
    /// The changes of `broker.rack`, keyed by broker id.
    pub racks: BTreeMap<u32, Change>,
}

impl Steps<'_> {
    pub(super) fn restart(&mut self, changes: &Changes) {
        let mut restart = Restart::default();
        for (owner, settings) in &changes.settings {
            match owner {
                Owner::Nodes => restart.settings.clone_from(settings),
                Owner::Broker(id) => restart.racks.extend(settings.get(RACK).map(|rack| (*id, rack.clone()))),
                _ => {}
            }
        }
        let dynamic = restart.settings.extract_if(.., |name, _| is_dynamic(name));
        self.set_cluster_defaults(BTreeMap::from_iter(dynamic));
        // Roll out the heartbeat interval first, or a restarted controller would fence brokers that still use the old
        // interval.
        if restart.outpaces_heartbeats() {
            let mut first = Restart::default();
            first.settings.extend(restart.settings.remove_entry(HEARTBEAT));
            self.roll(&first, changes);
        }
        if !restart.settings.is_empty() || !restart.racks.is_empty() {
            self.roll(&restart, changes);
        }
    }

    fn set_cluster_defaults(&mut self, settings: BTreeMap<String, Change>) {
        if settings.is_empty() {
            return;
        }
        let defaults = Restart {
            settings,
            racks: BTreeMap::new(),
        };
        let settings = &defaults.settings;
        let title = format!("Set {} for the cluster", assignments(settings));
        let mut step = self.begin(title, &cures_of(settings));
        step.say("This sets the default of every topic that has no value of its own. Kafka needs no restart for that.");
        if settings.contains_key(MIN_ISR) {
            step.say(
                "With eligible leader replicas, Kafka ignores the `min.insync.replicas` in `server.properties`, and forgets \
                 all eligible leader replicas when the default changes. So all replicas must be in sync.",
            );
        }
        if settings.iter().any(|(name, change)| shortens_retention(name, change)) {
            step.say("**This deletes the records beyond the new limit,** whether or not they have been read.");
        }
        if self.present.strimzi.is_some() {
            self.change_kafka(&mut step, &defaults);
            return self.list.push(step);
        }
        let commands = |side: Side, is_forward: bool| {
            let mut commands = vec!["wait_until all_in_sync".to_owned()];
            commands.extend(check_of_default(settings).filter(|_| is_forward));
            commands.extend(alter_configs("--entity-type brokers --entity-default", settings, side));
            commands.push(for_each(&self.each_broker(), &running_with(settings, side)));
            commands
        };
        step.run_tools(&commands(NEW, true));
        step.undo("");
        step.run_tools(&commands(OLD, false));
        self.list.push(step);
    }

    fn roll(&mut self, restart: &Restart, changes: &Changes) {
        let mut cures = cures_of(&restart.settings);
        cures.extend(restart.racks.values().flat_map(|rack| &rack.cures));
        let title = match (restart.settings.is_empty(), restart.racks.is_empty()) {
            (true, _) => "Restart the brokers in turn, with their racks".to_owned(),
            (false, true) => format!("Restart the nodes in turn, with {}", assignments(&restart.settings)),
            (false, false) => format!(
                "Restart the nodes in turn, with racks and {}",
                assignments(&restart.settings)
            ),
        };
        let mut step = self.begin(title, &cures);
        if restart.settings.contains_key("controlled.shutdown.enable") {
            step.say(
                "Each broker still stops with the old value this time, so its partitions wait as they do after a crash.",
            );
        }
        let deployed = changes.deployments.values().flat_map(BTreeMap::values).flatten();
        let exposed = Cures::from_iter(deployed.copied().filter(|cure| self.exposed_by_restarts.contains(cure)));
        if !exposed.is_empty() {
            step.say(&format!(
                "**In the drill, a rolling restart did harm because of {}.** To avoid that here, first deploy those \
                 changes of the clients, which are in the steps below.",
                references(&exposed)
            ));
        }
        if self.present.strimzi.is_some() {
            self.change_kafka(&mut step, restart);
        } else {
            self.roll_by_hand(&mut step, restart);
        }
        self.list.push(step);
    }

    fn roll_by_hand(&self, step: &mut Step, restart: &Restart) {
        let Restart { settings, racks } = restart;
        // A cluster with ZooKeeper settings has no metadata quorum.
        let has_quorum = !settings.keys().any(|name| name.starts_with("zookeeper."));
        if !settings.is_empty() {
            let nodes = if has_quorum { "broker and controller" } else { "broker" };
            step.say(&format!("Put this into the `server.properties` of each {nodes}:"));
            step.blocks.push(properties(settings, NEW));
            if self.has_patch {
                step.say("[The patch](#patch-your-files) has this under the names of your own files. Deploy it with these restarts.");
            }
        }
        if !racks.is_empty() {
            step.say("Give each broker the zone that it runs in:");
            step.list(
                racks.iter().map(|(broker, rack)| {
                    format!("broker {broker}: {}", markdown_code(&format!("{RACK}={}", rack.to)))
                }),
            );
        }
        step.say(
            "`restart` asks you to edit and restart one node, and waits for your answer. Stop the node with SIGTERM. \
             `can_stop` ends the step if a partition would refuse writes meanwhile.",
        );
        step.run_tools(&self.restart_commands(restart, NEW, has_quorum));

        let racks_back = if racks.is_empty() {
            ""
        } else {
            " Give `broker.rack` its old value, or remove it."
        };
        step.undo(&format!(
            "Restart the nodes in the same way, with their old settings.{racks_back}"
        ));
        if !settings.is_empty() {
            step.blocks.push(properties(settings, OLD));
        }
        step.run_tools(&self.restart_commands(restart, OLD, has_quorum));
    }

    /// Commands that restart each node and wait until it reports the values selected by `side`.
    fn restart_commands(&self, restart: &Restart, side: Side, has_quorum: bool) -> Vec<String> {
        let Restart { settings, racks } = restart;
        let mut commands = vec!["no_throttle".to_owned()];
        let mut loop_body = Vec::from(
            [
                "wait_until all_in_sync",
                "wait_until voters_in_sync",
                "can_stop \"$broker\"",
                "restart \"$broker\"",
            ]
            .map(String::from),
        );
        let applies = |command: &String| has_quorum || !command.contains("voters_in_sync");
        loop_body.retain(applies);
        loop_body.extend(running_with(settings, side));
        let mut brokers = self.present.brokers.clone();
        if racks.is_empty() {
            commands.push(for_each(&self.each_broker(), &loop_body));
        } else {
            let rack_of = |broker| racks.get(broker).map_or(String::new(), |rack| side(rack).to_owned());
            if settings.is_empty() {
                brokers.retain(|broker| racks.contains_key(broker));
            }
            let pairs = Vec::from_iter(brokers.iter().map(|broker| format!("{broker}:{}", rack_of(broker))));
            commands.push(array("racks", &pairs));
            loop_body.insert(0, "broker=${pair%%:*} rack=${pair#*:}".to_owned());
            loop_body.push(format!(
                "[[ -z $rack ]] || wait_until broker_has \"$broker\" {RACK} \"$rack\""
            ));
            commands.push(for_each("pair in \"${racks[@]}\"", &loop_body));
        }
        if !settings.is_empty() && has_quorum {
            commands.push(format!("controllers=$(dedicated_controllers {})", self.broker_ids()));
            let loop_body = ["wait_until voters_in_sync", "restart \"$controller\""].map(String::from);
            // Use `echo`, since zsh splits a command's output into words, but not a variable.
            commands.push(for_each("controller in $(echo \"$controllers\")", &loop_body));
        }
        commands.extend(
            ["wait_until voters_in_sync", "wait_until all_in_sync"]
                .map(String::from)
                .into_iter()
                .filter(applies),
        );
        commands
    }

    fn each_broker(&self) -> String {
        format!("broker in {}", self.broker_ids())
    }

    fn broker_ids(&self) -> String {
        Vec::from_iter(self.present.brokers.iter().map(u32::to_string)).join(" ")
    }
}

impl Restart {
    /// Whether the new session timeout is shorter than two of the old heartbeat intervals.
    fn outpaces_heartbeats(&self) -> bool {
        let value = |name: &str, side: Side| side(self.settings.get(name)?).parse::<u64>().ok();
        let intervals = value(HEARTBEAT, OLD).zip(value(SESSION_TIMEOUT, NEW));
        intervals.is_some_and(|(heartbeat, session)| heartbeat > session / 2)
    }
}

/// The check that raising the default `min.insync.replicas` blocks no topic, including topics missing from the imported
/// files.
pub(super) fn check_of_default(settings: &BTreeMap<String, Change>) -> Option<String> {
    let change = settings.get(MIN_ISR)?;
    let minimum = change.to.parse::<u32>().ok()?;
    (Some(minimum) > change.from.parse().ok()).then(|| format!("default_fits {minimum}"))
}

/// Commands that wait until `$broker` reports the values selected by `side`.
fn running_with(settings: &BTreeMap<String, Change>, side: Side) -> Vec<String> {
    Vec::from_iter(settings.iter().map(|(name, change)| {
        let (name, value) = (shell_word(name), shell_word(side(change)));
        format!("wait_until broker_has \"$broker\" {name} {value}")
    }))
}

fn properties(settings: &BTreeMap<String, Change>, side: Side) -> String {
    let lines = settings.iter().map(|(name, change)| match side(change) {
        "" => printable(&format!("# no {name}")),
        value => printable(&format!("{name}={value}")),
    });
    fenced("properties", &Vec::from_iter(lines).join("\n"))
}
