//! The program that `--exec` runs in these tests: this executable, started with `--billing MODE`.
#![expect(clippy::disallowed_types, reason = "a real program reads the clock")]

use std::fs::File;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::client::{Client, batch};

/// The address of a dependency, in virtual time.
const STORE: &str = "127.0.0.1:7000";
/// The number of orders per fetch that the mode `overflows` keeps.
const BUFFER: usize = 300;
/// The delay between an order and its invoice in the mode `delays`.
const DELAY: Duration = Duration::from_secs(42);
const METADATA_AGE: Duration = Duration::from_secs(30);
const BACKOFF: Duration = Duration::from_millis(100);
const OFFSET_OUT_OF_RANGE: i16 = 1;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;

/// Turns orders into invoices on a single-broker cluster, until the process is stopped.
pub fn run(mode: &str) -> ! {
    if mode == "listens" {
        TcpListener::bind(STORE).unwrap().incoming().for_each(drop);
    }
    if mode == "orders-once" {
        connect()
            .produce("orders", -1, &batch(&[r#"{"order": {"id": "late"}}"#]))
            .unwrap();
        std::process::exit(0);
    }
    if mode == "finds-partitions" {
        bill_all_partitions();
    }
    bill(mode, 0)
}

fn connect() -> Client {
    Client::connect(&std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap())
}

/// Bills each partition on its own thread, and watches for new partitions, since a long hunt adds one. A panic in any
/// thread ends the process.
#[expect(clippy::disallowed_methods, reason = "a real program has threads")]
fn bill_all_partitions() -> ! {
    let mut started = 0;
    let mut partitions = 1;
    loop {
        for partition in started..partitions {
            std::thread::spawn(move || {
                let _ = std::panic::catch_unwind(|| bill("correct", partition));
                std::process::exit(1)
            });
        }
        started = started.max(partitions);
        std::thread::sleep(METADATA_AGE);
        partitions = connect().metadata("orders").topics[0].partitions.len() as i32;
    }
}

/// Writes an invoice, following the leader, since a hunt may move the topic to a broker that it has added.
fn write_invoice(broker: &mut Client, order: &str) {
    let invoice = batch(&[order]);
    let mut result = broker.produce("invoices", -1, &invoice);
    while result == Err(NOT_LEADER_OR_FOLLOWER) {
        let mut leader = connect();
        leader.follow_leader("invoices");
        result = leader.produce("invoices", -1, &invoice);
        if result.is_err() {
            std::thread::sleep(BACKOFF);
        }
    }
    result.unwrap();
}

fn bill(mode: &str, partition: i32) -> ! {
    let mut broker = connect().reading(partition);
    let mut coordinator = broker.coordinator("billing");
    let mut next = coordinator.committed("billing", "orders").unwrap().max(0);
    println!("{} starts at offset {next}", std::env::var("TRIAL_PROGRAM").unwrap());
    let (state, mut held) = (PathBuf::from(std::env::var("TRIAL_STATE").unwrap()), Vec::new());
    let mut timers: Vec<(Instant, String)> = Vec::new();
    loop {
        for (_, order) in timers.extract_if(.., |(since, _)| since.elapsed() > DELAY) {
            broker.produce("invoices", -1, &batch(&[&order])).unwrap();
        }
        let mut orders = broker.try_fetch("orders", next).unwrap_or_else(|error| {
            match error {
                OFFSET_OUT_OF_RANGE if mode != "never-resets" => next = broker.earliest("orders"),
                NOT_LEADER_OR_FOLLOWER => broker.follow_leader("orders"),
                _ => {}
            }
            std::thread::sleep(BACKOFF);
            Vec::new()
        });
        if mode == "overflows" && orders.len() > BUFFER {
            next += orders.drain(..orders.len() - BUFFER).len() as i64;
        }
        if mode == "prepares-batches" && orders.len() > 200 {
            std::thread::sleep(Duration::from_secs(100));
        }
        for order in orders {
            while matches!(mode, "needs-store" | "awaits-store") && TcpStream::connect(STORE).is_err() {
                assert_eq!(mode, "awaits-store", "the store is down");
                std::thread::sleep(Duration::from_secs(25));
            }
            if matches!((mode, next), ("stores-three", 3..)) {
                next += 1;
                continue;
            }
            if matches!(mode, "stores" | "stores-three" | "accepts" | "accepts-and-drops") {
                let mut rows = File::options()
                    .create(true)
                    .append(true)
                    .open(state.join("rows"))
                    .unwrap();
                rows.write_all(format!("{order}\n").as_bytes()).unwrap();
            }
            let copies = match (mode, next) {
                ("drops" | "accepts-and-drops" | "delays-and-drops", 3) => 0,
                ("delays" | "delays-and-drops", _) => {
                    timers.push((Instant::now(), order.clone()));
                    0
                }
                ("repeats", 3) => 2,
                ("hangs", 3) => loop {
                    std::thread::park();
                },
                ("crashes", 3) => {
                    eprintln!("cannot parse it");
                    std::process::exit(1)
                }
                ("crashes-once", 3) if File::create_new(state.join("crashed")).is_ok() => std::process::exit(1),
                ("stores" | "stores-three", _) => 0,
                ("swaps" | "swaps-and-replays", 3) => {
                    held.push(order.clone());
                    0
                }
                ("swaps" | "swaps-and-replays", 4) => {
                    broker.produce("invoices", -1, &batch(&[&order, &held[0]])).unwrap();
                    usize::from(mode == "swaps-and-replays")
                }
                ("parses", _) if serde_json::from_str::<serde_json::Value>(&order).is_err() => std::process::exit(1),
                _ => 1,
            };
            if mode == "commits-early" {
                assert_eq!(coordinator.commit("billing", None, "orders", next + 1), 0);
                std::thread::sleep(Duration::from_millis(40));
            }
            for _ in 0..copies {
                write_invoice(&mut broker, &order);
            }
            next += 1;
            if mode != "stops-committing" || next <= 3 {
                assert_eq!(coordinator.commit("billing", None, "orders", next), 0);
            }
        }
    }
}
