//! Real programs, pipelines, templates, and faults injected at run time.

use std::collections::BTreeSet;

use super::*;
use crate::scenario::parse::parse_with_time;

const PROGRAMS: &str = "[[programs]]\nname = \"billing\"\ncount = 2\ncommand = \"python3 billing.py\"\n";
const PRODUCER: &str = "[[producers]]\nname = \"app\"\ntopic = \"orders\"\nrate = 1\n";
const WORKERS: &str = "[[workers]]\nname = \"audit\"\ntopics = [\"orders\"]\n";

fn pipeline(matches: &str) -> String {
    format!("[[pipelines]]\ninput = \"orders\"\noutputs = [\"invoices\"]\nmatch = \"{matches}\"\n")
}

fn fault(line: &str) -> String {
    format!("[[faults]]\nat = \"1s\"\n{line}\n")
}

fn warnings(text: &str) -> Vec<String> {
    let found = warnings_of(&format!("teaches = \"something\"\n{text}"));
    found.into_iter().map(|problem| problem.message).collect()
}

#[test]
fn a_command_is_a_shell_line_or_a_list() {
    assert_eq!(read(PROGRAMS).programs[0].argv(), ["sh", "-c", "python3 billing.py"]);
    let listed = read("[[programs]]\nname = \"b\"\ncommand = [\"java\", \"\", \"Billing.java\"]");
    assert_eq!(listed.programs[0].argv(), ["java", "", "Billing.java"]);
    assert_eq!((listed.programs[0].count, listed.cases), (1, None));
}

#[test]
fn an_empty_file_is_valid_and_new_keys_are_not_written_at_their_defaults() {
    reads_back(&read(""));
    let written = to_toml(&read(&format!("{TOPIC}{PRODUCER}")));
    for key in ["evidence", "wall_clock", "value", "programs", "pipelines"] {
        assert!(!written.contains(key), "{key} in {written}");
    }
}

#[test]
fn what_makes_a_scenario_judged_from_the_wire() {
    for (text, expected) in [
        (
            format!("{TOPIC}{PRODUCER}header_values = {{ id = \"${{id}}\" }}"),
            false,
        ),
        (format!("{TOPIC}{PRODUCER}value = \"${{id}}\""), true),
        ("evidence = \"wire\"".to_owned(), true),
        (PROGRAMS.to_owned(), true),
        (pipeline("key"), true),
    ] {
        assert_eq!(read(&text).is_judged_from_wire(), expected, "{text}");
    }
}

#[test]
fn headers_keep_their_order_and_may_have_any_name() {
    for (table, expected) in [
        (r#"{ to = "a", from = "${key}" }"#, &["to", "from"][..]),
        (r#"{ sometimes = "a" }"#, &["sometimes"]),
        (r#"{ "a.b\n\"\u007f" = "x\ny" }"#, &["a.b\n\"\x7f"]),
    ] {
        let scenario = read(&format!("{TOPIC}{PRODUCER}header_values = {table}"));
        let names: Vec<_> = scenario.producers[0]
            .header_values
            .iter()
            .map(|(name, _)| name)
            .collect();
        assert_eq!(names, expected);
        reads_back(&scenario);
    }
}

#[test]
fn faults_may_name_what_real_clients_create() {
    for line in [
        "kill = \"leader of later/7\"",
        "kill = \"coordinator of anyone\"",
        "delete_topic = \"later\"",
        "when = \"lag(anyone) >= 1\"\nkill = \"broker 1\"",
    ] {
        let text = fault(line);
        assert!(refused(&text).contains("there is no"), "{line}");
        read(&format!("{PROGRAMS}{text}"));
        let served = parse_with_time("test", Sources::one("test.toml", &text), None).unwrap();
        assert_eq!(served.scenario, read(&format!("evidence = \"wire\"\n{text}")));
        reads_back(&served.scenario);
    }
}

#[test]
fn each_seed_keeps_the_leniency_and_the_wall_clock() {
    let text = format!("[cluster]\nbrokers = [3, 5]\n{}", fault("kill = \"leader of later/0\""));
    let mut scenario = parse_with_time("test", Sources::one("test.toml", &text), None)
        .unwrap()
        .scenario;
    scenario.wall_clock = Some(1_800_000_000_000);
    let case = scenario.case(9);
    assert_eq!((case.evidence, case.wall_clock), (Evidence::Wire, scenario.wall_clock));
    reads_back(&case);
}

#[test]
fn programs_and_the_external_client_are_targets() {
    for client in ["client external", "client billing/2"] {
        for line in [
            format!("partition = [[\"{client}\"]]"),
            format!("one_way = {{ from = \"all\", to = \"{client}\" }}"),
            format!("link = {{ from = \"{client}\", to = \"all\", drop = 0.5 }}"),
            format!("hold = {{ from = \"{client}\", to = \"all\", api = \"Produce\" }}"),
            format!("drop = {{ from = \"all\", to = \"{client}\", api = \"Produce\", response = true }}"),
        ] {
            reads_back(&read(&format!("{PROGRAMS}{}", fault(&line))));
        }
    }
    for kind in ["kill", "stop", "restart", "pause"] {
        read(&format!(
            "{PROGRAMS}{}",
            fault(&format!("{kind} = \"client billing/2\""))
        ));
    }
    let old = format!("{TOPIC}{}", WORKERS.replace("audit", "external"));
    read(&format!("{old}{}", fault("stop = \"client external/1\"")));
    assert!(refused(&format!("{old}{}", fault("stop = \"client external\""))).contains("only its connections"));
}

#[test]
fn a_nemesis_without_weights_aims_mostly_at_the_programs() {
    let scenario = read(&format!("duration = \"1h\"\n{TOPIC}{PROGRAMS}[nemesis]"));
    let plan = nemesis::plan(&scenario, 1);
    let is_program = |target: String| target.starts_with("client billing/");
    let aimed = plan
        .iter()
        .filter(|planned| {
            planned
                .fault
                .targets()
                .iter()
                .any(|(_, target)| is_program(target.to_string()))
        })
        .count();
    assert!(
        plan.len() < 2 * aimed && aimed < plan.len(),
        "{aimed} of {}",
        plan.len()
    );
}

#[test]
fn the_nemesis_draws_programs_only_for_faults_that_real_processes_can_have() {
    let victims = |weight: &str| -> Vec<String> {
        let nemesis = format!("[nemesis]\ninterval = \"1s\"\nweights = {{ {weight} = 1 }}");
        let plan = nemesis::plan(&read(&format!("{TOPIC}{WORKERS}{PROGRAMS}{nemesis}")), 1);
        let targets = plan.iter().map(|planned| planned.fault.targets()[0].1.to_string());
        targets.collect::<BTreeSet<_>>().into_iter().collect()
    };
    for weight in [
        "kill_worker",
        "restart_worker",
        "pause_worker",
        "stop_worker",
        "link_client",
    ] {
        assert_eq!(
            victims(weight),
            ["client audit/1", "client billing/1", "client billing/2"],
            "{weight}"
        );
    }
    for weight in ["slow_worker", "stuck_poll"] {
        assert_eq!(victims(weight), ["client audit/1"], "{weight}");
    }
}

#[test]
fn messages_about_programs_and_pipelines() {
    let program = |keys: &str| format!("[[programs]]\n{keys}");
    let on_programs = |line: &str| format!("{PROGRAMS}{}", fault(line));
    let files = [
        program("name = \"b\"\ncommand = []"),
        program("name = \"b\"\ncommand = [\"java\", 1]"),
        program("name = \"b\"\ncommand = \"a\\u0000\""),
        program("name = \"external\"\ncommand = \"true\""),
        format!(
            "{PROGRAMS}{}",
            program("name = \"billing\"\ncount = 63\ncommand = \"true\"")
        ),
        on_programs("slow_program = { target = \"client billing/1\", factor = 2 }"),
        on_programs("stuck_poll = \"client billing/1\""),
        on_programs("clock = { target = \"broker 1 and client billing/1\", jump = \"1s\" }"),
        on_programs("kill = \"client billing/3\""),
        on_programs("kill = \"leader of no:topic/0\""),
        fault("pause = \"broker 1 and client external\""),
        fault("partition = [[\"client external/1\"]]"),
        format!("{PROGRAMS}{PRODUCER}"),
        pipeline("json:a..b"),
        "[[pipelines]]\ninput = \"a\"\noutputs = []\nmatch = \"key\"\nguarantee = \"exactly_once\"".to_owned(),
        "[[pipelines]]\ninput = \"a\"\noutputs = [\"a\", \"b\", \"b\", \"c d\"]\nmatch = \"key\"".to_owned(),
        format!("{TOPIC}{PRODUCER}value = \"${{guid}}\"\nheader_values = {{ price = \"5$\" }}"),
        "wall_clock = 7258118400001".to_owned(),
    ];
    insta::assert_snapshot!("programs", messages(&files, refused));
}

#[test]
fn lint_is_quiet_about_topics_that_programs_may_use() {
    let nemesis = "[nemesis]\nweights = { kill_worker = 1 }";
    for text in [
        format!("{TOPIC}{PROGRAMS}{nemesis}"),
        format!("expect = [\"lost-write\"]\n{TOPIC}{PRODUCER}{PROGRAMS}"),
    ] {
        assert_eq!(warnings(&text), [""; 0], "{text}");
    }
}

#[test]
fn lint_warns_if_a_pipeline_cannot_identify_its_input() {
    let json = "value = '{\"order\": {\"id\": ${id}, \"key\": \"${key}\"}}'";
    for (matches, producer, reason) in [
        (
            "key",
            "keys = { distribution = \"uniform\", count = 9 }",
            Some("keys repeat"),
        ),
        ("key", "", Some("no keys")),
        ("header:id", "header_values = { id = \"${id}\" }", None),
        ("header:header-1", "headers = 1", None),
        (
            "header:id",
            "header_values = { id = \"${key}\" }",
            Some("no header `id`"),
        ),
        ("json:order.id", json, None),
        ("json:order.key", json, Some("the field `order.key`")),
        ("json:id", "", Some("the field `id`")),
    ] {
        let found = warnings(&format!("{TOPIC}{PRODUCER}{producer}\n{}", pipeline(matches)));
        match reason {
            Some(reason) => assert!(found.len() == 1 && found[0].contains(reason), "{matches}: {found:?}"),
            None => assert_eq!(found, [""; 0], "{matches}"),
        }
    }
}

#[test]
fn every_form_of_an_injected_fault_gives_the_same_plan() {
    let expected =
        read("evidence = \"wire\"\n[[faults]]\nat = \"0s\"\nfor = \"90s\"\nkill = \"leader of orders/0\"").faults;
    for text in [
        "kill leader of orders/0 for 90s",
        "  kill the leader of orders/0  for 1m 30s\n",
        "kill = \"leader of orders/0\", for = \"90s\"",
        "for = \"90s\"\nkill = \"leader of orders/0\"\n",
    ] {
        assert_eq!(parse_fault(&read(""), text).as_ref(), Ok(&expected), "{text}");
    }
}

#[test]
fn injected_faults_are_expanded_with_times_from_now() {
    for (text, expected) in [
        ("delete_topic later", &[(0, None)][..]),
        ("at = \"1h\", kill = \"broker 1\"", &[(3_600, None)]),
        (
            "pause = \"broker 1\", every = \"1m\", times = 3, for = \"1s\"",
            &[(0, Some(1)), (60, Some(61)), (120, Some(121))],
        ),
        (
            "rolling_restart = { workers = \"billing\", every = \"2m\", down = \"1s\" }",
            &[(0, Some(1)), (120, Some(121))],
        ),
    ] {
        let plan = parse_fault(&read(PROGRAMS), text).unwrap();
        let times = plan
            .iter()
            .map(|one| (one.at.as_secs(), one.until.map(|until| until.as_secs())));
        assert_eq!(times.collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn messages_about_injected_faults() {
    let texts = [
        "",
        "kil broker 1",
        "kill",
        "kill broker 9",
        "kill broker 1 for ever",
        "kill client external",
        "partition broker 1",
        "kill = broker 1",
        "kill = \"broker 1\", fro = \"5s\"",
        "for = \"5s\"",
        "kill = \"broker 1\", every = \"5s\"",
        "rolling_restart = { brokers = true }, every = \"1m\", times = 334",
        "kill = \"broker 1\", every = \"365d\", times = 1000",
    ];
    let scenario = read("");
    let shown = messages(&texts, |text| parse_fault(&scenario, text).unwrap_err());
    insta::assert_snapshot!("injected", shown);
    for huge in [format!("kill = {}", "[".repeat(16_000)), "kill all".repeat(9_000)] {
        assert!(parse_fault(&scenario, &huge).is_err());
    }
}

proptest! {
    #[test]
    fn no_text_breaks_the_reader_of_injected_faults(
        entry in prop::sample::select(crate::faults::registry::REGISTRY),
        start in 0usize..80,
        length in 0usize..6,
        put in "[\\PC\n]{0,3}|[ =,\"0-9{}]{0,3}",
    ) {
        let mut text: Vec<char> = format!("{} = {}, for = \"1s\"", entry.key.name, entry.examples[0]).chars().collect();
        text.splice(start.min(text.len())..(start + length).min(text.len()), put.chars());
        match parse_fault(&read(PROGRAMS), &String::from_iter(text)) {
            Ok(plan) => prop_assert!((1..=1_000).contains(&plan.len())),
            Err(message) => prop_assert!(message.contains("; "), "no way out in: {message}"),
        }
    }
}

#[test]
fn mistakes_in_a_deployment_are_named() {
    let store = "[[programs]]\nname = \"store\"\ncommand = \"store\"\n";
    let hold = |keys: &str| fault(&format!("hold = {{ from = \"client billing/1\", {keys} }}"));
    for (more, expected) in [
        ("depends_on = [\"stor\"]\n".to_owned(), "did you mean `store`?"),
        ("depends_on = [\"billing\"]\n".to_owned(), "depends on itself"),
        ("aliases = [\"db:5432\"]\n".to_owned(), "is not a host name"),
        ("env = { PORT = 8080 }\n".to_owned(), "put the value in quotes"),
        (
            "[cluster]\naliases = [\"kafka\"]\n".to_owned(),
            "is not a host and a port",
        ),
        (hold("to = \"client store/1\""), "exactly one of `api` and `exchange`"),
        (hold("to = \"broker 1\", exchange = \"*\""), "is not a program"),
        (hold("to = \"client store/1\", exchange = \"*\""), "in real time"),
        (
            fault("kill = \"broker 1\"\nwhen = \"calls(billing, db) >= 1\""),
            "`db` is not one of",
        ),
    ] {
        let error = refused(&format!("{store}{PROGRAMS}{more}"));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_stub_refuses_what_it_cannot_serve() {
    let program = |keys: &str| format!("[[programs]]\nname = 'api'\n{keys}");
    let response = |keys: &str| format!("stub = {{ kind = 'http', responses = [{{ {keys} }}] }}");
    reads_back(&read(&program("stub = 'smtp'")));
    reads_back(&read(&program(&response(r#"body = "a\n'b'""#))));
    for (keys, expected) in [
        ("stub = 'http'\ncommand = 'api'", "exclude each other"),
        ("stub = 'http'\ncount = 2", "one instance"),
        ("stub = { kind = 'http', ports = [] }", "names no port"),
        ("stub = { kind = 'smtp', responses = [] }", "only for an `http` stub"),
        (
            "command = 'api'\n[[pipelines]]\nsource = 'ls'\nsink = { stub = 'api' }\nmatch = 'value'",
            "is not a stub",
        ),
        (&response("path = 'charges'"), "starts with `/`"),
        (&response(r#"headers = { A = "b\nC: d" }"#), "one line"),
    ] {
        assert!(refused(&program(keys)).contains(expected), "{keys}");
    }
}

#[test]
fn disk_faults_need_a_real_program_in_virtual_time() {
    let stub = "[[programs]]\nname = \"mail\"\nstub = \"http\"\n";
    let error = |time: &str, line: &str| {
        let text = format!("time = \"{time}\"\n{TOPIC}{PRODUCER}{PROGRAMS}{stub}{}", fault(line));
        let error = parse("test", "test.toml", &text).err();
        error.map(|error| error.render(false)).unwrap_or_default()
    };
    for line in [
        "power_loss = 'client billing/1'",
        "disk_full = 'client billing/1'",
        "disk_error = 'client billing/1'",
        "stuck_disk = 'client billing/1'",
        "slow_disk = { target = 'client billing/1', factor = 10 }",
    ] {
        assert_eq!(error("virtual", line), "");
        assert!(error("real", line).contains("does not control a program's disk"));
        assert!(error("virtual", &line.replace("billing", "app")).contains("has no disk"));
        assert!(error("virtual", &line.replace("billing", "mail")).contains("is a stub"));
    }
    for line in ["wipe = 'client billing/1'", "bit_rot = 'client billing/1'"] {
        assert!(error("virtual", line).contains("only to the disks of brokers"));
    }
}

#[test]
fn the_keys_of_a_container_read_back_or_are_refused() {
    let program = |keys: &str| format!("[[programs]]\nname = 'db'\n{keys}");
    let sink = |keys: &str| format!("image = 'a'\n[[pipelines]]\nsource = 'ls'\nsink = {{ {keys} }}\nmatch = 'value'");
    for keys in [
        "image = 'postgres:16'\ndatabase = 'postgresql'\ncommand = ['-c', 'fsync=off']",
        "image = 'docker-archive:all.tar:shop/db:1'\nentrypoint = []",
        &sink("program = 'db', command = ['cat', '/data/ids']"),
    ] {
        reads_back(&read(&program(keys)));
    }
    for (keys, expected) in [
        ("image = '--help'", "not the name of an image"),
        ("image = 'oci:'", "followed by a path"),
        ("image = 'a'\nstub = 'http'", "exclude each other"),
        ("command = 'a'\nuser = 'b'", "needs an `image`"),
        ("image = 'a'\nvolumes = ['data']", "not an absolute path"),
        ("image = 'a'\nvolumes = ['/a/../..']", "not an absolute path"),
        ("image = 'a'\nvolumes = ['a/b:/c']", "neither a name nor a path"),
        ("image = 'a'\nvolumes = ['a:/b:z']", "neither `ro` nor `rw`"),
        ("image = 'a'\nvolumes = ['/a', 'b:/a/']", "mounted twice"),
        ("image = 'a'\ncache_first_start = true", "give it a `ready`"),
        (
            "image = 'a'\ndatabase = { kind = 'mysql', init = ['a.sql'] }",
            "only for an installed server",
        ),
        (&sink("program = 'other', command = 'ls'"), "no program `other`"),
        (&sink("program = 'db'"), "`command`"),
    ] {
        assert!(refused(&program(keys)).contains(expected), "{keys}");
    }
}
