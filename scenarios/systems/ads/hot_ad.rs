//! Half of all clicks are on one ad. Compares five ways to spread the clicks over partitions.

use std::time::Duration;

use reports::plot::Unit;
use sim::program::{ConsumerClient, ConsumerConfig, Env, Instances, ProducerConfig, Random};
use sim::trial::{History, Trial};

use super::{Bill, CLICKS_A_SECOND, HOT, RIGHT, billed, billing, counter, is_right, readers};
use crate::{SECOND, cases, draw, keep, measured, member_of};

/// One counter crashes, and the others stall until the group detects it.
const STAGE: &str = r#"
duration = "150s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [
  { name = "clicks", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
  { name = "counts", partitions = 1, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
]
faults = [{ at = "20s", for = "1s", kill = "client counter/1" }]
"#;

/// How clicks are spread over the partitions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spread {
    /// All clicks on an ad go to one partition.
    ByAd,
    /// No key: the sticky partitioner sends `batch` bytes to one partition, then picks another at random.
    Keyless {
        /// Kafka's `batch.size`.
        batch: u32,
    },
    /// Keyed by ad, but clicks on the hot ad are spread over ten keys.
    Salted,
    /// Keyed by ad and user, so that each user's clicks stay in order.
    Compound,
    /// Keyed by ad, with backpressure: the website stops sending while too many clicks are uncounted.
    HeldBack,
}

impl Spread {
    pub(super) fn producer(self) -> ProducerConfig {
        let default = ProducerConfig::default();
        ProducerConfig {
            batch_size: match self {
                Spread::Keyless { batch } => batch,
                _ => default.batch_size,
            },
            ..default
        }
    }

    pub(super) fn key(self, ad: u32, random: &mut Random) -> Option<String> {
        match self {
            Spread::ByAd | Spread::HeldBack => Some(format!("{ad}")),
            Spread::Keyless { .. } => None,
            Spread::Salted if ad == HOT => Some(format!("{ad} {}", random.below(10))),
            Spread::Salted => Some(format!("{ad}")),
            Spread::Compound => Some(format!("{ad} reader {}", random.below(5_000))),
        }
    }

    pub(super) fn pressure(self, env: &Env) -> Option<Pressure> {
        (self == Spread::HeldBack).then(|| {
            let mut counts = env.consumer(ConsumerConfig {
                group_id: None,
                ..member_of("")
            });
            counts.assign([("counts", 0)]);
            Pressure {
                counts,
                bill: Bill::default(),
                counted: 0,
            }
        })
    }
}

/// Backpressure state: how many clicks the website knows to have been counted.
pub(super) struct Pressure {
    counts: ConsumerClient,
    bill: Bill,
    counted: u32,
}

impl Pressure {
    const MOST: u32 = 500;

    /// Waits until fewer than `MAX_UNCOUNTED` of the `sent` clicks are still uncounted.
    pub(super) async fn relieved(&mut self, sent: u32) {
        while sent >= self.counted + Pressure::MOST {
            for count in self.counts.poll(SECOND).await.expect("it begins at the first one") {
                self.bill.add(count.key(), count.payload());
            }
            self.counted = self.bill.clicks().values().sum();
        }
    }
}

/// How long clicks are produced, in seconds.
const TIME: u32 = 60;

/// Returns the backlog of clicks and the fraction of all clicks counted, both after one minute, and the number of
/// partial counts in the final bill.
fn figures(history: &History) -> Vec<f64> {
    let start = history.sent().next().expect("a click").at.time.seconds();
    let end = start + f64::from(TIME);
    let counted = billed(history, end).clicks().values().sum::<u32>();
    let sent = history.sent().filter(|sent| &*sent.topic == "clicks");
    let sent = sent.filter(|click| click.at.time.seconds() <= end).count();
    let parts = billed(history, f64::INFINITY).0.values().map(Vec::len).sum::<usize>();
    vec![
        sent as f64 - f64::from(counted),
        f64::from(counted) / f64::from(TIME * CLICKS_A_SECOND),
        parts as f64,
    ]
}

/// Runs one design and returns its [`figures`]. The six counters together can handle twice the click rate.
fn minute(spread: Spread) -> Vec<f64> {
    let trial = Trial::from_toml(STAGE)
        .keep(keep())
        .program("readers", move |env| readers(env, TIME, spread))
        .programs("counter", Instances::of(6), |env| {
            counter(env, true, Duration::from_millis(14))
        })
        .program("billing", billing)
        .check(RIGHT, is_right);
    let (run, figures) = measured(trial, figures);
    run.assert_pass();
    figures
}

#[test]
#[ignore = "long"]
fn a_hot_ad_is_counted_late_unless_its_clicks_are_spread() {
    let by_ad = ("the ad as key", Spread::ByAd);
    let salted = ("ten keys for the hot ad", Spread::Salted);
    let designs = vec![
        by_ad,
        ("no key", Spread::Keyless { batch: 16_384 }),
        ("no key, batch.size=500", Spread::Keyless { batch: 500 }),
        salted,
        ("ad and reader as key", Spread::Compound),
        ("with backpressure", Spread::HeldBack),
    ];
    let designs = cases(vec![by_ad, salted], designs);
    let rows = designs
        .into_iter()
        .map(|(name, spread)| (name.to_owned(), minute(spread)));
    let rows: Vec<(String, Vec<f64>)> = rows.collect();
    let figures = |name| &rows.iter().find(|(row, _)| row == name).expect("a design").1;
    let (hot, spread) = (figures(by_ad.0), figures(salted.0));
    assert!(
        hot[0] > 3.0 * spread[0] && hot[1] < 0.9 && spread[1] > 0.9 && spread[2] > hot[2],
        "{rows:?}"
    );
    draw(
        "ads",
        "Half of all clicks are on one ad",
        "After a minute with 200 clicks a second. Counters could count 430, but one partition has only one counter.",
        &[
            ("clicks that wait in partitions", Unit::Count("clicks")),
            ("clicks that are counted", Unit::Share),
            ("counts to add up for the bill", Unit::Count("counts")),
        ],
        rows,
    );
}
