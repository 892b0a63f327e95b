//! A command overwrites only unedited files that Trial wrote, and never replaces its baseline with a worse result.

use std::fs::{self, File};
use std::path::Path;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    own_files_are_refused_before_any_trial,
    own_files_include_edited_outputs,
    own_files_stay_beside_a_trial_that_is_replaced,
    #[ignore = "long"]
    own_files_do_not_include_outputs_without_checksums,
    own_files_do_not_include_standard_output,
    own_files_include_earlier_runbooks,
    #[ignore = "long"]
    own_files_include_the_baseline_of_a_drill,
    #[ignore = "long"]
    own_files_include_the_baseline_behind_latest,
];

const ONE_REPLICA: &str = "topics = [{ name = 'payments', partitions = 2, replicas = [[1], [2]] }]
    producers = [{ name = 'api', topic = 'payments', rate = 4 }]";

fn own_files_are_refused_before_any_trial(dir: &TestDir) {
    dir.draw_plots();
    dir.scenario("a", "passes", "seeds = '0..1'");
    dir.trial("run scenarios --no-plots --out stored").ended(0);
    for (command, file) in [
        ("run scenarios --out out", "out/index.html"),
        ("run scenarios --out out", "out/summary.md"),
        ("run scenarios --out out", "out/a/0/scenario.toml"),
        ("run scenarios --out out", "out/a/0/lag.png"),
        ("run scenarios --seeds 0..2 --out out", "out/sweep.jsonl"),
        ("run scenarios --profile ci", "trial-runs/ci/junit.xml"),
        ("run scenarios --junit b.toml", "b.toml"),
        ("run scenarios --markdown b.toml", "b.toml"),
        ("hunt scenarios --trials 1 --out out", "out/summary.json"),
        ("merge stored --out out", "out/index.html"),
        ("mutate scenarios --junit b.toml", "b.toml"),
        ("drill scenarios/a.toml --out out", "out/runbook.md"),
        ("drill scenarios/a.toml --out out", "out/cured.toml"),
        ("replay scenarios/a.toml --seed 0 --records b.csv", "b.csv"),
        ("replay scenarios/a.toml --seed 0 --out out", "out/a/0/report.html"),
        ("shrink scenarios/a.toml --seed 0 --to b.toml", "b.toml"),
        ("report stored --openmetrics b.txt", "b.txt"),
        ("capacity scenarios/a.toml --out out", "out/a.svg"),
    ] {
        dir.write(file, "mine");
        let output = dir.trial(command).ended(64);
        assert!(
            output.err.contains(file) && output.out.lines().count() <= 1,
            "{command}: {}{}",
            output.out,
            output.err
        );
        assert_eq!(dir.text(file), "mine");
        fs::remove_file(dir.0.join(file)).unwrap();
    }
}

fn own_files_include_edited_outputs(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..1'");
    let run = "run scenarios --out out --junit junit.xml";
    for file in ["out/summary.md", "out/a/0/scenario.toml", "junit.xml"] {
        dir.trial(run).ended(0);
        let edited = dir.text(file) + "\n";
        dir.write(file, &edited);
        dir.trial(run)
            .ended(64)
            .prints("has changed since Trial wrote it; move or delete it");
        assert_eq!(dir.text(file), edited);
        assert!(!dir.0.join("out/summary.json").exists());
        fs::remove_file(dir.0.join(file)).unwrap();
    }

    // The user did not choose this sweep's folder, so Trial picks another one instead of failing.
    let sweep = "run scenarios --seeds 0..2 --keep";
    dir.trial(sweep).ended(0);
    let file = fs::canonicalize(dir.0.join("trial-runs/latest/a/0/scenario.toml")).unwrap();
    fs::write(&file, "mine").unwrap();
    dir.trial(sweep).ended(0);
    assert_eq!(fs::read_to_string(file).unwrap(), "mine");
}

fn own_files_stay_beside_a_trial_that_is_replaced(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..1'");
    dir.write("out/a/0/notes.txt", "mine");
    dir.trial("run scenarios --out out").ended(0);
    dir.trial("report out --csv").ended(0);
    dir.trial("run scenarios --out out").ended(0);
    assert_eq!(dir.text("out/a/0/notes.txt"), "mine");
    assert!(dir.0.join("out/a/0/record.json").exists() && !dir.0.join("out/a/0/series.csv").exists());
}

fn remove_checksums(folder: &Path) {
    for path in tests::files::below(folder).filter(|path| path.ends_with(".trial-checksums")) {
        fs::remove_file(path).unwrap();
    }
}

/// Older releases wrote no checksums, and CI artifacts leave them out. The second round has different results, so it
/// must replace each file.
fn own_files_do_not_include_outputs_without_checksums(dir: &TestDir) {
    dir.draw_plots();
    for rate in [5, 6] {
        let scenario = format!(
            "duration = '8s'
            forbid = ['lost']
            topics = [{{ name = 'orders', replicas = [[1]] }}]
            producers = [{{ name = 'shop', topic = 'orders', rate = {rate} }}]
            faults = [{{ at = '6s', for = '1s', wipe = 'broker 1' }}]"
        );
        dir.write("shop.toml", &scenario);
        for command in [
            "run shop.toml --seeds 0..2 --keep-at-most 1 --out out --junit junit.xml",
            "report out --csv --perfetto --openmetrics metrics.txt --baseline out",
            "replay shop.toml --seed 0 --records records.csv",
            "shrink shop.toml --seed 0 --for 1s --no-plots --out shrunk --to small.toml",
            "hunt shop.toml --trials 1 --no-shrink --no-plots --out hunt",
        ] {
            dir.real(command).ended(1);
            remove_checksums(&dir.0);
        }
    }
}

fn own_files_do_not_include_standard_output(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..1'");
    // Use a link of our own, so that a bug would replace that link and not `/dev/stdout`.
    std::os::unix::fs::symlink("/dev/stdout", dir.0.join("stdout")).unwrap();
    let run = "run scenarios --junit stdout --markdown stdout";
    let piped = dir.trial(run).ended(0).out;
    CommandOutput::by(dir.command(run).stdout(File::create(dir.0.join("log")).unwrap())).ended(0);
    for printed in [piped, dir.text("log")] {
        let parts = ["1 scenario, 1 trial", "<?xml", "</testsuites>", "## trial"].map(|part| printed.find(part));
        assert!(parts[0].is_some() && parts.is_sorted(), "{printed}");
    }
    assert!(dir.0.join("stdout").is_symlink());
}

fn own_files_include_earlier_runbooks(dir: &TestDir) {
    dir.write("weak.toml", ONE_REPLICA);
    let drill = |only: &str| dir.real(&format!("drill weak.toml --only {only} --out out"));
    let earlier = || Vec::from_iter(dir.files().into_iter().filter(|file| file.starts_with("out/earlier/")));
    drill("disk-loss").ended(1);
    dir.real("report out").ended(1);
    assert_eq!(earlier(), [""; 0]);

    let page = dir.text("out/runbook.md") + "Step 1 is done.\n";
    dir.write("out/runbook.md", &page);
    let texts =
        ["runbook.md", "runbook/step-1-undo-1.json", "cured.toml"].map(|file| (file, dir.text(&format!("out/{file}"))));
    remove_checksums(&dir.0.join("out/runbook"));
    drill("no-failure").prints("the earlier runbook is now in out/earlier/2");
    for (file, text) in texts {
        let kept = earlier().into_iter().find(|kept| kept.ends_with(file));
        assert_eq!(dir.text(&kept.expect(file)), text);
    }

    // An identical runbook is archived only once.
    let counts = [(); 3].map(|()| {
        drill("disk-loss").ended(1);
        earlier().len()
    });
    assert!(counts[0] < counts[1] && counts[1] == counts[2], "{counts:?}");
}

fn own_files_include_the_baseline_of_a_drill(dir: &TestDir) {
    for (flags, baseline) in [
        ("--out known", "known/drill.json"),
        ("--profile ci", "trial-runs/ci"),
        ("", "trial-runs/latest"),
    ] {
        let drill = |text: &str, more: &str| {
            dir.write("shop.toml", text);
            dir.real(&format!(
                "drill shop.toml --only broker-crash --no-cures {flags} {more}"
            ))
        };
        let (sound, compared) = (
            ONE_REPLICA.replace("[[1], [2]]", "[[1, 2, 3], [2, 3, 1]]"),
            format!("--baseline {baseline}"),
        );
        drill(&sound, "");
        for _ in 0..2 {
            drill(ONE_REPLICA, &compared).ended(1);
        }
        // A drill without `--baseline` replaces the stored results, so the weakness becomes part of the baseline.
        drill(ONE_REPLICA, "").ended(1);
        drill(ONE_REPLICA, &compared).ended(0);
    }
}

fn own_files_include_the_baseline_behind_latest(dir: &TestDir) {
    let scenario = "duration = '20s'
        topics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20 }]
        workers = [{ name = 'billing', topics = ['orders'], processing = '30ms' }]";
    dir.write("suite/shop.toml", scenario);
    dir.write("suite/other.toml", scenario);
    let run = |flags: &str| dir.real(&format!("run {flags} --baseline trial-runs/latest"));
    dir.real("run suite").ended(0);
    for _ in 0..2 {
        run("suite --set workers.billing.processing=200ms")
            .ended(1)
            .prints("worse");
        dir.real("report").ended(1);
        run("suite --unknown").ended(64);
        run("suite -E shop").ended(2);
    }
    run("suite -E shop --no-strict").ended(0);
    run("suite -E shop").ended(2);
    // A better run becomes the next baseline.
    run("suite --set workers.billing.processing=1ms").ended(0);
    run("suite").ended(1).prints("worse");
}
