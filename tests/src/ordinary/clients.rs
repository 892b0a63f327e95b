//! Producers, consumers and workers.

use broker_core::config::Library;

use super::table::{Table, table};
use super::{Generator, pick};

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
                .with("count", self.pick(&[10, 100, 1_000]))
                .maybe("salted", self.sometimes(0.2, &[2, 8]));
            producers = producers.with("keys", keys);
        }
        if let Some(ramp_key) = self.sometimes(0.15, &["for", "for", "over"]) {
            let change = table().with("at", "15s").with(ramp_key, "10s").with("rate", rate * 3);
            producers = producers.with("schedule", [change]);
        }
        let mut library = self.library(false);
        if let Some(config) = self.exposed_producer() {
            let config = self.producer_of(library, config);
            return self.tables.push(("producers", producers.with("config", config)));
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
            7 if self.libraries.is_none() => library = Library::Librdkafka,
            7 => {}
            _ => {
                library = self.library(true);
                config = config
                    .with("transactional.id", name)
                    .maybe("transaction.timeout.ms", self.sometimes(0.25, &[10_000, 300_000]));
                producers = producers.with("transactions", self.transactions(name));
            }
        }
        let config = self.producer_of(library, config);
        self.tables.push(("producers", producers.with("config", config)));
    }

    pub(super) fn readers(&mut self) {
        let groups = self
            .pick(&[0, 1, 1, 1, 1, 1, 2, 2])
            .max(usize::from(self.file.mishap.is_some()));
        for name in ["billing", "search"].into_iter().take(groups) {
            let topics = if self.file.mishap.is_some() || self.chance(0.5) {
                self.file.inputs.iter().map(|topic| topic.name.clone()).collect()
            } else {
                vec![self.input().name]
            };
            self.workers(name, topics);
        }
        if !self.file.outputs.is_empty() && self.chance(0.5) {
            // For workers that retry, the last output is their dead-letter topic.
            let mut output = self.file.outputs[self.file.outputs.len() - 1].clone();
            if self.chance(0.2) {
                output = pick(&mut self.random, &self.file.outputs);
            }
            self.workers("alerts", vec![output.0]);
        }
        if groups == 0 || self.chance(0.15) {
            let topic = self.input();
            let count = self.pick(&[1, 2]).min(topic.partitions);
            let consumers = self
                .clients("audit", count)
                .with("topic", topic.name)
                .maybe("processing", self.sometimes(0.3, &["1ms", "10ms"]))
                .maybe("start", self.sometimes(0.1, &["20s"]));
            let (library, config) = (self.library(false), self.consumer_config());
            let config = self.consumer_of(library, config);
            self.tables.push(("consumers", consumers.with("config", config)));
        }
    }

    fn workers(&mut self, name: &'static str, topics: Vec<String>) {
        let count = self.pick(&[1, 2, 2, 3, 3, 4, 6]);
        self.file.groups.push((name, count));
        let reads_orders = topics[0] == "orders";
        let meets_mishap = self.file.mishap.is_some() && self.file.groups.len() == 1;
        // Workers that cannot keep up have no steady state before the fault, and so no recovery. Make them rare in
        // files with an incident.
        let processing = match self.file.incident {
            Some(_) => ["1ms", "5ms", "5ms", "5ms", "20ms", "20ms", "50ms", "100ms"],
            None => ["1ms", "5ms", "5ms", "20ms", "20ms", "50ms", "100ms", "300ms"],
        };
        let mut workers = self
            .clients(name, count)
            .with("topics", topics)
            .maybe("processing", self.sometimes(0.8, &processing))
            .maybe("stagger", self.sometimes(0.1, &["1s", "4s"]))
            .maybe("start", self.sometimes(0.05, &["5s"]));
        if !self.file.has_service && self.chance(0.15) {
            self.file.has_service = true;
            let service = table()
                .with("name", "ledger")
                .maybe("failure", self.sometimes(0.3, &[0.01]))
                .maybe(
                    "ambiguous",
                    self.file.incident.and_then(|_| self.sometimes(0.3, &[0.5])),
                );
            self.tables.push(("services", service));
            workers = workers.with("service", "ledger");
        }
        let workers = if self.file.has_share_groups && !meets_mishap && self.chance(0.2) {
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
            if reads_orders && !self.file.has_backpressure && self.chance(0.15) {
                self.backpressure(name);
            }
            let (workers, library) = self.program(name, workers, meets_mishap);
            let mut config = self.member_config(name, library);
            let is_transactional = workers.settings().any(|setting| setting == ("commit", "transaction"));
            if is_transactional && config.settings().all(|(key, _)| key != "trial.client") {
                config = config.with("isolation.level", "read_committed");
            }
            workers.with("consumer", config)
        };
        self.tables.push(("workers", workers));
    }

    /// Makes the first producers, which write to `orders`, slow down while `group` lags.
    fn backpressure(&mut self, group: &str) {
        self.file.has_backpressure = true;
        let limit = table().with("group", group).with("lag", self.pick(&[5, 50]));
        let first = self.tables.iter_mut().find(|(list, _)| *list == "producers");
        let (_, producers) = first.expect("every file has producers");
        *producers = producers.clone().with("backpressure", limit);
    }

    /// Chooses the workers' program and commit mode, and returns their table and client library. With `meet_mishap`,
    /// the program forwards or transforms records.
    fn program(&mut self, name: &'static str, mut workers: Table, meet_mishap: bool) -> (Table, Library) {
        let forwarding = ["retry-topic", "retry-topic", "blocking-retry", "transform", "transform"];
        let program = if meet_mishap || self.chance(0.45) {
            self.pick(&forwarding)
        } else {
            self.pick(&["plain", "plain", "plain", "plain", "batch", "aggregator"])
        };
        let mut commits = vec!["after", "after", "after", "auto", "auto", "async", "before"];
        let mut outputs = Vec::new();
        workers = workers.with("program", program);
        match program {
            "retry-topic" => {
                outputs = vec![("retry_topic", "retry"), ("dead_letter_topic", "dlq")];
                commits.extend(["transaction"; 3]);
                workers = self.retries(workers, &[0.01, 0.05, 0.3]).maybe(
                    "backoff",
                    self.sometimes(0.6, &["100ms", "2s", "5s", "10s", "30s", "1m"]),
                );
            }
            "blocking-retry" => {
                if meet_mishap || self.chance(0.6) {
                    outputs.push(("dead_letter_topic", "dlq"));
                    commits.extend(["transaction"; 2]);
                }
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
        for (key, suffix) in &outputs {
            let topic = self.topic(&format!("{name}-{suffix}"), table()).name;
            workers = workers.with(key, &topic);
            self.file.outputs.push((topic, name));
        }
        let commit = self.pick(&commits);
        let library = self.library(commit == "transaction");
        if commit == "transaction" {
            workers = workers
                .with("transactions", self.transactions(name))
                .maybe("producer", Generator::transactional_producer(library));
        } else if !outputs.is_empty() {
            let producer = self.exposed_producer().map(|config| self.producer_of(library, config));
            workers = workers.maybe("producer", producer);
        }
        let commits_by_default = commit != "transaction" && self.mixed_chance(0.5);
        (
            workers.maybe("commit", (!commits_by_default).then_some(commit)),
            library,
        )
    }

    fn retries(&mut self, workers: Table, failure_rates: &[f64]) -> Table {
        // Record rates are low, so many records must fail for the mishap to affect one that is dead-lettered.
        if self.file.mishap.is_some() {
            return workers
                .with("failure", self.pick(&[0.2, 0.5]))
                .with("attempts", self.pick(&[2, 3]))
                .maybe("poison", self.sometimes(0.3, &[0.1]));
        }
        workers
            .with("failure", self.pick(failure_rates))
            .maybe("poison", self.sometimes(0.3, &[0.002, 0.01, 0.1]))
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

    fn member_config(&mut self, name: &str, library: Library) -> Table {
        let mut config = self
            .consumer_config()
            .maybe("group.instance.id", self.sometimes(0.15, &[name]));
        let other = self.sometimes(0.08, &[Library::Librdkafka]);
        let library = other.filter(|_| self.libraries.is_none()).unwrap_or(library);
        if let Some(records) = self.sometimes(0.3, &[1, 10, 50]) {
            config = config
                .with("max.poll.records", records)
                .maybe("max.poll.interval.ms", self.sometimes(0.5, &[30_000, 60_000, 600_000]));
        }
        if self.chance(0.35) {
            return self.consumer_of(library, config.with("group.protocol", "consumer"));
        }
        let assignors = [
            "range",
            "roundrobin",
            "sticky",
            "cooperative-sticky",
            "cooperative-sticky",
        ];
        let config = config
            .maybe("partition.assignment.strategy", self.sometimes(0.4, &assignors))
            .maybe(
                "session.timeout.ms",
                self.sometimes(0.3, &[10_000, 10_000, 30_000, 30_000, 300_000]),
            );
        self.consumer_of(library, config)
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
