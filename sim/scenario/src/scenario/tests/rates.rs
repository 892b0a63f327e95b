//! Tests of rates that change over time: schedules, and rate files exported by monitoring tools.

use super::*;
use crate::scenario::parse::parse_sources;
use crate::toml_file::sources::Attachment;

const SECOND: u64 = 1_000_000_000;

fn producer(keys: &str) -> String {
    format!("duration = \"60s\"\n{TOPIC}[[producers]]\nname = \"p\"\ntopic = \"orders\"\n{keys}\n")
}

fn curve(schedule: &str) -> RateCurve {
    read(&producer(&format!("rate = 10\nschedule = [{schedule}]"))).producers[0].rate_curve()
}

#[test]
fn steps_ramps_and_bursts_give_their_records() {
    // `expected` is the number of records in each ten-second interval.
    for (schedule, expected) in [
        ("{ at = '20s', rate = 0 }, { at = '10s', rate = 30 }", [100, 300, 0, 0]),
        ("{ at = '10s', rate = 50, over = '20s' }", [100, 200, 400, 500]),
        (
            "{ at = '0s', rate = 50, over = '40s' }, { at = '20s', rate = 0, over = '10s' }",
            [150, 250, 150, 0],
        ),
        ("{ at = '9s', rate = 110, for = '2s' }", [200, 200, 100, 100]),
        ("{ at = '5s', rate = 0, for = '5s', every = '20s' }", [50, 100, 50, 100]),
        (
            "{ at = '0s', rate = 50, over = '40s' }, { at = '10s', rate = 1, for = '10s' }",
            [150, 10, 350, 450],
        ),
        (
            "{ at = '0s', rate = 20, for = '30s' }, { at = '10s', rate = 5, for = '10s' }",
            [200, 50, 200, 100],
        ),
    ] {
        let curve = curve(schedule);
        let records = [0, 10, 20, 30].map(|from| curve.records(from * SECOND, (from + 10) * SECOND).round() as u64);
        assert_eq!(records, expected, "{schedule}");
    }
}

proptest! {
    #[test]
    fn the_time_of_a_record_inverts_the_count(from in 0..50 * SECOND, records in 0.0..3_000.0) {
        let curve = curve(
            "{ at = '5s', rate = 0 }, { at = '10s', rate = 90, over = '20s' }, { at = '30s', rate = 0, over = '25s' }, \
             { at = '3s', rate = 200, for = '1s', every = '9s' }",
        );
        match curve.time_of(records, from, 60 * SECOND) {
            Some(time) => prop_assert!(time > from && (curve.records(from, time) - records).abs() < 1e-4),
            None => prop_assert!(curve.records(from, 60 * SECOND) <= records + 1e-6),
        }
    }
}

#[test]
fn impossible_changes_are_refused() {
    for (keys, message) in [
        (
            "schedule = [{ at = '1s', rate = 5, over = '1s', for = '1s' }]",
            "not both",
        ),
        (
            "schedule = [{ at = '1s', rate = 5, every = '1s' }]",
            "only a burst repeats",
        ),
        (
            "schedule = [{ at = '1s', rate = 5, for = '2s', every = '2s' }]",
            "longer than `for`, 2s",
        ),
        (
            "schedule = [{ at = '1s', rate = 5, for = '1ns', every = '2ns' }]",
            "more than 100,000 bursts",
        ),
        ("schedule = [{ at = '1s', rate = 1e9 }]", "above the limit"),
        (
            "keys = { distribution = 'hot', count = 5, start = '2s', stop = '1s' }",
            "before it begins",
        ),
        ("keys = { distribution = 'zipf', count = 5, start = '2s' }", "`start`"),
        ("rate_file = { path = 'a.csv' }", "exclude each other"),
    ] {
        let said = refused(&producer(&format!("rate = 1\n{keys}")));
        assert!(said.contains(message), "{said}");
    }
    assert!(refused(&producer("rate_file = { path = 'a.csv' }")).contains("only a scenario file can name"));
}

fn with_file(content: &[u8], options: &str, keys: &str) -> Result<Scenario, String> {
    let text = producer(&format!("rate_file = {{ path = 'a.csv'{options} }}\n{keys}"));
    let mut sources = Sources::one("test.toml", &text);
    for (path, span) in rate_file::named_in(&text) {
        let content = Ok(content.into());
        sources.attach(span, Attachment { path, content });
    }
    let parsed = parse_sources("test", sources, &[]).map_err(|error| error.render(false))?;
    Ok(parsed.scenario)
}

/// Formats the first producer's rate schedule, such as `0s 10, 20s 30`.
fn steps(scenario: &Scenario) -> String {
    let group = &scenario.producers[0];
    let later = group.schedule.iter().map(|it| format!(", {:?} {}", it.at, it.rate));
    format!("0s {}{}", group.rate, later.collect::<String>())
}

#[test]
fn exports_of_the_same_curve_give_the_same_steps() {
    let grafana = "\"Time\",\"orders\"\n2024-03-01 10:00:00,1200.5\n2024-03-01 10:01:00,30\n2024-03-01 10:02:00,7\n";
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    let encoded = [
        format!("\u{feff}sep=,\r\n{}", grafana.replace('\n', "\r\n")).into_bytes(),
        grafana.replace('\n', "\r").into_bytes(),
        utf16(&format!("\u{feff}{}", grafana.replace(',', "\t")), u16::to_le_bytes),
        utf16(&format!("\u{feff}{grafana}"), u16::to_be_bytes),
        b"Zeit;Eing\xe4nge\n01.03.2024 10:00;1.200,5\n01.03.2024 10:01;30\n01.03.2024 10:02;7\n".to_vec(),
    ];
    let plain = [
        grafana,
        "1709287200,1200.5\n1709287260.000,3e1\n1709287320,7",
        "value,timestamp\n1200.5,1709287200000\n30,1709287260000\n7,1709287320000\n",
        "minute|rate\n0|1 200,5\n1|30\n2|7\n",
        "t,n\n23:59,\"1,200.5\"\n00:00,30\n00:01,7\n",
        "Time,a\n2024-03-01T10:00Z,1.2005 K req/s\n2024-03-01T11:01+01:00,30 req/s\n2024-03-01T05:02-0500,7 req/s",
        "Date,Time,n,Note\n3/1/24,11:59 AM,1200.5,\n3/1/24,12:00 PM,30,lunch\n3/1/24,12:01 PM,7,\n",
        "d,n\n\"Mar 1, 2024\",1200.5\n\"Mar 2, 2024\",30\n\"Mar 3, 2024\",7\n",
    ];
    let with_options = [
        (
            "d,n\n01/03/2024,1200.5\n02/03/2024,30\n03/03/2024,7\n",
            ", dates = 'day-first'",
        ),
        // CloudWatch, newest first
        (
            "Id,m1\nStatusCode,Complete\nMessages,\nFull label,AWS/Kafka In\nLabel,In\n\
             2024/03/01 10:02:00,420\n2024/03/01 10:01:00,1800\n2024/03/01 10:00:00,72030\n",
            ", series = ['In'], per = '1m'",
        ),
        // Datadog
        (
            "query,group,time,value\nq,host:a,2024-03-01T10:00:00.000Z,1200\nq,host:a,2024-03-01T10:01:00.000Z,10\n\
             q,host:b,2024-03-01T10:00:00.000Z,0.5\nq,host:b,2024-03-01T10:01:00.000Z,20\n\
             q,host:b,2024-03-01T10:02:00.000Z,7\n",
            ", series = 'all'",
        ),
        (
            "Time,1,2,3\n10:00,1200,0.5,9\n10:01,29.5,,9\n10:02,0,7,9\n",
            ", series = ['1', '2']",
        ),
        (
            "Orders,,\n\nTime,n,\n10:00,2401,\n,,\n10:01,60,\nTime,n,\n10:02,14,\nTotal,2475,\n",
            ", scale = 0.5",
        ),
    ];
    let encoded = encoded.iter().map(|bytes| (&bytes[..], ""));
    let texts = plain.into_iter().map(|text| (text, "")).chain(with_options);
    for (content, options) in encoded.chain(texts.map(|(text, options)| (text.as_bytes(), options))) {
        let steps = with_file(content, options, "").map(|scenario| steps(&scenario));
        let text = String::from_utf8_lossy(content);
        assert_eq!(steps.as_deref(), Ok("0s 1200.5, 20s 30, 40s 7"), "{text}");
    }
}

#[test]
fn a_file_is_fitted_to_the_producers() {
    let gaps = b"t,n\n0,null\n1,10\n2,\n3,NaN\n4,40\n6,20\n";
    for (options, keys, expected) in [
        ("", "", "0s 10, 30s 40, 50s 20"),
        (", over = '6s'", "", "0s 10, 3s 40, 5s 20"),
        ("", "count = 2\nstart = '10s'\nstop = '22s'", "0s 5, 16s 20, 20s 10"),
    ] {
        let scenario = with_file(gaps, options, keys).unwrap();
        assert_eq!(steps(&scenario), expected);
        assert_eq!(read(&to_toml(&scenario)), scenario, "it needs the file no more");
    }
    let drawn = with_file(gaps, ", scale = [1, 2]", "").unwrap();
    let rates: Vec<f64> = (0..20).map(|seed| drawn.case(seed).producers[0].rate).collect();
    assert!(rates.contains(&10.0) && rates.contains(&20.0), "{rates:?}");
}

#[test]
fn units_are_converted() {
    for (cells, options, rate) in [
        (
            &[
                "1.5K req/s",
                "1.5 kp/s",
                "1.5 Kops",
                "90K ops/min",
                "90 k rpm",
                "0.0015 Mil",
            ][..],
            "",
            1_500.0,
        ),
        (
            &["1500 keys/s", "1500 msg/s", "1500 mps", "1500 mails/s", "1.5 korders/s"],
            "",
            1_500.0,
        ),
        (&["500 mreq/s", "500m", "1800/h", "0.5 Count/Second"], "", 0.5),
        (&["120", "120 ops/min"], ", per = '1m'", 2.0),
        (
            &["1500 B/s", "1.50 kB/s", "12 kb/s", "0.012 Mbps", "1.5 KB"],
            ", scale = 0.01",
            15.0,
        ),
        (&["2 KiB/s", "16 Kib/s", "16 Kibit/s"], ", scale = 0.5", 1_024.0),
        (&["2 GB/s", "2B req/s", "2 Bil"], ", scale = 1e-9", 2.0),
    ] {
        for cell in cells {
            let scenario = with_file(format!("t,n\n1,{cell}\n2,0\n").as_bytes(), options, "");
            assert_eq!(scenario.map(|scenario| scenario.producers[0].rate), Ok(rate), "{cell}");
        }
    }
}

#[test]
fn a_series_counts_only_while_it_exists() {
    // In `a` and `b`, each character covers 10 s: a digit is a value and a dot is a gap.
    for (a, b, series, expected) in [
        ("555...", "...555", "'all'", "0s 5"),
        ("555...", "...555", "['a']", "0s 5, 30s 0"),
        ("555...", "...555", "['b']", "0s 0, 30s 5"),
        ("5.....", ".55555", "'all'", "0s 5"),
        ("55..55", "..55..", "'all'", "0s 5"),
        ("55.555", "111111", "'all'", "0s 6"),
        ("55..55", "11..11", "'all'", "0s 6"),
        ("5.5.5.", ".1.1.1", "'all'", "0s 5, 10s 6"),
        ("5..5..", "111111", "'all'", "0s 6"),
    ] {
        let mut wide = "t,a,b\n".to_owned();
        let mut long = "time,host,value\n".to_owned();
        for (time, (a, b)) in a.chars().zip(b.chars()).enumerate() {
            wide += &format!("{time},{a},{b}\n").replace('.', "");
            for (host, value) in [('a', a), ('b', b)].into_iter().filter(|(_, value)| *value != '.') {
                long += &format!("{time},{host},{value}\n");
            }
        }
        for content in [wide, long] {
            let scenario = with_file(content.as_bytes(), &format!(", series = {series}"), "").unwrap();
            assert_eq!(steps(&scenario), expected, "{content}");
        }
    }
}

#[test]
fn a_long_file_keeps_its_records_in_fewer_steps() {
    let rows: String = (0..6_000).map(|row| format!("{row},{}\n", row % 101)).collect();
    let scenario = with_file(rows.as_bytes(), "", "").unwrap();
    let group = &scenario.producers[0];
    let expected = (0..6_000).map(|row| f64::from(row % 101)).sum::<f64>() / 100.0;
    assert!(group.schedule.len() < 500);
    assert!((group.records(Duration::ZERO, scenario.duration) - expected).abs() < 0.1);
}

#[test]
fn a_file_that_cannot_be_used_is_named_with_the_line_and_the_way_out() {
    let plain = [
        ("", "it is empty", "each row needs"),
        ("PK\x03\x04", "it is a workbook", "save the sheet as CSV"),
        (
            "rate\n10\n20\n",
            "line 3: `20` is not a time and a rate",
            "each row needs",
        ),
        ("t,n\n1,\n2,null\n", "it has times, but no values", "time range"),
        (
            "t,n\n1,5\n\n\n2,many\n",
            "line 5: `many` is not a number",
            "plain numbers",
        ),
        (
            "t,n\n1,5\n2,3 MB/s\n",
            "line 3: `3 MB/s` has another unit than `5` in line 2",
            "of one unit",
        ),
        (
            "t,n\n1,5 orders/s\n2,500 morders/s\n",
            "line 3: `500 morders/s` has another unit",
            "plain numbers",
        ),
        (
            "t,n\n1,3 kb/s\n",
            "line 2: `3 kb/s` is an amount of data",
            "`scale = 0.01`",
        ),
        (
            "t,n\n1,3 ms\n",
            "line 2: `3 ms` has a unit that is not a rate",
            "`per` and `scale`",
        ),
        (
            "t,n\n1,3 gb/s\n",
            "line 2: `3 gb/s` has a unit that is not a rate",
            "plain numbers",
        ),
        (
            "t,n\n1,#REF!\n2,5\n",
            "line 2: `#REF!` is not a number",
            "plain numbers",
        ),
        ("t,n\n1,5\n2,-1\n", "line 3: `-1` is negative", "at least 0"),
        ("t,n\n1,5\n2,1,5\n", "line 3: it has 3 cells", "into quotes"),
        (
            "t;n\n1;1,234\n",
            "line 2: `1,234` may have a decimal",
            "`decimal = \"point\"`",
        ),
        (
            "t;n\n1;1,5\n2;1.5\n",
            "line 3: `1.5` has another decimal separator",
            "in one way",
        ),
        (
            "t,n\n01/02/2024,1\n02/02/2024,2\n",
            "line 3: `02/02/2024` may begin with",
            "`dates = ",
        ),
        (
            "t,n\n10:00,1\n10:01,1\n10:61,2\n",
            "line 4: `10:61` is not a time",
            "in one way",
        ),
        (
            "t,n\n10:61,2\n10:00,1\n10:01,1\n",
            "line 2: `10:61` is not a time",
            "in one way",
        ),
        ("t,n\n10:00,1\n10:00,2\n", "line 3: line 2 has another value", "in UTC"),
        ("t,in,out\n1,2,3\n", "it has 2 series: `in`, `out`", "series = \"all\""),
        ("t,n\n1,1e300\n", "it asks for more than", "lower `scale`"),
    ];
    let with_options = [
        (
            "t,a,b\n1,5 req/s,3 MB/s\n",
            ", series = 'all', scale = 0.1",
            "line 2: `3 MB/s` has another unit",
            "`series`",
        ),
        (
            "t,in,out\n1,2,3\n",
            ", series = ['inn']",
            "it has no series `inn`",
            "there are: `in`, `out`",
        ),
    ];
    let plain = plain.map(|(content, message, hint)| (content, "", message, hint));
    for (content, options, message, hint) in plain.into_iter().chain(with_options) {
        let said = with_file(content.as_bytes(), options, "")
            .map(|it| steps(&it))
            .expect_err(content);
        assert!(
            said.contains(&format!("cannot use a.csv: {message}")) && said.contains(hint),
            "{said}"
        );
    }
}

proptest! {
    #[test]
    fn no_file_panics(content in "(t,n\n)?([0-9]{1,4}|10:00|2024-03-01|1/2/24|e308|[,;\t\n\".:TZ+ é-]){0,40}") {
        let _ = with_file(content.as_bytes(), ", series = 'all'", "");
    }
}
