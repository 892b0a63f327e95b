use super::*;
use crate::analysis::Analysis;

const INPUTS: usize = 8;

/// Builds datasets from lines of `KIND NAME WRITER>READER INPUTS FIELD=VALUE…`. Each line adds a row for each input.
///
/// In a value, `#` is the input's number. A field is marked with `+` if it is generated, and `!` if it was updated.
pub(crate) fn datasets(text: &str) -> Vec<Dataset> {
    let mut datasets: Vec<Dataset> = Vec::new();
    for (line, time) in text.lines().zip(0..) {
        let [kind, name, programs, inputs, ref cells @ ..] = Vec::from_iter(line.split_whitespace())[..] else {
            panic!("{line}");
        };
        let (writer, reader) = programs.split_once('>').unwrap();
        let set = |program: &str| BTreeSet::from_iter((!program.is_empty()).then(|| program.to_owned()));
        let cells = Vec::from_iter(cells.iter().map(|cell| cell.split_once('=').unwrap()));
        let field = |name: &str| format!("json:{}", name.trim_matches(['+', '!']));
        let marked = |marker| {
            cells
                .iter()
                .filter(move |(name, _)| name.ends_with(marker))
                .map(|(name, _)| field(name))
        };
        if datasets.iter().all(|dataset| dataset.name != name) {
            datasets.push(Dataset {
                name: name.to_owned(),
                kind: match kind {
                    "load" => Kind::Load,
                    "fed" | "topic" => Kind::Topic,
                    "stub" => Kind::Stub,
                    _ => Kind::Table("db".to_owned()),
                },
                rows: Vec::new(),
                readers: set(reader),
                ids: (kind == "fed").then(|| vec![field(cells[0].0)]),
                generated: marked('+').collect(),
                updated: marked('!').collect(),
                updaters: set("worker"),
                expires: kind == "cache",
                is_preloaded: kind == "seeded",
                ..Dataset::default()
            });
        }
        let numbers = (1..=INPUTS).map(|number| number.to_string());
        let rows = numbers
            .filter(|number| inputs == "all" || inputs.contains(number))
            .map(|number| Row {
                fields: cells
                    .iter()
                    .map(|(name, value)| (field(name), value.replace('#', &number).into()))
                    .collect(),
                writers: set(writer),
                time,
            });
        datasets
            .iter_mut()
            .find(|dataset| dataset.name == name)
            .unwrap()
            .rows
            .extend(rows);
    }
    datasets
}

/// Checks pairs of (datasets, expected hops). In the hops, `~` marks a field that holds more than the id.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let places = datasets(text);
        let flow = follow(&places);
        let end = |end: &End| {
            let only = end.only.as_ref().map(|only| format!("[{only}]")).unwrap_or_default();
            let marker = if end.id.is_exact { '.' } else { '~' };
            format!(
                "{}{marker}{}{only}",
                places[end.dataset].name,
                names::leaf(&end.id.field)
            )
        };
        let hops = flow.hops.iter().map(|hop| {
            let to = Vec::from_iter(hop.to.iter().map(end)).join("|");
            format!("{} {} {to}", end(&hop.from), if hop.is_once { ">" } else { ">>" })
        });
        let omitted = flow
            .omitted
            .iter()
            .map(|omitted| format!("{} {:?}", places[omitted.dataset].name, omitted.reason));
        assert_eq!(Vec::from_iter(hops.chain(omitted)).join(", "), *expected, "{text}");
    }
}

#[test]
fn a_request_is_followed_through_every_hop() {
    check(&[
        (
            "load post >api all body=#
             topic orders api>billing all id=# amount=5
             topic paid billing>shipping all id=#
             table payments billing> all order_id=# amount=5
             table parcels shipping> all order_id=# item=tea
             table parcels shipping> all order_id=# item=cup",
            "post.body > orders.id, orders.id > paid.id, orders.id > payments.order_id, paid.id >> parcels.order_id",
        ),
        // The mail only contains an id that the API generated.
        (
            "load post >api all name=ada-000#
             topic users api>mailer all name=ada-000# user_id=u-9999#
             stub mail mailer> all body=Hello,u-9999#!",
            "post.name > users.name, users.user_id > mail~body",
        ),
        // The id is embedded in a Protobuf value.
        (
            "load post >api all id=product-#
             topic created api>reader all bytes=\x01product-#\x12
             table products reader> all _id=product-#",
            "post.id > created~bytes, created~bytes > products._id",
        ),
        (
            "load post >api all id=#
             table orders api> all id+=#",
            "post.id > orders.id",
        ),
    ]);
}

#[test]
fn only_a_place_that_keeps_every_input_is_an_output() {
    for (outputs, expected) in [
        (
            "topic paid w> 1357 id=#\ntopic declined w> 2468 id=#",
            "in.id > paid.id|declined.id",
        ),
        (
            "topic paid w> 1357 id=#\ntopic declined w> 246 id=#",
            "paid Partial, declined Partial",
        ),
        (
            "topic paid w> 1357 id=#\ntopic in.dlq w> 2468 id=#",
            "in.id > paid.id, in.dlq SomeFailed",
        ),
        ("topic paid w> 1234 id=#", "in.id[kind is a] > paid.id"),
        ("topic paid w> 345678 id=#", "paid LateStart"),
        ("table dead_letters w> all id=#", "dead_letters AllFailed"),
        ("table jobs w> all id=# status=FAILED", "jobs AllFailed"),
        (
            "topic stats.failed-logins w> all id=#",
            "in.id > stats.failed-logins.id",
        ),
        ("topic failed w> all id=# error=bad", "failed AllFailed"),
        ("topic in.failed w> all id=#", "in.failed AllFailed"),
        (
            "topic pay.failed w> all id=#\ntopic pay.done > none",
            "pay.failed AllFailed",
        ),
        ("cache seen w> all key=seen:#", "seen Expires"),
        ("topic in-retry w>w all id=#", ""),
    ] {
        check(&[(
            &format!("fed in >w 1234 id=# kind=a\nfed in >w 5678 id=# kind=b\n{outputs}"),
            expected,
        )]);
    }
}

#[test]
fn other_numbers_are_not_taken_for_a_short_id() {
    for (outputs, expected) in [
        ("table booked w> all id+=# reference=#", "orders.id > booked.reference"),
        ("table booked w> all id+=# customer_id=2", ""),
        ("topic invoices w> all id=# order_id=#", "orders.id > invoices.order_id"),
        ("table stock w> all id=#\ntable stock w> all id=1#", ""),
        ("stub mail w> all body=order:#", "orders.id > mail~body"),
        ("stub mail w> all body=order:#,cents:250", ""),
    ] {
        check(&[(&format!("fed orders >w all id=#\n{outputs}"), expected)]);
    }
}

#[test]
fn a_later_write_to_the_same_place_has_its_own_hop() {
    for (outputs, expected) in [
        (
            "table t api> all id=order-# status!=done",
            "post.id > t.id, in.id >> t.id[status is done]",
        ),
        ("table t api> all id!=order-#", "post.id > t.id"),
        (
            "table t api> 1 id=order-# status!=new\ntable t api> 2345678 id=order-# status!=done",
            "post.id > t.id, t LateStart",
        ),
        (
            "table t api> 4 id=order-# status!=held\ntable t api> 1235678 id=order-# status!=done",
            "post.id > t.id, in.id >> t.id[status is done or held]",
        ),
        (
            "table t api> all id=order-# risk!=low",
            "post.id > t.id, in.id >> t.id[risk is low]",
        ),
        (
            "table t api> all id=order-# paid_at!=noon",
            "post.id > t.id, in.id >> t.id[paid_at is set]",
        ),
        (
            "table t api> all id=order-# status=new updated_at!=noon",
            "post.id > t.id",
        ),
        (
            "table t api> all id=order-# status=new\ntable t worker> all id=order-# status=done",
            "in.id >> t.id[status is not new]",
        ),
    ] {
        let text = format!("load post >api all id=order-#\ntopic in api>worker all id=order-#\n{outputs}");
        check(&[(&text, &format!("post.id > in.id, {expected}"))]);
    }
    check(&[(
        "load post >api all id=#
         topic orders api>stock all id=# status=new
         topic held stock>api all id=#
         topic orders api>stock 123456 id=# status=confirmed
         topic orders api>stock 78 id=# status=rejected",
        "post.id >> orders.id[status is new], orders.id[status is new] > held.id, held.id >> orders.id[status \
         is not new]",
    )]);
}

#[test]
fn each_origin_is_followed() {
    check(&[
        (
            "fed a >w 1357 id=#\nfed b >w 2468 id=#\ntopic out w> all id=#",
            "a.id > out.id, b.id > out.id",
        ),
        (
            "topic events app>app all id=#\ntopic done app> 34567 processed_id=#",
            "events.id > done.processed_id",
        ),
        (
            "topic events app>app all id=#\ntopic done app> 3467 processed_id=#",
            "done Partial",
        ),
    ]);
}

#[test]
fn places_that_get_only_some_inputs_end_a_lossy_hop_together() {
    let places = datasets(
        "fed in >w all id=#\ntopic paid w> 1357 id=#\ntopic declined w> 246 id=#\nseeded countries w> 123 id=#",
    );
    let lossy = lossy_hops(&places, &follow(&places));
    let ends = lossy
        .hops
        .iter()
        .map(|hop| Vec::from_iter(hop.to.iter().map(|end| &*places[end.dataset].name)));
    assert_eq!(Vec::from_iter(ends), [["paid", "declined"]]);
}

#[test]
fn a_reply_is_not_taken_for_the_cause_of_its_request() {
    check(&[(
        "load post >api all id=#
         topic orders api>billing all id=# status=new
         topic paid billing>api 345678 id=#
         topic orders api>billing 345678 id=# status=done",
        "post.id >> orders.id, paid LateStart",
    )]);
}

#[test]
fn a_name_only_breaks_ties_between_roles() {
    use Reason::*;
    let invoices = "topic invoices w> all id=#";
    for (beside, dataset, expected) in [
        (invoices, "topic billing.retry-schedule w> all id=#", Reached),
        (invoices, "topic billing.retry w> all id=#", Reached),
        (invoices, "topic billing.retry w>w 12 id=#", Detour),
        (invoices, "topic stats.failed-logins w> all id=#", Reached),
        (invoices, "topic stats.failed-logins w> 14 id=#", Partial),
        (invoices, "topic quarantine w> all id=#", Reached),
        ("table paid w> all id=#", "topic in.dlq w> all id=#", AllFailed),
        ("topic held w>x 123 id=#", "topic failed w>x 45678 id=#", Divided),
        ("topic held w>x 123 id=#", "topic failed w> 45678 id=#", SomeFailed),
        (invoices, "table processed_events w> all id=# at=noon", ProcessedIds),
        (invoices, "table processed_orders w> all id=# amount=5", Reached),
        (invoices, "table processed_orders x> all id=#", Reached),
        (invoices, "table inbox w> all id=#", Auxiliary),
        (invoices, "table inbox x> all id=#", Reached),
        (invoices, "seeded countries w> 123 id=#", Preloaded),
        (invoices, "table countries w> 123 id=#", Partial),
        (invoices, "seeded by_trigger w> all order_id=#", Reached),
        (
            invoices,
            "table processed_orders w> all id=# status=paid total_value=5",
            Reached,
        ),
        (
            invoices,
            "table processed w> all id=# event_type=a group_name=b",
            ProcessedIds,
        ),
        (invoices, "table inbox w> all id=# subject=hello", NamedAuxiliary),
        (invoices, "table price_cache w> all id=# price=5", NamedAuxiliary),
        (invoices, "table outbox w> all id=# price=5", Auxiliary),
        (invoices, "topic payments.failed >w none", Silent),
        (invoices, "topic invoices.failed >x none", NoneFailed),
        (invoices, "topic refunds >x none", Silent),
    ] {
        let flow = follow(&datasets(&format!("fed in >w all id=#\n{beside}\n{dataset}")));
        assert_eq!(flow.reasons[2], expected, "{dataset}");
    }
}

#[test]
fn an_empty_topic_for_failures_belongs_to_the_hops_that_may_write_it() {
    for (topic, expected) in [
        ("dead-letter-events > none", [true, true]),
        ("orders.dlq > none", [true, false]),
        ("stock.failed >shipping none", [true, false]),
        ("payment-failed > none", [true, true]),
        ("logins.failed >audit none", [false, false]),
        ("orders.failed stock> all id=#", [false, false]),
    ] {
        let flow = follow(&datasets(&format!(
            "fed orders >stock all id=#
             topic stock.held stock>shipping all id=#
             topic shipped shipping> all id=#
             topic {topic}"
        )));
        assert_eq!(
            [0, 1].map(|hop| flow.hops[hop].dead_letters.contains(&3)),
            expected,
            "{topic}"
        );
    }
}

#[test]
fn both_outcomes_are_checked_when_stock_runs_out() {
    check(&[(
        "fed in >stock all id=order-#
         topic held stock>worker 12 id=order-#
         topic failed stock>worker 345678 id=order-#
         table t stock> 12 id=order-# status!=confirmed
         table t stock> 345678 id=order-# status!=closed",
        "in.id > held.id|failed.id, in.id > t.id, in.id >> t.id[status is closed or confirmed]",
    )]);
    let flow = follow(&datasets(
        "fed in >w all id=#\ntopic payments w> all id=# type=declined",
    ));
    assert_eq!(flow.hops[0].failure.as_deref(), Some("declined"));
}

#[test]
fn a_reader_that_was_not_ready_may_miss_only_the_first_inputs() {
    for (inputs, expected) in [("345678", Reason::Reached), ("134567", Reason::Partial)] {
        let mut places = datasets(&format!("fed in >w all id=#\ntopic paid w> {inputs} id=#"));
        places[0].has_unready_reader = true;
        assert_eq!(follow(&places).reasons[1], expected);
    }
}

#[test]
fn a_header_can_select_the_inputs_of_a_hop() {
    let mut places = datasets("fed in >w 1357 id=# a=held\nfed in >w 2468 id=# a=gone\ntopic paid w> 1357 id=#");
    for row in &mut places[0].rows {
        row.fields[1].0 = "header:event_type".to_owned();
    }
    let only = follow(&places).hops.remove(0).from.only.unwrap();
    assert_eq!(only.to_string(), "event_type is held");
}

#[test]
fn rows_with_a_distinctive_tracer_were_not_there_before_the_load() {
    for (id, expected) in [("order-#", Reason::Partial), ("other-#", Reason::Preloaded)] {
        let flow = follow(&datasets(&format!(
            "fed in >w all id=order-#\nseeded paid w> 1357 id={id}"
        )));
        assert_eq!(flow.reasons[1], expected);
    }
}

#[test]
fn a_retry_topic_is_a_detour_only_if_its_records_come_back() {
    let start = "fed in >a all id=#\ntopic retry a>b 1357 id=#\ntopic charges b> 1357 id=#";
    check(&[
        (start, "retry.id > charges.id, retry Partial"),
        (&format!("{start}\ntopic charges a> 2468 id=#"), "in.id > charges.id"),
    ]);
}

#[test]
fn consumers_starve_if_no_record_reaches_any_of_them() {
    for (topics, expected) in [
        ("topic order api> all id=#\ntopic orders >w none", true),
        ("topic orders api>w all id=#\ntopic refunds >x none", false),
        ("topic orders api> all id=#", false),
    ] {
        let places = datasets(&format!("load post >api all id=#\n{topics}"));
        let analysis = Analysis {
            flow: follow(&places),
            datasets: places,
            ..Analysis::default()
        };
        assert_eq!(analysis.starves_consumers(), expected, "{topics}");
    }
}

#[test]
fn a_row_is_not_owed_for_a_topic_that_its_writer_neither_reads_nor_writes() {
    for (writer, expected) in [("saga", Reason::Partial), ("stock", Reason::Reached)] {
        let flow = follow(&datasets(&format!(
            "fed in >stock all id=#
             topic replies stock>saga all id=#
             topic charge {writer}>payment 123 id=#
             table reservations stock> 123 id=#"
        )));
        assert_eq!([flow.reasons[1], flow.reasons[3]], [Reason::PassedOn, expected]);
    }
}

#[test]
fn a_row_is_owed_for_another_programs_choice_if_its_writer_only_undoes_the_rest() {
    for (cancelled, reply, expected) in [
        ("678", "held", Reason::Reached),
        ("78", "held", Reason::Partial),
        ("678", "gone", Reason::Partial),
    ] {
        let flow = follow(&datasets(&format!(
            "fed in >stock all id=#
             topic replies stock> 12345 id=# type=held
             topic replies stock> 678 id=# type={reply}
             topic paid payment>saga 12345 id=#
             topic cancelled saga>stock {cancelled} id=#
             table reservations stock> 12345 id=#"
        )));
        assert_eq!(flow.reasons[4], expected, "{cancelled} {reply}");
    }
}

#[test]
fn a_state_that_other_inputs_have_left_is_not_final() {
    for (others, event, expected) in [
        ("paid", "", "in.id > t.id, in.id >> t.id[status is paid]"),
        (
            "declined",
            "",
            "in.id > t.id, in.id >> t.id[status is declined or pending]",
        ),
        (
            "paid",
            "\ntopic charged bank>worker 2468 id=#",
            "in.id > t.id, charged.id >> t.id[status is paid], charged Partial",
        ),
    ] {
        let text = format!(
            "fed in >worker all id=#{event}
             table t worker> 1357 id=# status!=pending
             table t worker> 2468 id=# status!={others}"
        );
        check(&[(&text, expected)]);
    }
}

#[test]
fn a_serial_id_is_followed_through_numbered_fields_and_checked_from_end_to_end() {
    check(&[(
        "load post >api all street=Broadway-#
         topic created api>stock all 1=# 2.1=1
         topic held stock> 1357 1=#
         topic gone stock> 2468 1=#
         topic levels stock> 12 1=#
         topic levels stock> 12 1=#
         topic results stock>worker all 1=#
         table t api> all id+=# street=Broadway-# status!=done",
        "created.1 > held.1|gone.1, created.1 > results.1, post.street > t.street, results.1 >> t.id[status is done], \
         post.street >> t.street[status is done], created Unrelated",
    )]);
}
