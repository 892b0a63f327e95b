//! What a finding about real programs shows, and what it does not claim.

use tests::report::{Report, assert_in_order};

use super::exec::billing;
use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    a_loss_shows_the_failed_calls_and_the_line_about_the_record,
    a_repeat_shows_the_request_that_was_sent_twice,
    a_repeat_shows_every_delivery,
    a_loss_shows_the_backlog,
    an_early_commit_is_claimed_only_with_evidence,
    a_stall_shows_the_last_request_and_line_but_no_old_error,
    lines_are_shown_in_real_time_and_from_the_recording,
    the_first_sentence_names_a_neighbours_extra_output_in_every_format,
    the_first_sentence_says_that_a_service_has_stopped_only_if_it_has,
    the_first_sentence_names_the_missing_topic_but_no_optional_one,
    the_first_sentence_names_a_position_that_was_never_reset,
    an_error_is_blamed_only_if_the_fault_free_part_lacks_it,
];

const EXEC: &str = "run billing.toml --exec --out out";

/// Writes the billing scenario with [`super::shipping`] as its program, the API, and the API's rows as its sink.
fn shipping(place: &Place, mode: &str, fault: &str) {
    billing(place, mode, "exactly-once", &format!("faults = [{{ {fault} }}]"));
    let executable = serde_json::to_string(&std::env::current_exe().unwrap()).unwrap();
    let api = format!("programs = [{{ name = 'api', command = [{executable}, '--shipping', 'api'] }}, ");
    edit(place, "--billing", "--shipping");
    edit(place, "programs = [", &api);
    edit(place, r#"outputs = ["invoices"]"#, "sink = 'cat $TRIAL_STATE/rows'");
    edit(place, r#"duration = "5s""#, "duration = '7s'");
}

fn edit(place: &Place, old: &str, new: &str) {
    let text = place.text("billing.toml");
    assert!(text.contains(old), "{old}");
    place.write("billing.toml", &text.replace(old, new));
}

/// The first run of printed lines that begin with a time. A hunt repeats them in its summary.
fn steps(said: &Said) -> Vec<String> {
    let is_step = |line: &&str| {
        line.split_once(" s ")
            .is_some_and(|(time, _)| time.parse::<f64>().is_ok())
    };
    said.out
        .lines()
        .map(str::trim)
        .skip_while(|line| !is_step(line))
        .take_while(is_step)
        .map(str::to_owned)
        .collect()
}

/// Checks the sentences before the result of the first finding, and returns them.
#[track_caller]
fn assert_leads<'a>(said: &'a Said, parts: &[&str]) -> &'a str {
    let found = said.out.lines().find_map(|line| line.split_once(". Result: "));
    let (lead, _) = found.unwrap_or_else(|| panic!("no first sentence in {}", said.out));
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
fn forward(place: &Place, mode: &str) -> Said {
    billing(place, mode, "at-least-once", "");
    edit(place, "--billing", "--shipping");
    place.real(&format!("{EXEC} --junit junit.xml")).ended(1)
}

#[track_caller]
fn assert_omits(said: &Said, parts: &[&str]) {
    for part in parts {
        assert!(!said.out.contains(part), "`{part}` in {}", said.out);
    }
}

fn a_loss_shows_the_failed_calls_and_the_line_about_the_record(place: &Place) {
    shipping(place, "skips", "at = '4s', for = '1s', kill = 'client api/1'");
    for line in [
        EXEC,
        "replay out/billing/0",
        "hunt billing.toml --exec --trials 1 --no-shrink --out hunt",
    ] {
        let said = place.real(line).ended(1);
        let (_, rest) = said.out.split_once("(json:order.id ").unwrap();
        let (id, _) = rest.split_once(')').unwrap();
        let printed = format!(r#"billing/1 printed: could not ship {{"order": {{"id": {id}}}}}"#);
        let expected = [
            "api/1 was killed",
            "to api/1: refused",
            &printed,
            "api/1 started",
            "sent OffsetCommit",
        ];
        assert_in_order(&steps(&said), &expected);
        assert_in_order(&steps(&said), &["billing/1 received offset", &printed]);
        assert!(steps(&said).len() <= 12, "{}", said.out);
        assert_leads(
            &said,
            &[
                "sent a connection request to api/1 (refused)",
                "printed `could not ship",
                "committed past it",
            ],
        );
        assert_omits(&said, &["before it had", "no cache", "\u{1b}", "exited"]);
    }
}

fn a_repeat_shows_the_request_that_was_sent_twice(place: &Place) {
    let hold = "hold = { from = 'client api/1', to = 'client billing/1', exchange = '*', response = true }";
    shipping(place, "retries", &format!("at = '4s', for = '1500ms', {hold}"));
    place.draw_plots();
    let said = place.real(EXEC).ended(1);
    said.prints("billing/1 received it only once")
        .prints("and POST /parcels again at");
    let sent = "billing/1 sent POST /parcels to api/1";
    assert_in_order(
        &steps(&said),
        &[
            "fault started",
            sent,
            "api/1 did send a response",
            sent,
            "sent OffsetCommit",
        ],
    );
    let exchange = [
        "api/1: received POST /parcels request from billing/1",
        "billing/1: received POST /parcels response from api/1: 201",
    ];
    assert_in_order(&Report::read(&place.0.join("out/billing/0")).events(), &exchange);
}

fn a_repeat_shows_every_delivery(place: &Place) {
    shipping(
        place,
        "retries",
        "at = '4s', for = '1s', when = 'calls(billing/1, api) >= 1', kill = 'client billing/1'",
    );
    let said = place.real(EXEC).ended(1);
    let sent = "sent POST /parcels";
    assert_in_order(
        &steps(&said),
        &["delivery 1 of 2", sent, "billing/1 was killed", "delivery 2 of 2", sent],
    );
    assert_omits(&said, &["/parcels again"]);
    assert_leads(&said, &[sent, "was killed", "received it again", sent]);
}

fn a_loss_shows_the_backlog(place: &Place) {
    shipping(place, "overflows", "at = '4s', for = '10s', kill = 'client billing/1'");
    edit(place, "'7s'", "'15s'");
    edit(place, "rate = 20", "rate = 30");
    let said = place.real(EXEC).ended(1);
    assert_in_order(
        &steps(&said),
        &["billing/1 was killed", "billing/1 started", "from a backlog of"],
    );
    assert_omits(said.prints("It was working off a backlog"), &["before it had"]);
}

fn an_early_commit_is_claimed_only_with_evidence(place: &Place) {
    let kill = "at = '4s', for = '500ms', when = 'responses(OffsetCommit, billing/1) >= 1', kill = 'client billing/1'";
    shipping(place, "commits-first", kill);
    place
        .real(EXEC)
        .ended(1)
        .prints("before it had sent anything more to api/1");

    let faults = format!("faults = [{{ {kill} }}]");
    billing(place, "drops", "at-least-once", &faults);
    let said = place.real(EXEC).ended(1);
    assert_omits(
        said.prints("but never sent an output"),
        &["before it had", "commits early", "backlog"],
    );

    billing(place, "produces-last", "at-least-once", &faults);
    edit(place, "--billing", "--shipping");
    let said = place.real(EXEC).ended(1);
    said.prints("before it had sent the output")
        .prints("It commits early: it passed offset");
}

fn a_stall_shows_the_last_request_and_line_but_no_old_error(place: &Place) {
    billing(place, "stalls", "at-least-once", "");
    edit(place, "--billing", "--shipping");
    let said = place.real(EXEC).ended(1);
    said.prints("the last request of billing/1's producer was Produce to broker 1");
    assert_in_order(
        &steps(&said),
        &[
            "received offset 3 of orders/0",
            "printed: the listener ended",
            "printed: healthy (and ",
        ],
    );
    assert_omits(&said, &["no cache", "requests of billing/1 failed"]);
}

fn lines_are_shown_in_real_time_and_from_the_recording(place: &Place) {
    billing(place, "discards", "at-least-once", "");
    edit(place, "--billing", "--shipping");
    let live = steps(&place.real("run billing.toml --exec --real-time --out out").ended(1));
    assert_in_order(&live, &["billing/1 printed: discarding"]);
    assert_eq!(steps(&place.real("replay out/billing/0").ended(1)), live);
}

fn the_first_sentence_names_a_neighbours_extra_output_in_every_format(place: &Place) {
    let surplus = "got 2 outputs from one delivery";
    let said = forward(place, "overwrites");
    assert_leads(
        &said,
        &[
            "received offset 3",
            "no output sent",
            "its neighbour at offset 4",
            surplus,
        ],
    );
    for file in ["junit.xml", "out/billing/0/report.html"] {
        assert!(place.text(file).contains(surplus), "{file}");
    }
}

fn the_first_sentence_says_that_a_service_has_stopped_only_if_it_has(place: &Place) {
    assert_leads(
        &forward(place, "gives-up"),
        &["billing/1 stopped sending for good, although it kept running"],
    );
    let said = forward(place, "discards");
    assert_leads(
        &said,
        &["printed `discarding", "that succeeded had an acknowledged output"],
    );
    assert_omits(&said, &["for good", "rest of the trial", "neighbour"]);
}

fn the_first_sentence_names_the_missing_topic_but_no_optional_one(place: &Place) {
    assert_leads(&forward(place, "misroutes"), &["topic refunds does not exist"]);
    let said = forward(place, "stalls");
    assert_leads(
        &said,
        &["stopped for the rest of the trial", "printed `the listener ended`"],
    );
    assert_omits(&said, &["topic optional does not exist"]);
}

fn the_first_sentence_names_a_position_that_was_never_reset(place: &Place) {
    let faults = "faults = [{ at = '2s', for = '2s', stop = 'client billing/1' }, \
                  { at = '3s', delete_records = { topic = 'orders' } }]";
    let run = |mode| {
        billing(place, mode, "at-least-once", faults);
        edit(place, r#"settle = "12s""#, "settle = '2m'");
        place.real(EXEC)
    };
    assert_leads(
        &run("never-resets").ended(1),
        &["billing/1 got OFFSET_OUT_OF_RANGE, and did not reset"],
    );
    run("correct").ended(0);
}

fn an_error_is_blamed_only_if_the_fault_free_part_lacks_it(place: &Place) {
    let drop = "drop = { from = 'client billing/1', to = 'client api/1', exchange = 'POST /parcels' }";
    shipping(place, "noisy", &format!("at = '4s', for = '1500ms', {drop}"));
    let said = place.real(EXEC).ended(1);
    let lead = assert_leads(
        &said,
        &[
            "POST /parcels to api/1 (no response)",
            "printed `error: not shipped: timeout`",
        ],
    );
    assert!(!lead.contains("metrics"), "{lead}");
    assert_omits(&said, &["api/1: 501"]);

    shipping(place, "refused", "at = '6s', for = '100ms', pause = 'client api/1'");
    assert_leads(&place.real(EXEC).ended(1), &["POST /express to api/1 (501)"]);
}
