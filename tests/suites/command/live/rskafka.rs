//! Runs rskafka, a third-party Kafka client, against the default cluster.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use rskafka::chrono::{DateTime, Utc};
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, OffsetAt, UnknownTopicHandling};
use rskafka::record::Record;
use tests::report::Report;

use super::Server;
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    rskafka_keeps_its_records_across_a_leader_kill,
];

fn record(number: i64, now: DateTime<Utc>) -> Record {
    Record {
        key: Some(format!("key-{number}").into_bytes()),
        value: Some(format!("value-{number}").into_bytes()),
        headers: BTreeMap::from([("number".to_owned(), number.to_string().into_bytes())]),
        timestamp: now,
    }
}

fn rskafka_keeps_its_records_across_a_leader_kill(dir: &TestDir) {
    dir.draw_plots();
    let server = Server::start(dir, None);
    let runtime = real_tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    // Use a real timestamp, to show that the cluster has the real date. With a simulated date, it would reject the
    // records.
    let written = std::fs::metadata(dir.0.join("cluster.toml"))
        .unwrap()
        .modified()
        .unwrap();
    let millis = written.duration_since(UNIX_EPOCH).unwrap().as_millis();
    let now = DateTime::from_timestamp_millis(millis.try_into().unwrap()).unwrap();
    runtime.block_on(async {
        let client = ClientBuilder::new(server.brokers.clone()).build().await.unwrap();
        client
            .controller_client()
            .unwrap()
            .create_topic("events", 1, 3, 5_000)
            .await
            .unwrap();
        let partition = client
            .partition_client("events", 0, UnknownTopicHandling::Retry)
            .await
            .unwrap();
        for number in 0..10 {
            if number == 5 {
                let leader = server.leader("events") + 1;
                server.post("/faults", &format!(r#"{{"kill": "broker {leader}", "for": "500ms"}}"#));
            }
            let offsets = partition
                .produce(vec![record(number, now)], Compression::NoCompression)
                .await;
            assert_eq!(offsets.unwrap(), [number]);
        }
        assert_eq!(partition.get_offset(OffsetAt::Latest).await.unwrap(), 10);
        let (records, _) = partition.fetch_records(0, 1..1_000_000, 1_000).await.unwrap();
        let records: Vec<Record> = records.into_iter().map(|read| read.record).collect();
        assert_eq!(records, (0..10).map(|number| record(number, now)).collect::<Vec<_>>());
    });
    let line = &server.stop().ended(0).json()[0];
    assert_eq!(
        (&line["records_acked"], &line["records_consumed"]),
        (&10.into(), &10.into()),
        "{line}"
    );
    for file in ["record.json", "scenario.toml", "throughput.svg", "traffic.bin"] {
        assert!(dir.0.join("out/serve/0").join(file).is_file(), "{file}");
    }
    let report = Report::read(&dir.0.join("out/serve/0"));
    assert_eq!(report.0["commands"][0]["command"], "trial replay .");
    let is_produce = |event: &String| event.contains("received Produce request") && event.contains("from external");
    assert!(report.events().iter().any(is_produce));
}
