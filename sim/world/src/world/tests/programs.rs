//! Tests of how programs run, wait and die.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use broker_core::config::{AutoOffsetReset, ConsumerConfig, ProducerConfig, TopicConfig};
use broker_core::sorted::SortedSet;
use broker_core::types::PartitionIndex;
use sim_events::history::{SeekInvoked, SendFailed, SendUnknown, SendsOk, Uid};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::{ConsumerGroup, Keys, ProducerGroup, Topic};

use super::*;
use crate::program::{PollError, ProducerRecord, SendError, TopicPartition};

/// Adds the program `load/1`. Unless the scenario has a topic, its sends get no responses.
pub(super) fn add_load(trial: &mut TestTrial, rate: f64) {
    let text = "topics = [{ name = 'orders' }]\nproducers = [{ name = 'load', topic = 'orders', rate = 1 }]";
    let mut parsed = parse("load", "load.toml", text).expect("a scenario").scenario;
    trial.scenario.producers.push(ProducerGroup {
        rate,
        keys: Keys::Uniform { count: 10 }.into(),
        config: ProducerConfig::default(),
        ..parsed.producers.remove(0)
    });
}

/// A three-second trial with one broker and a topic of two partitions.
pub(super) fn one_broker() -> TestTrial {
    let mut trial = TestTrial::idle();
    trial.scenario.cluster.brokers = 1;
    trial.scenario.duration = S * 3;
    trial.scenario.topics.push(Topic {
        name: "orders".to_owned(),
        replicas: Vec::new(),
        partitions: 2,
        replication_factor: 1,
        config: TopicConfig::default(),
    });
    trial
}

fn program<F: Future<Output = ()> + 'static>(main: impl Fn(ProgramEnv) -> F + Send + Sync + 'static) -> Main {
    Arc::new(move |props| Box::pin(main(props)))
}

/// A program that shares `state` with its test.
fn program_with<T: Send + Sync + 'static, F: Future<Output = ()> + 'static>(
    state: &Arc<T>,
    main: impl Fn(ProgramEnv, Arc<T>) -> F + Send + Sync + 'static,
) -> Main {
    let state = Arc::clone(state);
    program(move |props| main(props, Arc::clone(&state)))
}

fn on_producer<F: Future<Output = ()> + 'static>(
    main: impl Fn(ProgramEnv) -> F + Send + Sync + 'static,
) -> (Library, Main) {
    (Library::Producer(Box::default()), program(main))
}

/// A record whose value is `size` bytes, including its uid.
fn record(size: usize) -> ProducerRecord {
    let record = ProducerRecord::to("orders").partition(PartitionIndex(1));
    record.payload(vec![b'x'; size - 8])
}

/// The history entries that one incarnation of a client wrote.
fn history(result: &TestResult, node: u32, run: u32) -> Vec<&Entry> {
    let mine = |entry: &&Entry| {
        let is_environment = matches!(entry.what, What::Environment(_));
        entry.process == NodeId(node) && entry.incarnation == run && !is_environment
    };
    result.entries.iter().filter(mine).collect()
}

// ---- time

#[test]
fn sleeps_end_exactly_when_they_should() {
    let log = Arc::new(Mutex::new(Vec::new()));
    let mut trial = TestTrial::idle();
    let main = program_with(&log, |props, log| async move {
        for nanos in [0, 1, 999, 1_000_000, 123_456_789, 1] {
            let before = props.clock.now().0;
            props.clock.sleep(Duration::from_nanos(nanos)).await;
            log.lock().unwrap().push((nanos, props.clock.now().0 - before));
        }
        props.clock.sleep_until(SimTime(5)).await;
    });
    trial.programs.push((Library::Producer(Box::default()), main));
    trial.run();
    let log = log.lock().unwrap();
    assert_eq!(log.len(), 6);
    assert!(log.iter().all(|(requested, slept)| requested == slept), "{log:?}");
}

#[test]
fn programs_run_until_they_wait_before_time_goes_on() {
    // A chain of tasks wake each other at one instant, for far longer than a single idle-detection timer lasts.
    let (sender, receiver) = std::sync::mpsc::channel();
    let sender = Mutex::new(sender);
    let mut trial = TestTrial::on_node_1((1..2000).map(|number| (US * 500 * number, Action::Nothing)).collect());
    trial.programs.push(on_producer(move |props| {
        let sender = sender.lock().unwrap().clone();
        async move {
            props.clock.sleep(MS * 100).await;
            let clock = props.clock;
            let mut chain: Vec<madsim::task::JoinHandle<()>> = Vec::new();
            for _ in 0..300 {
                let before = chain.pop();
                let clock = clock.clone();
                let sender = sender.clone();
                chain.push(madsim::task::spawn_local(async move {
                    if let Some(before) = before {
                        before.await.unwrap();
                    }
                    for _ in 0..10 {
                        let mut yielded = false;
                        std::future::poll_fn(|context| match std::mem::replace(&mut yielded, true) {
                            true => std::task::Poll::Ready(()),
                            false => {
                                context.waker().wake_by_ref();
                                std::task::Poll::Pending
                            }
                        })
                        .await;
                    }
                    sender.send(clock.now().0).unwrap();
                }));
            }
            chain.pop().unwrap().await.unwrap();
        }
    }));
    trial.run();
    let times: Vec<u64> = receiver.try_iter().collect();
    assert_eq!(times, vec![100_000_000; 300]);
}

#[test]
fn a_program_that_never_waits_ends_the_trial() {
    let mut trial = TestTrial::idle();
    trial.programs.push(on_producer(|props| async move {
        props.clock.sleep(MS * 100).await;
        std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            std::task::Poll::<()>::Pending
        })
        .await;
    }));
    let report = trial.run().report;
    assert_eq!(report.end, End::Limit("the programs never wait".to_owned()));
    assert_eq!(report.sim_time, SimTime::after(MS * 100));
}

// ---- death

/// Records the time at which the future that holds it is dropped.
struct DropRecorder(crate::program::Clock, Arc<Mutex<Vec<u64>>>);

impl Drop for DropRecorder {
    fn drop(&mut self) {
        self.1.lock().unwrap().push(self.0.now().0);
    }
}

#[test]
fn a_killed_program_never_resumes_wherever_it_waits() {
    type Wait = fn(ProgramEnv) -> std::pin::Pin<Box<dyn Future<Output = ()>>>;
    let tiny = ProducerConfig {
        buffer_memory: 1000,
        batch_size: 1000,
        ..ProducerConfig::default()
    };
    let producer = |config: &ProducerConfig| Library::Producer(Box::new(config.clone()));
    let normal = ProducerConfig::default();
    let waits: [(&str, Library, Wait); 6] = [
        ("sleep", producer(&normal), |props| {
            Box::pin(async move { props.clock.sleep(S).await })
        }),
        ("topics", producer(&normal), |props| {
            Box::pin(async move { props.clock.topics_exist().await })
        }),
        ("delivery", producer(&normal), |props| {
            Box::pin(async move {
                let _ = props.producer.unwrap().send(record(100)).await;
            })
        }),
        ("room", producer(&tiny), |props| {
            Box::pin(async move {
                for _ in 0..30 {
                    let _ = props.producer.as_ref().unwrap().send(record(100)).enqueued().await;
                }
            })
        }),
        ("flush", producer(&normal), |props| {
            Box::pin(async move {
                let _ = props.producer.as_ref().unwrap().send(record(100)).enqueued().await;
                props.producer.unwrap().flush().await;
            })
        }),
        ("poll", Library::Consumer(Box::default()), |props| {
            Box::pin(async move {
                let mut consumer = props.consumer.unwrap();
                consumer.assign([("orders", 0)]);
                let _ = consumer.poll(S).await;
            })
        }),
    ];
    for (name, library, wait) in waits {
        let (started, resumed) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
        let dropped = Arc::new(Mutex::new(Vec::new()));
        let mut trial = one_broker();
        let counters = (Arc::clone(&started), Arc::clone(&resumed), Arc::clone(&dropped));
        let main = program(move |props: ProgramEnv| {
            let (started, resumed, dropped) = counters.clone();
            let grave = DropRecorder(props.clock.clone(), dropped);
            async move {
                started.fetch_add(1, Ordering::Relaxed);
                wait(props).await;
                resumed.fetch_add(1, Ordering::Relaxed);
                drop(grave);
            }
        });
        trial.programs.push((library, main));
        let trial = trial.fault(MS * 500, None, Kill(Target::Client("custom/1".to_owned())));
        // Puppets never respond, so at 500 ms every wait except the sleep could last forever.
        let result = trial.run();
        assert!(result.report.faults[0].fired, "{name}");
        assert_eq!(
            dropped.lock().unwrap().first(),
            Some(&500_000_000),
            "{name}: it ends where it stands"
        );
        assert_eq!(started.load(Ordering::Relaxed), 2, "{name}: the heal restarts it");
        let resumed = resumed.load(Ordering::Relaxed);
        assert!(resumed <= 1, "{name}: at most the second run goes on");
        let node = result.entries.last().expect("a history").process;
        let unended = result.entries.iter().filter(|entry| entry.at.time.0 > 500_000_000);
        let zombies = unended.filter(|entry| entry.process == node && entry.incarnation == 0 && node.0 > 1000);
        assert_eq!(zombies.count(), 0, "{name}");
    }
}

#[test]
fn the_sends_of_a_killed_program_are_unknown() {
    let mut trial = TestTrial::idle();
    add_load(&mut trial, 1000.0);
    let trial = trial.fault(MS * 500, Some(S), Kill(Target::Client("load/1".to_owned())));
    let result = trial.run();
    let (first, second) = (history(&result, 1001, 0), history(&result, 1001, 1));
    let mut open: SortedSet<Uid> = SortedSet::new();
    for entry in &first {
        match &entry.what {
            What::SendInvoked(sent) => {
                assert!(entry.at.time.0 < 500_000_000);
                assert!(open.insert(sent.uid));
            }
            What::SendUnknown(SendUnknown { uid, error, .. }) => {
                assert_eq!((entry.at.time.0, *error), (500_000_000, ErrorCode::UnknownServerError));
                assert!(open.remove(uid));
            }
            What::ProducerOpened(_)
            | What::ConsumerOpened(_)
            | What::ConsumerClosed(_)
            | What::BufferHeld(_)
            | What::Notified(_) => {}
            other => panic!("{other:?}"),
        }
    }
    assert!(open.is_empty() && first.len() > 500, "{}", first.len());
    assert!(second.len() > 500);
    assert!(second.iter().all(|entry| entry.at.time.0 >= 1_000_000_000));
    let uids = Vec::from_iter(result.entries.iter().filter_map(|entry| match &entry.what {
        What::SendInvoked(sent) => Some(sent.uid),
        _ => None,
    }));
    assert_eq!(SortedSet::from_iter(&uids).len(), uids.len(), "uids are unique");
    assert_eq!(uids.len() as u64, result.report.records_sent);
}

#[test]
fn a_paused_program_stands_still() {
    let mut trial = TestTrial::idle();
    add_load(&mut trial, 1000.0);
    let trial = trial.fault(MS * 500, Some(S), Pause(Target::Client("load/1".to_owned())));
    let result = trial.run();
    let between = |from: u64, to: u64| {
        let range = from * 1_000_000..to * 1_000_000;
        let entries = history(&result, 1001, 0).into_iter();
        entries.filter(|entry| range.contains(&entry.at.time.0)).count()
    };
    assert!(between(0, 500) > 400);
    assert_eq!(between(500, 1000), 0);
    assert!(between(1000, 1001) > 400, "what was due meanwhile is sent at once");
}

// ---- load

#[test]
fn the_load_has_its_rate_between_start_and_stop() {
    for (rate, tolerance) in [(50.0, 0.4), (1000.0, 0.1), (50_000.0, 0.02)] {
        let mut trial = TestTrial::idle();
        add_load(&mut trial, rate);
        trial.scenario.producers[0].start = MS * 250;
        trial.scenario.producers[0].stop = Some(MS * 1250);
        let result = trial.run();
        let mut sent = history(&result, 1001, 0);
        sent.retain(|entry| matches!(entry.what, What::SendInvoked(_)));
        let share = sent.len() as f64 / rate;
        assert!((share - 1.0).abs() < tolerance, "{rate}: {}", sent.len());
        let range = 250_000_000..1_250_000_000;
        assert!(sent.iter().all(|entry| range.contains(&entry.at.time.0)));
        let bursts: SortedSet<u64> = sent.iter().map(|entry| entry.at.time.0).collect();
        assert!(bursts.len() <= 1001, "at most one a millisecond");
    }
}

// ---- with a real broker

#[test]
fn records_arrive_as_they_were_sent() {
    let mut trial = one_broker();
    add_load(&mut trial, 300.0);
    trial.scenario.consumers.push(ConsumerGroup {
        name: "reader".to_owned(),
        zone: None,
        count: 2,
        topic: "orders".to_owned(),
        processing: US * 10,
        start: Duration::ZERO,
        schedule: Vec::new(),
        states_reset: false,
        config: ConsumerConfig {
            auto_offset_reset: broker_core::config::AutoOffsetReset::Earliest,
            ..ConsumerConfig::default()
        },
    });
    trial.settles_at = S * 4;
    let result = trial.run_with_brokers(false);
    assert_eq!(result.report.end, End::Settled);
    let mut sent = broker_core::sorted::SortedMap::new();
    let (mut acked, mut read) = (SortedSet::new(), SortedSet::new());
    for entry in &result.entries {
        match &entry.what {
            What::SendInvoked(record) => {
                sent.insert(record.uid, record.fingerprint);
            }
            What::SendsOk(ok) => {
                for (nth, uid) in ok.uids.iter().enumerate() {
                    assert!(acked.insert((*uid, ok.partition, ok.offset(nth).expect("an ack with an offset"))));
                }
            }
            What::Polled(records) => {
                for record in records {
                    let uid = record.uid.expect("a uid");
                    assert_eq!(sent[&uid], record.fingerprint);
                    assert!(read.insert((uid, record.partition, record.offset)));
                }
            }
            What::Environment(_)
            | What::ProducerOpened(_)
            | What::ConsumerOpened(_)
            | What::ConsumerClosed(_)
            | What::BufferHeld(_)
            | What::Notified(_) => {}
            other => panic!("{other:?}"),
        }
    }
    assert!(sent.len() > 500, "{}", sent.len());
    assert_eq!(acked.len(), sent.len());
    assert_eq!(read, acked, "also the records of the probe");
    let probed = history(&result, 1004, 0);
    assert_eq!(
        probed.len(),
        1 + 4,
        "the probe opens a producer and sends one record to each of two partitions"
    );
    let healed = SimTime::after(S * 2).0;
    let oks = history(&result, 1001, 0)
        .into_iter()
        .filter_map(|entry| match entry.what {
            What::SendsOk(SendsOk { partition, .. }) if entry.at.time.0 > healed => Some(partition),
            _ => None,
        });
    assert_eq!(oks.collect::<SortedSet<_>>().len(), 2, "and so does the load");
}

#[test]
fn a_delivery_report_has_the_records_place() {
    let results = Arc::new(Mutex::new(Vec::new()));
    let mut trial = one_broker();
    let main = program_with(&results, |props, results| async move {
        props.clock.topics_exist().await;
        let producer = props.producer.clone().unwrap();
        let deliveries: Vec<_> = (0..3).map(|_| producer.send(record(50))).collect();
        assert_eq!(producer.pending(), 3);
        producer.flush().await;
        assert_eq!(producer.pending(), 0);
        for delivery in deliveries {
            let end = delivery.await.map(|metadata| metadata.offset.unwrap().0);
            results.lock().unwrap().push(end);
        }
        let large = producer.send(record(2_000_000)).await;
        results.lock().unwrap().push(large.map(|_| 0));
    });
    trial.programs.push((Library::Producer(Box::default()), main));
    let result = trial.run_with_brokers(false);
    let refused = Err(SendError::Refused(
        broker_core::client::producer::SendRefused::RecordTooLarge,
    ));
    assert_eq!(*results.lock().unwrap(), [Ok(0), Ok(1), Ok(2), refused]);
    let last = history(&result, 1003, 0);
    let error = ErrorCode::MessageTooLarge;
    assert!(
        matches!(last.last().unwrap().what, What::SendFailed(SendFailed { error: reported, .. }) if reported == error)
    );
}

/// A lingering batch is sent as soon as another record waits for buffer space.
#[test]
fn a_full_buffer_does_not_linger() {
    let mut trial = one_broker();
    let config = ProducerConfig {
        buffer_memory: 1_000,
        batch_size: 1_000,
        linger_ms: 600_000,
        ..ProducerConfig::default()
    };
    let done = Arc::new(AtomicU32::new(0));
    let main = program_with(&done, |props, done| async move {
        props.clock.topics_exist().await;
        let producer = props.producer.clone().unwrap();
        for _ in 0..100 {
            producer.send(record(100)).enqueued().await.unwrap();
            done.fetch_add(1, Ordering::Relaxed);
            // Sleep, so that the next send is the first thing that the program does at its instant.
            props.clock.sleep(MS).await;
        }
    });
    trial.programs.push((Library::Producer(Box::new(config)), main));
    trial.run_with_brokers(false);
    assert_eq!(done.load(Ordering::Relaxed), 100);
}

#[test]
fn a_full_buffer_is_waited_for() {
    let mut trial = one_broker();
    let done = Arc::new(AtomicU32::new(0));
    let config = ProducerConfig {
        buffer_memory: 1_000,
        batch_size: 500,
        ..ProducerConfig::default()
    };
    let main = program_with(&done, |props, done| async move {
        props.clock.topics_exist().await;
        let producer = props.producer.clone().unwrap();
        for _ in 0..100 {
            producer.send(record(100)).enqueued().await.unwrap();
            done.fetch_add(1, Ordering::Relaxed);
        }
        producer.flush().await;
        done.fetch_add(1, Ordering::Relaxed);
    });
    trial.programs.push((Library::Producer(Box::new(config)), main));
    let result = trial.run_with_brokers(false);
    assert_eq!(done.load(Ordering::Relaxed), 101);
    let oks = result.entries.iter().map(|entry| match &entry.what {
        What::SendsOk(ok) => ok.uids.len(),
        _ => 0,
    });
    assert_eq!(oks.sum::<usize>(), 102, "its hundred and the probe's two");
}

#[test]
fn a_consumer_seeks_and_reports_its_position() {
    let log = Arc::new(Mutex::new(Vec::new()));
    let mut trial = one_broker();
    trial.programs.push(on_producer(|props| async move {
        props.clock.topics_exist().await;
        for _ in 0..5 {
            props.producer.as_ref().unwrap().send(record(50)).await.unwrap();
        }
    }));
    let main = program_with(&log, |props, log| async move {
        props.clock.sleep(MS * 1500).await;
        let mut consumer = props.consumer.unwrap();
        let partition = TopicPartition::new("orders", 1);
        consumer.assign([&partition]);
        let nothing = consumer.poll(MS * 100).await.unwrap();
        let end = consumer.position(&partition).unwrap();
        consumer.seek(&partition, Offset(2));
        let records = consumer.poll(S).await.unwrap();
        let offsets: Vec<i64> = records.iter().map(|record| record.offset().0).collect();
        let lag = consumer.lag(&partition);
        let after = consumer.position(&partition).unwrap();
        log.lock().unwrap().push((nothing.len(), end.0, offsets, lag, after.0));
    });
    trial.programs.push((Library::Consumer(Box::default()), main));
    let result = trial.run_with_brokers(false);
    assert_eq!(*log.lock().unwrap(), [(0, 5, vec![2, 3, 4], Some(0), 5)]);
    let seeks = result
        .entries
        .iter()
        .filter(|entry| matches!(entry.what, What::SeekInvoked(SeekInvoked { to: Offset(2), .. })));
    assert_eq!(seeks.count(), 1);
}

#[test]
fn programs_draw_from_streams_of_their_own() {
    let drawn = Arc::new(Mutex::new(Vec::new()));
    let mut trial = TestTrial::idle();
    for _ in 0..2 {
        let main = program_with(&drawn, |mut props, drawn| async move {
            drawn.lock().unwrap().push(props.random.next_u64());
            props.clock.sleep(FOREVER).await;
        });
        trial.programs.push((Library::Producer(Box::default()), main));
    }
    let trial = trial.fault(S, None, Restart(Target::Client("custom/1".to_owned())));
    trial.run();
    let drawn = drawn.lock().unwrap();
    assert_eq!(drawn.iter().collect::<SortedSet<_>>().len(), 3, "{drawn:?}");
}

#[test]
fn without_a_reset_policy_a_poll_ends_with_an_error_until_a_seek() {
    let log = Arc::new(Mutex::new(Vec::new()));
    let mut trial = one_broker();
    let main = program_with(&log, |props, log| async move {
        let mut consumer = props.consumer.unwrap();
        consumer.assign([("orders", 0)]);
        let error = consumer.poll(S * 10).await.unwrap_err();
        let partition = TopicPartition::new("orders", 0);
        assert_eq!(
            error.to_string(),
            "orders/0 has no committed offset and auto.offset.reset=none: seek to a position"
        );
        consumer.seek(&partition, Offset(0));
        assert_eq!(error, PollError::NoOffset { partition });
        let after = consumer.poll(MS * 100).await;
        log.lock().unwrap().push(after);
    });
    let config = ConsumerConfig {
        auto_offset_reset: AutoOffsetReset::None,
        ..ConsumerConfig::default()
    };
    trial.programs.push((Library::Consumer(Box::new(config)), main));
    trial.run_with_brokers(false);
    assert_eq!(*log.lock().unwrap(), [Ok(Vec::new())]);
}
