//! Tests the plots and the index page's charts, with the real simulator.

use reports::chart;
use reports::curves::Curves;
use reports::record::{self, RunRecord};
use reports::record_counts::Count;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    charts_have_the_peak_of_the_terminal,
    charts_of_a_long_trial_keep_a_short_hang,
    charts_have_each_fault_once_with_its_end,
    #[ignore = "long"]
    charts_in_the_index_show_the_seed_with_the_anomaly,
];

const SHOP: &str = "
cluster = { brokers = 1, config = { 'offsets.topic.num.partitions' = 1, 'offsets.topic.replication.factor' = 1 } }
topics = [{ name = 'orders', replication_factor = 1 }]
workers = [{ name = 'billing', topics = ['orders'] }]
[[producers]]
name = 'shop'
topic = 'orders'
rate = 20
";

fn run(dir: &TestDir, keys: &str) -> RunRecord {
    dir.write("shop.toml", &format!("{keys}{SHOP}"));
    dir.real("run shop.toml --seed 0 --verify-every 0 --out out").ended(0);
    record::load(&dir.0.join("out/shop/0/record.json")).expect("a record")
}

fn charts_have_the_peak_of_the_terminal(dir: &TestDir) {
    dir.draw_plots();
    let record = run(dir, "duration = '15s'");
    let peak = chart::peak_lag(&record).expect("a group");
    assert!(
        record.lag_peaks()["billing"].iter().any(|lag| *lag > 2 * peak),
        "start-up has the highest lag"
    );
    let plot = dir.text("out/shop/0/lag.svg");
    let texts: Vec<&str> = plot.lines().filter(|line| !line.starts_with('<')).collect();
    assert!(
        texts.ends_with(&["peak after start-up", "total", &peak.to_string()]),
        "{texts:?}"
    );
    assert!(texts.contains(&"start-up"));
    assert!(
        dir.text("out/index.html")
            .contains(&format!("peak {peak} after start-up"))
    );
}

fn charts_of_a_long_trial_keep_a_short_hang(dir: &TestDir) {
    let keys = "duration = '500s'\nfaults = [{ at = '100.5s', for = '2s', stuck_poll = 'client billing/1' }]";
    let curves = Curves::of(&run(dir, keys));
    assert_eq!(curves.step_seconds, 4.0);
    assert!(curves.useful_throughput[25] > 10.0, "the mean hides the hang");
    assert_eq!(curves.useful_range[25].0, 0.0);
    assert!(curves.useful_range[24].0 > 0.0);
    assert!(curves.lag[25] > 20.0);
}

fn charts_in_the_index_show_the_seed_with_the_anomaly(dir: &TestDir) {
    dir.draw_plots();
    let write = |keys: &str| {
        let scenario = format!(
            "{keys}
duration = '10s'
faults = [{{ at = '6s', for = '2s', one_way = {{ from = 'broker 1', to = 'client shop/1' }} }}]{SHOP}
config = {{ 'enable.idempotence' = {{ choose = [true, false] }}, 'request.timeout.ms' = 1000 }}"
        );
        dir.write("shop.toml", &scenario);
    };
    write("seeds = '0..12'");
    let lines = dir.real("run shop.toml --json --no-keep").ended(0).json();
    let has_duplicates = |seed: usize| lines[seed]["figures"][0]["anomalies"]["duplicated"].is_object();
    let seed = (1..12).find(|seed| has_duplicates(*seed) && !has_duplicates(seed - 1));
    let seed = seed.expect("only some seeds draw idempotence");
    for (jobs, expect) in [(1, "'pass'"), (2, "['duplicate']")] {
        write(&format!("seeds = '{}..{}'\nexpect = {expect}", seed - 1, seed + 1));
        dir.real(&format!("run shop.toml --jobs {jobs} --out {jobs}")).ended(0);
        let record = record::load(&dir.0.join(format!("{jobs}/shop/{seed}/record.json"))).expect("it is kept");
        let duplicated = record.details.account.total(Count::Duplicated).expect("a count");
        let label = format!("{duplicated} duplicated");
        assert!(dir.text(&format!("{jobs}/index.html")).contains(&format!("● {label}")));
        assert!(dir.text(&format!("{jobs}/shop/{seed}/throughput.svg")).contains(&label));
    }
}

fn charts_have_each_fault_once_with_its_end(dir: &TestDir) {
    let keys = "duration = '20s'
faults = [{ at = '8s', for = '1s', pause = 'broker 1' }, { at = '10s', for = '3s', stop = 'client billing/1' }]";
    let bands = Curves::of(&run(dir, keys)).fault_bands;
    let bands = Vec::from_iter(bands.iter().map(|band| (&*band.name, band.from, band.to)));
    assert_eq!(
        bands,
        [("pause broker 1", 8.0, 9.0), ("stop client billing/1", 10.0, 13.0)]
    );
}
