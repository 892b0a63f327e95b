//! User-supplied names are only data: no name can escape the output folder, or become a command in the printed output.

use std::process::Command;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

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

fn files_stay_in_the_output_folder(dir: &TestDir) {
    dir.draw_plots();
    let names = [
        "...toml",
        "a.b.toml",
        "%2E%2E.toml",
        "a:b.toml",
        "a%3Ab.toml",
        "plain.toml",
    ];
    let compares = ["x/../../../escaped", "acks 1/all", "acks 1%2Fall"];
    let mut command = dir.command("run --out deep/er/out");
    for (index, name) in names.iter().enumerate() {
        let text = format!("{SCENARIO}compare = \"{}\"", compares[index / 2]);
        dir.write(&format!("scenarios/{name}"), &text);
        command.arg(format!("scenarios/{name}"));
    }
    let output = CommandOutput::by(&mut command).ended(1);
    let files = dir.files();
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
    let report = output
        .out
        .lines()
        .find_map(|line| line.strip_prefix("report to open: "));
    assert!(
        dir.0.join(report.expect("a report is named")).is_file(),
        "{}",
        output.out
    );
    dir.trial("replay scenarios/...toml --seed 1 --out deep/er/out")
        .ended(1);
    assert!(dir.files().iter().all(|file| file.starts_with("deep/er/out/")));
}

fn a_name_cannot_start_a_line_or_a_workflow_command(dir: &TestDir) {
    let printed = |name: &str| {
        let file = format!("scenarios/{name}.toml");
        dir.write(&file, &format!("{SCENARIO}expect = [\"duplicate\"]"));
        let run = CommandOutput::by(dir.command("run --annotations --out out").arg(&file)).ended(1);
        let merge = dir.trial("merge out").ended(1);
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

fn a_shell_reads_the_replay_command_back(dir: &TestDir) {
    for name in HOSTILE {
        let file = format!("scenarios/{name}.toml");
        dir.write(&file, SCENARIO);
        let output = CommandOutput::by(dir.command("run").arg(&file)).ended(1);
        let script = format!("trial() {{ printf '%s|' \"$@\"; }}; {}", output.last_line());
        let shell = CommandOutput::by(Command::new("bash").args(["-c", &script]).current_dir(&dir.0)).ended(0);
        assert_eq!(shell.out, format!("replay|{file}|--seed|0|--digest|0000000000005bd1|"));
    }
}

fn any_group_id_survives_a_kept_file_a_drill_and_shrinking(dir: &TestDir) {
    let scenario = r#"
        duration = "12s"
        cluster = { config = { "offsets.topic.num.partitions" = 1 } }
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 4 }]
        workers = [{ name = "billing", count = 2, group = 'ID', topics = ["orders"] }]
        faults = [{ at = "5s", for = "1s", when = 'lag(ID) >= 1', pause = 'the coordinator of ID' }]
        measures = [{ that = 'lag(ID)', below = 1 }]"#;
    dir.write("group.toml", &scenario.replace("ID", r#"CORP\svc "billing" (é, >= 1)"#));
    let digest = |output: CommandOutput| output.ended(1).json()[0]["digest"].clone();
    let first = digest(dir.real("run group.toml --seed 0 --out out --json"));
    assert_eq!(
        digest(dir.real("replay out/group/0/scenario.toml --seed 0 --json")),
        first
    );
    dir.real("shrink group.toml --seed 0 --to small.toml").ended(1);
    dir.real("replay small.toml").ended(1).prints("reproduced");
    dir.real("drill group.toml --only broker-crash --no-cures --out drill")
        .ended(1)
        .prints(r"CORP\svc");
}
