//! Tests that figures and measures come from events, regardless of the bucket width.

use reports::figures::Unfinished;
use sim_scenario::scenario::parse::parse;

use super::*;

impl Feed {
    /// A feed with the topic `orders`, and `readers` positioned at its start.
    pub(super) fn with_topic() -> Feed {
        let mut feed = Feed::new(500);
        feed.create(0, "orders", orders(0).topic);
        feed.seek(0, 0);
        feed
    }

    pub(super) fn seek(&mut self, ms: u64, offset: i64) {
        self.seek_as(ms, READER, orders(0), offset);
    }

    /// Sends a record at `ms`, which is committed and acknowledged after `wait`.
    fn write(&mut self, ms: u64, wait: u64, offset: i64) {
        let record = sent_record(offset as u64 + 1, false);
        let mut batch = BatchBuilder::new();
        batch.push(Timestamp(0), None, Some(&record.uid.0.to_be_bytes()), &[]);
        let ok = acked(record.uid.0, offset);
        self.entry(ms, PRODUCER, What::SendInvoked(record));
        self.store(ms + wait, (BROKER, BROKER), (orders(0), offset), batch.build());
        self.replicate(ms + wait, BROKER, orders(0), offset + 1);
        self.entry(ms + wait, PRODUCER, ok);
    }

    /// The readers get the record that [`Feed::write`] wrote at this offset.
    fn read(&mut self, ms: u64, offset: i64) {
        let record = PolledRecord {
            partition: orders(0),
            offset: Offset(offset),
            leader_epoch: LeaderEpoch(0),
            uid: Some(Uid(offset as u64 + 1)),
            fingerprint: 0,
            is_probe: false,
        };
        self.entry(ms, READER, What::Polled(vec![record]));
    }

    /// Ends the load at `load_ms`, and the trial 20 s later. Adds one fault from `from` to `to`, in seconds.
    fn finish_with_fault(mut self, from: f64, to: f64, load_ms: u64) -> Series {
        self.environment(load_ms, BROKER, Environment::Healed);
        let mut series = self.finish(load_ms + 20_000);
        series.conditions.faults.push(FaultBand {
            name: "fault".to_owned(),
            from,
            to,
        });
        series
    }
}

#[test]
fn a_spike_between_two_samples_counts_in_a_trial_of_any_length() {
    for end_ms in [60_000, 1_800_000] {
        let mut feed = Feed::with_topic();
        feed.write(1_000, 5, 0);
        feed.seek(1_010, 1);
        feed.high_watermark(33_100, orders(0), 1, 101);
        feed.seek(33_200, 61);
        feed.seek(33_400, 101);
        let series = feed.finish_with_fault(30.0, 31.0, end_ms);
        let figures = series.figures(0);
        assert_eq!((figures.peak_lag, figures.peak_lag_at), (Some(100), Some(33.1)));
        assert_eq!(series.lag[0].records.iter().max(), Some(&0));
        assert_eq!(series.operations.lag_ranges[0].highest.iter().max(), Some(&100));
        assert_eq!(
            series.operations.partition_lag_peaks[0].records.iter().max(),
            Some(&100)
        );

        for (entry, expected) in [
            ("'lag(readers)'", 100.0),
            ("'lag(readers)', until = '33099ms'", 1.0),
            ("'lag(readers)', from = '33200ms'", 40.0),
            ("'lag(readers)', at = '33150ms'", 100.0),
            ("'lag(readers)', below = 1, for = '300ms'", 40.0),
            ("'lag(readers)', below = 1, for = '301ms'", 0.0),
            ("'lag(readers).mean', from = '33s', until = '34s'", 18.0),
            ("'time_lag(readers)'", 300.0),
            ("'time_lag(readers)', below = '1ms', for = '100ms'", 200.0),
            ("'committed(orders).max'", 200.0),
            ("'committed(orders).max', until = '33101ms'", 200.0),
            ("'committed(orders).mean', from = '33050ms', until = '33850ms'", 125.0),
        ] {
            let text = format!(
                "measures = [{{ that = {entry} }}]\ntopics = [{{ name = 'orders' }}]\n\
                 consumers = [{{ name = 'readers', topic = 'orders' }}]"
            );
            let scenario = parse("s", "s.toml", &text).expect("a scenario").scenario;
            let length = Length {
                duration: Duration::from_millis(end_ms),
                end: at(end_ms + 20_000).time,
                is_cut_off: false,
            };
            assert_eq!(
                series.measured(&scenario.measures[0], length).value,
                Some(expected),
                "{entry} in {end_ms} ms"
            );
        }
    }
}

#[test]
fn a_backlog_that_drains_after_the_load_gives_a_lower_bound() {
    for (fault_end, load_ms, expected) in [
        (35.0, 60_000, None),
        (35.0, 40_000, Some(Unfinished::LoadEnded)),
        (40.0, 40_000, Some(Unfinished::FaultLasted)),
    ] {
        let mut feed = Feed::with_topic();
        feed.write(1_000, 5, 0);
        feed.read(1_010, 0);
        feed.write(31_000, 5, 1);
        feed.read(47_000, 1);
        let recovery = &feed.finish_with_fault(30.0, fault_end, load_ms).figures(0).recoveries[0];
        assert_eq!((recovery.seconds, recovery.unfinished), (17.0, expected));
        assert_eq!(recovery.is_recovered, expected.is_none());
    }
}

#[test]
fn a_move_that_delays_a_producer_has_a_recovery_however_late_it_does_so() {
    for (slow_wait, expected) in [(2_000, 30.0), (12, 0.0)] {
        let mut feed = Feed::with_topic();
        feed.applies(10_100, BROKER, 10, true);
        feed.applies(40_000, BROKER, 11, false);
        // The producer waits for each ack, so it never has more than one send open.
        let mut ms = 0;
        let mut offset = 0;
        while ms < 60_000 {
            let wait = if (30_000..40_000).contains(&ms) { slow_wait } else { 10 };
            feed.write(ms, wait, offset);
            ms += wait;
            feed.read(ms, offset);
            offset += 1;
        }
        let recovery = &feed.finish_with_fault(10.0, 10.0, ms).figures(0).recoveries[0];
        assert_eq!((recovery.seconds, recovery.unfinished), (expected, None));
    }
}

#[test]
fn a_group_is_not_set_back_by_a_topic_that_it_does_not_read() {
    let mut feed = Feed::with_topic();
    feed.seek_as(0, AUDITOR, TopicPartition::new(TopicId(200), 0), 0);
    feed.write(1_000, 5, 0);
    feed.read(1_010, 0);
    feed.write(11_000, 9_000, 1);
    feed.read(20_000, 1);
    let figures = feed.finish_with_fault(10.0, 20.0, 60_000).figures(0);
    assert_eq!(figures.groups["readers"].recovery, Some(10.0));
    assert_eq!(figures.groups["audit"].recovery, Some(0.0));
    assert_eq!(figures.topics["orders"].longest_outage, Some(9.0));
}

#[test]
fn only_readers_that_fall_behind_without_a_fault_are_overloaded() {
    // Ten records arrive a second, and nothing is read during the fault.
    for (rate_before, rate_after, expected) in [(7, 7, true), (11, 11, false), (11, 7, false), (7, 20, false)] {
        let mut feed = Feed::with_topic();
        let mut position = 0;
        for second in 1..=120 {
            position += match second {
                ..30 => rate_before,
                30..60 => 0,
                _ => rate_after,
            };
            position = position.min(second * 10);
            feed.high_watermark(second as u64 * 1_000, orders(0), 0, second * 10);
            feed.seek(second as u64 * 1_000, position);
        }
        let figures = feed.finish_with_fault(30.0, 60.0, 120_000).figures(0);
        assert_eq!(
            figures.groups["readers"].is_overloaded, expected,
            "{rate_before}, {rate_after}"
        );
    }
}
