use sim_events::requests::{RequestOutcome, RequestResult};
use sim_scenario::scenario::Request;
use sim_scenario::toml_file::writer::Written;

use super::*;

pub(crate) fn load(commands: &[&str]) -> Load {
    let parse = |command: &&str| crate::request::requests(command, &|path| std::fs::read(path)).unwrap();
    Load::new(commands.iter().flat_map(parse).collect()).unwrap()
}

fn result(name: &str, status: u16, body: &str) -> RequestResult {
    RequestResult {
        name: name.to_owned(),
        status: Some(status),
        body: body.to_owned(),
        outcome: if status < 300 {
            RequestOutcome::Accepted
        } else {
            RequestOutcome::Refused
        },
        ..RequestResult::default()
    }
}

fn text(load: &Load) -> String {
    load.tables(&Request::blank(), true)
        .iter()
        .map(Written::concise_item)
        .collect()
}

#[track_caller]
fn assert_has(load: &Load, expected: &[&str]) {
    let text = text(load);
    text.parse::<toml::Table>().unwrap();
    for part in expected {
        assert!(text.contains(part), "no {part} in\n{text}");
    }
}

#[test]
fn ids_and_free_text_become_unique_but_references_do_not() {
    for (arguments, expected) in [
        (
            r#"-d '{"orderId": 7, "customer_id": "c1", "items": [{"id": 7}], "price": 1.50, "tag": "${id}"}'"#,
            r#"{"orderId": 1${id:7}, "customer_id": "c1", "items": [{"id": 7}], "price": 1.50, "tag": "$${id}"}"#,
        ),
        (r#"-d '{"note": "é \"a\""}'"#, r#"{"note": "é \"a\"1${id:7}"}"#),
        (
            "-d 'email=ada%40example.org&plan=2'",
            "email=ada1${id:7}%40example.org&plan=2",
        ),
        ("-G -d message=hello", "/orders?message=hello1${id:7}"),
        ("-d hello", "\"hello1${id:7}\""),
        (
            "-H 'Idempotency-Key: 3f2b8c1e-7a4d-4e6b-9c0f-5d1a2b3c4d01'",
            "00000001-0000-4000-8000-${id:12}",
        ),
    ] {
        assert_has(&load(&[&format!("curl api/orders {arguments}")]), &[expected]);
    }
}

#[test]
fn a_request_that_shares_a_unique_value_is_repeated() {
    let mut load = load(&[
        "curl api/cart/user_001/items -d n=1",
        "curl -X POST api/cart/user_001/checkout",
    ]);
    assert_has(&load, &["user_001/items", "user_001/checkout"]);
    load = load.widened().unwrap();
    assert_has(&load, &["user_${id:3}/items", "before_each", "user_${id:3}/checkout"]);
    assert!(load.widened().is_none());
}

#[test]
fn secrets_become_variables_unless_a_response_has_them() {
    let mut load = load(&[
        "curl api/login -d password=hunter22",
        "curl api/customers -d plan=2",
        "curl 'api/orders?api_key=k3y-k3y' -H 'Authorization: Bearer stale' -b s=1234 -d customerId=3",
    ]);
    assert_has(
        &load,
        &[
            "=${SECRET_PASSWORD}",
            "=${SECRET_API_KEY}",
            "Bearer ${SECRET_AUTHORIZATION}",
            "${SECRET_COOKIE}",
        ],
    );
    assert_eq!(load.redact("stale has expired"), "[redacted] has expired");
    load.link(&[
        result("login-1", 200, r#"{"refresh_token": "a", "access_token": "b"}"#),
        result("customers-2", 201, r#"{"id": 9}"#),
    ]);
    assert_has(
        &load,
        &[
            "\"token\" = \"json:access_token\"",
            "Bearer ${token}",
            "customerId=${customer_id}",
        ],
    );
}

#[test]
fn secrets_are_found_within_values_and_in_any_body() {
    for (arguments, expected) in [
        (
            "-d '<credentials> <user>é</user><password>hunter22</password></credentials>'",
            "<user>é</user><password>${SECRET_PASSWORD}</password>",
        ),
        (
            "-d '<s:Token a=\"b\"><![CDATA[hunter22]]></s:Token>'",
            ">${SECRET_S_TOKEN}<",
        ),
        ("-d '<login password=\"hunter22\"/>'", "${SECRET_PASSWORD}"),
        ("-d '<secret>token=\"hunter22\"</secret>'", ">${SECRET_SECRET}<"),
        (
            "-e 'http://shop/?token=hunter22&page=1'",
            "/?token=${SECRET_TOKEN}&page=1",
        ),
        (
            r#"-d '{"db": "redis://:hunter22@db"}'"#,
            "redis://:${SECRET_REDIS_PASSWORD}@db",
        ),
        ("--data-urlencode db=redis://:hunter22@db", "db=${SECRET_DB}"),
        (r"-d $'user: ada\npassword: hunter22'", "password: ${SECRET_PASSWORD}"),
        (
            r#"-d '{"query": "{ login(token: $t, password: \"hunter22\") }"}'"#,
            r#"token: $$t, password: \"${SECRET_PASSWORD}\""#,
        ),
        ("-F user=ada -F password=hunter22", "${SECRET_PASSWORD}"),
    ] {
        let load = load(&[&format!("curl api/orders {arguments}")]);
        assert_has(&load, &[expected]);
        assert!(!text(&load).contains("hunter22"), "{arguments}");
    }
}

#[test]
fn a_probe_blames_only_the_values_that_the_api_checks() {
    for (checked, expected) in [(&[1][..], Some(vec![0, 2])), (&[1, 2], Some(vec![0])), (&[], None)] {
        let mut load = load(&["curl api/orders -d 'id=1&name=Ada&title=Dr'"]);
        let results = Vec::from_iter(load.variants().iter().enumerate().map(|(index, varied)| {
            let status = match index {
                _ if checked.is_empty() => 401,
                _ if varied.iter().any(|slot| checked.contains(slot)) => 422,
                1.. if !varied.contains(&0) => 409,
                _ => 201,
            };
            result(&format!("load-{index}"), status, "")
        }));
        assert_eq!(load.fix_refused(&results).then(|| load.varied()), expected);
    }
}

#[test]
fn a_redirect_accepts_a_form_unless_it_leads_to_a_login() {
    for (location, expected) in [("/orders/7", Some(303)), ("/login?next=orders", None)] {
        let mut load = load(&["curl api/orders -d name=Ada"]);
        let mut redirect = result(NAME, 303, "");
        redirect.location = Some(location.to_owned());
        load.link(&[redirect]);
        assert_eq!(load.redirect, expected);
    }
}

#[test]
fn only_a_value_that_the_request_lacks_is_captured() {
    let mut load = load(&["curl api/orders -d name=Ada"]);
    let mut response = result(NAME, 201, r#"{"name": "Ada10000007", "id": "order-7"}"#);
    response.number = 7;
    let dataset = load.dataset(&[response]);
    let ids = Vec::from_iter(dataset.rows[0].fields.iter().map(|(field, _)| load.source_id(field)));
    assert_eq!(ids, ["Ada1${id:7}", "${order_id}"]);
}

#[test]
fn each_dynamic_variable_gets_new_values_of_its_own() {
    let file = "@a = {{$guid}}\nPOST api\n\nfrom={{a}}&to={{$guid}}&by={{a}}&ticket={{$randomInt}}&ts={{$timestamp}}";
    let load = Load::new(crate::request::requests("a.http", &|_| Ok(file.into())).unwrap()).unwrap();
    assert_has(
        &load,
        &[
            "from=00000010-0000-4000-8000-${id:12}&to=00000011-",
            "by=00000010-",
            "ticket=12${id}&",
        ],
    );
    assert!(
        load.guesses()
            .concat()
            .contains("`{{$timestamp}}` is read as 1767225600")
    );
}

#[test]
fn the_unchanged_sample_does_not_repeat_an_id_of_the_load() {
    for (id, controls) in [("ORD-2024-001", 0), ("ORD-2024-020", 0), ("ORD-2024-021", 1)] {
        let load = load(&[&format!("curl api/orders -d id={id}")]);
        assert_eq!(
            load.control(core::time::Duration::from_secs(10)).len(),
            controls,
            "{id}"
        );
    }
}
