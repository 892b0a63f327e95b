//! The routes of the control endpoint must keep the fields that release 0.6.0 returned.

use serde_json::json;
use tests::json::assert_keeps_fields;

use super::{CLUSTER, Server};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![released_control_routes,];

fn released_control_routes(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    server.leader("orders");
    let mut released: serde_json::Value =
        serde_json::from_str(include_str!("../../stored/data/state-0.6.0.json")).unwrap();
    let injected = server.post("/faults", r#"{"pause": "broker 3"}"#);
    assert_keeps_fields(&released, &injected);
    released.as_object_mut().unwrap().remove("injected");
    assert_keeps_fields(&released, &server.state());

    released["faults"] = json!([]);
    let route = format!("DELETE /faults/{}", injected["injected"]);
    let (status, state) = server.http(&route, "Host: localhost\r\n", "");
    assert_eq!(status, 200, "{state}");
    assert_keeps_fields(&released, &state);
    assert_keeps_fields(&released, &server.post("/heal", ""));

    let (status, refusal) = server.http("GET /nothing", "Host: localhost\r\n", "");
    assert_eq!(status, 404);
    assert!(refusal["error"].is_string(), "{refusal}");
}
