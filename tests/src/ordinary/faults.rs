//! Faults and operations. `bit_rot` is left out, since Kafka does not recover from it by itself.

use super::table::{Table, table};
use super::{Generator, pick};

impl Generator {
    pub(super) fn faults(&mut self) {
        let duration = self.file.duration;
        let count = match self.file.mishap {
            Some(mishap) => {
                let start = self.random.within(8..=duration - 35);
                self.mishap(mishap, start);
                self.random.within(0..=2)
            }
            None => self.random.within(1..=4),
        };
        for _ in 0..count {
            let start = self.random.within(5..=duration - 5);
            let length = self.pick(&[2, 5, 10, 15, 20, 30, 50, 70]).min(duration - start);
            self.fault(start, length);
        }
    }

    pub(super) fn incident(&mut self, start: u64) {
        let length = self.pick(&[2, 5, 10, 15, 20, 30]);
        if let Some(mishap) = self.file.mishap {
            self.mishap(mishap, start);
        } else if self.file.has_service && self.chance(0.5) {
            // Favour a service outage: few files have a service, and no other fault makes workers give up records that
            // they have received.
            let timed = table()
                .with("at", format!("{start}s"))
                .with("for", format!("{length}s"));
            self.tables.push(("faults", timed.with("service_down", "ledger")));
        } else {
            self.fault(start, length);
        }
        if self.chance(0.125) {
            let delay = self.random.within(1..=30);
            self.fault(start + delay, length);
        }
    }

    fn fault(&mut self, start: u64, length: u64) {
        let instant = table().with("at", format!("{start}s"));
        let timed = instant.clone().with("for", format!("{length}s"));
        let fault = match self.random.below(20) {
            0..=5 => self.process_fault(instant, timed),
            6..=7 => self.disk_fault(timed),
            8..=11 => self.network_fault(timed),
            12..=15 => self.client_fault(instant, timed),
            _ => self.operation(instant, timed),
        };
        self.tables.push(("faults", fault));
    }

    fn process_fault(&mut self, instant: Table, timed: Table) -> Table {
        let target = if self.file.has_zones && self.chance(0.3) {
            self.pick(&["zone a", "zone b"]).to_owned()
        } else if self.chance(0.04) {
            "all".to_owned()
        } else {
            self.server()
        };
        match self.pick(&[
            "kill",
            "kill",
            "kill",
            "power_loss",
            "power_loss",
            "pause",
            "stop",
            "restart",
        ]) {
            "restart" => instant.with("restart", target),
            kind => timed.with(kind, target),
        }
    }

    fn disk_fault(&mut self, timed: Table) -> Table {
        let target = self.server();
        match self.pick(&["slow_disk", "stuck_disk", "disk_full", "disk_error", "wipe"]) {
            "wipe" if self.file.has_one_voter => timed.with("power_loss", target),
            "slow_disk" => timed.with("slow_disk", self.slowdown(&target, &[5, 20, 100])),
            kind => timed.with(kind, target),
        }
    }

    fn network_fault(&mut self, timed: Table) -> Table {
        let server = self.server();
        let client = self.client();
        let ends = if self.file.brokers == 1 || self.chance(0.5) {
            table().with("from", &client).with("to", &server)
        } else {
            table().with("from", "any broker").with("to", "another broker")
        };
        match self.random.below(12) {
            0 if self.file.has_zones => timed.with("partition", [["zone a"]]),
            0..=3 if self.file.brokers > 1 => timed.with("partition", [[server]]),
            0..=4 => timed.with("partition", [[client], [self.pick(&["all".to_owned(), server])]]),
            5 => timed.with("one_way", ends),
            6 | 7 => timed.with("link", ends.with("drop", self.pick(&[0.01, 0.05, 0.3]))),
            8 => timed.with("link", ends.with("delay", self.pick(&["20ms", "200ms", "1s"]))),
            9 => timed.with("link", ends.with("stall", true)),
            10 => timed.with(
                "load_balancer",
                table().with("clients", client).with("idle_timeout", "4s"),
            ),
            _ => {
                let responses = table()
                    .with("from", "leader of orders/0")
                    .with("to", "client shop/1")
                    .with("api", "Produce")
                    .with("response", true);
                timed.with(self.pick(&["hold", "drop"]), responses)
            }
        }
    }

    fn client_fault(&mut self, instant: Table, timed: Table) -> Table {
        if self.file.groups.is_empty() || self.chance(0.2) {
            return timed.with(self.pick(&["kill", "pause"]), self.client());
        }
        if self.file.has_service && self.chance(0.4) {
            return timed.with("service_down", "ledger");
        }
        let (group, count) = pick(&mut self.random, &self.file.groups);
        let worker = format!("client {group}/{}", self.random.within(1..=count));
        match self.pick(&[
            "kill",
            "kill",
            "pause",
            "stop",
            "stuck_poll",
            "restart",
            "slow_program",
            "rolling_restart",
        ]) {
            "restart" => instant.with("restart", worker),
            "slow_program" => timed.with("slow_program", self.slowdown(&worker, &[3, 10])),
            "rolling_restart" => self.rolling_restart(table().with("workers", group), count),
            kind => timed.with(kind, worker),
        }
    }

    fn operation(&mut self, instant: Table, timed: Table) -> Table {
        let topic = self.input();
        let on_topic = table().with("topic", &topic.name);
        let brokers = self.file.brokers;
        if std::mem::take(&mut self.file.has_spare_broker) {
            return instant.with("add_brokers", 1);
        }
        match self.random.below(16) {
            0..=2 => {
                let roll = table()
                    .with("brokers", true)
                    .maybe("wait_for_isr", self.sometimes(0.2, &[false]));
                self.rolling_restart(roll, brokers + 1)
            }
            3 | 4 => instant.with(
                "create_partitions",
                on_topic.with("partitions", topic.partitions + self.pick(&[1, 3, 6])),
            ),
            5 if brokers > 3 => instant.with("reassign", table().with("drain", brokers)),
            5..=7 => {
                let plan = on_topic
                    .with("replication_factor", (topic.replicas + 1).min(brokers))
                    .maybe("throttle", self.sometimes(0.5, &["10kB/s", "1MB/s"]));
                instant.with("reassign", plan)
            }
            8 if topic.allows_deletion => instant.with("delete_records", on_topic),
            9 => timed.with("delete_topic", topic.name),
            10 => {
                let config = self.pick(&[
                    table().with("retention.ms", 10_000),
                    table().with("min.insync.replicas", 1),
                    table().with("unclean.leader.election.enable", true),
                ]);
                instant.with("alter_config", on_topic.with("config", config))
            }
            11 => {
                let limit = self.pick(&["producer_byte_rate", "consumer_byte_rate"]);
                timed.with(
                    "quota",
                    table()
                        .with("client_id", "<default>")
                        .with(limit, self.pick(&["2kB/s", "20kB/s"])),
                )
            }
            12 => timed.with("throttle_replication", on_topic.with("rate", "10kB/s")),
            13 => timed.with("stop_in_sync", self.server()),
            14 => timed.with("omit_topic", on_topic),
            _ => {
                let target = if self.chance(0.7) { self.server() } else { self.client() };
                timed.with(
                    "clock",
                    table()
                        .with("target", target)
                        .with("jump", self.pick(&["-90s", "5s", "10m"])),
                )
            }
        }
    }

    /// A rolling restart of up to `count` processes, which ends before the load does.
    fn rolling_restart(&mut self, roll: Table, count: u64) -> Table {
        let (start, interval) = match self.file.incident {
            Some(start) => (start, (35 / count).min(10)),
            None => {
                let interval = ((self.file.duration - 5) / count).min(10);
                (self.random.within(5..=self.file.duration - interval * count), interval)
            }
        };
        table()
            .with("at", format!("{start}s"))
            .with("rolling_restart", roll.with("every", format!("{interval}s")))
    }

    fn slowdown(&mut self, target: &str, factors: &[u32]) -> Table {
        table().with("target", target).with("factor", self.pick(factors))
    }

    fn server(&mut self) -> String {
        let topic = self.input();
        let mut targets = vec![format!("leader of {}/0", topic.name); 2];
        targets.push("the controller".to_owned());
        targets.push(format!("broker {}", self.random.within(1..=self.file.brokers)));
        if topic.replicas > 1 {
            targets.push(format!("a follower of {}/0", topic.name));
        }
        for (group, _) in &self.file.groups {
            targets.push(format!("the coordinator of {group}"));
        }
        for id in &self.file.transactional_ids {
            targets.push(format!("the transaction coordinator of {id}"));
        }
        self.pick(&targets)
    }

    fn client(&mut self) -> String {
        pick(&mut self.random, &self.file.clients)
    }
}
