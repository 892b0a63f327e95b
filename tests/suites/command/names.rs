//! Users' text stays text: no name leads out of the output folder, or becomes a command in what is printed.

use std::process::Command;

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    files_stay_in_the_output_folder,
    a_name_cannot_start_a_line_or_a_workflow_command,
    a_shell_reads_the_replay_command_back,
    #[ignore = "long"]
    any_group_id_survives_a_kept_file_a_drill_and_shrinking,
];

const SCENARIO: &str = "teaches = \"loses\"\ntopics = [{ name = \"orders\" }]\nseeds = \"0..1\"\n";

const HOSTILE: [&str; 5] = [
    "a\n::error::injected",
    "::error::injected",
    "x ##[error]injected",
    "red\u{1b}[31m\rback",
    "it's $(touch injected) `too`",
];

fn files_stay_in_the_output_folder(place: &Place) {
    place.draw_plots();
    let names = [
        "...toml",
        "a.b.toml",
        "%2E%2E.toml",
        "a:b.toml",
        "a%3Ab.toml",
        "plain.toml",
    ];
    let compares = ["x/../../../escaped", "acks 1/all", "acks 1%2Fall"];
    let mut command = place.command("run --out deep/er/out");
    for (index, name) in names.iter().enumerate() {
        let text = format!("{SCENARIO}compare = \"{}\"", compares[index / 2]);
        place.write(&format!("scenarios/{name}"), &text);
        command.arg(format!("scenarios/{name}"));
    }
    let said = Said::by(&mut command).ended(1);
    let files = place.files();
    assert!(files.iter().all(|file| file.starts_with("deep/er/out/")), "{files:#?}");
    let count = |is_meant: fn(&str) -> bool| files.iter().filter(|file| is_meant(file)).count();
    assert_eq!(
        count(|file| file.ends_with("/0/record.json")),
        names.len(),
        "{files:#?}"
    );
    assert_eq!(
        count(|file| file.contains("out/compare-")),
        2 * compares.len(),
        "{files:#?}"
    );
    let report = said.out.lines().find_map(|line| line.strip_prefix("report to open: "));
    assert!(
        place.0.join(report.expect("a report is named")).is_file(),
        "{}",
        said.out
    );
    place
        .trial("replay scenarios/...toml --seed 1 --out deep/er/out")
        .ended(1);
    assert!(place.files().iter().all(|file| file.starts_with("deep/er/out/")));
}

fn a_name_cannot_start_a_line_or_a_workflow_command(place: &Place) {
    let printed = |name: &str| {
        let file = format!("scenarios/{name}.toml");
        place.write(&file, &format!("{SCENARIO}expect = [\"duplicate\"]"));
        let run = Said::by(place.command("run --annotations --out out").arg(&file)).ended(1);
        let merge = place.trial("merge out").ended(1);
        [run.out, run.err, merge.out, merge.err].concat()
    };
    let harmless = printed("a-name-long-enough-for-the-detail-to-go-below");
    for name in HOSTILE {
        let text = printed(&format!("{name}-long-enough-for-the-detail-to-go-below"));
        assert_eq!(text.lines().count(), harmless.lines().count(), "{text}");
        assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
        let is_command = |line: &&str| line.trim_start().starts_with("::") || line.contains("##[");
        let commands: Vec<&str> = text.lines().filter(is_command).collect();
        assert!(
            matches!(commands[..], [one] if one.starts_with("::error file=scenarios/")),
            "{text}"
        );
    }
}

fn a_shell_reads_the_replay_command_back(place: &Place) {
    for name in HOSTILE {
        let file = format!("scenarios/{name}.toml");
        place.write(&file, SCENARIO);
        let said = Said::by(place.command("run").arg(&file)).ended(1);
        let script = format!("trial() {{ printf '%s|' \"$@\"; }}; {}", said.last_line());
        let shell = Said::by(Command::new("bash").args(["-c", &script]).current_dir(&place.0)).ended(0);
        assert_eq!(shell.out, format!("replay|{file}|--seed|0|--digest|0000000000005bd1|"));
    }
}

fn any_group_id_survives_a_kept_file_a_drill_and_shrinking(place: &Place) {
    let scenario = r#"
        duration = "12s"
        cluster = { config = { "offsets.topic.num.partitions" = 1 } }
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 4 }]
        workers = [{ name = "billing", count = 2, group = 'ID', topics = ["orders"] }]
        faults = [{ at = "5s", for = "1s", when = 'lag(ID) >= 1', pause = 'the coordinator of ID' }]
        measures = [{ that = 'lag(ID)', below = 1 }]"#;
    place.write("group.toml", &scenario.replace("ID", r#"CORP\svc "billing" (é, >= 1)"#));
    let digest = |said: Said| said.ended(1).json()[0]["digest"].clone();
    let first = digest(place.real("run group.toml --seed 0 --out out --json"));
    assert_eq!(
        digest(place.real("replay out/group/0/scenario.toml --seed 0 --json")),
        first
    );
    place.real("shrink group.toml --seed 0 --to small.toml").ended(1);
    place.real("replay small.toml").ended(1).prints("reproduced");
    place
        .real("drill group.toml --only broker-crash --no-cures --out drill")
        .ended(1)
        .prints(r"CORP\svc");
}
