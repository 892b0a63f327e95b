//! The steps that change `server.properties`, with a restart of one node at a time.

use std::collections::BTreeMap;

use reports::escape::{markdown_code, printable, shell_word};

use super::changes::{Change, Changes, Cures, MIN_ISR, Owner, RACK};
use super::settings::{NEW, OLD, Side, alter_configs, assignments, cures_of};
use super::steps::{Step, Steps};
use super::text::{array, fenced, for_each, references};

const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";
const HEARTBEAT: &str = "broker.heartbeat.interval.ms";

/// What one rolling restart changes.
#[derive(Default)]
pub(super) struct Restart {
    pub settings: BTreeMap<String, Change>,
    /// By broker.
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
        if self.present.strimzi.is_none()
            && let Some(minimum) = restart.settings.remove_entry(MIN_ISR)
        {
            self.set_cluster_minimum(&BTreeMap::from([minimum]));
        }
        // A restarted controller would fence the brokers that still send their heartbeats at the old interval.
        if restart.outpaces_heartbeats() {
            let mut first = Restart::default();
            first.settings.extend(restart.settings.remove_entry(HEARTBEAT));
            self.roll(&first, changes);
        }
        if !restart.settings.is_empty() || !restart.racks.is_empty() {
            self.roll(&restart, changes);
        }
    }

    fn set_cluster_minimum(&mut self, settings: &BTreeMap<String, Change>) {
        let title = format!("Set {} for the cluster", assignments(settings));
        let mut step = self.begin(title, &cures_of(settings));
        step.say(
            "This sets the cluster-wide default, with no restart. With eligible leader replicas, Kafka ignores the value \
             in `server.properties`, and forgets all eligible leader replicas when the default changes. So all replicas \
             must be in sync.",
        );
        let commands = |side: Side| {
            let mut commands = vec!["wait_until all_in_sync".to_owned()];
            commands.extend(alter_configs("--entity-type brokers --entity-default", settings, side));
            commands.push(for_each(&self.each_broker(), &running_with(settings, side)));
            commands
        };
        step.run_tools(&commands(NEW));
        step.undo("");
        step.run_tools(&commands(OLD));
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
        // A cluster that reads ZooKeeper's settings has no metadata quorum.
        let has_quorum = !settings.keys().any(|name| name.starts_with("zookeeper."));
        if !settings.is_empty() {
            let nodes = if has_quorum { "broker and controller" } else { "broker" };
            step.say(&format!("Put this into the `server.properties` of each {nodes}:"));
            step.blocks.push(properties(settings, NEW));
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
        let mut commands = Vec::new();
        let mut turn = Vec::from(
            [
                "wait_until all_in_sync",
                "wait_until voters_in_sync",
                "can_stop \"$broker\"",
                "restart \"$broker\"",
            ]
            .map(String::from),
        );
        let applies = |command: &String| has_quorum || !command.contains("voters_in_sync");
        turn.retain(applies);
        turn.extend(running_with(settings, NEW));
        let mut brokers = self.present.brokers.clone();
        if racks.is_empty() {
            commands.push(for_each(&self.each_broker(), &turn));
        } else {
            let rack_of = |broker| racks.get(broker).map_or(String::new(), |rack| rack.to.clone());
            if settings.is_empty() {
                brokers.retain(|broker| racks.contains_key(broker));
            }
            let pairs = Vec::from_iter(brokers.iter().map(|broker| format!("{broker}:{}", rack_of(broker))));
            commands.push(array("racks", &pairs));
            turn.insert(0, "broker=${pair%%:*} rack=${pair#*:}".to_owned());
            turn.push(format!(
                "[[ -z $rack ]] || wait_until broker_has \"$broker\" {RACK} \"$rack\""
            ));
            commands.push(for_each("pair in \"${racks[@]}\"", &turn));
        }
        if !settings.is_empty() && has_quorum {
            commands.push(format!("controllers=$(dedicated_controllers {})", self.broker_ids()));
            let turn = ["wait_until voters_in_sync", "restart \"$controller\""].map(String::from);
            // Unlike a variable, a command's output is split into words in zsh too.
            commands.push(for_each("controller in $(echo \"$controllers\")", &turn));
        }
        commands.extend(
            ["wait_until voters_in_sync", "wait_until all_in_sync"]
                .map(String::from)
                .into_iter()
                .filter(applies),
        );
        step.run_tools(&commands);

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
    }

    fn each_broker(&self) -> String {
        format!("broker in {}", self.broker_ids())
    }

    fn broker_ids(&self) -> String {
        Vec::from_iter(self.present.brokers.iter().map(u32::to_string)).join(" ")
    }
}

impl Restart {
    /// Whether a session of the new length has room for fewer than two heartbeats at the old interval.
    fn outpaces_heartbeats(&self) -> bool {
        let value = |name: &str, side: Side| side(self.settings.get(name)?).parse::<u64>().ok();
        let intervals = value(HEARTBEAT, OLD).zip(value(SESSION_TIMEOUT, NEW));
        intervals.is_some_and(|(heartbeat, session)| heartbeat > session / 2)
    }
}

/// Waits until `$broker` has the values of one side.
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
