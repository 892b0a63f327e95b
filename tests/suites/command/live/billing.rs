//! The program that `exec` runs in these tests: this executable, started with `--billing MODE`.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

use super::client::{Client, batch};

/// Turns orders into invoices on a cluster of one broker, until it is ended.
pub fn run(mode: &str) -> ! {
    let mut broker = Client::connect(&std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap());
    let mut coordinator = broker.coordinator("billing");
    let mut next = coordinator.committed("billing", "orders").unwrap().max(0);
    println!("{} starts at offset {next}", std::env::var("TRIAL_PROGRAM").unwrap());
    let (state, mut held) = (PathBuf::from(std::env::var("TRIAL_STATE").unwrap()), Vec::new());
    loop {
        for order in broker.fetch("orders", next) {
            if matches!(mode, "stores" | "accepts" | "accepts-and-drops") {
                let mut rows = File::options()
                    .create(true)
                    .append(true)
                    .open(state.join("rows"))
                    .unwrap();
                rows.write_all(format!("{order}\n").as_bytes()).unwrap();
            }
            let copies = match (mode, next) {
                ("drops" | "accepts-and-drops", 3) => 0,
                ("repeats", 3) => 2,
                ("hangs", 3) => loop {
                    std::thread::park();
                },
                ("crashes", 3) => {
                    eprintln!("cannot parse it");
                    std::process::exit(1)
                }
                ("crashes-once", 3) if File::create_new(state.join("crashed")).is_ok() => std::process::exit(1),
                ("stores", _) => 0,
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
                std::thread::sleep(std::time::Duration::from_millis(40));
            }
            for _ in 0..copies {
                broker.produce("invoices", -1, &batch(&[&order])).unwrap();
            }
            next += 1;
            assert_eq!(coordinator.commit("billing", None, "orders", next), 0);
        }
    }
}
