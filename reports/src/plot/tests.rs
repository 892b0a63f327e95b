use std::fs;

use super::drawing::Shape;
use super::*;
use crate::latency::Span;
use crate::record::tests::{HANG, day_with_hang, distribution, fault, sample, scratch};
use crate::record::{
    DelaySeries, DiskSeries, FindingLine, GroupSeries, GroupTotals, LagSeries, LatencyPart, LatencySeries, OwnerBand,
    PartitionLag, Throughput, Totals,
};
use crate::verdict::Word;

/// The value in the middle of each bucket of a [`run`].
fn buckets<T>(value: impl Fn(f64) -> T) -> Vec<T> {
    (0..130).map(|bucket| value((bucket as f64 + 0.5) * 0.5)).collect()
}

/// A run with a minute of load and a few quiet seconds. `rate(second)` gives the throughput in records per second, and
/// `lag(partition, second)` each partition's lag.
fn run(partitions: usize, rate: impl Fn(f64) -> [f64; 3], lag: impl Fn(usize, f64) -> u64) -> RunRecord {
    let series = |which: usize| buckets(|at| rate(at)[which]);
    let lags = |partition: usize| LagSeries {
        consumer: "readers".into(),
        partition: format!("orders/{partition}"),
        records: buckets(|at| lag(partition, at)),
    };
    RunRecord {
        scenario: "performance/steady-load".into(),
        teaches: "A cluster of three brokers carries ten thousand records a second with a lag of a few records.".into(),
        seed: 42,
        verdict: Word::Pass,
        signature: None,
        evidence: String::new(),
        digest: "8f3a11c09d27e4b6".into(),
        sim_seconds: 65.0,
        totals: Totals {
            sent: 600_000,
            acked: 600_000,
            failed: 0,
            unknown: 0,
            committed: 600_000,
            consumed: 600_000,
        },
        findings: vec![],
        measures: vec![],
        untested: vec![],
        faults: vec![],
        healed_at: Some(60.0),
        throughput: Throughput {
            produced: series(0),
            committed: series(1),
            consumed: series(2),
        },
        lag: (0..partitions).map(lags).collect(),
        groups: vec![],
        storage: vec![],
        disk_size: None,
        latencies: vec![],
        ..sample()
    }
}

/// The rates `loaded` during the minute of load, and zero afterwards.
fn under_load(at: f64, loaded: [f64; 3]) -> [f64; 3] {
    if at < 60.0 { loaded } else { [0.0; 3] }
}

/// Deterministic pseudo-random noise.
fn ripple(index: f64) -> f64 {
    let x = (index * 12.9898).fract() * 43_758.547;
    x.fract() - 0.5
}

fn calm() -> RunRecord {
    let rate = |at: f64| match at < 60.0 {
        true => [
            10_000.0 + 300.0 * ripple(at),
            10_000.0 + 400.0 * ripple(at + 7.0),
            10_000.0 + 500.0 * ripple(at + 3.0),
        ],
        false => [0.0; 3],
    };
    run(6, rate, |partition, at| {
        if at < 60.0 {
            (20.0 + 18.0 * ripple(at * 7.0 + partition as f64 * 0.37)) as u64
        } else {
            0
        }
    })
}

/// A run with twelve faults, one of which spans all the others. Nothing is committed for a while, and then the backlog
/// is worked off.
fn faulty() -> RunRecord {
    let rate = |at: f64| {
        let produced = if at < 60.0 { 5_000.0 + 200.0 * ripple(at) } else { 0.0 };
        match at {
            at if (12.0..18.0).contains(&at) => [produced, 0.0, 0.0],
            at if (18.0..21.0).contains(&at) => [produced, 14_000.0, 9_000.0],
            at if (21.0..26.0).contains(&at) => [produced, produced, 8_600.0],
            _ => [produced; 3],
        }
    };
    let lag = |partition: usize, at: f64| match at {
        at if (18.0..21.0).contains(&at) => (2_000.0 * (at - 18.0)) as u64 + partition as u64 * 70,
        at if (21.0..26.0).contains(&at) => (6_000.0 - 1_200.0 * (at - 21.0)) as u64 + partition as u64 * 50,
        at if at < 60.0 => 20 + partition as u64,
        _ => 0,
    };
    let names = [
        "kill broker 1",
        "partition broker 2 | broker 1, broker 3",
        "slow disk broker 3, 10 times",
        "pause client readers/1",
    ];
    let nth = |number: usize| {
        let from = 3.0 + 4.4 * number as f64;
        fault(names[number % 4], from, from + 2.0 + number as f64 % 5.0)
    };
    let mut faults: Vec<_> = (0..11).map(nth).collect();
    faults.push(fault("link broker 1 to broker 2: drop 2 %, delay 40 ms", 0.0, 60.0));
    let finding = FindingLine {
        time_ns: 44_250_000_000,
        ..sample().findings[0].clone()
    };
    RunRecord {
        scenario: "bugs/truncate-to-high-watermark".into(),
        teaches:
            "A follower that cuts its log to its own high watermark after a restart loses records that the leader has \
                  already acknowledged, because its high watermark lags behind the leader's by one fetch (KIP-101)."
                .into(),
        verdict: Word::Violation,
        signature: Some("lost-write: truncated below the high watermark by the next leader".into()),
        findings: vec![finding],
        faults,
        ..run(6, rate, lag)
    }
}

/// One key takes most of the load, and its partition's consumer cannot keep up.
fn hot() -> RunRecord {
    let lag = |partition: usize, at: f64| match partition {
        3 if at < 60.0 => (at * 100_000.0 / 59.75) as u64,
        3 => (100_000.0 - (at - 60.0) * 6_000.0) as u64,
        _ => (90.0 + 80.0 * ripple(at + partition as f64 * 0.7)) as u64,
    };
    let rate = |at: f64| match at < 60.0 {
        true => [8_000.0, 8_000.0, 6_300.0],
        false => [0.0, 0.0, 2_000.0],
    };
    let record = run(8, rate, lag);
    RunRecord {
        scenario: "performance/hot-key".into(),
        teaches: "One hot key fills one partition: its consumer falls behind while all the others idle.".into(),
        verdict: Word::Allowed,
        ..record
    }
}

/// Sixty partitions in two consumer groups, one of which stops for a while.
fn many() -> RunRecord {
    let lag = |partition: usize, at: f64| {
        let base = 40.0 + 30.0 * ripple(at + partition as f64 * 1.7);
        let backlog = if partition.is_multiple_of(7) {
            (at - 20.0).clamp(0.0, 15.0) * (60.0 + partition as f64)
        } else {
            0.0
        };
        let caught_up = if at > 45.0 { 0.0 } else { backlog };
        (base + caught_up) as u64
    };
    let rate = |at| under_load(at, [90_000.0, 89_000.0 + 900.0 * ripple(at), 87_000.0]);
    let mut record = run(60, rate, lag);
    for (number, lag) in record.lag.iter_mut().enumerate() {
        lag.consumer = ["billing", "analytics"][number % 2].into();
    }
    let nth = |number: usize| {
        let delay = 1.4 * number as f64;
        fault(format!("kill broker {}", number % 5 + 1), 1.0 + delay, 4.0 + delay)
    };
    RunRecord {
        faults: (0..40).map(nth).collect(),
        scenario: "chaos/many-partitions".into(),
        ..record
    }
}

/// Four programs share twelve partitions. One joins late, one is killed, and its partitions move twice, so that for a
/// while two programs own the same partitions. Some records fail, a few of them permanently.
fn shared() -> RunRecord {
    let record = run(12, |at| under_load(at, [2_400.0, 2_400.0, 2_380.0]), |_, _| 8);
    let while_working = |at: f64, rate: f64| if (3.0..=61.0).contains(&at) { rate } else { 0.0 };
    let lag = |partition: usize| PartitionLag {
        partition: format!("orders/{partition}"),
        records: buckets(|at| match partition % 4 == 2 && (24.0..33.0).contains(&at) {
            true => ((at - 24.0) * 200.0) as u64,
            false => (30.0 + 20.0 * ripple(at + partition as f64)) as u64,
        }),
    };
    let band = |partition: usize, owner: usize, from: f64, to: f64| OwnerBand {
        partition: format!("orders/{partition}"),
        owner: format!("billing/{owner}"),
        from,
        to,
    };
    let mut owners: Vec<OwnerBand> = (0..12)
        .map(|partition| band(partition, partition % 3 + 1, 3.0, 12.0))
        .collect();
    owners.extend((0..12).map(|partition| band(partition, partition % 4 + 1, 12.5, 33.0)));
    // The third program is paused, and learns late that it has lost its partitions.
    owners.extend((0..12).map(|partition| match partition % 4 {
        2 => band(partition, partition % 3 + 1, 30.5, 65.0),
        owner => band(partition, owner + 1, 33.0, 65.0),
    }));
    owners.sort_by(|a, b| a.from.total_cmp(&b.from));
    let group = GroupSeries {
        group: "billing".into(),
        totals: GroupTotals {
            processed: 140_000,
            retried: 2_900,
            dead_lettered: 120,
            skipped: 0,
            rebalances: 4,
        },
        processed: buckets(|at| while_working(at, 2_380.0 + 90.0 * ripple(at))),
        retried: buckets(|at| while_working(at, 48.0 + 30.0 * ripple(at + 5.0))),
        dead_lettered: buckets(|at| if (20.0..40.0).contains(&at) { 6.0 } else { 0.0 }),
        lag: (0..12).map(lag).collect(),
        owners,
        rebalances: vec![3.0, 12.2, 30.4, 33.0],
        owners_from: 0.0,
        idle: 0,
    };
    RunRecord {
        scenario: "groups/paused-member".into(),
        teaches: "A member that stands still for longer than its session timeout loses its partitions; what it does before it learns of that cannot be committed.".into(),
        faults: vec![fault("pause client billing/3", 24.0, 33.0)],
        groups: vec![group],
        ..record
    }
}

/// Two groups with more programs and partitions than fit in the plot.
fn crowd() -> RunRecord {
    let mut record = shared();
    let first = &mut record.groups[0];
    first.owners = (0..90)
        .map(|number| OwnerBand {
            partition: format!("a-topic-with-quite-a-long-name/{number}"),
            owner: format!("a-program-with-quite-a-long-name-as-well/{}", number % 30),
            from: number as f64 / 10.0,
            to: 60.0,
        })
        .collect();
    first.rebalances = (0..60).map(f64::from).collect();
    let mut second = first.clone();
    second.group = "analytics".into();
    record.groups.push(second);
    record
}

fn nothing() -> RunRecord {
    let record = run(0, |_| [0.0; 3], |_, _| 0);
    RunRecord {
        scenario: "quorum/no-majority".into(),
        teaches: String::new(),
        verdict: Word::Inconclusive,
        totals: Totals::default(),
        sim_seconds: 0.0,
        throughput: Throughput::default(),
        healed_at: None,
        ..record
    }
}

/// More simultaneous faults than there are lanes for labels, with long names everywhere.
fn storm() -> RunRecord {
    let nth = |number: usize| {
        let (next, from) = (number + 1, 0.4 * number as f64);
        let name = format!("partition broker {number}, broker {next} | the controller, leader of orders/{number}");
        fault(name, from, from + if number.is_multiple_of(3) { 0.0 } else { 9.0 })
    };
    let mut record = faulty();
    for (number, lag) in record.lag.iter_mut().enumerate() {
        lag.consumer = format!("the-consumers-of-the-billing-department-{}", number % 3);
        lag.partition = format!("a-topic-with-quite-a-long-name-for-a-plot/{number}");
    }
    RunRecord {
        scenario: format!("chaos/{}storm", "very-".repeat(24)),
        signature: Some("R6: the high watermark advanced beyond what the maximal ISR holds ".repeat(4)),
        teaches: "Everything that can break breaks at once, and again. ".repeat(12),
        seed: u64::MAX,
        faults: (0..150).map(nth).collect(),
        ..record
    }
}

fn all() -> [(&'static str, RunRecord); 8] {
    let mut crowd = crowd();
    crowd.storage = disks(20);
    crowd.stable = (0..6).map(held_back).collect();
    let mut calm = calm();
    calm.storage = disks(3);
    calm.disk_size = Some(15_000_000);
    calm.latencies = latencies();
    [
        ("shared", shared()),
        ("crowd", crowd),
        ("calm", calm),
        ("faulty", faulty()),
        ("hot", hot()),
        ("many", many()),
        ("storm", storm()),
        ("nothing", nothing()),
    ]
}

/// A partition whose last stable offset stalls at 20 s, for a time that grows with `index`.
fn held_back(index: u64) -> crate::record::StableSeries {
    let is_open = |bucket: u64| (40..40 + 10 * index).contains(&bucket);
    crate::record::StableSeries {
        partition: format!("orders/{index}"),
        high_watermark: (0..130).map(|bucket| bucket * 50).collect(),
        last_stable_offset: (0..130)
            .map(|bucket| if is_open(bucket) { 40 * 50 } else { bucket * 50 })
            .collect(),
    }
}

/// The disks of `count` brokers. They fill up, and retention frees space every ten seconds.
fn disks(count: u64) -> Vec<DiskSeries> {
    let disk = |number: u64| DiskSeries {
        node: format!("broker {number}"),
        bytes: (0..130).map(|bucket| (bucket % 20 + number) * 600_000).collect(),
        segments: (0..130).map(|bucket| bucket % 20 / 4 + number).collect(),
        deletions: (1..=6).map(|round| f64::from(round) * 10.0).collect(),
    };
    (1..=count).map(disk).collect()
}

/// Publishing takes a few milliseconds, except for a period in which it takes a second. A poll returns the records half
/// a millisecond later, but returns none during that period.
fn latencies() -> Vec<LatencySeries> {
    let at =
        |bucket: usize, ms: f64| (2.0 + ripple(bucket as f64 * 0.7)) * ms * if bucket / 10 == 4 { 300.0 } else { 1.0 };
    let of_span = |span, ms: f64, silent: usize| {
        let values = |ms: f64| {
            (0..130)
                .map(|bucket| (bucket / 10 != silent).then(|| at(bucket, ms)))
                .collect()
        };
        let part = |program: &str, nanos: u64| LatencyPart {
            program: program.into(),
            topic: "orders".into(),
            distribution: distribution(&(1..=2_000).map(|nth| nanos * nth / 10).collect::<Vec<_>>()),
        };
        LatencySeries {
            span,
            p50: values(ms),
            p99: values(ms * 4.0),
            max: values(ms * 9.0),
            parts: vec![
                part("checkout", 60_000),
                part("a-program-with-a-long-name-of-its-own", 90_000),
            ],
        }
    };
    vec![
        of_span(Span::Publish, 1.0, 99),
        of_span(Span::EndToEnd, 1.5, 4),
        of_span(Span::Processed, 3.0, 4),
    ]
}

/// All plots of a record.
fn drawings(record: &RunRecord) -> Vec<drawing::Drawing> {
    let mut drawings = vec![throughput::drawing(record), lag::drawing(record)];
    if !record.latencies.is_empty() {
        drawings.extend([latency::drawing(record), latency::distribution_drawing(record)]);
    }
    if !record.storage.is_empty() {
        drawings.push(storage::drawing(record));
    }
    if !record.stable.is_empty() {
        drawings.push(stable::drawing(record));
    }
    if !record.groups.is_empty() {
        drawings.push(groups::lag_drawing(record));
        drawings.push(groups::assignment_drawing(record));
        drawings.push(groups::processing_drawing(record));
    }
    drawings.into_iter().map(drawing::Drawing::fitted).collect()
}

#[test]
fn runs_are_compared_in_one_picture() {
    let dir = scratch("plots-compared");
    let named = |name: &str, record: RunRecord| RunRecord {
        scenario: format!("hot-partitions/{name}"),
        ..record
    };
    let mut records = vec![named("default-partitioner", hot())];
    let keyless = |at: usize| move |partition: usize, _: f64| (120 + at + partition * 9) as u64;
    for (number, name) in ["keyless", "salted-key", "compound-key"].into_iter().enumerate() {
        records.push(named(name, run(8, |_| [8_000.0; 3], keyless(number))));
    }
    records.push(named("backpressure", shared()));
    let paths = compare("hot-key", &records, &dir).expect("draws");
    assert_eq!(
        paths,
        ["compare-hot-key.svg", "compare-hot-key.png"].map(|name| dir.join(name))
    );
    let drawing = compare::drawing("hot-key", &records);
    let lines: Vec<_> = drawing.texts().map(|text| text.text.as_str()).collect();
    insta::assert_snapshot!("compared", lines.join("\n"));
    apart("compared", &drawing);
}

/// A run in which a second broker takes over half of the load, and a client is throttled meanwhile.
fn operated() -> RunRecord {
    use crate::record::{MoveSeries, NetworkSeries, Operations, ThrottleSeries};
    let record = calm();
    let buckets = 0..record.throughput.produced.len() as u64;
    let series = |value: &dyn Fn(u64) -> u64| buckets.clone().map(value).collect::<Vec<u64>>();
    let left = |bucket: u64| if (20..40).contains(&bucket) { 40 - bucket } else { 0 };
    let during = |value: u64| series(&|bucket| value * left(bucket));
    let card = |node: &str, before: u64| NetworkSeries {
        node: node.to_owned(),
        received: series(&|bucket| if bucket < 40 { before } else { 6_000_000 }),
        sent: series(&|bucket| if bucket < 40 { 2 * before } else { 12_000_000 }),
    };
    let operations = Operations {
        network: vec![card("broker 1", 12_000_000), card("broker 2", 0)],
        moves: vec![MoveSeries {
            topic: "orders".to_owned(),
            partitions: during(1),
            records: during(1_000),
        }],
        throttles: vec![ThrottleSeries {
            client: "batch".to_owned(),
            millis: during(30),
        }],
        cross_zone: during(1_000),
        ..Operations::default()
    };
    RunRecord { operations, ..record }
}

/// Asserts that the charts draw exactly the `expected` files, each with its peak and without overlapping texts.
fn assert_peaks(charts: &'static [operations::Chart], record: &RunRecord, expected: &[(&str, &str)]) {
    let drawings: Vec<_> = operations::drawings(charts, record).collect();
    assert_eq!(drawings.len(), expected.len());
    for ((file, drawing), (name, peak)) in drawings.into_iter().zip(expected.iter().copied()) {
        assert_eq!(file, name);
        assert!(says(&drawing, peak), "{name}");
        apart(name, &drawing.fitted());
    }
}

#[test]
fn load_moves_and_throttles_have_plots_with_their_peaks() {
    assert_eq!(operations::drawings(operations::CHARTS, &calm()).count(), 0);
    let expected = [
        ("network-in", "12.0 MB/s"),
        ("network-out", "24.0 MB/s"),
        ("reassignment", "20,000"),
        ("throttle-time", "600 ms"),
        ("cross-zone", "20.0 kB/s"),
    ];
    let record = operated();
    assert_peaks(operations::CHARTS, &record, &expected);
    let mut short = record;
    short.operations.moves[0].records.pop();
    assert!(matches!(short.validate(), Err(Invalid::Length { .. })));
}

#[test]
fn share_groups_have_plots_and_rows_in_a_comparison() {
    assert_eq!(share::series(&shared(), &shared().groups[0]), None);
    let mut record = shared();
    let level = |value: u64| vec![value; record.throughput.produced.len()];
    record.operations.share_groups.push(crate::record::ShareSeries {
        group: record.groups[0].group.clone(),
        in_flight: level(123),
        acquired: level(7),
        redelivered: level(4_567),
        dead_letters: level(89),
        dropped: level(0),
    });
    let expected = [("in-flight", "123"), ("redeliveries", "4,567"), ("dead-letters", "89")];
    assert_peaks(share::CHARTS, &record, &expected);
    let drawing = compare::drawing("queue", &[calm(), record.clone()]);
    for (row, count) in [
        ("Lag", 1),
        ("In flight", 1),
        ("Retries", 1),
        ("Dead letters", 1),
        ("Dropped", 0),
    ] {
        assert_eq!(drawing.texts().filter(|text| text.text == row).count(), count, "{row}");
    }
    apart("queue", &drawing);
    record.operations.share_groups[0].dropped.pop();
    assert!(matches!(record.validate(), Err(Invalid::Length { .. })));
}

#[test]
fn runs_with_a_move_are_compared_in_columns() {
    let drawing = compare::drawing("move", &[calm(), operated(), calm(), hot()]);
    for row in ["Lag", "Bytes out", "Left to copy", "Throttle time"] {
        assert_eq!(drawing.texts().filter(|text| text.text == row).count(), 1, "{row}");
    }
    apart("columns", &drawing);
}

#[test]
#[ignore = "long"]
fn the_files_are_what_their_names_say() {
    for (name, record) in all() {
        let dir = scratch(&format!("plots-{name}")).join("created");
        let paths = write_plots(&record, &dir).expect("draws");
        let mut names = vec!["throughput", "lag"];
        for (is_drawn, plots) in [
            (!record.latencies.is_empty(), &["latency", "latency-distribution"][..]),
            (!record.storage.is_empty(), &["storage"]),
            (!record.stable.is_empty(), &["last-stable-offset"]),
            (!record.groups.is_empty(), &["group-lag", "assignment", "processing"]),
        ] {
            names.extend(plots.iter().filter(|_| is_drawn));
        }
        let names = names.into_iter();
        let files = names.flat_map(|name| ["svg", "png"].map(|ending| dir.join(format!("{name}.{ending}"))));
        assert_eq!(paths, files.collect::<Vec<_>>());
        let widths = drawings(&record).into_iter().flat_map(|drawing| [drawing.width; 2]);
        for (path, width) in paths.into_iter().zip(widths) {
            let bytes = fs::read(&path).expect("reads");
            if path.extension().is_some_and(|ending| ending == "png") {
                let reader = png::Decoder::new(std::io::Cursor::new(&bytes))
                    .read_info()
                    .expect("is PNG");
                assert_eq!((reader.info().width, reader.info().height), (2 * width as u32, 1350));
            } else {
                let text = String::from_utf8(bytes).expect("is text");
                assert!(
                    text.starts_with(&format!("<svg width=\"{width}\" height=\"675\"")),
                    "{}",
                    &text[..80]
                );
                assert!(
                    !text.contains("http") || text.matches("http").count() == 1,
                    "only the name space has an address"
                );
            }
        }
    }
}

#[test]
fn equal_records_give_equal_files() {
    let dirs = [scratch("plots-once"), scratch("plots-twice")];
    let [once, twice] = dirs.map(|dir| write_plots(&faulty(), &dir).expect("draws"));
    for (once, twice) in once.iter().zip(&twice) {
        assert!(
            fs::read(once).expect("reads") == fs::read(twice).expect("reads"),
            "{} differs",
            once.display()
        );
    }
}

#[test]
fn a_record_that_contradicts_itself_is_not_drawn() {
    let dir = scratch("plots-refused").join("never");
    let mut broken = calm();
    broken.bucket_seconds = f64::NAN;
    assert!(matches!(
        write_plots(&broken, &dir),
        Err(PlotError::Invalid(Invalid::Bucket(_)))
    ));
    assert!(!dir.exists());
    let file = scratch("plots-no-folder").join("file");
    fs::write(&file, "").expect("writes");
    assert!(matches!(write_plots(&calm(), &file), Err(PlotError::Io { .. })));
}

/// Snapshots all text in the plots.
#[test]
fn what_the_plots_say() {
    for (name, record) in all() {
        let mut output = String::new();
        for drawing in drawings(&record) {
            let lines: Vec<_> = drawing.texts().map(|text| text.text.as_str()).collect();
            output += &format!("{}\n---\n{}\n\n", drawing.title, lines.join("\n"));
        }
        insta::assert_snapshot!(name, output);
    }
}

/// Lines are drawn at their values: the hot partition's peak is a pixel of the hot colour at the top, in both SVG and
/// PNG.
#[test]
fn values_become_points_and_points_become_pixels() {
    let record = hot();
    let drawing = lag::drawing(&record);
    let is_hot_line = |shape: &&Shape| matches!(shape, Shape::Line { width: 2.8, .. });
    let hot_lines: Vec<_> = drawing.shapes.iter().filter(is_hot_line).collect();
    // One line in the plot, and one in the legend.
    let [Shape::Line { points, colour, .. }, Shape::Line { .. }] = hot_lines[..] else {
        panic!("{hot_lines:?}")
    };
    assert_eq!(
        points.len(),
        131,
        "a point for the beginning and one for the end of each bucket"
    );
    let peak = points
        .iter()
        .copied()
        .min_by(|a, b| a.1.total_cmp(&b.1))
        .expect("has points");
    assert!(peak.0 > 850.0 && peak.0 < 900.0, "at 60 of 65 seconds: {peak:?}");

    let png = raster::draw(&drawing).expect("draws");
    let mut decoder = png::Decoder::new(std::io::Cursor::new(&png));
    decoder.set_transformations(png::Transformations::EXPAND);
    let mut reader = decoder.read_info().expect("is PNG");
    let mut pixels = vec![0; reader.output_buffer_size().expect("fits into memory")];
    reader.next_frame(&mut pixels).expect("decodes");
    let index = ((2.0 * peak.1) as usize * 2400 + (2.0 * peak.0) as usize) * 3;
    assert_eq!((pixels[index], pixels[index + 1], pixels[index + 2]), colour.rgb);

    let svg = svg::draw(&drawing).expect("draws");
    let point = format!("{},{}", (10.0 * peak.0).round(), (10.0 * peak.1).round());
    let (red, green, blue) = colour.rgb;
    let stroke = format!("stroke=\"#{red:02X}{green:02X}{blue:02X}\"");
    assert!(
        svg.lines().any(|line| line.contains(&point) && line.contains(&stroke)),
        "{point}"
    );
}

#[test]
fn words_from_outside_cannot_leave_their_place_in_the_svg() {
    let hostile = "</title><script>alert(1)</script> & \"quotes\"";
    let mut record = calm();
    (record.scenario, record.teaches) = (hostile.into(), hostile.into());
    let svg = svg::draw(&throughput::drawing(&record)).expect("draws");
    assert!(!svg.contains("<script") && svg.contains("&lt;script"), "{svg}");
}

#[test]
fn control_characters_leave_the_svg_well_formed() {
    let mut record = shared();
    let hostile = "a\u{1b}\0\u{ffff}]]>b";
    (record.scenario, record.teaches, record.groups[0].group) = (hostile.into(), hostile.into(), hostile.into());
    record.faults[0].name = hostile.into();
    for drawing in drawings(&record) {
        let svg = svg::draw(&drawing).expect("draws");
        let document = roxmltree::Document::parse(&svg).expect("is XML");
        let mut texts = document.descendants().filter_map(|node| node.text());
        assert!(texts.any(|text| text.trim() == r"a\u{1b}\u{0}\u{ffff}]]>b"));
    }
}

#[test]
fn a_name_cannot_move_a_plot_out_of_its_folder() {
    let dir = scratch("plots-named").join("out");
    for path in compare("x/../../escaped", &[], &dir).expect("draws") {
        assert!(path.is_file() && path.parent() == Some(&dir), "{path:?}");
    }
}

#[test]
fn recovery_is_marked_when_it_happened_and_only_if_it_did() {
    use crate::figures::{Figures, Recovery};
    let mut record = shared();
    let timeline = sheet::Timeline::of(&record);
    let cases = [
        (18.0, true, Some(28.0)),
        // The marker follows the recovery figure, although the drawn lag stays high until 33 s.
        (22.25, true, Some(32.25)),
        (50.0, false, None),
        (0.0, true, None),
    ];
    for (seconds, is_recovered, expected) in cases {
        let recoveries = vec![Recovery::new("kill broker 1", 10.0, seconds, is_recovered)];
        record.details.figures = Figures {
            recoveries,
            ..Figures::default()
        }
        .into();
        let drawing = throughput::drawing(&record);
        let label = drawing.texts().find(|text| text.text == "recovered");
        assert_eq!(label.map(|text| text.at.0), expected.map(|at| timeline.x(at)));
    }
}

#[test]
fn lag_counts_from_a_groups_committed_offsets_and_from_the_position_of_others() {
    let mut record = run(2, |_| [1.0; 3], |_, _| 7);
    let peaks = |record: &RunRecord| Vec::from_iter(record.lag_totals().into_values().map(|total| total[0]));
    assert_eq!(peaks(&record), [14]);
    let partition = |index: u64| PartitionLag {
        partition: format!("orders/{index}"),
        records: vec![111; 130],
    };
    record.groups.push(GroupSeries {
        group: "billing".into(),
        lag: vec![partition(0), partition(1)],
        ..GroupSeries::default()
    });
    assert_eq!(peaks(&record), [222, 14]);
    record.groups[0].owners.push(OwnerBand {
        partition: "orders/0".into(),
        owner: "readers/1".into(),
        from: 0.0,
        to: 60.0,
    });
    assert_eq!(peaks(&record), [222]);
    assert!(says(&lag::drawing(&record), "222"));
}

/// The heights above the time axis of each curve, which is a line of more than two points.
fn curves(drawing: &drawing::Drawing) -> Vec<Vec<f64>> {
    let heights = |shape: &Shape| match shape {
        Shape::Line { points, .. } if points.len() > 2 => Some(points.iter().map(|at| sheet::BOTTOM - at.1).collect()),
        _ => None,
    };
    drawing.shapes.iter().filter_map(heights).collect()
}

fn says(drawing: &drawing::Drawing, expected: &str) -> bool {
    drawing.texts().any(|text| text.text == expected)
}

#[test]
fn a_hang_between_two_samples_shows_in_each_plot_of_a_partitions_lag() {
    let record = day_with_hang(2);
    let compared = compare::drawing("day", std::slice::from_ref(&record));
    for (drawing, peak) in [
        (lag::drawing(&record), "240"),
        (groups::lag_drawing(&record), "240"),
        (compared, "orders/0: peak lag 240 records"),
    ] {
        assert!(says(&drawing, peak), "{}", drawing.title);
        let has_spike = |curve: &Vec<f64>| curve[HANG + 1] > 50.0 * curve[HANG];
        assert!(curves(&drawing).last().is_some_and(has_spike), "{}", drawing.title);
    }
    assert_eq!(record.lag_totals()["billing"][HANG], 4, "totals stay samples");
    let mut short = record;
    short.operations.partition_lag_peaks[0].records.pop();
    assert!(matches!(short.validate(), Err(Invalid::Length { .. })));
}

#[test]
fn a_single_partition_has_one_curve_in_both_plots_of_lag() {
    let mut older = day_with_hang(1);
    older.operations.partition_lag_peaks.clear();
    for record in [day_with_hang(1), older] {
        let (total, partition) = (lag::drawing(&record), groups::lag_drawing(&record));
        assert_eq!(curves(&total), curves(&partition));
        assert!(says(&total, "240") && says(&partition, "240"));
    }
}

#[test]
fn the_backlog_of_start_up_is_not_the_peak_of_a_partition() {
    let mut record = day_with_hang(2);
    record.operations.partition_lag_peaks[1].records[0] = 777;
    let figures = crate::figures::Figures {
        from: 10.0,
        peak_lag: Some(242),
        ..Default::default()
    };
    record.details.figures = figures.into();
    let drawing = groups::lag_drawing(&record);
    assert!(says(&drawing, "240") && !says(&drawing, "777"));
}

#[test]
fn the_curves_of_seeds_keep_a_hang() {
    let thinned = Curves::of(&day_with_hang(2));
    assert_eq!(thinned.lag.len(), 169);
    assert_eq!(thinned.lag[HANG / 2], 242.0);
    assert_eq!(thinned.useful_range[HANG / 2], (0.0, 180.0));
}

/// A group's delay series for the topic `orders`, with `buckets` buckets.
fn delays(group: &str, bucket_seconds: f64, buckets: usize, delay: impl Fn(usize) -> Option<u64>) -> DelaySeries {
    DelaySeries {
        group: Some(group.into()),
        topic: "orders".into(),
        bucket_seconds,
        longest_ms: (0..buckets).map(delay).collect(),
        ..DelaySeries::default()
    }
}

/// The left and right sides of the rectangles of a colour, without those of the legend.
fn rectangles(drawing: &drawing::Drawing, expected: drawing::Colour) -> Vec<(f64, f64)> {
    let sides = drawing.shapes.iter().filter_map(|shape| match shape {
        Shape::Area { points, colour } if *colour == expected => Some((points[0].0, points[1].0)),
        _ => None,
    });
    sides
        .filter(|(left, _)| (sheet::LEFT..sheet::LEGEND).contains(left))
        .collect()
}

/// Writes the `delay` plot, leaving its files for inspection, and returns the drawing.
fn delay_plot(name: &str, record: &RunRecord) -> drawing::Drawing {
    let dir = scratch(&format!("plots-delay-{name}"));
    let paths = write_chosen(record, &dir, &["delay"]).expect("draws");
    assert_eq!(paths, ["delay.svg", "delay.png"].map(|file| dir.join(file)));
    let svg = fs::read_to_string(&paths[0]).expect("reads");
    roxmltree::Document::parse(&svg).expect("is XML");
    let drawing = delay::drawing(record).fitted();
    apart(name, &drawing);
    drawing
}

#[test]
fn a_hang_of_two_minutes_shows_in_the_delays_of_a_day() {
    let mut record = day_with_hang(1);
    let dir = scratch("plots-delay-older");
    assert!(write_chosen(&record, &dir, &["delay"]).expect("draws").is_empty());

    let delay = |bucket| Some(if bucket == HANG { 120_000 } else { 10 });
    record.operations.delays = vec![delays("<b>&billing", 256.0, 338, delay)];
    let drawing = delay_plot("day", &record);
    for text in ["<b>&billing", "max 2 min", "10 ms", "10 min"] {
        assert!(says(&drawing, text), "{text}");
    }
    let height = |tick: &str| sheet::BOTTOM + 4.5 - drawing.texts().find(|text| text.text == tick).unwrap().at.1;
    let curve = &curves(&drawing)[0];
    assert!((height("1 min")..height("10 min")).contains(&curve[HANG]));
    assert_eq!(curve[HANG - 1], height("10 ms"));
    assert!(!says(&drawing, "given up") && !says(&drawing, "remaining"));

    record.operations.delays[0].bucket_seconds = 0.0;
    assert_eq!(record.validate(), Err(Invalid::Bucket(0.0)));
}

#[test]
fn unfinished_records_are_marked_when_they_were_due_and_interrupt_the_line() {
    let mut record = calm();
    let is_done = |second| !(20..30).contains(&second) && second < 50;
    let mut series = delays("billing", 1.0, 60, |second| {
        is_done(second).then_some(8 + second as u64 % 3)
    });
    series.given_up = (0..60)
        .map(|second| 100 * u64::from((20..35).contains(&second)))
        .collect();
    series.remaining = (0..60).map(|second| 7 * u64::from(second >= 50)).collect();
    record.operations.delays = vec![series];
    let drawing = delay_plot("unfinished", &record);
    let timeline = sheet::Timeline::of(&record);
    for (colour, from, to) in [
        (sheet::BAD, 20.0, 35.0),
        (sheet::BAD.alpha(0.12), 20.0, 30.0),
        (frame::TOLERATED, 50.0, 60.0),
    ] {
        assert_eq!(rectangles(&drawing, colour), [(timeline.x(from), timeline.x(to))]);
    }
    assert_eq!(Vec::from_iter(curves(&drawing).iter().map(Vec::len)), [20, 20]);
    for text in [
        "1,500 given up",
        "70 remaining",
        "max 10 ms · 1,500 given up · 70 remaining",
    ] {
        assert!(says(&drawing, text), "{text}");
    }

    record.operations.delays[0].longest_ms.fill(None);
    let drawing = delay_plot("none", &record);
    assert!(
        says(&drawing, "no record was finished") && says(&drawing, "none finished · 1,500 given up · 70 remaining")
    );
    assert!(curves(&drawing).is_empty());
}

#[test]
fn the_delays_of_thirty_groups_name_the_worst_and_keep_the_extremes_of_the_rest() {
    for (name, mut record) in [("crowd", calm()), ("faulty", faulty())] {
        let of_group = |number: usize| {
            let width = 1 + number % 2;
            let usual = |bucket: usize| (number as f64 + 2.0) * (9.0 + 3.0 * ripple((bucket + number) as f64));
            let delay = |bucket| match (number, bucket) {
                (20, 41) => Some(3_600_000),
                (21, 25) => Some(7_200_000),
                _ => Some(usual(bucket) as u64),
            };
            let mut series = delays(&format!("group-{number}"), width as f64, 60 / width, delay);
            if number < 10 {
                series.given_up = vec![0; 60 / width];
                series.given_up[12 / width] = 10 - number as u64;
            }
            series
        };
        record.operations.delays = (0..30).map(of_group).collect();
        record.operations.delays[1].group = Some("group-0".into());
        record.operations.delays[1].topic = "refunds".into();
        record.operations.delays[2].group = None;
        let drawing = delay_plot(name, &record);
        for text in [
            "group-0 · orders",
            "group-0 · refunds",
            "orders (no reader)",
            "55 given up, summed over 8 groups",
            "longest of 24 others",
            "max 1 h · 15 given up",
            "group-21",
            "max 2 h",
            "6 h",
        ] {
            assert!(says(&drawing, text), "{name}: {text}");
        }
        let rest = &curves(&drawing)[0];
        assert!(rest[20] > 2.0 * rest[19], "{rest:?}");
    }
}

#[test]
fn a_missed_bound_is_drawn_with_the_total_and_the_moment() {
    let mut record = run(6, |_| [1.0; 3], |_, at| if (19.5..20.0).contains(&at) { 40 } else { 0 });
    let measured = crate::record::Measured {
        what: "lag(readers)".into(),
        unit: "records".into(),
        bounds: "below 120".into(),
        window: String::new(),
        value: Some(240.0),
        at: Some(20.0),
        is_met: Some(false),
        evidence: "lag(readers) was 240 at 20 s".into(),
    };
    let miss = crate::record::Miss {
        lag_of: Some("readers".into()),
        below: Some(120.0),
        until: 60.0,
        at: 20.0,
        points: vec![(19.0, 0.0), (19.5, 0.0), (20.0, 240.0)],
        ..Default::default()
    };
    record.measures.push(measured.clone());
    record.operations.misses.push(miss.clone());
    for drawing in [lag::drawing(&record), miss::drawing(&record, &measured, &miss)] {
        let lines = drawing.shapes.iter().filter_map(|shape| match shape {
            Shape::Line { points, colour, .. } => Some((points, *colour)),
            _ => None,
        });
        let curves = lines
            .clone()
            .filter(|(points, _)| points.len() > 2)
            .flat_map(|(points, _)| points);
        let peak = curves.map(|(_, y)| *y).fold(f64::MAX, f64::min);
        let mut dashes = lines.filter(|(_, colour)| *colour == sheet::BAD);
        let halfway = peak.midpoint(sheet::BOTTOM);
        assert!(dashes.any(|(points, _)| points.iter().all(|(_, y)| (y - halfway).abs() < 0.01)));
        assert!(says(&drawing, "missed at 20 s: lag(readers)"));
        apart("miss", &drawing.fitted());
    }
}

#[test]
fn a_peak_beyond_the_axis_has_its_value_beside_it() {
    for (peak, is_cut) in [(850.0, false), (9_000.0, true)] {
        let rate = |at: f64| [if (20.0..20.5).contains(&at) { peak } else { 300.0 }; 3];
        let drawing = throughput::drawing(&run(1, rate, |_, _| 0));
        let has = |expected: &str| drawing.texts().any(|text| text.text == expected);
        assert_eq!((has("up to 9,000/s"), has("1,000")), (is_cut, !is_cut));
    }
}

#[test]
fn legends_name_everything_in_full() {
    let record = crowd();
    let drawing = groups::assignment_drawing(&record);
    for band in &record.groups[0].owners {
        assert!(drawing.texts().any(|text| text.text == band.owner), "{}", band.owner);
    }
    for (name, record) in all() {
        for drawing in drawings(&record) {
            let mut labels = drawing.texts().filter(|text| text.size < 15.0);
            assert_eq!(labels.find(|text| text.text.contains('…')), None, "{name}");
        }
    }
}

#[test]
fn a_table_has_the_same_scale_for_figures_of_one_unit() {
    let table = Table {
        title: "Until the last answer".into(),
        lesson: "More workers need more partitions.".into(),
        columns: vec![
            ("with 6 partitions".into(), Unit::Time),
            ("with 24 partitions".into(), Unit::Time),
            ("of all answers, those that came within a minute".into(), Unit::Share),
        ],
        rows: vec![
            ("6 workers".into(), vec![40_000.0, 20_000.0, 1.0]),
            ("24 workers".into(), vec![40_000.0, 10_000.0, 0.5]),
        ],
    };
    let drawing = table::drawing(&table);
    apart("table", &drawing);
    let bars: Vec<f64> = drawing
        .shapes
        .iter()
        .filter_map(|shape| match shape {
            Shape::Area { points, .. } => Some(points[1].0 - points[0].0),
            _ => None,
        })
        .collect();
    let shares: Vec<f64> = bars.iter().map(|bar| (100.0 * bar / bars[0]).round()).collect();
    assert_eq!(shares, [100.0, 100.0, 50.0, 25.0, 100.0, 50.0]);
    let svg = svg::draw(&drawing).expect("draws");
    assert!(svg.contains("height=\"244\"") && svg.contains("40 s") && svg.contains("50 %"));
}

#[test]
fn each_close_up_has_a_panel_that_names_its_fault() {
    for count in [1, 3, 9] {
        let mut record = calm();
        let mut figures = crate::figures::Figures::default();
        for number in 0..count {
            let at = 6_000.0 * f64::from(number + 1);
            record.operations.close_ups.push(crate::record::CloseUp {
                from: at - 15.0,
                bucket_seconds: 1.0,
                produced: vec![20.0; 90],
                useful_throughput: [&[20.0; 15][..], &[0.0; 10], &[220.0], &[20.0; 64]].concat(),
                lag: Vec::from_iter(0..90),
            });
            let fault = format!("kill broker {number} (leader of a-topic-with-a-rather-long-name/{number})");
            figures
                .recoveries
                .push(crate::figures::Recovery::new(&fault, at, 11.0, true));
        }
        record.details.figures = figures.into();
        for drawing in [throughput::drawing(&record), lag::drawing(&record)] {
            let drawing = drawing.fitted();
            apart("close-ups", &drawing);
            let named = drawing.texts().filter(|text| text.text.starts_with("kill broker"));
            assert_eq!(named.count(), count as usize);
            assert!(says(&drawing, "1 h 40 min"));
        }
    }
}

/// Every text lies within the sheet, and no two texts overlap.
#[test]
fn texts_stay_on_the_sheet_and_off_each_other() {
    for (name, record) in all() {
        for drawing in drawings(&record) {
            apart(name, &drawing);
        }
    }
}

fn apart(name: &str, drawing: &drawing::Drawing) {
    let texts: Vec<_> = drawing.texts().collect();
    for (index, text) in texts.iter().enumerate() {
        let (left, right) = (text.left(), text.left() + text.width());
        let (top, bottom) = (text.at.1 - 0.75 * text.size, text.at.1 + 0.25 * text.size);
        assert!(
            left >= 0.0 && right <= drawing.width && top >= 0.0 && bottom <= drawing.height,
            "{name}: {text:?}"
        );
        for other in &texts[..index] {
            let apart = right <= other.left() || other.left() + other.width() <= left;
            let below = top >= other.at.1 + 0.25 * other.size || bottom <= other.at.1 - 0.75 * other.size;
            assert!(apart || below, "{name}: {text:?} stands on {other:?}");
        }
    }
}
