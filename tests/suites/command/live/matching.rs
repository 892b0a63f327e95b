//! Tests of matching inputs to outputs: searching for ids, sinks that hold more than a pipeline's results, and records
//! from envelopes.

use super::services::{OUTPUTS, exec};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    ids_are_found_within_rows,
    a_later_hop_searches_for_the_ids_of_the_source,
    #[ignore = "long"]
    a_shared_sink_has_other_rows_but_owes_its_own,
    #[ignore = "long"]
    at_most_once_is_untested_if_every_row_is_ignored,
    #[ignore = "long"]
    only_selected_records_and_rows_count,
    keys_and_headers_come_from_a_file,
    a_query_must_fit_its_database,
];

/// A sink that prints each stored id in the format `row`, where `&` stands for the id. The rows then pass through the
/// `sed` script `edit`.
fn sink(row: &str, edit: &str) -> String {
    format!(r#"sink = '''grep -o '[0-9][0-9]*' $TRIAL_STATE/rows | sed 's/.*/{row}/' | sed '{edit}' '''"#)
}

fn ids_are_found_within_rows(dir: &TestDir) {
    let run = |row, edit| {
        let entry = format!("{}, output_match = 'contains'", sink(row, edit));
        exec(dir, "stores", &[(OUTPUTS, &entry)])
    };
    let row = "Order &: your order & has shipped";
    run(row, "1i Welcome").ended(0);
    run(row, "4d").ended(1).prints("offset 3 of orders/0");
    run(row, "4p").ended(1).prints("duplicate-output");
    run("Welcome", "").ended(1).prints("missing-output");
    run("Order & has 4 items", "4d")
        .ended(2)
        .prints("may be there by chance");
}

fn a_later_hop_searches_for_the_ids_of_the_source(dir: &TestDir) {
    // The source lists more ids than the producer uses.
    let first =
        "pipelines = [{ source = 'seq 999', outputs = ['orders'], match = 'contains', guarantee = 'at-most-once' }, ";
    let search = ("json:order.id", "contains:value");
    let run = |mode| exec(dir, mode, &[("pipelines = [", first), search]);
    let correct = run("correct").ended(0);
    correct.prints("orders reached invoices (value)");
    assert!(!correct.out.contains("had no id"), "{}", correct.out);
    run("drops").ended(1).prints("of orders/0 (contains:value ");
    exec(dir, "correct", &[search])
        .ended(64)
        .prints("which ids to search for");
}

fn a_shared_sink_has_other_rows_but_owes_its_own(dir: &TestDir) {
    let run = |edit, shared| {
        let entry = format!("{}, shared = {shared}", sink("&", edit));
        exec(dir, "stores", &[(OUTPUTS, &entry)])
    };
    run("1i 77777", true).ended(0);
    run("1i 77777", false).ended(1).prints("invented-output");
    run("s/^/77777/", true).ended(1).prints("missing-output");
}

fn at_most_once_is_untested_if_every_row_is_ignored(dir: &TestDir) {
    for keys in ["shared = true", "output_match = 'contains'"] {
        let run = |edit| {
            let keys = format!("{}, {keys}", sink("&", edit));
            exec(dir, "stores", &[(OUTPUTS, &keys), ("exactly-once", "at-most-once")])
        };
        run("4d").ended(0);
        run("s/^/77777/").ended(2).prints("no output matches an input");
    }
}

fn only_selected_records_and_rows_count(dir: &TestDir) {
    let rows = r#"{"id": &, "kind": "seen"}\n{"id": &, "kind": "paid"}"#;
    let run = |edit, keys: &str| {
        let entry = format!("{}, output_match = 'json:id', {keys}", sink(rows, edit));
        exec(dir, "stores", &[(OUTPUTS, &entry)])
    };
    for by in ["json:kind", "contains"] {
        let paid = format!("only_outputs = {{ by = '{by}', keep = ['paid'] }}");
        run("", &paid).ended(0);
        run("8d", &paid).ended(1).prints("offset 3 of orders/0");
    }
    let below = |bound| {
        let keys = format!(
            "{}, shared = true, only_inputs = {{ by = 'json:order.id', below = {bound} }}",
            sink("&", "/^9$/d")
        );
        exec(dir, "stores", &[(OUTPUTS, &keys)])
    };
    below(9).ended(0);
    below(10).ended(1).prints("missing-output");
}

fn keys_and_headers_come_from_a_file(dir: &TestDir) {
    let record =
        r#"{"key": "17", "headers": ["event", "e"], "payload": "{\"order\": {\"id\": 17}, \"event\": \"e\"}"}"#;
    dir.write("orders.jsonl", record);
    let file = "values_file = 'orders.jsonl', envelopes = true, id_field = 'order.id', other_ids = { event = '${id}' }";
    for part in ["key", "header:event"] {
        let matches = format!("match = '{part}', output_match =");
        let edits = [(r#"value = '{"order": {"id": ${id}}}'"#, file), ("match =", &matches)];
        exec(dir, "correct", &edits).ended(0);
    }
    dir.write("orders.jsonl", "");
    dir.real("replay out/billing/0 --exec").ended(0);
}

fn a_query_must_fit_its_database(dir: &TestDir) {
    for (keys, message) in [
        (
            "database = 'billing', query = 'SELECT 1'",
            "`billing` is not a built-in database",
        ),
        (
            "database = 'cache', query = 'SELECT 1'",
            "a redis server, which needs `keys`",
        ),
        ("database = 'cache'", "a redis server, which needs `keys`"),
        (
            "database = 'cache', keys = 'a', field = 'id'",
            "a row of Redis has no `id`",
        ),
        ("database = 'cache', keys = 'a', collection = 'a'", "exclude each other"),
        ("keys = 'a'", "needs either `database` or `stub`"),
    ] {
        let cache = ("programs = [", "programs = [{ name = 'cache', database = 'redis' }, ");
        exec(dir, "correct", &[cache, (OUTPUTS, &format!("sink = {{ {keys} }}"))])
            .ended(64)
            .prints(message);
    }
}
