//! A test service and its HTTP dependency. Both are this executable, started with `--shipping MODE`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

use super::client::{Client, batch, text};

/// A fixed port is safe, because in virtual time a trial has all ports to itself.
const API: &str = "127.0.0.1:8080";
/// The number of orders per fetch that the mode `overflows` keeps.
const BUFFER: usize = 220;

pub fn run(mode: &str) -> ! {
    if mode == "api" {
        serve();
    }
    let mut broker = Client::connect(&std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap());
    println!("warning: no cache is configured");
    let mut coordinator = broker.coordinator("billing");
    // Provoke a harmless error at startup.
    assert_ne!(coordinator.commit("billing", Some(("nobody", 1)), "orders", 0), 0);
    look_up(&mut broker, "optional");
    let mut next = coordinator.committed("billing", "orders").unwrap().max(0);
    loop {
        let orders = broker.fetch("orders", next);
        if mode == "overflows" {
            orders.iter().rev().take(BUFFER).for_each(|order| store(order));
            next += orders.len() as i64;
            coordinator.commit("billing", None, "orders", next);
            continue;
        }
        for order in orders {
            next += 1;
            if mode == "noisy" {
                eprintln!("error: no metrics for {order}");
                _ = request("/metrics", &order);
            }
            match mode {
                "noisy" if post(&order).is_err() => {
                    eprintln!(r#"{{"ts":1,"level":"error","msg":"not shipped","error":"timeout"}}"#);
                }
                "refused" if next == 4 => _ = request("/express", &order),
                "refused" => store(&order),
                "overwrites" if next == 4 => {}
                "overwrites" if next == 5 => _ = broker.produce("invoices", -1, &batch(&[&order, &order])).unwrap(),
                "gives-up" if next > 4 => {}
                "misroutes" if next == 4 => loop {
                    look_up(&mut broker, "refunds");
                    std::thread::sleep(Duration::from_secs(1));
                },
                "skips" if post(&order).is_err() => {
                    eprintln!("could not ship {order}\u{1b}[2J");
                    continue;
                }
                "retries" => while post(&order).is_err() {},
                "commits-first" => {
                    coordinator.commit("billing", None, "orders", next);
                    post(&order).unwrap();
                    continue;
                }
                "produces-last" => {
                    coordinator.commit("billing", None, "orders", next);
                    broker.produce("invoices", -1, &batch(&[&order])).unwrap();
                    continue;
                }
                "discards" if next == 4 => eprintln!("discarding {order}"),
                "stalls" if next == 4 => {
                    eprintln!("the listener ended");
                    loop {
                        std::thread::sleep(Duration::from_millis(100));
                        println!("healthy");
                    }
                }
                "stalls" | "discards" | "overwrites" | "gives-up" | "misroutes" => {
                    _ = broker.produce("invoices", -1, &batch(&[&order])).unwrap()
                }
                _ => {}
            }
            coordinator.commit("billing", None, "orders", next);
        }
    }
}

fn look_up(broker: &mut Client, topic: &str) {
    let topic = MetadataRequestTopic::default().with_name(Some(text(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    broker.call(9, &request.with_allow_auto_topic_creation(false));
}

fn post(order: &str) -> io::Result<String> {
    request("/parcels", order)
}

fn request(path: &str, order: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(API)?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(
        format!(
            "POST {path} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{order}\n",
            order.len() + 1
        )
        .as_bytes(),
    )?;
    BufReader::new(stream)
        .lines()
        .next()
        .ok_or(io::ErrorKind::UnexpectedEof)?
}

fn serve() -> ! {
    let listener = TcpListener::bind(API).unwrap();
    loop {
        let (mut stream, _) = listener.accept().unwrap();
        let lines = Vec::from_iter(BufReader::new(&stream).lines().map_while(Result::ok).take(4));
        let [head, _, _, order] = &lines[..] else { continue };
        let status = if head.contains("/parcels") {
            store(order);
            "201 Created"
        } else {
            "501 Not Implemented"
        };
        // The client may have given up.
        let _ = stream.write_all(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").as_bytes());
    }
}

fn store(order: &str) {
    let path = PathBuf::from(std::env::var("TRIAL_STATE").unwrap()).join("rows");
    let mut rows = File::options().create(true).append(true).open(path).unwrap();
    rows.write_all(format!("{order}\n").as_bytes()).unwrap();
}
