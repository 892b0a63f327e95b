//! Producers, consumers and workers.

use super::Generator;
use super::table::{Table, table};

impl Generator {
    pub(super) fn producers(&mut self, name: &str, topic: &str) {
        let count = self.pick(&[1, 1, 1, 2, 3]);
        let rate = self.pick(&[1, 2, 3, 5, 10]);
        let mut producers = self
            .clients(name, count)
            .with("topic", topic)
            .with("rate", rate)
            .maybe("record_size", self.sometimes(0.4, &[20, 200, 1_000, 5_000]));
        if let Some(distribution) = self.sometimes(0.65, &["uniform", "hot", "zipf"]) {
            let keys = table()
                .with("distribution", distribution)
                .with("count", self.pick(&[10, 100, 1_000]));
            producers = producers.with("keys", keys);
        }
        if let Some(shape) = self.sometimes(0.15, &["for", "for", "over"]) {
            let change = table().with("at", "15s").with(shape, "10s").with("rate", rate * 3);
            producers = producers.with("schedule", [change]);
        }
        let mut config = table()
            .maybe("linger.ms", self.sometimes(0.3, &[0, 20, 100]))
            .maybe("batch.size", self.sometimes(0.1, &[1_024, 65_536]))
            .maybe(
                "compression.type",
                self.sometimes(0.1, &["lz4", "lz4", "snappy", "zstd", "gzip"]),
            )
            .maybe("max.in.flight.requests.per.connection", self.sometimes(0.1, &[1]));
        if self.chance(0.12) {
            config = config
                .with("request.timeout.ms", self.pick(&[5_000, 10_000]))
                .with("delivery.timeout.ms", self.pick(&[15_000, 30_000, 300_000]));
        }
        match self.random.below(10) {
            0..=3 => config = config.maybe("retries", self.sometimes(0.25, &[3, 10])),
            4..=6 => {
                config = config
                    .with("acks", self.pick(&["0", "1", "1", "all", "all"]))
                    .with("enable.idempotence", false)
                    .maybe("retries", self.sometimes(0.4, &[0, 3]));
            }
            7 => config = config.with("trial.client", "librdkafka"),
            _ => {
                config = config
                    .with("transactional.id", name)
                    .maybe("transaction.timeout.ms", self.sometimes(0.25, &[10_000, 300_000]));
                producers = producers.with("transactions", self.transactions(name));
            }
        }
        self.tables.push(("producers", producers.with("config", config)));
    }

    pub(super) fn readers(&mut self) {
        let groups = self.pick(&[0, 1, 1, 1, 1, 1, 2, 2]);
        for name in ["billing", "search"].into_iter().take(groups) {
            self.workers(name);
        }
        if groups == 0 || self.chance(0.15) {
            let topic = self.input();
            let count = self.pick(&[1, 2]).min(topic.partitions);
            let consumers = self
                .clients("audit", count)
                .with("topic", topic.name)
                .maybe("processing", self.sometimes(0.3, &["1ms", "10ms"]))
                .maybe("start", self.sometimes(0.1, &["20s"]))
                .with("config", self.consumer_config());
            self.tables.push(("consumers", consumers));
        }
    }

    fn workers(&mut self, name: &'static str) {
        let count = self.pick(&[1, 2, 2, 3, 3, 4, 6]);
        self.file.groups.push((name, count));
        let topics = if self.chance(0.5) {
            self.file.inputs.iter().map(|topic| topic.name.clone()).collect()
        } else {
            vec![self.input().name]
        };
        let mut workers = self
            .clients(name, count)
            .with("topics", topics)
            .maybe(
                "processing",
                self.sometimes(0.8, &["1ms", "5ms", "5ms", "20ms", "20ms", "50ms", "100ms", "300ms"]),
            )
            .maybe("stagger", self.sometimes(0.1, &["1s", "4s"]))
            .maybe("start", self.sometimes(0.05, &["5s"]));
        if !self.file.has_service && self.chance(0.15) {
            self.file.has_service = true;
            let service = table()
                .with("name", "ledger")
                .maybe("failure", self.sometimes(0.3, &[0.01]));
            self.tables.push(("services", service));
            workers = workers.with("service", "ledger");
        }
        let workers = if self.file.has_share_groups && self.chance(0.2) {
            let commit = self.sometimes(0.4, &["auto", "async", "before"]);
            let on_failure = if commit == Some("before") {
                None
            } else {
                self.sometimes(0.3, &["reject", "accept"])
            };
            workers
                .with("share", table().maybe("on_failure", on_failure))
                .maybe("failure", self.sometimes(0.5, &[0.01, 0.1]))
                .maybe("poison", self.sometimes(0.2, &[0.01]))
                .maybe("commit", commit)
                .with(
                    "consumer",
                    table().maybe("max.poll.records", self.sometimes(0.5, &[10, 100])),
                )
        } else {
            self.program(name, workers).with("consumer", self.member_config(name))
        };
        self.tables.push(("workers", workers));
    }

    /// Adds what the workers of a consumer group do with a record, and how they commit.
    fn program(&mut self, name: &str, mut workers: Table) -> Table {
        let program = self
            .sometimes(
                0.65,
                &[
                    "retry-topic",
                    "retry-topic",
                    "blocking-retry",
                    "batch",
                    "aggregator",
                    "transform",
                    "transform",
                ],
            )
            .unwrap_or("plain");
        let mut commits = vec!["after", "after", "after", "auto", "auto", "async", "before"];
        let mut outputs = Vec::new();
        workers = workers.with("program", program);
        match program {
            "retry-topic" => {
                outputs = vec![("retry_topic", "retry"), ("dead_letter_topic", "dlq")];
                commits.push("transaction");
                workers = self.retries(workers, &[0.01, 0.05, 0.3]).maybe(
                    "backoff",
                    self.sometimes(0.6, &["100ms", "2s", "5s", "10s", "30s", "1m"]),
                );
            }
            "blocking-retry" => {
                outputs.extend(self.sometimes(0.6, &[("dead_letter_topic", "dlq")]));
                workers = self
                    .retries(workers, &[0.01, 0.05, 0.2])
                    .maybe("backoff", self.sometimes(0.6, &["100ms", "500ms"]));
            }
            "batch" => workers = workers.maybe("batch_size", self.sometimes(0.5, &[10, 50])),
            "plain" => {
                commits.push("async-pool");
                workers = workers.maybe("failure", self.sometimes(0.2, &[0.01, 0.1]));
            }
            "aggregator" => outputs.push(("output_topic", "out")),
            _ => {
                outputs.push(("output_topic", "out"));
                commits.extend(["transaction"; 7]);
            }
        }
        for (key, suffix) in outputs {
            workers = workers.with(key, self.topic(&format!("{name}-{suffix}"), table()).name);
        }
        let commit = self.pick(&commits);
        if commit == "transaction" {
            workers = workers.with("transactions", self.transactions(name));
        }
        workers.with("commit", commit)
    }

    fn retries(&mut self, workers: Table, failure_rates: &[f64]) -> Table {
        workers
            .with("failure", self.pick(failure_rates))
            .maybe("poison", self.sometimes(0.3, &[0.002, 0.01]))
            .maybe("attempts", self.sometimes(0.5, &[2, 3]))
    }

    fn transactions(&mut self, name: &str) -> Table {
        self.file.transactional_ids.push(format!("{name}-1"));
        table()
            .maybe("duration", self.sometimes(0.7, &["500ms", "1s", "5s"]))
            .maybe("size", self.sometimes(0.3, &[5, 50]))
            .maybe("abort_rate", self.sometimes(0.3, &[0.02, 0.1]))
    }

    fn consumer_config(&mut self) -> Table {
        let has_rack = self.file.has_zones && self.chance(0.4);
        table()
            .maybe("isolation.level", self.sometimes(0.3, &["read_committed"]))
            .maybe("auto.offset.reset", self.sometimes(0.2, &["latest"]))
            .maybe("fetch.min.bytes", self.sometimes(0.08, &[10_000]))
            .maybe("client.rack", has_rack.then_some("a"))
    }

    fn member_config(&mut self, name: &str) -> Table {
        let mut config = self
            .consumer_config()
            .maybe("group.instance.id", self.sometimes(0.15, &[name]))
            .maybe("trial.client", self.sometimes(0.08, &["librdkafka"]));
        if let Some(records) = self.sometimes(0.3, &[1, 10, 50]) {
            config = config
                .with("max.poll.records", records)
                .maybe("max.poll.interval.ms", self.sometimes(0.5, &[30_000, 60_000, 600_000]));
        }
        if self.chance(0.35) {
            return config.with("group.protocol", "consumer");
        }
        let assignors = [
            "range",
            "roundrobin",
            "sticky",
            "cooperative-sticky",
            "cooperative-sticky",
        ];
        config
            .maybe("partition.assignment.strategy", self.sometimes(0.4, &assignors))
            .maybe(
                "session.timeout.ms",
                self.sometimes(0.3, &[10_000, 10_000, 30_000, 30_000, 300_000]),
            )
    }

    /// Starts the table of a group of clients, which faults may then target.
    fn clients(&mut self, name: &str, count: u64) -> Table {
        self.file
            .clients
            .extend((1..=count).map(|number| format!("client {name}/{number}")));
        let has_zone = self.file.has_zones && self.chance(0.3);
        table()
            .with("name", name)
            .with("count", count)
            .maybe("zone", has_zone.then_some("a"))
    }
}
