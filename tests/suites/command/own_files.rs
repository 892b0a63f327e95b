//! A command replaces only what Trial wrote and nobody edited, and never its baseline with a worse result.

use std::fs::{self, File};
use std::path::Path;

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    own_files_are_refused_before_any_trial,
    own_files_include_edited_outputs,
    own_files_stay_beside_a_trial_that_is_replaced,
    own_files_do_not_include_outputs_without_checksums,
    own_files_do_not_include_standard_output,
    own_files_include_earlier_runbooks,
    own_files_include_the_baseline_of_a_drill,
    own_files_include_the_baseline_behind_latest,
];

const ONE_REPLICA: &str = "topics = [{ name = 'payments', partitions = 2, replicas = [[1], [2]] }]
    producers = [{ name = 'api', topic = 'payments', rate = 4 }]";

fn own_files_are_refused_before_any_trial(place: &Place) {
    place.draw_plots();
    place.scenario("a", "passes", "seeds = '0..1'");
    place.trial("run scenarios --no-plots --out stored").ended(0);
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
        place.write(file, "mine");
        let said = place.trial(command).ended(64);
        assert!(
            said.err.contains(file) && said.out.lines().count() <= 1,
            "{command}: {}{}",
            said.out,
            said.err
        );
        assert_eq!(place.text(file), "mine");
        fs::remove_file(place.0.join(file)).unwrap();
    }
}

fn own_files_include_edited_outputs(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..1'");
    let run = "run scenarios --out out --junit junit.xml";
    for file in ["out/summary.md", "out/a/0/scenario.toml", "junit.xml"] {
        place.trial(run).ended(0);
        let edited = place.text(file) + "\n";
        place.write(file, &edited);
        place
            .trial(run)
            .ended(64)
            .prints("has changed since Trial wrote it; move or delete it");
        assert_eq!(place.text(file), edited);
        assert!(!place.0.join("out/summary.json").exists());
        fs::remove_file(place.0.join(file)).unwrap();
    }

    // Nobody chose the folder of a sweep, so it takes another.
    let sweep = "run scenarios --seeds 0..2 --keep";
    place.trial(sweep).ended(0);
    let file = fs::canonicalize(place.0.join("trial-runs/latest/a/0/scenario.toml")).unwrap();
    fs::write(&file, "mine").unwrap();
    place.trial(sweep).ended(0);
    assert_eq!(fs::read_to_string(file).unwrap(), "mine");
}

fn own_files_stay_beside_a_trial_that_is_replaced(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..1'");
    place.write("out/a/0/notes.txt", "mine");
    place.trial("run scenarios --out out").ended(0);
    place.trial("report out --csv").ended(0);
    place.trial("run scenarios --out out").ended(0);
    assert_eq!(place.text("out/a/0/notes.txt"), "mine");
    assert!(place.0.join("out/a/0/record.json").exists() && !place.0.join("out/a/0/series.csv").exists());
}

fn remove_checksums(folder: &Path) {
    for path in tests::files::below(folder).filter(|path| path.ends_with(".trial-checksums")) {
        fs::remove_file(path).unwrap();
    }
}

/// Older releases wrote none, and CI artifacts leave them out. The second round differs, so it must replace each file.
fn own_files_do_not_include_outputs_without_checksums(place: &Place) {
    place.draw_plots();
    for rate in [5, 6] {
        let scenario = format!(
            "duration = '8s'
            forbid = ['lost']
            topics = [{{ name = 'orders', replicas = [[1]] }}]
            producers = [{{ name = 'shop', topic = 'orders', rate = {rate} }}]
            faults = [{{ at = '6s', for = '1s', wipe = 'broker 1' }}]"
        );
        place.write("shop.toml", &scenario);
        for command in [
            "run shop.toml --seeds 0..2 --keep-at-most 1 --out out --junit junit.xml",
            "report out --csv --perfetto --openmetrics metrics.txt --baseline out",
            "replay shop.toml --seed 0 --records records.csv",
            "shrink shop.toml --seed 0 --for 1s --no-plots --out shrunk --to small.toml",
            "hunt shop.toml --trials 1 --no-shrink --no-plots --out hunt",
        ] {
            place.real(command).ended(1);
            remove_checksums(&place.0);
        }
    }
}

fn own_files_do_not_include_standard_output(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..1'");
    // A mistake would replace this link, and not the system's.
    std::os::unix::fs::symlink("/dev/stdout", place.0.join("stdout")).unwrap();
    let run = "run scenarios --junit stdout --markdown stdout";
    let piped = place.trial(run).ended(0).out;
    Said::by(place.command(run).stdout(File::create(place.0.join("log")).unwrap())).ended(0);
    for printed in [piped, place.text("log")] {
        let parts = ["1 scenario, 1 trial", "<?xml", "</testsuites>", "## trial"].map(|part| printed.find(part));
        assert!(parts[0].is_some() && parts.is_sorted(), "{printed}");
    }
    assert!(place.0.join("stdout").is_symlink());
}

fn own_files_include_earlier_runbooks(place: &Place) {
    place.write("weak.toml", ONE_REPLICA);
    let drill = |only: &str| place.real(&format!("drill weak.toml --only {only} --out out"));
    let earlier = || {
        Vec::from_iter(
            place
                .files()
                .into_iter()
                .filter(|file| file.starts_with("out/earlier/")),
        )
    };
    drill("disk-loss").ended(1);
    place.real("report out").ended(1);
    assert_eq!(earlier(), [""; 0]);

    let page = place.text("out/runbook.md") + "Step 1 is done.\n";
    place.write("out/runbook.md", &page);
    let texts = ["runbook.md", "runbook/step-1-undo-1.json", "cured.toml"]
        .map(|file| (file, place.text(&format!("out/{file}"))));
    remove_checksums(&place.0.join("out/runbook"));
    drill("no-failure").prints("the earlier runbook is now in out/earlier/2");
    for (file, text) in texts {
        let kept = earlier().into_iter().find(|kept| kept.ends_with(file));
        assert_eq!(place.text(&kept.expect(file)), text);
    }

    // The same runbook is kept once.
    let counts = [(); 3].map(|()| {
        drill("disk-loss").ended(1);
        earlier().len()
    });
    assert!(counts[0] < counts[1] && counts[1] == counts[2], "{counts:?}");
}

fn own_files_include_the_baseline_of_a_drill(place: &Place) {
    for (flags, baseline) in [
        ("--out known", "known/drill.json"),
        ("--profile ci", "trial-runs/ci"),
        ("", "trial-runs/latest"),
    ] {
        let drill = |text: &str, more: &str| {
            place.write("shop.toml", text);
            place.real(&format!(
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
        // A drill without a baseline accepts the weakness.
        drill(ONE_REPLICA, "").ended(1);
        drill(ONE_REPLICA, &compared).ended(0);
    }
}

fn own_files_include_the_baseline_behind_latest(place: &Place) {
    let scenario = "duration = '20s'
        topics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20 }]
        workers = [{ name = 'billing', topics = ['orders'], processing = '30ms' }]";
    place.write("suite/shop.toml", scenario);
    place.write("suite/other.toml", scenario);
    let run = |flags: &str| place.real(&format!("run {flags} --baseline trial-runs/latest"));
    place.real("run suite").ended(0);
    for _ in 0..2 {
        run("suite --set workers.billing.processing=200ms")
            .ended(1)
            .prints("worse");
        place.real("report").ended(1);
        run("suite --unknown").ended(64);
        run("suite -E shop").ended(2);
    }
    run("suite -E shop --no-strict").ended(0);
    run("suite -E shop").ended(2);
    // A better run is the next baseline.
    run("suite --set workers.billing.processing=1ms").ended(0);
    run("suite").ended(1).prints("worse");
}
