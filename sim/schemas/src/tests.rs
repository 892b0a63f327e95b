//! Tests of known encodings, the REST calls, and corrupted input. Raise `PROPTEST_CASES` to fuzz corrupted input for
//! longer.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Value, json};

use crate::Format::{Avro, Json, Protobuf};
use crate::rest::Api;
use crate::{Format, Reference, Registration, Registry};

const AVRO: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "id", "type": "int"},
    {"name": "tags", "type": {"type": "map", "values": "long"}, "default": {}},
    {"name": "next", "type": ["null", "Order"], "default": null},
    {"name": "kinds", "default": [], "type": {"type": "array",
        "items": {"type": "enum", "name": "Kind", "symbols": ["NEW", "PAID"], "default": "NEW"}}}]}"#;
const PROTO: &str = r#"syntax = "proto3"; package shop;
    message Order { int64 id = 1; map<string, int32> tags = 2; Order next = 3; repeated Kind kinds = 4; }
    enum Kind { NEW = 0; PAID = 1; }
    message Invoice { message Line { oneof of { string order_id = 1; } } }"#;
const JSON: &str = r#"{"properties": {"id": {"type": "integer"}}, "required": ["id"]}"#;
const ALL: [(Format, &str); 3] = [(Avro, AVRO), (Protobuf, PROTO), (Json, JSON)];
const ORDER: &str = r#"{"id": 7, "tags": {"a": 1, "b": 2}, "next": {"id": 0}, "kinds": ["PAID"]}"#;
const DECIMAL: &str = r#"{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}"#;

fn registration(format: Format, text: &str) -> Registration {
    Registration {
        subject: "s".to_owned(),
        format,
        text: text.to_owned(),
        references: Vec::new(),
    }
}

fn registry(format: Format, text: &str) -> Result<Registry, String> {
    let mut registry = Registry::default();
    registry.register(&registration(format, text)).map(|_| registry)
}

fn written(format: Format, text: &str, json: &str) -> Result<Vec<u8>, String> {
    registry(format, text)?.serializer(1, None)?.serialize(json.as_bytes())
}

#[test]
fn values_have_the_bytes_of_their_specification_with_maps_in_order() {
    let tags = r#"{"id": 1, "tags": {"d": 4, "b": 2, "a": 1, "c": 3}}"#;
    for (format, text, json, payload) in [
        (
            Avro,
            AVRO,
            tags,
            &b"\x02\x08\x02a\x02\x02b\x04\x02c\x06\x02d\x08\0\0\0"[..],
        ),
        (Avro, r#"["null", "int", "long"]"#, "3", b"\x02\x06"),
        (Avro, r#"["null", "int", "long"]"#, r#"{"long": 3}"#, b"\x04\x06"),
        (Avro, DECIMAL, "1.28", b"\x04\0\x80"),
        (Avro, DECIMAL, "-1", b"\x02\x9c"),
        (
            Protobuf,
            PROTO,
            tags,
            b"\0\x08\x01\x12\x05\n\x01a\x10\x01\x12\x05\n\x01b\x10\x02\x12\x05\n\x01c\x10\x03\x12\x05\n\x01d\x10\x04",
        ),
        (Json, JSON, r#"{"id": 1}"#, br#"{"id":1}"#),
    ] {
        assert_eq!(
            written(format, text, json),
            Ok([b"\0\0\0\0\x01", payload].concat()),
            "{format:?} {json}"
        );
    }
    let registry = registry(Protobuf, PROTO).unwrap();
    let line = registry
        .serializer(1, Some("Invoice.Line"))
        .unwrap()
        .serialize(br#"{"orderId": "7"}"#)
        .unwrap();
    assert_eq!(line, b"\0\0\0\0\x01\x04\x02\0\n\x017");
    assert_eq!(registry.decode(&line), Some(json!({ "order_id": "7" })));
}

#[test]
fn what_does_not_fit_is_named() {
    let nested = |depth| r#"{"type": "array", "items": "#.repeat(depth) + "\"int\"" + &"}".repeat(depth);
    for (format, text, json, expected) in [
        (Avro, AVRO, "{}", "`id` is missing"),
        (Avro, AVRO, r#"{"id": 1, "idd": 1}"#, "has no field `idd`"),
        (
            Avro,
            AVRO,
            r#"{"id": 1, "next": {"id": 3000000000}}"#,
            "`next`: `id`: 3000000000 is not of type int",
        ),
        (Avro, AVRO, r#"{"id": 1, "kinds": ["OLD"]}"#, "not of type shop.Kind"),
        (Avro, DECIMAL, "100", "not of type"),
        (Avro, &nested(64), "1", "not of type array"),
        (Avro, &nested(65), "1", "more than 64 deep"),
        (Protobuf, PROTO, r#"{"idd": 1}"#, "idd"),
        (
            Protobuf,
            "message A { required int32 id = 1; }",
            "{}",
            "`id` is missing",
        ),
        (
            Protobuf,
            "\nimport 'Cargo.toml'; message A { optional B b = 1; }",
            "{}",
            "line 2:1: import 'Cargo.toml' not found",
        ),
        (
            Protobuf,
            &STANDARD.encode(b"\x62\x08editions"),
            "{}",
            "neither proto2 nor proto3",
        ),
        (
            Protobuf,
            &STANDARD.encode(b"\x22\x07\n\x01A\x3a\x02\x38\x01"),
            "{}",
            "not a valid entry of a map",
        ),
        (Json, JSON, r#"{"id": "x"}"#, "`id`: "),
        (Json, r#"{"$ref": "other.json"}"#, "{}", "not among the references"),
    ] {
        let error = written(format, text, json).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_api_accepts_what_the_registrys_parsers_accept() {
    for line in include_str!("verdicts.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (format, rest) = line.split_once(' ').unwrap();
        let (verdict, schema) = rest.split_once(' ').unwrap();
        let body = json!({ "schemaType": format, "schema": schema }).to_string();
        for (normalize, is_accepted) in [(false, verdict != "invalid"), (true, verdict == "valid")] {
            let target = format!("/subjects/s/versions?normalize={normalize}");
            let response = Api::new(Registry::default()).call("POST", &target, body.as_bytes());
            assert_eq!(response.is_ok(), is_accepted, "{line}: {response:?}");
        }
    }
}

#[test]
fn comments_are_neither_compared_nor_served() {
    let commented = format!("// It's an order. {}\n/* \" */ {AVRO}", "[".repeat(100));
    let mut registry = registry(Avro, &commented).unwrap();
    assert_eq!(registry.register(&registration(Avro, AVRO)), Ok((1, 1)));
    let served = Api::new(registry).call("GET", "/schemas/ids/1", b"");
    assert_eq!(served, Ok(json!({ "schema": AVRO })));
}

#[test]
fn schemas_that_the_libraries_refuse_carry_records() {
    let avro = r#"{"type": "record", "name": "A", "namespace": "my-shop", "fields": [
        {"name": "größe", "type": "string", "default": null},
        {"name": "early", "type": ".Kind", "default": "É"},
        {"name": "kind", "type": {"type": "enum", "name": "Kind", "namespace": "", "symbols": ["É"]}, "default": "É"},
        {"name": "trace", "type": {"type": "string", "logicalType": "uuid"}, "default": ""},
        {"name": "mask", "type": {"type": "fixed", "name": "Mask", "size": 1}, "default": "\u00ff"},
        {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 4}, "default": "\u0080"}]}"#;
    let proto = r#"syntax = "proto3"; import "validate/validate.proto"; import "google/type/dayofweek.proto";
        option (scalapb.options).flat_package = true;
        message A {
            google.type.DayOfWeek day = 1 [(validate.rules).enum.defined_only = true];
            repeated int32 sizes = 2 [(confluent.field_meta) = { params: [{ key: "a", value: "b" }] }];
            repeated .A.TagsEntry tags = 3;
            message TagsEntry { option map_entry = true; string key = 1; string value = 2; }
        }"#;
    let json = r#"{"$schema": "urn:mine", "examples": {}, "required": ["examples", "examples"],
        "properties": {"examples": {"type": "integer"}}, "definitions": {"unused": {"type": "long"}}}"#;
    for (format, text, value, payload, misfit) in [
        (
            Avro,
            avro,
            json!({ "größe": "L" }),
            &b"\x02L\0\0\0\xff\x02\x80"[..],
            "{}",
        ),
        (
            Protobuf,
            proto,
            json!({ "day": "FRIDAY", "sizes": [1] }),
            b"\0\x08\x05\x12\x01\x01",
            r#"{"day": "MAY"}"#,
        ),
        (
            Json,
            json,
            json!({ "examples": 1 }),
            br#"{"examples":1}"#,
            r#"{"examples": "a"}"#,
        ),
    ] {
        let bytes = written(format, text, &value.to_string()).unwrap();
        assert_eq!(&bytes[5..], payload);
        let decoded = registry(format, text).unwrap().decode(&bytes).unwrap();
        for (field, expected) in value.as_object().unwrap() {
            assert_eq!(&decoded[field], expected);
        }
        assert!(written(format, text, misfit).is_err(), "{misfit}");
    }
}

#[test]
fn a_schema_uses_its_references() {
    let users = [
        (
            "shop.Order",
            r#"{"type": "record", "name": "A", "fields": [{"name": "order", "type": "shop.Order"}]}"#,
        ),
        (
            "order.proto",
            "import 'order.proto'; import 'confluent/meta.proto'; message A { optional shop.Order order = 1; }",
        ),
        ("order.json", r#"{"properties": {"order": {"$ref": "order.json"}}}"#),
    ];
    for ((format, text), (name, user)) in ALL.into_iter().zip(users) {
        let (mut registry, mut user) = (registry(format, text).unwrap(), registration(format, user));
        user.references.push(Reference {
            name: name.to_owned(),
            subject: "s".to_owned(),
            version: -1,
        });
        assert_eq!(registry.register(&user), Ok((2, 2)));
        let serializer = registry.serializer(2, None).unwrap();
        let bytes = serializer.serialize(br#"{"order": {"id": 0}}"#).unwrap();
        assert_eq!(registry.decode(&bytes).unwrap()["order"]["id"], 0);
        assert_eq!(
            registry.decode(&serializer.padded(&bytes, 1_000)),
            registry.decode(&bytes)
        );
        assert!(serializer.serialize(br#"{"order": {"id": "x"}}"#).is_err());
    }
}

#[test]
fn a_field_without_a_json_form_does_not_hide_the_others() {
    let any =
        "import 'google/protobuf/any.proto'; message A { optional int32 id = 1; optional google.protobuf.Any b = 2; }";
    let nan =
        r#"{"type": "record", "name": "A", "fields": [{"name": "id", "type": "int"}, {"name": "b", "type": "float"}]}"#;
    for (format, text, payload) in [
        (Protobuf, any, &b"\0\x08\x07\x12\x05\n\x03a/b"[..]),
        (Avro, nan, b"\x0e\xff\xff\xff\xff"),
    ] {
        let decoded = registry(format, text)
            .unwrap()
            .decode(&[b"\0\0\0\0\x01", payload].concat());
        assert_eq!(decoded.unwrap()["id"], 7);
    }
}

#[test]
fn the_api_registers_and_looks_up() {
    let mut api = Api::new(Registry::default());
    let long = json!({ "subject": "a/b", "id": 2, "version": 2, "schema": "\"long\"" });
    for (call, schema, expected) in [
        ("POST /subjects/a%2Fb", "\"int\"", Err(40401)),
        (
            "POST /subjects/a%2Fb/versions?normalize=False",
            "\"int\"",
            Ok(json!({ "id": 1 })),
        ),
        (
            "POST /subjects/a%2Fb/versions",
            r#"{ "type": "int" }"#,
            Ok(json!({ "id": 1 })),
        ),
        ("POST /subjects/a%2Fb", "\"long\"", Err(40403)),
        ("POST /subjects/a%2Fb/versions", "\"long\"", Ok(json!({ "id": 2 }))),
        ("POST /subjects/c/versions", "\"long\"", Ok(json!({ "id": 2 }))),
        ("POST /subjects/d/versions", "\"lung\"", Err(42201)),
        ("POST /subjects/a%2Fb", "\"long\"", Ok(long.clone())),
        ("GET /subjects/a%2Fb/versions/latest", "", Ok(long)),
        ("GET /subjects/c/versions/2", "", Err(40402)),
        ("GET /subjects/c/versions/0", "", Err(42202)),
        ("GET /subjects", "", Ok(json!(["a/b", "c"]))),
        (
            "GET /schemas/ids/1/versions",
            "",
            Ok(json!([{ "subject": "a/b", "version": 1 }])),
        ),
        ("GET /schemas/ids/3", "", Err(40403)),
        ("GET /config/c", "", Err(40408)),
        ("PUT /config/c", "", Ok(json!({ "compatibility": "FULL" }))),
        ("GET /config/c", "", Ok(json!({ "compatibilityLevel": "FULL" }))),
        ("POST /compatibility/subjects/c/versions/latest", "\"int\"", Err(501)),
    ] {
        let (method, target) = call.split_once(' ').unwrap();
        let body = json!({ "schema": schema, "compatibility": "FULL" }).to_string();
        assert_eq!(
            api.call(method, target, body.as_bytes()).map_err(|(code, _)| code),
            expected,
            "{call}"
        );
    }
    let added = api.take_added();
    assert_eq!(added.len(), 3);
    // Recordings store registrations in this form.
    assert_eq!(
        json!(added[2]),
        json!({ "subject": "c", "format": "AVRO", "text": "\"long\"", "references": [] })
    );
}

static SAMPLES: LazyLock<[(Registry, Vec<u8>); 3]> = LazyLock::new(|| {
    ALL.map(|(format, text)| (registry(format, text).unwrap(), written(format, text, ORDER).unwrap()))
});

fn edits() -> impl Strategy<Value = Vec<(Index, Index, u8, u8)>> {
    prop::collection::vec(any::<(Index, Index, u8, u8)>(), 1..4)
}

fn damaged(bytes: &[u8], edits: &[(Index, Index, u8, u8)]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for (at, from, how, byte) in edits {
        let (at, from) = (at.index(bytes.len()), from.index(bytes.len()));
        match how % 5 {
            0 => bytes[at] = *byte,
            1 => bytes[at] = bytes[from],
            2 => bytes.insert(at, *byte),
            3 => drop(bytes.remove(at)),
            _ => {
                bytes = [
                    &bytes[..at],
                    &bytes[from..bytes.len().min(from + usize::from(*byte))],
                    &bytes[at..],
                ]
                .concat()
            }
        }
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn values_read_back(format in 0..3_usize, id: i32, tags in prop::collection::btree_map(".{0,4}", any::<i32>(), 0..4)) {
        let (registry, value) = (&SAMPLES[format].0, json!({ "id": id, "tags": tags }));
        let bytes = registry.serializer(1, None).unwrap().serialize(value.to_string().as_bytes()).unwrap();
        let read = registry.decode(&bytes).unwrap();
        prop_assert_eq!((&read["id"], &read["tags"]), (&value["id"], &value["tags"]));
    }

    #[test]
    fn a_damaged_record_is_an_object_or_unreadable(format in 0..3_usize, edits in edits()) {
        let (registry, bytes) = &SAMPLES[format];
        prop_assert!(registry.decode(&damaged(bytes, &edits)).as_ref().is_none_or(Value::is_object));
    }

    #[test]
    fn a_damaged_schema_is_refused_or_usable(format in 0..3_usize, is_serialized: bool, edits in edits()) {
        let ((intact, bytes), (format, text)) = (&SAMPLES[format], ALL[format]);
        let text = match STANDARD.decode(intact.schema(1).unwrap().codec.canonical()) {
            Ok(descriptor) if is_serialized => STANDARD.encode(damaged(&descriptor, &edits)),
            _ => String::from_utf8_lossy(&damaged(text.as_bytes(), &edits)).into_owned(),
        };
        if let Ok(mut registry) = registry(format, &text) {
            prop_assert_eq!(registry.register(&registration(format, &text)), Ok((1, 1)));
            drop(registry.decode(bytes));
            if let Ok(bytes) = written(format, &text, ORDER) {
                prop_assert!(registry.decode(&bytes).is_some());
            }
        }
    }
}
