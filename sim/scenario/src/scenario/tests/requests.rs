//! Tests of `[[requests]]`.

use super::{messages, nemesis, read, refused, to_toml};

fn file(requests: &str) -> String {
    format!("programs = [{{ name = 'api', command = 'api' }}]\nrequests = [{requests}]\n")
}

#[test]
fn the_sender_is_a_program_that_is_neither_written_nor_drawn_by_the_nemesis() {
    let scenario = read(&(file("{ name = 'a', url = 'http://api', rate = 1 }") + "nemesis = { interval = '1s' }"));
    assert_eq!(scenario.programs[1].depends_on, ["api"]);
    assert_eq!(read(&to_toml(&scenario)), scenario);
    let plan = format!("{:?}", nemesis::plan(&scenario, 0));
    assert!(plan.contains("api/1") && !plan.contains("requests/1"), "{plan}");
}

#[test]
fn the_default_id_is_the_only_capture_or_the_first_unique_word() {
    for (keys, id) in [
        (
            r#"body = '{"at": ${time}, "to": "ann${id:3}@x.org"}'"#,
            "ann${id:3}@x.org",
        ),
        ("body = '${id}', capture = { order = 'body' }", "${order}"),
        ("body = '{}'", "${uuid}"),
    ] {
        let scenario = read(&file(&format!(
            "{{ name = 'a', url = 'http://api/a/${{uuid}}?b', {keys} }}"
        )));
        assert_eq!(scenario.requests[0].default_id().as_deref(), Some(id));
    }
}

#[test]
fn mistakes_are_refused() {
    let requests = [
        "url = 'https://api'",
        "url = 'http://api${HOST}/a'",
        "url = 'http://ann:pw@api/a'",
        "url = 'http://api/${token}'",
        "url = 'http://api', method = 'GET /', headers = { X = \"a\\nb\" }",
        "url = 'http://api', capture = { id = 'json:id', b = 'xml:b' }",
        "url = 'http://api', before_each = true, stop = '1s'",
        "url = 'http://api', rate = 100000",
    ];
    let mut files = Vec::from(requests.map(|keys| file(&format!("{{ name = 'a', {keys} }}"))));
    for source in ["'b'", "'a'", "'a', id = '${id}'"] {
        let pipeline =
            format!("pipelines = [{{ source = {{ requests = {source} }}, outputs = ['t'], match = 'key' }}]");
        files.push(file("{ name = 'a', url = 'http://api', rate = 1 }") + &pipeline);
    }
    let files = Vec::from_iter(files.iter().map(String::as_str));
    insta::assert_snapshot!("requests", messages(&files, refused));
}
