//! Generates files with sound designs and ordinary requirements. These must pass, so they measure false alarms.
//!
//! A design is sound if it has three replicas, two of them in sync, idempotent producers, commits after processing, and
//! twice the capacity that it needs. Its faults come one at a time, and end long before the load does.

use broker_core::random::Random;

use super::Generator;
use super::table::{Table, table};

/// Generates the file for `number`, which is also the first of its three seeds.
pub fn sound_scenario(number: u64) -> String {
    Generator::new(Random::new(number, "sound scenario"), None).sound(number)
}

impl Generator {
    fn sound(mut self, seed: u64) -> String {
        let partitions = self.pick(&[1, 2, 3, 4, 6, 12]);
        let members = self.pick(&[1, 2, 3, 4]).min(partitions);
        let has_keys = self.chance(0.7);
        self.sound_topic("orders", partitions);
        self.sound_producers(has_keys);
        let keeps_order = self.sound_workers(members);

        let faults = self.pick(&[0, 1, 1, 1, 1, 2]);
        let mut is_member_frozen = false;
        for index in 0..faults {
            let fault = self.sound_fault(25 + 70 * index, members, has_keys);
            is_member_frozen |= fault.1;
            self.tables.push(("faults", fault.0));
        }
        let has_nemesis = faults == 0 && self.chance(0.7);

        let mut forbid = vec!["lost"];
        for count in ["skipped", "duplicated", "reordered", "failed"] {
            forbid.extend(self.sometimes(0.5, &[count]));
        }
        // A paused member that resumes keeps processing its records alongside the partition's new owner, which breaks
        // the order.
        if has_keys && keeps_order && !is_member_frozen {
            forbid.extend(self.sometimes(0.5, &["out-of-order"]));
        }
        let bound = |that: &str, below: &str| table().with("that", that).with("below", below);
        let on_time = table().with("that", "on_time(billing)").with("within", "2m");
        let measures = [
            Some(on_time.with("above", 95)),
            Some(table().with("that", "lag(billing)").with("below", 5_000)),
            Some(bound("time_lag(billing)", "2m")),
            Some(bound("end_to_end_latency(billing).p99", "2m")),
            Some(bound("publish_latency(orders).p99", "90s")),
            (faults > 0 || has_nemesis).then(|| bound("recovery(billing)", "2m")),
        ];
        for measure in measures.into_iter().flatten() {
            if self.chance(0.35) {
                self.tables.push(("measures", measure));
            }
        }

        let cluster = table()
            .with("brokers", self.pick(&[3, 3, 3, 4, 5]))
            .with("version", self.pick(&["4.1", "4.4"]));
        let mut lines = vec![
            format!("duration = \"{}s\"", 40 + 70 * faults.max(1)),
            format!("seeds = \"{seed}..{}\"", seed + 3),
            format!("warm_start = {}", self.chance(0.7)),
            format!("forbid = {forbid:?}"),
            format!("cluster = {cluster:?}"),
        ];
        lines.extend(has_nemesis.then(|| "nemesis = { start = \"20s\" }".to_owned()));
        lines.extend(self.lists());
        lines.join("\n") + "\n"
    }

    fn sound_topic(&mut self, name: &str, partitions: u64) {
        let topic = table().with("name", name).with("partitions", partitions);
        let config = table().with("min.insync.replicas", 2);
        self.tables.push(("topics", topic.with("config", config)));
    }

    fn sound_producers(&mut self, has_keys: bool) {
        let keys = table()
            .with("distribution", self.pick(&["uniform", "zipf"]))
            .with("count", self.pick(&[50, 200, 1_000]));
        let config = match self.random.below(6) {
            0 => table()
                .with("trial.client", "librdkafka")
                .with("enable.idempotence", true),
            1 => table().with("linger.ms", self.pick(&[0, 20, 100])),
            2 => table().with("compression.type", "lz4"),
            _ => table(),
        };
        let rate = self.pick(&[2, 4, 8]);
        let burst = table().with("at", "12s").with("for", "5s").with("rate", rate * 2);
        let producers = table()
            .with("name", "shop")
            .with("topic", "orders")
            .with("rate", rate)
            .maybe("keys", has_keys.then_some(keys))
            .maybe("schedule", self.chance(0.15).then_some([burst]))
            .with("config", config);
        self.tables.push(("producers", producers));
    }

    /// Generates the workers, and returns whether they process the records of a key in order.
    fn sound_workers(&mut self, members: u64) -> bool {
        let consumer = match self.random.below(5) {
            0 => table().with("group.protocol", "consumer"),
            1 => table().with("partition.assignment.strategy", "cooperative-sticky"),
            2 => table().with("session.timeout.ms", 10_000),
            _ => table(),
        };
        let workers = table()
            .with("name", "billing")
            .with("count", members)
            .with("topics", ["orders"])
            .with("processing", self.pick(&["1ms", "5ms", "20ms"]))
            .with("consumer", consumer);
        let program = self.pick(&["plain", "plain", "plain", "blocking-retry", "retry-topic", "transform"]);
        let outputs: &[(&str, &str)] = match program {
            "blocking-retry" => &[("dead_letter_topic", "dead")],
            "retry-topic" => &[("retry_topic", "retry"), ("dead_letter_topic", "dead")],
            "transform" => &[("output_topic", "invoices")],
            _ => &[],
        };
        let mut workers = workers.with("program", program);
        for (key, topic) in outputs {
            self.sound_topic(topic, 2);
            workers = workers.with(key, *topic);
        }
        let workers = match program {
            "plain" => workers.maybe("commit", self.sometimes(0.5, &["after", "auto", "async"])),
            "transform" => workers.maybe("commit", self.sometimes(0.6, &["transaction"])),
            _ => workers
                .with("failure", 0.02)
                .with("backoff", "200ms")
                .maybe("poison", self.sometimes(0.3, &[0.002])),
        };
        self.tables.push(("workers", workers));
        program != "retry-topic"
    }

    /// Generates a fault at second `start`, and returns whether it pauses a member. At low rates, records without keys
    /// all go to one partition, so only a topic with keys is sure to have work for a given leader or member.
    fn sound_fault(&mut self, start: u64, members: u64, has_keys: bool) -> (Table, bool) {
        let instant = table().with("at", format!("{start}s"));
        let timed = instant.clone().with("for", self.pick(&["3s", "10s", "20s"]));
        if (has_keys || members == 1) && self.chance(0.35) {
            let member = format!("client billing/{}", self.random.within(1..=members));
            return match self.pick(&["kill", "stop", "pause", "restart"]) {
                "restart" => (instant.with("restart", member), false),
                kind => (timed.with(kind, member), kind == "pause"),
            };
        }
        let servers = [
            "the controller",
            "the coordinator of billing",
            "leader of orders/0",
            "leader of orders/0",
            "a follower of orders/0",
        ];
        let server = self.pick(&servers[..if has_keys { 5 } else { 2 }]);
        let fault = match self.pick(&[
            "kill",
            "kill",
            "stop",
            "pause",
            "power_loss",
            "wipe",
            "partition",
            "roll",
        ]) {
            "partition" => timed.with("partition", [[server]]),
            "roll" => instant.with("rolling_restart", table().with("brokers", true).with("every", "8s")),
            kind => timed.with(kind, server),
        };
        (fault, false)
    }
}
