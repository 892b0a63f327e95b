//! Tests of how input text is decoded, and of how secrets are redacted from the output.

use std::fs;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    malformed_bytes_never_become_records_or_names,
    a_byte_order_mark_changes_no_record,
    an_ordinary_password_is_masked_where_it_is_quoted,
    a_secret_that_is_also_a_name_garbles_no_result,
    a_secret_cannot_be_varied,
];

const VALUES: &str = r#"
duration = "3s"
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 5, values_file = "values.jsonl" }]
"#;

fn malformed_bytes_never_become_records_or_names(dir: &TestDir) {
    dir.write("a.toml", VALUES);
    fs::write(
        dir.0.join("values.jsonl"),
        b"{\"a\": \"caf\xc3\xa9\"}\n{\"a\": \"5 \x80\"}\n",
    )
    .unwrap();
    for subcommand in ["lint", "run"] {
        let output = dir.real(&format!("{subcommand} a.toml")).ended(64);
        output
            .prints("values.jsonl cannot be read: line 2 is not valid UTF-8")
            .prints("hint: save the file as UTF-8");
    }

    let import = |group: &[u8], exit| {
        let file = [b"# Z\xfcrich\nmax.poll.records=5\ngroup.id=", group];
        fs::write(dir.0.join("consumer.properties"), file.concat()).unwrap();
        dir.real("init b.toml --from consumer.properties").ended(exit)
    };
    import(b"z\xfcrich", 64).prints("save the file as UTF-8");
    import(b"zurich", 0);
    assert!(dir.text("b.toml").contains("zurich"));
}

fn a_byte_order_mark_changes_no_record(dir: &TestDir) {
    let utf16 = |text: &str| Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(dir.0.join("a.toml"), utf16(VALUES)).unwrap();
    fs::write(dir.0.join("values.jsonl"), utf16(r#"{"a": "café €"}"#)).unwrap();
    dir.real("replay a.toml --seed 0 --out out");
    assert!(dir.text("out/a/0/scenario.toml").contains("café €"));
}

/// A password that is an ordinary word is not redacted everywhere, since Trial's own text may contain that word.
fn an_ordinary_password_is_masked_where_it_is_quoted(dir: &TestDir) {
    let assert_hides = |output: CommandOutput| {
        assert!(!format!("{}{}", output.prints("[redacted]").out, output.err).contains("changeit"))
    };
    dir.scenario("a", "loses/2", "");
    let set = "--set producers.app.config.ssl.key.password=changeit";
    assert_hides(
        dir.trial(&format!("run scenarios --seeds 2..4 --out out {set}"))
            .ended(1),
    );
    assert!(!dir.text("out/summary.json").contains("changeit"));
    for producer in ["absent", "a/b"] {
        let output = dir.trial(&format!("run scenarios {}", set.replace("app", producer)));
        assert_hides(output.ended(64));
    }
    dir.write("broken.toml", "[cluster.config]\n\"ssl.key.password\" = changeit\n");
    assert_hides(dir.trial("lint broken.toml").ended(64));
}

fn a_secret_that_is_also_a_name_garbles_no_result(dir: &TestDir) {
    let login = r#"config = { "ssl.key.password" = "billing-app" }"#;
    let scenario = VALUES
        .replace("shop", "billing-app")
        .replace(r#"values_file = "values.jsonl""#, login);
    dir.write("a.toml", &scenario);
    dir.real("replay a.toml --seed 0 --out out");
    let timeline = dir.text("out/a/0/timeline.json");
    assert!(timeline.contains("billing-app") && !timeline.contains("[redacted]"));
}

fn a_secret_cannot_be_varied(dir: &TestDir) {
    dir.scenario("a", "nothing", "");
    let output = dir.trial("run scenarios --vary producers.app.config.ssl.key.password=one,two");
    output.ended(64).prints("its values are secrets");
}
