//! Tests the sequence of events that a finding about real programs shows, and that it makes no unsupported claims.

use tests::report::{Report, assert_in_order};

use super::exec::billing;
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_loss_shows_the_failed_calls_and_the_line_about_the_record,
    a_repeat_shows_the_request_that_was_sent_twice,
    a_repeat_shows_every_delivery,
    a_loss_shows_the_backlog,
    #[ignore = "long"]
    an_early_commit_is_claimed_only_with_evidence,
    a_stall_shows_the_last_request_and_line_but_no_old_error,
    #[ignore = "long"]
    lines_are_shown_in_real_time_and_from_the_recording,
    the_first_sentence_names_a_neighbours_extra_output_in_every_format,
    the_first_sentence_says_that_a_service_has_stopped_only_if_it_has,
    the_first_sentence_names_the_missing_topic_but_no_optional_one,
    the_first_sentence_names_a_position_that_was_never_reset,
    #[ignore = "long"]
    an_error_is_blamed_only_if_the_fault_free_part_lacks_it,
];

const EXEC: &str = "run billing.toml --exec --out out";

/// Writes the billing scenario with [`super::shipping`] as its program, the API, and the API's rows as its sink.
fn shipping(dir: &TestDir, mode: &str, fault: &str) {
    billing(dir, mode, "exactly-once", &format!("faults = [{{ {fault} }}]"));
    let executable = serde_json::to_string(&std::env::current_exe().unwrap()).unwrap();
    let api = format!("programs = [{{ name = 'api', command = [{executable}, '--shipping', 'api'] }}, ");
    edit(dir, "--billing", "--shipping");
    edit(dir, "programs = [", &api);
    edit(dir, r#"outputs = ["invoices"]"#, "sink = 'cat $TRIAL_STATE/rows'");
    edit(dir, r#"duration = "5s""#, "duration = '7s'");
}

/// Writes the billing scenario with [`super::shipping`] as its program, in a mode that writes to a topic.
fn forwarding(dir: &TestDir, mode: &str, faults: &str) {
    billing(dir, mode, "at-least-once", faults);
    edit(dir, "--billing", "--shipping");
}

fn edit(dir: &TestDir, old: &str, new: &str) {
    let text = dir.text("billing.toml");
    assert!(text.contains(old), "{old}");
    dir.write("billing.toml", &text.replace(old, new));
}

/// The first block of output lines that begin with a time. A hunt repeats that block in its summary.
fn steps(output: &CommandOutput) -> Vec<String> {
    let is_step = |line: &&str| {
        line.split_once(" s ")
            .is_some_and(|(time, _)| time.parse::<f64>().is_ok())
    };
    output
        .out
        .lines()
        .map(str::trim)
        .skip_while(|line| !is_step(line))
        .take_while(is_step)
        .map(str::to_owned)
        .collect()
}

/// Asserts that the text before the first finding's `Result:` names a symptom and contains `parts` in order. Returns
/// that text.
#[track_caller]
fn assert_leads<'a>(output: &'a CommandOutput, parts: &[&str]) -> &'a str {
    let found = output.out.lines().find_map(|line| line.split_once(". Result: "));
    let (lead, _) = found.unwrap_or_else(|| panic!("no first sentence in {}", output.out));
    let headline = lead.split(". In full: ").next().unwrap();
    let symptoms = [" is missing from ", " is duplicated in ", "records stopped reaching "];
    assert!(symptoms.iter().any(|symptom| headline.contains(symptom)), "{headline}");
    let mut rest = lead;
    for part in parts {
        (_, rest) = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in {lead}"));
    }
    lead
}

/// Runs a mode that writes to a topic, and fails without a fault.
fn forward(dir: &TestDir, mode: &str) -> CommandOutput {
    forwarding(dir, mode, "");
    dir.real(&format!("{EXEC} --junit junit.xml")).ended(1)
}

#[track_caller]
fn assert_omits(output: &CommandOutput, parts: &[&str]) {
    for part in parts {
        assert!(!output.out.contains(part), "`{part}` in {}", output.out);
    }
}

fn a_loss_shows_the_failed_calls_and_the_line_about_the_record(dir: &TestDir) {
    shipping(dir, "skips", "at = '4s', for = '1s', kill = 'client api/1'");
    for line in [
        EXEC,
        "replay out/billing/0",
        "hunt billing.toml --exec --trials 1 --no-shrink --out hunt",
    ] {
        let output = dir.real(line).ended(1);
        let (_, rest) = output.out.split_once("(json:order.id ").unwrap();
        let (id, _) = rest.split_once(')').unwrap();
        let printed = format!(r#"billing/1 printed: could not ship {{"order": {{"id": {id}}}}}"#);
        let expected = [
            "api/1 was killed",
            "to api/1: refused",
            &printed,
            "api/1 started",
            "sent OffsetCommit",
        ];
        assert_in_order(&steps(&output), &expected);
        assert_in_order(&steps(&output), &["billing/1 received offset", &printed]);
        assert!(steps(&output).len() <= 12, "{}", output.out);
        let parts = [
            "sent a connection request to api/1 (refused)",
            "printed `could not ship",
            "committed past it",
        ];
        assert_leads(&output, &parts);
        assert_omits(&output, &["before it had", "no cache", "\u{1b}", "exited"]);
    }
}

fn a_repeat_shows_the_request_that_was_sent_twice(dir: &TestDir) {
    let hold = "hold = { from = 'client api/1', to = 'client billing/1', exchange = '*', response = true }";
    shipping(dir, "retries", &format!("at = '4s', for = '1500ms', {hold}"));
    dir.draw_plots();
    let output = dir.real(EXEC).ended(1);
    output
        .prints("billing/1 received it only once")
        .prints("and POST /parcels again at");
    let sent = "billing/1 sent POST /parcels to api/1";
    let expected = [
        "fault started",
        sent,
        "api/1 did send a response",
        sent,
        "sent OffsetCommit",
    ];
    assert_in_order(&steps(&output), &expected);
    let exchange = [
        "api/1: received POST /parcels request from billing/1",
        "billing/1: received POST /parcels response from api/1: 201",
    ];
    assert_in_order(&Report::read(&dir.0.join("out/billing/0")).events(), &exchange);
}

fn a_repeat_shows_every_delivery(dir: &TestDir) {
    let fault = "at = '4s', for = '1s', when = 'calls(billing/1, api) >= 1', kill = 'client billing/1'";
    shipping(dir, "retries", fault);
    let output = dir.real(EXEC).ended(1);
    let sent = "sent POST /parcels";
    let expected = ["delivery 1 of 2", sent, "billing/1 was killed", "delivery 2 of 2", sent];
    assert_in_order(&steps(&output), &expected);
    assert_omits(&output, &["/parcels again"]);
    assert_leads(&output, &[sent, "was killed", "received it again", sent]);
}

fn a_loss_shows_the_backlog(dir: &TestDir) {
    shipping(dir, "overflows", "at = '4s', for = '10s', kill = 'client billing/1'");
    edit(dir, "'7s'", "'15s'");
    edit(dir, "rate = 20", "rate = 30");
    let output = dir.real(EXEC).ended(1);
    let expected = ["billing/1 was killed", "billing/1 started", "from a backlog of"];
    assert_in_order(&steps(&output), &expected);
    assert_omits(output.prints("It was working off a backlog"), &["before it had"]);
}

fn an_early_commit_is_claimed_only_with_evidence(dir: &TestDir) {
    let kill = "at = '4s', for = '500ms', when = 'responses(OffsetCommit, billing/1) >= 1', kill = 'client billing/1'";
    shipping(dir, "commits-first", kill);
    dir.real(EXEC)
        .ended(1)
        .prints("before it had sent anything more to api/1");

    let faults = format!("faults = [{{ {kill} }}]");
    billing(dir, "drops", "at-least-once", &faults);
    let output = dir.real(EXEC).ended(1);
    let omitted = ["before it had", "commits early", "backlog"];
    assert_omits(output.prints("but never sent an output"), &omitted);

    forwarding(dir, "produces-last", &faults);
    let output = dir.real(EXEC).ended(1);
    output
        .prints("before it had sent the output")
        .prints("It commits early: it passed offset");
}

fn a_stall_shows_the_last_request_and_line_but_no_old_error(dir: &TestDir) {
    forwarding(dir, "stalls", "");
    let output = dir.real(EXEC).ended(1);
    output.prints("the last request of billing/1's producer was Produce to broker 1");
    let expected = [
        "received offset 3 of orders/0",
        "printed: the listener ended",
        "printed: healthy (and ",
    ];
    assert_in_order(&steps(&output), &expected);
    assert_omits(&output, &["no cache", "requests of billing/1 failed"]);
}

fn lines_are_shown_in_real_time_and_from_the_recording(dir: &TestDir) {
    forwarding(dir, "discards", "");
    let live = steps(&dir.real("run billing.toml --exec --real-time --out out").ended(1));
    assert_in_order(&live, &["billing/1 printed: discarding"]);
    assert_eq!(steps(&dir.real("replay out/billing/0").ended(1)), live);
}

fn the_first_sentence_names_a_neighbours_extra_output_in_every_format(dir: &TestDir) {
    let surplus = "got 2 outputs from one delivery";
    let output = forward(dir, "overwrites");
    let parts = [
        "received offset 3",
        "no output sent",
        "its neighbour at offset 4",
        surplus,
    ];
    assert_leads(&output, &parts);
    for file in ["junit.xml", "out/billing/0/report.html"] {
        assert!(dir.text(file).contains(surplus), "{file}");
    }
}

fn the_first_sentence_says_that_a_service_has_stopped_only_if_it_has(dir: &TestDir) {
    let parts = ["billing/1 stopped sending for good, although it kept running"];
    assert_leads(&forward(dir, "gives-up"), &parts);
    let output = forward(dir, "discards");
    let parts = ["printed `discarding", "that succeeded had an acknowledged output"];
    assert_leads(&output, &parts);
    assert_omits(&output, &["for good", "rest of the trial", "neighbour"]);
}

fn the_first_sentence_names_the_missing_topic_but_no_optional_one(dir: &TestDir) {
    assert_leads(&forward(dir, "misroutes"), &["topic refunds does not exist"]);
    let output = forward(dir, "stalls");
    let parts = ["stopped for the rest of the trial", "printed `the listener ended`"];
    assert_leads(&output, &parts);
    assert_omits(&output, &["topic optional does not exist"]);
}

fn the_first_sentence_names_a_position_that_was_never_reset(dir: &TestDir) {
    let faults = "faults = [{ at = '2s', for = '2s', stop = 'client billing/1' }, \
                  { at = '3s', delete_records = { topic = 'orders' } }]";
    let run = |mode| {
        billing(dir, mode, "at-least-once", faults);
        edit(dir, r#"settle = "12s""#, "settle = '2m'");
        dir.real(EXEC)
    };
    let parts = ["billing/1 got OFFSET_OUT_OF_RANGE, and did not reset"];
    assert_leads(&run("never-resets").ended(1), &parts);
    run("correct").ended(0);
}

fn an_error_is_blamed_only_if_the_fault_free_part_lacks_it(dir: &TestDir) {
    let drop = "drop = { from = 'client billing/1', to = 'client api/1', exchange = 'POST /parcels' }";
    shipping(dir, "noisy", &format!("at = '4s', for = '1500ms', {drop}"));
    let output = dir.real(EXEC).ended(1);
    let parts = [
        "POST /parcels to api/1 (no response)",
        "printed `error: not shipped: timeout`",
    ];
    let lead = assert_leads(&output, &parts);
    assert!(!lead.contains("metrics"), "{lead}");
    assert_omits(&output, &["api/1: 501"]);

    shipping(dir, "refused", "at = '6s', for = '100ms', pause = 'client api/1'");
    assert_leads(&dir.real(EXEC).ended(1), &["POST /express to api/1 (501)"]);
}
