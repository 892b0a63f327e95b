//! Runs the runbook's checks and commands in bash, with shell functions standing in for Kafka's tools.

use std::process::Command;

use super::*;

/// Runs a script in a runbook's folder. Returns its stdout on success, and its stderr on failure.
fn bash(results: &Results, script: &str) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    save(results, &[], folder.path()).unwrap();
    let output = Command::new("bash")
        .args(["-c", &format!("source runbook/checks.sh\n{script}")])
        .current_dir(folder.path())
        .output()
        .unwrap();
    if output.status.success() {
        Ok(String::from_utf8(output.stdout).unwrap())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}

/// The output of `kafka-topics.sh --describe` for `audit`. Each partition is given as (replicas, ISR, extra columns).
fn described(min_isr: u32, partitions: &[(&str, &str, &str)]) -> String {
    let count = partitions.len();
    let configs = format!("cleanup.policy=compact,delete,min.insync.replicas={min_isr},retention.ms=5");
    let mut text =
        format!("Topic: audit\tTopicId: x\tPartitionCount: {count}\tReplicationFactor: 1\tConfigs: {configs}\n");
    for (index, (replicas, isr, more)) in partitions.iter().enumerate() {
        let leader = if isr.is_empty() { "none" } else { &isr[..1] };
        text += &format!(
            "\tTopic: audit\tPartition: {index}\tLeader: {leader}\tReplicas: {replicas}\tIsr: {isr}{more}\tElr: \n"
        );
    }
    text
}

#[test]
fn each_check_passes_and_fails_where_it_should() {
    const FITS: &str = "plan_fits runbook/step-1-plan-1.json runbook/step-1-undo-1.json";
    const DONE: &str = "plan_is_done runbook/step-1-plan-1.json";
    let [old, new, lagging] = [("1", "1", ""), ("1,2,3", "3,1,2", ""), ("1,2,3", "1,2", "")];
    let moving = ("1,2,3", "1", "\tAdding Replicas: 2,3\tRemoving Replicas: ");
    // Each case ends with the expected error message, which is empty if the check should pass.
    let cases = [
        ("all_in_sync", described(1, &[old, new]), ""),
        ("all_in_sync", described(1, &[("1,2,3", "1,2", "\tObservers: 3")]), ""),
        ("all_in_sync", described(1, &[old, lagging]), "audit/1 has 2 of 3"),
        ("all_in_sync", described(1, &[("1", "", "")]), "audit/0 has 0 of 1"),
        ("all_in_sync", described(1, &[moving]), "is being reassigned"),
        ("all_in_sync", String::new(), "describes no topic"),
        (FITS, described(1, &[old]), ""),
        (FITS, described(2, &[new]), ""),
        (
            FITS,
            described(1, &[("2", "2", "")]),
            "is now on 2, so the plan is out of date",
        ),
        (FITS, described(2, &[old]), "first lower its min.insync.replicas to 1"),
        (
            FITS,
            described(1, &[old]).replace("audit", "other"),
            "audit/0 does not exist",
        ),
        ("plan_is_done runbook.md", described(1, &[new]), "is not a plan"),
        (DONE, described(1, &[new]), ""),
        (DONE, described(1, &[old]), "audit/0 is on 1,"),
        (DONE, described(1, &[lagging]), "with 1,2 in sync"),
        (DONE, described(1, &[new, moving]), "audit/1 is being reassigned"),
        ("have_in_sync 3 audit", described(1, &[new]), ""),
        (
            "have_in_sync 3 audit",
            described(1, &[new, old]),
            "audit/1 has 1 in sync",
        ),
        ("have_partitions 2 audit", described(1, &[old, old]), ""),
        ("have_partitions 2 audit", described(1, &[old]), "has 1 partitions"),
        (
            "have_setting cleanup.policy compact,delete audit",
            described(1, &[old]),
            "",
        ),
        (
            "have_setting min.insync.replicas 2 audit",
            described(1, &[old]),
            "does not have",
        ),
        ("setting_fits retention.ms 5 7 audit", described(1, &[old]), ""),
        ("setting_fits flush.ms 5 7 audit", described(1, &[old]), ""),
        (
            "setting_fits retention.ms 6 7 audit",
            described(1, &[old]),
            "has retention.ms=5",
        ),
        ("can_stop 1", described(2, &[new]), ""),
        ("can_stop 3", described(2, &[old, lagging]), ""),
        ("can_stop 2", described(2, &[lagging]), "takes no writes"),
        ("can_stop 1", described(1, &[old]), "takes no writes"),
    ];
    let results = results(vec![one_replica("audit", 1, 1)]);
    for (check, described, complaint) in cases {
        match bash(
            &results,
            &format!("kafka-topics.sh() {{ printf '{described}'; }}\n{check}"),
        ) {
            Ok(_) => assert_eq!(complaint, "", "{check} passed on\n{described}"),
            Err(message) => assert!(
                !complaint.is_empty() && message.contains(complaint),
                "{check}: {message}{described}"
            ),
        }
    }
}

#[test]
fn a_resource_is_reconciled_once_the_operator_has_seen_and_finished_its_change() {
    let results = results(vec![one_replica("audit", 1, 1)]);
    for (state, is_done) in [
        ("2 2 True", true),
        ("2 1 True", false),
        ("2 2 ", false),
        ("2 2 Trueongoing", false),
    ] {
        let script = format!("kubectl() {{ printf '{state}'; }}\nis_reconciled kafkatopic/audit");
        assert_eq!(bash(&results, &script).is_ok(), is_done, "{state}");
    }
}

#[test]
fn a_name_reaches_a_tool_as_one_argument_and_never_as_an_option() {
    let operations = vec![
        alter(ODD, "flush.ms", 1, 2),
        quota(Some(ODD), None),
        add_partitions("-a.b", 4),
    ];
    let results = results(vec![procedure("odd", ODD, operations)]);
    let page = runbook(&results).page;
    let mut script = "show() { printf '<%s>' \"$@\"; }\n".to_owned();
    for name in ["kafka-configs.sh", "kafka-topics.sh", "wait_until", "setting_fits"] {
        script += &format!("{name}() {{ show \"$@\"; }}\n");
    }
    let mut fence = None;
    for line in page.lines().skip_while(|line| !line.starts_with("## Step")) {
        match fence {
            Some(end) if line == end => fence = None,
            Some(_) => script += &format!("{line}\n"),
            None => fence = line.strip_suffix("sh").filter(|start| start.starts_with("```")),
        }
    }
    let printed = bash(&results, &script).unwrap();
    for kind in ["topics", "users"] {
        assert_eq!(
            printed.matches(&format!("<{kind}><--entity-name={ODD}>")).count(),
            2 + usize::from(kind == "users")
        );
    }
    assert!(printed.contains(r"<--topic=-a\.b>"), "{printed}");
}
