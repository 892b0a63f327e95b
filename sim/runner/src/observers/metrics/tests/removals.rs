//! Lag counts the records that are still there to be read.

use super::*;

/// `readers` have read 2 of 10 records after a second.
fn behind() -> Feed {
    let mut feed = Feed::with_topic();
    feed.high_watermark(100, orders(0), 0, 10);
    feed.seek(1_000, 2);
    feed
}

/// The lag and the offset lag of `readers` after each of four seconds.
fn lag_and_offset_lag(feed: Feed) -> [Vec<u64>; 2] {
    let series = feed.finish(4_000);
    assert_eq!(series.lag.len(), 1, "{:?}", series.lag);
    [&series.lag[0].records, &series.offset_lags["readers"]]
        .map(|levels| levels.iter().skip(1).step_by(2).copied().collect())
}

#[test]
fn deleted_records_leave_the_lag_but_not_the_offset_lag() {
    let mut feed = behind();
    let raised = trace::LogStartRaised {
        partition: orders(0),
        from: Offset(0),
        to: Offset(7),
        cause: StartCause::Age,
    };
    feed.event(2_500, BROKER, Event::LogStartRaised(raised));
    assert_eq!(lag_and_offset_lag(feed), [[8, 8, 3, 3], [8, 8, 8, 8]]);
}

#[test]
fn a_recreated_topic_has_only_its_own_lag() {
    let mut feed = behind();
    let deleted = trace::TopicDeleted {
        offset: Offset(150),
        topic: orders(0).topic,
    };
    feed.event(1_500, BROKER, Event::TopicDeleted(deleted));
    let partition = TopicPartition::new(TopicId(300), 0);
    feed.create(2_100, "orders", partition.topic);
    feed.high_watermark(2_500, partition, 0, 4);
    feed.poll(3_500, READER, &[(partition, 0)]);
    assert_eq!(lag_and_offset_lag(feed), [[8, 0, 4, 3], [8, 0, 4, 3]]);
}

#[test]
fn lost_records_leave_the_lag_and_those_that_replace_them_count() {
    let mut feed = behind();
    let successor = NodeId(2);
    feed.lead(1_500, successor, orders(0), 0);
    feed.seek(1_600, 0);
    feed.store(2_500, (successor, successor), (orders(0), 0), batch_of(3, &[]));
    feed.replicate(2_500, successor, orders(0), 3);
    let series = feed.finish(4_000);
    assert_eq!(series.lag[0].records, [10, 8, 0, 0, 3, 3, 3, 3]);
    assert_eq!(series.throughput.committed, [20.0, 0.0, 0.0, 0.0, 6.0, 0.0, 0.0, 0.0]);
    let ages = series
        .operations
        .indicators
        .iter()
        .find(|series| series.of == "readers");
    assert_eq!(ages.expect("a time lag").values[7], 1_500);
}
