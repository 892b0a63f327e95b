use super::client::*;
use crate::security::without_credentials;

fn redacted(text: &str, chunk: usize) -> String {
    let mut redactor = crate::security::Redactor::new([PASSWORD]);
    let mut output: Vec<u8> = text
        .as_bytes()
        .chunks(chunk)
        .flat_map(|part| redactor.push(part))
        .collect();
    output.extend(redactor.finish());
    String::from_utf8(output).unwrap()
}

#[test]
fn secrets_are_redacted_however_the_output_is_cut() {
    let text = format!("open {PASSWORD:?}\r\neyJust {0} é {0}c2ln\n{PASSWORD}", token());
    for chunk in 1..=text.len() {
        assert_eq!(
            redacted(&text, chunk),
            "open \"[redacted]\"\r\neyJust [redacted] é [redacted]\n[redacted]"
        );
    }
    assert_eq!(redacted(&PASSWORD.repeat(20_000), 1_000), "[redacted]".repeat(20_000));
}

#[test]
fn a_stray_request_loses_its_credentials() {
    for version in 0..=2 {
        let mut frame = authenticate(version, PASSWORD.into());
        assert_eq!(
            without_credentials(frame.clone().into()),
            authenticate(version, Vec::new())
        );
        frame.pop();
        assert_eq!(without_credentials(frame.into()), vec![0, 36]);
    }
}

#[test]
fn a_password_that_cannot_be_redacted_is_refused() {
    for (password, why) in [
        ("qwerty", "8 to"),
        ("two long\nlines", "one line"),
        ("mechanisms", "occurs in"),
    ] {
        let error = try_realm(1, password).err().unwrap().to_string();
        assert!(error.contains(why) && !error.contains(password), "{error}");
    }
}

#[test]
fn a_short_secret_is_a_whole_word_and_other_output_is_not_held_back() {
    let text = "pytest test tests p%40ss%20word second-line 1 ...";
    for chunk in 1..=text.len() {
        let mut redactor =
            crate::security::Redactor::default().with(["test", "p@ss word", "first-line\r\nsecond-line", "1"]);
        let output: Vec<u8> = text
            .as_bytes()
            .chunks(chunk)
            .flat_map(|part| redactor.push(part))
            .collect();
        assert_eq!(output, b"pytest [redacted] tests [redacted] [redacted] 1 ...");
    }
}

#[test]
fn a_secret_is_found_however_json_escapes_it() {
    for printed in [r"gr\u00fcn/&", r"gr\u00fcn\/&", r"grün/\u0026", r"gr\xc3\xbcn/&"] {
        let mut redactor = crate::security::Redactor::default().with(["grün/&"]);
        assert_eq!(
            [redactor.push(printed.as_bytes()), redactor.finish()].concat(),
            b"[redacted]",
            "{printed}"
        );
    }
}
