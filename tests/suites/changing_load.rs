//! Tests of load that changes over time, and of the broker load that a trial records.

use std::fs;
use std::path::Path;

use sim::trial::{History, Trial};
use sim_runner::load::files::load_one;
use sim_scenario::scenario::write::to_toml;
use tests::text::AssertText as _;

fn scenario(measures: &str, producers: &str) -> String {
    format!(
        "duration = '20s'\nmeasures = [{measures}]\ncluster = {{ brokers = 1 }}\ntopics = [{{ name = 'orders' }}]\n\
         [[producers]]\nname = 'app'\ntopic = 'orders'\nconfig = {{ 'linger.ms' = 100 }}\n{producers}\n"
    )
}

/// A measure that requires the mean of `that` between the seconds `from` and `until` to be within 15 % of `mean`.
fn about(that: &str, from: u32, until: u32, mean: f64) -> String {
    let (above, below) = (mean * 0.85, mean * 1.15);
    format!("{{ that = '{that}.mean', from = '{from}s', until = '{until}s', above = {above}, below = {below} }},")
}

#[test]
fn producers_follow_their_schedule() {
    let measures = [
        "{ that = 'sent(app)', until = '4s', below = 1 },".to_owned(),
        about("sent(app)", 4, 8, 150.0),
        about("sent(app)", 8, 12, 450.0),
        about("sent(app)", 13, 16, 200.0),
        about("sent(app)", 16, 17, 1_500.0),
        about("sent(app)", 17, 20, 200.0),
    ];
    let schedule = "rate = 0\nschedule = [{ at = '4s', rate = 600, over = '8s' }, { at = '12s', rate = 200 }, \
                    { at = '16s', rate = 1500, for = '1s' }]";
    Trial::from_toml(&scenario(&measures.concat(), schedule))
        // The first measure covers a period without load, which strict mode would report as not checked.
        .no_strict()
        .sweep(0..3)
        .assert_pass();
}

#[test]
fn a_key_is_hot_between_its_start_and_its_stop() {
    let keys = "rate = 100\nkeys = { distribution = 'hot', count = 50, share = 0.8, start = '8s', stop = '14s' }";
    let shares = |history: &History| {
        let share = |from: f64, until: f64| {
            let sent = history
                .sent()
                .filter(|sent| (from..until).contains(&sent.at.time.seconds()));
            let keys: Vec<bool> = sent.map(|sent| sent.key.as_deref() == Some(b"key-1")).collect();
            keys.iter().filter(|is_hot| **is_hot).count() as f64 / keys.len() as f64
        };
        match [share(0.0, 8.0), share(8.0, 14.0), share(14.0, 20.0)] {
            [..0.06, 0.7..0.9, ..0.06] => Ok(()),
            shares => Err(format!("the key had the shares {shares:?}")),
        }
    };
    Trial::from_toml(&scenario("", keys))
        .check("the key is hot in its time", shares)
        .sweep(0..3)
        .assert_pass();
}

#[test]
fn a_rate_file_is_found_beside_the_file_that_names_it_and_is_not_needed_afterwards() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("rate-file");
    fs::create_dir_all(folder.join("base")).unwrap();
    let measures = about("sent(app)", 4, 10, 100.0) + &about("sent(app)", 10, 20, 300.0);
    let base = scenario(&measures, "rate_file = { path = 'rates.csv' }");
    fs::write(folder.join("base/base.toml"), base).unwrap();
    fs::write(folder.join("base/rates.csv"), "Time,orders\n10:00,100\n10:05,300\n").unwrap();
    fs::write(folder.join("day.toml"), "include = 'base/base.toml'").unwrap();
    let kept = to_toml(&load_one(&folder.join("day.toml")).unwrap().scenario);

    fs::remove_file(folder.join("base/rates.csv")).unwrap();
    let missing = load_one(&folder.join("day.toml")).unwrap_err().render(false);
    missing.assert_contains("rates.csv");
    missing.assert_contains("base.toml");
    Trial::from_toml(&kept).run(0).assert_pass();
}

#[test]
fn a_broker_receives_what_is_produced_and_sends_it_to_each_reader() {
    let measures = about("bytes_in(broker 1)", 8, 20, 1.0) + &about("bytes_out(broker 1)", 8, 20, 2.0);
    let clients = "rate = 100\nrecord_size = 10000\n\
                   [[consumers]]\nname = 'one'\ntopic = 'orders'\n[[consumers]]\nname = 'other'\ntopic = 'orders'";
    Trial::from_toml(&scenario(&measures, clients)).run(0).assert_pass();
}
