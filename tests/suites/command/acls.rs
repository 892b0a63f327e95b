//! Tests of `trial acls`, and of how a run reports denied requests.

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    the_printed_acls_suffice_and_each_is_needed,
    a_run_without_an_authorizer_has_no_acls,
];

const SHOP: &str = r#"duration = "4s"
settle = "8s"
seeds = "0..1"
topics = [{ name = "orders" }, { name = "invoices" }, { name = "unused" }]
producers = [{ name = "checkout", topic = "orders", rate = 5 }]
cluster.config = { "group.initial.rebalance.delay.ms" = 0, "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }

[[workers]]
name = "billing"
topics = ["orders"]
program = "transform"
output_topic = "invoices"
producer = { "transactional.id" = "billing" }
commit = "transaction"
transactions = { duration = "500ms" }
"#;

const MINIMAL_ACLS: &str = r#"[authorizer]
acls = [
    { user = "billing", allow = ["Write"], topic = "invoices" },
    { user = "billing", allow = ["Read"], topic = "orders" },
    { user = "billing", allow = ["Read"], group = "billing" },
    { user = "billing", allow = ["Write"], transactional_id = "billing-1" },
    { user = "checkout", allow = ["Write"], topic = "orders" },
]
"#;

fn the_printed_acls_suffice_and_each_is_needed(dir: &TestDir) {
    let run = |authorizer: &str| {
        dir.write("shop.toml", &format!("{SHOP}{authorizer}"));
        dir.real("run shop.toml")
    };
    run("[authorizer]\nallow_everyone_if_no_acl_found = true").ended(0);
    assert_eq!(dir.real("acls").ended(0).out, MINIMAL_ACLS);

    let sufficient = run(MINIMAL_ACLS).ended(0);
    assert!(!sufficient.out.contains("was refused"), "{}", sufficient.out);
    for entry in MINIMAL_ACLS.lines().filter(|line| line.contains("user")) {
        let lacking = run(&MINIMAL_ACLS.replace(entry, ""));
        assert_ne!(lacking.prints("was refused").exit, 0, "{entry} is not needed");
    }
}

fn a_run_without_an_authorizer_has_no_acls(dir: &TestDir) {
    dir.real("acls").ended(64).prints("name the folder of a run");
    dir.write("shop.toml", SHOP);
    dir.real("run shop.toml").ended(0);
    dir.real("acls").ended(4).prints("allow_everyone_if_no_acl_found");
}
