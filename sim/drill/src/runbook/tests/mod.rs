use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::{FILE, FOLDER, Runbook, page, save};
use crate::kind::Kind;
use crate::operation::{Move, Operation, Setting};
use crate::results::{Present, Procedure, Results, Strimzi, Subject};

#[cfg(unix)]
mod checks;

const MIN_ISR: &str = "min.insync.replicas";
const ODD: &str = "-it's \"a\"\n```\n$(exit 9) `x` | <b>";

fn results(procedures: Vec<Procedure>) -> Results {
    let present = Present {
        brokers: vec![1, 2, 3, 4],
        ..Present::default()
    };
    Results {
        file: "shop.toml".to_owned(),
        procedures,
        present,
        ..Results::default()
    }
}

fn procedure(weakness: &str, topic: &str, operations: Vec<Operation>) -> Procedure {
    Procedure {
        weakness: weakness.to_owned(),
        subjects: [Subject::Topic(topic.to_owned())].into(),
        operations,
        ..Procedure::default()
    }
}

fn reassign(topic: &str, partitions: u32, from: &[u32], to: &[u32]) -> Operation {
    let moved = |partition| Move {
        partition,
        from: from.to_vec(),
        to: to.to_vec(),
    };
    Operation::Reassign {
        topic: topic.to_owned(),
        from_factor: from.len() as u32,
        factor: to.len() as u32,
        moves: Vec::from_iter((0..partitions).map(moved)),
    }
}

fn alter(topic: &str, name: &str, from: i64, to: i64) -> Operation {
    Operation::AlterTopic {
        topic: topic.to_owned(),
        settings: vec![Setting::new(name, from, to)],
    }
}

/// The cure for a topic with one replica. `partitions = 0` models a scenario that does not say where the replicas are.
fn one_replica(topic: &str, partitions: u32, min_isr: i64) -> Procedure {
    let operations = vec![
        reassign(topic, partitions, &[1], &[1, 2, 3]),
        alter(topic, MIN_ISR, min_isr, 2),
    ];
    Procedure {
        prices: ["3 times the disk space".to_owned()].into(),
        ..procedure("one replica", topic, operations)
    }
}

fn severe(mut procedure: Procedure) -> Procedure {
    procedure.is_severe = true;
    procedure
}

fn racks(topic: &str, partitions: u32) -> Procedure {
    let racks = Vec::from_iter((1..).zip(["a", "b", "c", "a"].map(String::from)));
    let operations = vec![
        reassign(topic, partitions, &[1, 4, 2], &[1, 3, 2]),
        Operation::SetRacks { racks },
    ];
    procedure("a partition has several replicas in one zone", topic, operations)
}

fn deploy(service: &str, change: &str) -> Operation {
    Operation::Deploy {
        service: service.to_owned(),
        library: "sarama".to_owned(),
        change: change.to_owned(),
        settings: Vec::new(),
        members: None,
    }
}

fn configure(settings: &[(&str, u32, u32)]) -> Procedure {
    let settings = Vec::from_iter(settings.iter().map(|(name, from, to)| Setting::new(name, from, to)));
    procedure("slow failover", "orders", vec![Operation::ConfigureNodes { settings }])
}

fn quota(user: Option<&str>, client_id: Option<&str>) -> Operation {
    Operation::AlterQuota {
        user: user.map(String::from),
        client_id: client_id.map(String::from),
        settings: vec![Setting::new("producer_byte_rate", 1_000, 2_000)],
    }
}

fn add_partitions(topic: &str, to: u32) -> Operation {
    Operation::AddPartitions {
        topic: topic.to_owned(),
        from: 2,
        to,
    }
}

fn under_strimzi(mut results: Results, topics: &[&str], cruise_control: bool) -> Results {
    results.present.strimzi = Some(Strimzi {
        cluster: "shop".to_owned(),
        namespace: Some("kafka".to_owned()),
        api_version: "kafka.strimzi.io/v1".to_owned(),
        pools: vec!["brokers".to_owned()],
        cruise_control,
        topics: BTreeMap::from_iter(topics.iter().map(|topic| (topic.to_string(), format!("{topic}-topic")))),
    });
    results
}

fn runbook(results: &Results) -> Runbook {
    page::runbook(results, &[], Path::new("out")).unwrap()
}

fn titles(results: &Results) -> Vec<String> {
    let page = runbook(results).page;
    let steps = page.lines().filter(|line| line.contains("# Step "));
    Vec::from_iter(steps.map(|line| line.split_once(": ").unwrap().1.to_owned()))
}

fn planned(runbook: &Runbook, name: &str) -> Vec<serde_json::Value> {
    let (_, text) = runbook.files.iter().find(|(file, _)| file == name).unwrap();
    let plan: serde_json::Value = serde_json::from_str(text).unwrap();
    plan["partitions"].as_array().unwrap().clone()
}

#[test]
fn a_runbook_for_kafkas_tools_reads_well() {
    let feature = Operation::EnableFeature {
        name: "eligible.leader.replicas.version".to_owned(),
        level: 1,
    };
    let mut acks = procedure(
        "acks=1",
        "orders",
        vec![deploy("checkout", "Producer.RequiredAcks=WaitForAll")],
    );
    acks.needs.insert("one replica".to_owned());
    let results = results(vec![
        acks,
        configure(&[("broker.session.timeout.ms", 60_000, 9_000)]),
        severe(procedure("an empty replica leads", "orders", vec![feature])),
        racks("orders", 1),
        one_replica("__consumer_offsets", 2, 2),
        procedure(
            "too slow",
            "a.b",
            vec![quota(Some("<default>"), Some("import")), add_partitions("a.b", 8)],
        ),
    ]);
    let Runbook { page, files } = runbook(&results);
    let files = files.iter().map(|(name, text)| format!("\n==> {name}\n{text}"));
    insta::assert_snapshot!(page + &String::from_iter(files));
}

#[test]
fn a_runbook_for_strimzi_changes_resources() {
    let results = results(vec![
        one_replica("audit", 0, 2),
        one_replica("__consumer_offsets", 0, 1),
        racks("orders", 0),
        procedure(
            "too slow",
            "orders",
            vec![quota(Some("CN=import"), None), add_partitions("orders", 8)],
        ),
    ]);
    insta::assert_snapshot!(runbook(&under_strimzi(results, &["audit", "orders"], true)).page);
}

#[test]
fn strimzi_restarts_no_broker_for_cruise_control() {
    let weak = || results(vec![one_replica("audit", 1, 1)]);
    let without = under_strimzi(weak(), &["audit"], false);
    assert_eq!(
        titles(&without),
        [
            "Give `audit` 3 replicas",
            "Declare the new replicas of `audit`",
            "Set `min.insync.replicas=2` on `audit`"
        ]
    );
    let page = runbook(&without).page;
    let order = [
        "pause-reconciliation=true",
        "--execute --throttle",
        "pause-reconciliation-",
    ];
    assert!(order.map(|command| page.find(command).unwrap()).is_sorted(), "{page}");
    assert!(page.contains("kafka-reassign-partitions.sh"));
    let with = runbook(&under_strimzi(weak(), &["audit"], true));
    assert!(!with.page.contains("kafka-reassign-partitions.sh") && with.files.is_empty());
    assert!(with.page.find("have_in_sync 3").unwrap() < with.page.rfind("min.insync.replicas\":2").unwrap());
    let unplaced = under_strimzi(results(vec![one_replica("audit", 0, 1)]), &["audit"], false);
    assert_eq!(titles(&unplaced), titles(&without));
}

#[test]
fn the_minimum_is_lowered_only_where_new_replicas_would_raise_it() {
    let [lower, add, raise] = [
        "Set `min.insync.replicas=1` on `audit` for the move",
        "Give `audit` 3 replicas",
        "Set `min.insync.replicas=2` on `audit`",
    ];
    assert_eq!(titles(&results(vec![one_replica("audit", 1, 2)])), [lower, add, raise]);
    assert_eq!(titles(&results(vec![one_replica("audit", 1, 1)])), [add, raise]);
    let operations = vec![reassign("audit", 1, &[1, 2], &[1, 2, 3]), alter("audit", MIN_ISR, 2, 2)];
    assert_eq!(titles(&results(vec![procedure("two", "audit", operations)])), [add]);
}

#[test]
fn many_topics_move_in_batches_that_can_be_undone() {
    let topics = (0..60).map(|index| one_replica(&format!("topic-{index}"), 2, 1));
    let runbook = runbook(&results(Vec::from_iter(topics)));
    assert!(runbook.page.contains("for batch in {1..3}; do"));
    assert!(runbook.page.contains("source runbook/step-2-topics.sh"));
    for (batch, partitions) in [(1, 50), (2, 50), (3, 20)] {
        let plan = planned(&runbook, &format!("step-1-plan-{batch}.json"));
        let mut undone = planned(&runbook, &format!("step-1-undo-{batch}.json"));
        assert_eq!(plan.len(), partitions);
        for partition in &mut undone {
            assert_eq!(partition["replicas"], serde_json::json!([1]));
            partition["replicas"] = serde_json::json!([1, 2, 3]);
        }
        assert_eq!(undone, plan);
    }
}

#[test]
fn a_topic_that_two_cures_move_moves_once() {
    let spread = procedure("one zone", "audit", vec![reassign("audit", 1, &[1, 4], &[1, 2])]);
    let grow = procedure("two replicas", "audit", vec![reassign("audit", 1, &[1, 4], &[1, 2, 3])]);
    let runbook = runbook(&results(vec![spread, grow]));
    assert_eq!(runbook.files.len(), 2);
    assert_eq!(
        planned(&runbook, "step-1-plan-1.json")[0]["replicas"],
        serde_json::json!([1, 2, 3])
    );
    assert!(runbook.page.contains("For [1] and [2].") && !runbook.page.contains("disagree"));
}

#[test]
fn cures_that_disagree_say_so() {
    let retention = |weakness, to| procedure(weakness, "audit", vec![alter("audit", "retention.ms", 100, to)]);
    let page = runbook(&results(vec![retention("the disk fills", 50), retention("skips", 200)])).page;
    assert!(page.contains("The cure of [2] asks for `retention.ms=200` on `audit`, but the steps set `50` for [1]."));
    assert!(page.contains("Deleted records do not return."));
    let page = runbook(&results(vec![retention("skips", -1), retention("lags", -1)])).page;
    assert!(!page.contains("disagree") && !page.contains("Deleted records"));
}

#[test]
fn optional_steps_start_where_the_others_end() {
    let optional = |weakness, operations| severe(procedure(weakness, "audit", operations));
    let more = vec![reassign("audit", 1, &[1], &[1, 2, 3, 4]), alter("audit", MIN_ISR, 1, 1)];
    let results = results(vec![
        one_replica("audit", 1, 1),
        optional("commits alone", one_replica("audit", 1, 1).operations),
        optional("two brokers", more),
    ]);
    assert_eq!(titles(&results)[2..], ["Give `audit` 4 replicas"]);
    let undone = planned(&runbook(&results), "step-3-undo-1.json");
    assert_eq!(undone[0]["replicas"], serde_json::json!([1, 2, 3]));
}

#[test]
fn what_a_cure_needs_is_not_optional() {
    let mut acks = procedure("acks=1", "audit", vec![deploy("checkout", "acks=all")]);
    acks.needs.insert("one replica".to_owned());
    let needed = severe(one_replica("audit", 1, 1));
    let results = results(vec![acks, needed]);
    assert_eq!(titles(&results).last().unwrap(), "Deploy `checkout`");
    assert!(!runbook(&results).page.contains("Optional"));
}

#[test]
fn a_weakness_is_optional_for_the_topics_that_only_double_failures_harm() {
    let optional = severe(one_replica("clicks", 1, 1));
    let page = runbook(&results(vec![one_replica("audit", 1, 1), optional])).page;
    let (required, optional) = page.split_once("## Optional").unwrap();
    assert!(!required.contains("clicks") && optional.contains("Give `clicks` 3 replicas"));
}

#[test]
fn a_topic_that_is_in_the_right_place_has_no_step() {
    let mut results = results(vec![racks("orders", 0)]);
    assert_eq!(titles(&results)[0], "Move the replicas of `orders`");
    results.present.is_placed = true;
    assert_eq!(titles(&results), ["Restart the brokers in turn, with their racks"]);
}

#[test]
fn heartbeats_speed_up_before_a_session_gets_too_short_for_them() {
    let restarts = |heartbeat| {
        let settings = [
            ("broker.session.timeout.ms", 60_000, 6_000),
            ("broker.heartbeat.interval.ms", heartbeat, 2_000),
        ];
        titles(&results(vec![configure(&settings)]))
    };
    assert_eq!(restarts(3_000).len(), 1);
    assert_eq!(
        restarts(10_000),
        [
            "Restart the nodes in turn, with `broker.heartbeat.interval.ms=2000`",
            "Restart the nodes in turn, with `broker.session.timeout.ms=6000`"
        ]
    );
}

#[test]
fn a_cluster_wide_minimum_is_dynamic() {
    let page = runbook(&results(vec![configure(&[(MIN_ISR, 1, 2)])])).page;
    assert!(page.contains("--entity-type brokers --entity-default") && !page.contains("restart \""));
}

#[test]
fn new_brokers_and_repairs_come_first() {
    let change = "five brokers".to_owned();
    let operations = vec![Operation::Provision { change }, reassign("audit", 1, &[1], &[5])];
    let mut results = results(vec![procedure("overloaded", "audit", operations)]);
    assert!(!runbook(&results).page.contains("## Repair"));
    results.present.is_placed = true;
    results.present.is_degraded = true;
    results.present.restartable = vec![4];
    let page = runbook(&results).page;
    let parts = [
        "## Repair",
        "Only broker 4 can",
        "wait_until broker_setting 5 ",
        "--execute --throttle",
    ];
    assert!(parts.map(|part| page.find(part).unwrap()).is_sorted());
}

#[test]
fn weaknesses_keep_the_numbers_of_the_drill_and_their_advice() {
    let mut results = results(vec![
        configure(&[("broker.session.timeout.ms", 60_000, 9_000)]),
        procedure(
            "few retries",
            "orders",
            vec![deploy("checkout", "Producer.Retry.Max=600")],
        ),
    ]);
    let cause = |text, advice: Option<&str>| serde_json::json!({ "setting": "", "text": text, "advice": advice });
    let mut cell = serde_json::json!(crate::results::Cell::new(Subject::Group("billing".to_owned())));
    cell["causes"] = serde_json::json!([
        cause("hangs", Some("Add a liveness probe.")),
        cause("few retries", None)
    ]);
    let row = serde_json::json!({
        "number": 0, "kind": Kind::RollingRestart, "target": "", "load": "probe", "folder": "", "cells": [cell],
    });
    results.rows.push(serde_json::from_value(row).unwrap());
    let page = page::runbook(&results, &["hangs", "few retries", "slow failover"], Path::new("out"))
        .unwrap()
        .page;
    assert!(page.contains("- [1] billing: hangs. Add a liveness probe."), "{page}");
    assert!(page.contains("a rolling restart did harm because of [2]."), "{page}");
}

#[test]
fn names_stay_text_in_markdown_json_and_yaml() {
    let odd = || {
        let mut weak = one_replica(ODD, 1, 2);
        weak.weakness = ODD.to_owned();
        weak.operations.extend([quota(None, Some(ODD)), deploy(ODD, ODD)]);
        results(vec![weak])
    };
    let plain = runbook(&odd());
    assert_eq!(planned(&plain, "step-2-plan-1.json")[0]["topic"], ODD);
    let strimzi = runbook(&under_strimzi(odd(), &[ODD], true));
    assert!(
        strimzi
            .page
            .contains(r#"  name: "-it's \"a\"\n```\n$(exit 9) `x` | <b>-topic""#)
    );
    for page in [plain.page, strimzi.page] {
        assert!(
            !page.lines().any(|line| line.trim_start().starts_with("$(exit")),
            "{page}"
        );
        let row = page.lines().find(|line| line.starts_with("| [1]")).unwrap();
        assert_eq!(row.replace("\\|", "").matches('|').count(), 6);
        assert!(!row.contains("<b>"));
    }
}

#[test]
fn a_later_drill_leaves_no_stale_file_and_keeps_the_users() {
    let folder = tempfile::tempdir().unwrap();
    let files = || {
        let entries = fs::read_dir(folder.path().join(FOLDER)).into_iter().flatten();
        let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
        names.retain(|name| !name.starts_with('.'));
        names.sort();
        names
    };
    save(&results(vec![one_replica("audit", 60, 2)]), &[], folder.path()).unwrap();
    fs::write(folder.path().join(FOLDER).join("notes.txt"), "mine").unwrap();
    save(&results(vec![one_replica("audit", 1, 1)]), &[], folder.path()).unwrap();
    assert_eq!(
        files(),
        ["checks.sh", "notes.txt", "step-1-plan-1.json", "step-1-undo-1.json"]
    );
    save(&results(Vec::new()), &[], folder.path()).unwrap();
    assert_eq!(files(), ["notes.txt"]);
    assert!(!folder.path().join(FILE).exists());

    fs::write(folder.path().join(FILE), "# On call").unwrap();
    let error = save(&results(vec![one_replica("audit", 1, 1)]), &[], folder.path()).unwrap_err();
    assert!(error.to_string().starts_with("runbook.md exists"));
    assert_eq!(fs::read_to_string(folder.path().join(FILE)).unwrap(), "# On call");
}
