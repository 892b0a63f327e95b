//! The submissions of a programming contest come in a burst, and workers judge them.

use std::collections::BTreeSet;
use std::time::Duration;

use reports::plot::Unit;
use sim::program::{ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord, Work};
use sim::trial::{Happened, History, Trial};

use crate::{SECOND, cases, draw, keep, measured, member_of, seeds};

const FRONT_ENDS: u32 = 10;

/// Sends one front end's share of the submissions at 10,000 per second, keyed by contestant.
async fn front_end(env: Env, submissions: u32) {
    let producer = env.producer(ProducerConfig::default());
    for contestant in 0..submissions {
        let submission = ProducerRecord::to("submissions").key(format!("{} {contestant}", env.name));
        drop(producer.send(submission.payload("fn main() {}")));
        if contestant % 100 == 0 {
            env.clock.sleep(Duration::from_millis(10)).await;
        }
    }
    producer.flush().await;
}

/// Judges each submission in 10 ms. The work is done only once its result is acknowledged, since a crash could lose it
/// until then.
async fn worker(env: Env) {
    let producer = env.producer(ProducerConfig {
        linger_ms: 100,
        ..ProducerConfig::default()
    });
    // `max_poll_records` limits how many submissions are judged again after a crash.
    let mut consumer = env.consumer(ConsumerConfig {
        max_poll_records: 50,
        ..member_of("judges")
    });
    consumer.subscribe(&["submissions"]);
    while !env.is_stopping() {
        let mut judged = Vec::new();
        for submission in consumer.poll(SECOND).await.expect("a place in the group") {
            let work = env.process(&submission);
            env.work(Duration::from_millis(10)).await;
            let contestant = submission.key().expect("submissions have one");
            drop(producer.send(ProducerRecord::to("answers").key(contestant).payload("accepted")));
            judged.push(work);
        }
        producer.flush().await;
        judged.into_iter().for_each(Work::done);
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

fn contest(submissions: u32, workers: u32, partitions: u32, faults: &str) -> Trial {
    let stage = format!(
        r#"
duration = "30s"
settle = "10m"
cluster = {{ brokers = 3, config = {{ "offsets.topic.num.partitions" = 4 }} }}
topics = [
  {{ name = "submissions", partitions = {partitions}, replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }},
  {{ name = "answers", partitions = 6, replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }},
]
faults = [{faults}]
"#
    );
    Trial::from_toml(&stage)
        .keep(keep())
        .programs("front-end", Instances::of(FRONT_ENDS), move |env| {
            front_end(env, submissions / FRONT_ENDS)
        })
        .programs("worker", Instances::of(workers), worker)
        .drains("judges", &["submissions"])
        .check("every submission is answered", answered)
}

fn answered(history: &History) -> Result<(), String> {
    let contestants = |topic| {
        let sent = history.acked().filter(move |sent| &*sent.topic == topic);
        sent.map(|sent| &sent.key).collect::<BTreeSet<_>>()
    };
    let (submitted, answered) = (contestants("submissions"), contestants("answers"));
    match submitted.difference(&answered).count() {
        0 => Ok(()),
        silent => Err(format!(
            "{silent} of {} contestants wait for an answer",
            submitted.len()
        )),
    }
}

/// Seconds from the first submission to the last acknowledgement of a record in this topic.
fn until_last(history: &History, topic: &str) -> f64 {
    let first = history.sent().next().expect("a submission").at.time;
    let is_of_topic = |uid| history.record(uid).is_some_and(|sent| &*sent.topic == topic);
    let mut latest = history.events().iter().rev();
    let last = latest.find(|event| matches!(event.what, Happened::Acked { uid, .. } if is_of_topic(uid)));
    last.expect("there were some").at.time.seconds() - first.seconds()
}

/// Milliseconds until the last result is acknowledged. Also asserts that front ends do not wait for workers.
fn last_answer(workers: u32, partitions: u32) -> f64 {
    let trial = contest(cases(10_000, 100_000), workers, partitions, "");
    let (run, (submitted, answered)) = measured(trial, |history| {
        (until_last(history, "submissions"), until_last(history, "answers"))
    });
    run.assert_pass();
    assert!(submitted < 3.0, "{submitted} s");
    answered * 1_000.0
}

/// More workers help only if there are more partitions too, since a worker without a partition is idle.
#[test]
#[ignore = "long"]
fn four_times_the_workers_need_four_times_the_partitions() {
    let counts = cases(&[6, 24][..], &[6, 24, 96]);
    let of_workers = |workers: &u32| {
        let times = counts.iter().map(|partitions| last_answer(*workers, *partitions));
        times.collect::<Vec<f64>>()
    };
    let times: Vec<Vec<f64>> = counts.iter().map(of_workers).collect();
    let (few, idle, many) = (times[0][0], times[1][0], times[1][1]);
    assert!(
        idle > 0.8 * few && many < 0.5 * few,
        "6 workers {few} ms, 24 workers {idle} ms, with 24 partitions {many} ms"
    );
    let columns: Vec<String> = counts.iter().map(|count| format!("{count} partitions")).collect();
    let columns: Vec<(&str, Unit)> = columns.iter().map(|name| (&**name, Unit::Time)).collect();
    draw(
        "judge",
        "Until the last of 100,000 submissions is answered",
        "More workers need more partitions: of 24 workers, 18 have nothing to do with 6 partitions.",
        &columns,
        counts
            .iter()
            .map(|count| format!("{count} workers"))
            .zip(times)
            .collect(),
    );
}

#[test]
#[ignore = "long"]
fn every_submission_is_answered_though_workers_die() {
    let faults = r#"{ at = "8s", every = "10s", times = 2, for = "1s", kill = "client worker/1 and client worker/2" }"#;
    contest(5_000, 6, 12, faults).sweep(seeds()).assert_pass();
}
