//! The figures of a [generated ordinary file](tests::ordinary) do not depend on plots, jobs or shards.

use serde_json::Value;

use crate::Test;
use crate::seeded::for_seeds;
use crate::test_dir::{TestDir, without_wall};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    plots_jobs_and_shards_change_no_figure_of_an_ordinary_file,
    #[ignore = "long"]
    plots_jobs_and_shards_change_no_figure_of_many_ordinary_files,
];

fn plots_jobs_and_shards_change_no_figure_of_an_ordinary_file(dir: &TestDir) {
    for_seeds(1, |seed| assert_same_figures(dir, seed));
}

fn plots_jobs_and_shards_change_no_figure_of_many_ordinary_files(dir: &TestDir) {
    for_seeds(6, |seed| assert_same_figures(dir, seed));
}

fn assert_same_figures(dir: &TestDir, seed: u64) {
    dir.draw_plots();
    dir.write("shop.toml", &tests::ordinary::scenario(seed));
    let run = |out: &str, flags: &str| {
        let command = format!("run shop.toml --seeds 0..2 --json --out {seed}/{out} {flags}");
        without_wall(&dir.real(&command).json())
    };
    let sorted = |mut lines: Vec<Value>| {
        lines.sort_by_key(|line| line["seed"].as_u64());
        lines
    };
    let plain = run("plain", "--jobs 1 --no-plots --no-keep");
    assert!(plain.len() == 2 && plain[0]["figures"].is_array(), "{plain:?}");
    assert_eq!(sorted(run("drawn", "--jobs 2 --keep")), plain);
    let shards = [1, 2].map(|shard| run(&shard.to_string(), &format!("--no-plots --shard {shard}/2")));
    assert_eq!(sorted(shards.concat()), plain);
}
