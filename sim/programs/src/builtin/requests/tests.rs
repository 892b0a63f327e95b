use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::thread;

use proptest::prelude::*;
use serde_json::{Value, json};
use sim_scenario::scenario::Capture;
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::request_text::Url;

use super::escape::{Syntax, Values};
use super::*;

fn plan(requests: &str) -> Plan {
    let text = format!("programs = [{{ name = 'api', command = 'api' }}]\nrequests = [{requests}]");
    Plan::new(&parse("test", "test.toml", &text).unwrap().scenario).unwrap()
}

fn fill(template: &str, syntax: Syntax, value: &str) -> Option<String> {
    let values = Values {
        number: 7,
        named: [("v".to_owned(), value.to_owned())].into(),
        ..Values::default()
    };
    values.fill(template, syntax).ok()
}

#[test]
fn a_value_is_escaped_for_its_place_or_refused() {
    for (syntax, template, value, expected) in [
        (
            Syntax::Url,
            "/a/${v}?n=${id}",
            "../b?c=d&e#",
            Some("/a/..%2Fb%3Fc%3Dd%26e%23?n=7"),
        ),
        (Syntax::Url, "/a/${v}", "..", None),
        (Syntax::Header, "Bearer ${v}", "a\r\nX: b", None),
        (Syntax::Cookie, "a=${v}", "b; admin=1", Some("a=b%3B admin=1")),
        (Syntax::Json, "[${v}]", "12", Some("[12]")),
        (Syntax::Json, "[${v}]", "1, 2", Some(r#"["1, 2"]"#)),
        (Syntax::Xml, "<a>${v}</a>", "</a>&", Some("<a>&lt;/a&gt;&amp;</a>")),
        (Syntax::Multipart, "${v}", "a\r\n--b", None),
        (Syntax::Plain, "$filter $${v} ${v}", "${id}", Some("$filter ${v} ${id}")),
    ] {
        assert_eq!(fill(template, syntax, value).as_deref(), expected, "{template}");
    }
}

proptest! {
    #[test]
    fn any_value_is_one_json_string(value in r#"(["\\\n]|.){0,12}"#) {
        let filled = fill(r#"{"a\"": "${v}", "b": "${v}"}"#, Syntax::Json, &value).unwrap();
        prop_assert_eq!(filled.parse::<Value>().unwrap(), json!({ "a\"": value, "b": value }));
    }
}

#[test]
fn a_response_is_complete_only_with_its_last_byte() {
    for text in [
        "HTTP/1.1 201 Created\r\ncontent-length: 5\r\n\r\nhello",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
    ] {
        let parsed = |length| Response::parse(&text.as_bytes()[..length], "POST", true).unwrap();
        assert!((0..text.len()).all(|length| parsed(length).is_none()));
        let response = parsed(text.len()).unwrap();
        assert_eq!((response.status, &*response.body), (201, "hello"));
    }
    assert!(
        Response::parse(b"HTTP/1.0 200 OK\r\n\r\nhe", "GET", false)
            .unwrap()
            .is_none()
    );
    assert!(Response::parse(b"-ERR unknown command\r\n", "GET", false).is_err());
}

#[test]
fn values_are_captured_from_each_part() {
    let text = "HTTP/1.0 201 OK\r\nlocation: /orders/a%20b/?x=/\r\nSet-Cookie: s=1=; Path=/\r\n\r\n{\"a\":[{\"b\":7}]}";
    let response = Response::parse(text.as_bytes(), "POST", true).unwrap().unwrap();
    for (capture, expected) in [
        (Capture::Json("a.0.b".into()), Some("7")),
        (Capture::Json("a".into()), None),
        (Capture::Location, Some("a b")),
        (Capture::Cookie("s".into()), Some("1=")),
        (Capture::Header("ETag".into()), None),
    ] {
        assert_eq!(response.capture(&capture).as_deref(), expected, "{capture}");
    }
}

#[test]
fn only_a_success_is_accepted_and_only_a_4xx_is_refused() {
    use RequestOutcome::{Accepted, Refused, Unknown};
    let outcomes = |keys: &str| {
        let plan = plan(&format!("{{ name = 'a', url = 'http://api', {keys} }}"));
        [202, 303, 409, 503].map(|status| entry::outcome(&plan.requests[0], status))
    };
    assert_eq!(outcomes("rate = 1"), [Accepted, Unknown, Refused, Unknown]);
    assert_eq!(
        outcomes("rate = 1, accept = [303]"),
        [Unknown, Accepted, Refused, Unknown]
    );
}

#[test]
fn a_samples_length_is_replaced_and_cookies_stay_with_their_host() {
    let plan = plan("{ name = 'a', url = 'http://api?q=a b#c', body = '[\"é\"]', headers = { content-length = '1' } }");
    let request = &plan.requests[0];
    let response = Response::parse(b"HTTP/1.1 204\r\nSet-Cookie: s=1\r\n\r\n", "GET", true);
    let mut session = Session::default();
    session.keep_cookies("other", &response.unwrap().unwrap());
    assert_eq!(
        session.encode(request, Url::parse(&request.url).unwrap()).unwrap(),
        "POST /?q=a%20b HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: 6\r\nHost: api\r\n\
         Accept: */*\r\nUser-Agent: trial\r\nConnection: close\r\n\r\n[\"é\"]"
    );
}

#[test]
fn a_login_gives_its_values_to_the_next_request_and_a_refusal_ends_the_load() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let plan = plan(&format!(
        "{{ name = 'login', url = 'http://{address}/login', capture = {{ token = 'body' }} }}, \
         {{ name = 'cart', url = 'http://{address}/${{token}}', headers = {{ Cookie = 's=old; t=2' }} }}"
    ));
    let server = thread::Builder::new().spawn(move || {
        let mut requests = listener.incoming().map(Result::unwrap).filter_map(|socket| {
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            (!head.is_empty()).then_some((socket, head))
        });
        [
            "302\r\nLocation: /home\r\nSet-Cookie: s=new\r\n\r\na/b-token",
            "422\r\n\r\nno\nnew cart for a/b-token",
        ]
        .map(|response| {
            let (mut socket, head) = requests.next().unwrap();
            write!(socket, "HTTP/1.0 {response}").unwrap();
            head
        })
    });
    let error = send_all(&plan, 0, &mut io::sink()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "request 2 (cart) got status 422: no new cart for [redacted]"
    );
    assert_eq!(
        server.unwrap().join().unwrap()[1][..2],
        ["GET /a%2Fb-token HTTP/1.1", "Cookie: s=new; t=2"]
    );
}
