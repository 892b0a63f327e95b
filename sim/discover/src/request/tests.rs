use proptest::prelude::*;

use super::*;

/// The parsed requests as text, or the error without its hint. `saved` is the content of `api/a.http`.
fn parsed(argument: &str, saved: &str) -> String {
    let read = |path: &Path| match path.to_str().unwrap() {
        "api/a.http" | "api/orders/a.http" => Ok(saved.into()),
        "order.json" | "api/body.json" => Ok(b"{\r\n\"id\": 1}\n".into()),
        "api/http-client.env.json" => Ok(br#"{"prod": {"port": 1}, "dev": {"port": 81}}"#.into()),
        "saved.sh" => Ok(b"#!/bin/sh\r\ncurl \\\r\n h/a\r\n".into()),
        "image.png" => Ok(vec![0x89, 0]),
        _ => Err(io::Error::other("missing")),
    };
    let describe = |request: &SampleRequest| {
        let mut parts = vec![format!("{} {}", request.method, request.url)];
        parts.extend(request.headers.iter().map(|(name, value)| format!("{name}: {value}")));
        parts.extend(request.body.clone());
        parts.join(" | ").replace(&format!("Content-Type: {FORM}"), "FORM")
    };
    match requests(argument, &read) {
        Ok(requests) => Vec::from_iter(requests.iter().map(describe)).join(" ; "),
        Err(message) => format!("{}: {}", message.location, message.text),
    }
}

#[test]
#[rustfmt::skip]
fn commands_of_readmes_and_browsers() {
    for (command, expected) in [
        ("$ curl localhost:8080 2>&1 | jq '.id'", "GET http://localhost:8080/"),
        ("curl -sSXPUT h/a \\ \n -H'A: b' -H 'Connection: close' # why", "PUT http://h/a | A: b"),
        ("curl -d @order.json h", "POST http://h/ | FORM | {\"id\": 1}"),
        ("curl --data-binary @order.json -H Content-Type: h", "POST http://h/ | {\r\n\"id\": 1}\n"),
        ("curl --data-raw @a -d '$(b) ^\"' --url=h", "POST http://h/ | FORM | @a&$(b) ^\""),
        ("curl --json 1 h", "POST http://h/ | Accept: application/json | Content-Type: application/json | 1"),
        ("curl -G --data-urlencode 'q=a&b' 'h?u=http://x#top'", "GET http://h/?u=http://x&q=a%26b"),
        ("curl -u a:b -b s=1 https://h", "GET https://h/ | Authorization: Basic YTpi | Cookie: s=1"),
        ("curl a:b@h/é", "GET http://h/%C3%A9 | Authorization: Basic YTpi"),
        (r#"curl h -d "{\"a\": \"\$5\n\"}""#, r#"POST http://h/ | FORM | {"a": "$5\n"}"#),
        (r"curl h --data-raw $'it\'s\n\u0021\041\xe9' --compressed", "POST http://h/ | FORM | it's\n!!é"),
        ("curl ^\"h?a=%^C3%^A9^&b^\" ^\r\n -d ^\"^{^\\^\"a^\\^\":^\n\n1^}^\"", "POST http://h/?a=%C3%A9&b | FORM | {\"a\":\n1}"),
        (r#"curl "h" --data-raw "^{^\^"a^\^":1^}""#, r#"POST http://h/ | FORM | {"a":1}"#),
        (r#"curl.exe "h" --data-raw "{""a"":""$b""}""#, r#"POST http://h/ | FORM | {"a":"$b"}"#),
        (r#"curl "h" -H "A: it's" -d "[{""a"":""b""}]""#, r#"POST http://h/ | A: it's | FORM | [{"a":"b"}]"#),
        (r#"curl h -d'{"a":""}' -H 'Id: b' -H 'Id: a'"#, r#"POST http://h/ | ID: b | iD: a | FORM | {"a":""}"#),
        ("curl h/a ;\ncurl -I `\n h/b", "GET http://h/a ; HEAD http://h/b"),
        ("saved.sh", "GET http://h/a"),
    ] {
        assert_eq!(parsed(command, ""), expected, "{command}");
    }
    assert!(parsed("curl h -F 'a=\"b\"'", "").ends_with("name=\"a\"\r\n\r\nb\r\n--trial-form-boundary--\r\n"));
}

#[test]
#[rustfmt::skip]
fn refusals_have_a_location_and_quote_no_value() {
    for (command, expected) in [
        ("curl h \\\n -d \"$(id)\"", ":2:6: a shell would run a command here"),
        ("curl h/`id`", ":1:8: a shell would run a command here"),
        ("curl $HOST", ":1:6: a shell would insert a variable here"),
        ("curl ^\n %HOST%", ":2:2: cmd would insert a variable here"),
        ("curl h?a&b", ":1:9: a shell would end the command here"),
        ("curl h\n-d a", ":2:1: another command than curl begins here"),
        ("curl h -d 'secret", ":1:11: this quote is never closed"),
        ("curl h --proxy=secret", ":1:8: the option `--proxy` is not supported"),
        ("curl h -d", ":1:8: `-d` has no value"),
        ("curl h -d @-", ":1:8: the command reads its standard input"),
        ("curl h -d @none", ":1:8: failed to read none: missing"),
        ("curl h -d @image.png", ":1:8: image.png is not UTF-8 text"),
        ("curl h -H $'A: b\\r\\nC: d'", ":1:8: this is not a header"),
        ("curl h -H A: secret", ":1:14: curl would take this word for a second URL"),
        ("curl 'h/[1-3]'", ":1:6: curl would expand the `{…}` or `[…]` in this URL"),
        ("curl 'h/{id}'", ":1:6: curl would expand the `{…}` or `[…]` in this URL"),
        ("curl h -d {a,b}", ":1:13: a shell would split these braces"),
        ("curl h/a/../b", ":1:6: curl would remove the `.` or `..` from this path"),
        ("curl h/.. --path-as-is -Gda", ":1:6: curl would remove the `.` or `..` from this path"),
        ("curl h -HA:1 -HA:2 -HA:3", ":1:6: the header `A` is repeated too often"),
        ("curl ftp://h", ":1:6: this is not an HTTP URL"),
        ("curl", ":1:1: the command has no URL"),
        ("wget secret", ": this is neither a curl command nor a readable file: missing"),
    ] {
        assert_eq!(parsed(command, ""), format!("--request{expected}"), "{command}");
    }
}

#[test]
#[rustfmt::skip]
fn files_of_editors() {
    for (saved, expected) in [
        ("\u{feff}@base = h:{{port}}\r\n###\r\n# @name buy\r\nPOST {{ base }}/a HTTP/1.1\r\n\r\n{}\r\n", "POST http://h:81/a | {}"),
        ("h/a\n  ?b=1\n  &c={{$randomInt 5 9}}\n// A: b\n### next\ncurl h:{{port}}", "GET http://h/a?b=1&c=5 ; GET http://h:81/"),
        ("PUT /a\nHost: h\nAuthorization: Basic a b", "PUT http://h/a | Authorization: Basic YTpi"),
        ("POST h\n\n< body.json\n\n> {%\n {{script}}\n%}", "POST http://h/ | {\r\n\"id\": 1}"),
        ("POST h\nContent-Type: application/x-www-form-urlencoded\n\na = 1 &\nb=2\n&c=3", "POST http://h/ | FORM | a=1&b=2&c=3"),
        ("POST h\n###\nh\nAuthorization: Bearer {{token}}", "POST http://h/ ; GET http://h/ | Authorization: Bearer token-of-the-login"),
        ("GET h\nAuthorization: Bearer {{token}}", "api/a.http:2: `{{token}}` has no value"),
        ("@a = {{a}}\nGET {{a}}", "api/a.http:2: the variables of this line grow too large"),
        ("POST h\n{\"a\": 1}", "api/a.http:2: this is not a header"),
        ("# buy\rPOST h\r\r{}", "POST http://h/ | {}"),
        ("POST h\nX-REQUEST-TYPE: GraphQL\n\n{ a }\n\n{\"n\": 1}", r#"POST http://h/ | {"query": "{ a }", "variables": {"n": 1}}"#),
        ("GET h\nAuthorization: Digest a b", "api/a.http:1: the editor would compute this `Authorization`"),
        ("GRPC h/a", "api/a.http:1: this is not an HTTP request"),
        ("###\ncurl $A", "api/a.http:2:6: a shell would insert a variable here"),
        ("# nothing", "api/a.http: the file has no request"),
    ] {
        assert_eq!(parsed("api/a.http", saved), expected, "{saved}");
    }
}

#[test]
fn what_is_sent_differently_is_listed() {
    for (options, expected) in [
        ("-s -d a -H 'Connection: keep-alive'", ""),
        ("-L", "no redirect is followed"),
        ("--http2", "HTTP/1.1 is used"),
        ("-X put", "the method is in upper case"),
        ("-d a -H Content-Type:", "`content-type` is added"),
        ("-A ''", "`user-agent` is added"),
        ("-H 'Transfer-Encoding: chunked'", "`transfer-encoding` is left out"),
    ] {
        let request = requests(&format!("curl h {options}"), &|path| std::fs::read(path))
            .unwrap()
            .remove(0);
        assert_eq!(String::from_iter(request.differences), expected, "{options}");
    }
}

#[test]
fn an_environment_applies_to_the_folders_below_it() {
    assert_eq!(parsed("api/orders/a.http", "GET h:{{port}}"), "GET http://h:81/");
}

proptest! {
    #[test]
    fn any_text_gives_requests_or_an_error(text in "[-dHxu2é '\"^$%`\\\\\n|&<>#@:={}]{0,24}") {
        let command = format!("curl {text}");
        prop_assert!(!parsed(&command, "").is_empty());
        prop_assert!(!parsed("api/a.http", &text).is_empty());
    }
}
