//! Replaces known secrets in a text, or in the stream of what a program prints.

use core::cmp::Reverse;
use core::fmt;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::MASK;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// No part of a token is taken to be longer.
const LONGEST_SECRET: usize = 16 << 10;
/// A shorter value would be found in any output.
const SHORTEST_SECRET: usize = 4;
/// A shorter value is replaced only where it is a whole word.
const SHORTEST_INFIX: usize = 8;

/// Replaces known secrets in a stream, however it is cut into writes.
#[derive(Clone)]
pub struct Redactor {
    /// The longest first, since one may begin with another. None has a line break.
    secrets: Arc<[String]>,
    /// Whether all JSON Web Tokens are secrets too.
    hides_tokens: bool,
    /// Whether a secret can begin with each byte.
    starts: [bool; 256],
    /// The end of the stream so far, if that may be the beginning of a secret.
    pending: Vec<u8>,
    /// Whether the byte before it is a letter or a digit.
    is_in_word: bool,
}

impl Default for Redactor {
    fn default() -> Redactor {
        Redactor {
            secrets: Arc::default(),
            hides_tokens: false,
            starts: [false; 256],
            pending: Vec::new(),
            is_in_word: false,
        }
    }
}

impl Redactor {
    /// Hides these secrets, and all tokens.
    pub fn new<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Redactor {
        let mut redactor = Redactor::default().with(secrets);
        redactor.hides_tokens = true;
        redactor.starts[usize::from(b'e')] = true;
        redactor
    }

    /// Also hides each line of these values: as it is, between the quotes of JSON, TOML and JAAS, and in a URL.
    pub fn with<'a>(mut self, values: impl IntoIterator<Item = &'a str>) -> Redactor {
        let mut secrets = self.secrets.to_vec();
        for line in values
            .into_iter()
            .flat_map(str::lines)
            .filter(|line| line.trim().len() >= SHORTEST_SECRET)
        {
            let quoted = line.replace('\\', "\\\\").replace('"', "\\\"");
            let ascii = unicode_escaped(&quoted, |character| !character.is_ascii());
            secrets.extend([
                line.to_owned(),
                utf8_percent_encode(line, RESERVED).to_string(),
                line.as_bytes().escape_ascii().to_string(),
                // The JSON of Go, PHP and Python.
                unicode_escaped(&quoted, |character| "<>&".contains(character)),
                ascii.replace('/', "\\/"),
                ascii,
                quoted,
            ]);
        }
        secrets.sort_by_cached_key(|secret| (Reverse(secret.len()), secret.clone()));
        secrets.dedup();
        for secret in &secrets {
            self.starts[usize::from(secret.as_bytes()[0])] = true;
        }
        self.secrets = secrets.into();
        self
    }

    /// Whether a text has one of the secrets.
    pub fn has_password(&self, text: &str) -> bool {
        self.secrets.iter().any(|secret| text.contains(secret))
    }

    /// Redacts a complete text.
    pub fn redact(mut self, text: &str) -> String {
        self.pending.extend_from_slice(text.as_bytes());
        String::from_utf8_lossy(&self.finish()).into_owned()
    }

    /// Takes more of the stream, and returns all of it that cannot be the beginning of a secret.
    pub fn push(&mut self, output: &[u8]) -> Vec<u8> {
        self.pending.extend_from_slice(output);
        self.release(false)
    }

    /// Returns the rest at the end of the stream.
    pub fn finish(&mut self) -> Vec<u8> {
        self.release(true)
    }

    fn release(&mut self, is_final: bool) -> Vec<u8> {
        let mut released = Vec::with_capacity(self.pending.len());
        let mut position = 0;
        while let rest @ [byte, ..] = &self.pending[position..] {
            let may_start = self.starts[usize::from(*byte)];
            if may_start && !is_final && self.is_undecided(rest) {
                break;
            }
            if may_start && let Some(length) = self.secret_length(rest) {
                released.extend_from_slice(MASK.as_bytes());
                position += length;
            } else {
                released.push(*byte);
                position += 1;
            }
            self.is_in_word = self.pending[position - 1].is_ascii_alphanumeric();
        }
        self.pending.drain(..position);
        released
    }

    /// Whether it depends on the next bytes if a secret begins here, or where it ends.
    fn is_undecided(&self, text: &[u8]) -> bool {
        let may_be_token = self.hides_tokens
            && b"eyJ".starts_with(&text[..text.len().min(3)])
            && text.len() < 3 * LONGEST_SECRET
            && text
                .iter()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_=.".contains(byte));
        may_be_token || self.secrets.iter().any(|secret| secret.as_bytes().starts_with(text))
    }

    fn secret_length(&self, text: &[u8]) -> Option<usize> {
        let is_word = |length: usize| !self.is_in_word && !text.get(length).is_some_and(u8::is_ascii_alphanumeric);
        let matches = self.secrets.iter().filter(|secret| text.starts_with(secret.as_bytes()));
        let known = matches
            .map(String::len)
            .find(|length| *length >= SHORTEST_INFIX || is_word(*length));
        known.or_else(|| token_length(text).filter(|_| self.hides_tokens))
    }
}

fn unicode_escaped(text: &str, is_escaped: impl Fn(char) -> bool) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if is_escaped(character) {
            escaped.extend(
                character
                    .encode_utf16(&mut [0; 2])
                    .iter()
                    .map(|unit| format!("\\u{unit:04x}")),
            );
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Whether a text has a JSON Web Token.
pub fn has_token(text: &str) -> bool {
    (0..text.len()).any(|at| token_length(&text.as_bytes()[at..]).is_some())
}

/// A token's header and claims are JSON objects in Base64, so both begin with `ey`.
fn token_length(text: &[u8]) -> Option<usize> {
    let part = |text: &[u8]| {
        let is_base64 = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_=".contains(byte);
        text.iter().take(LONGEST_SECRET).take_while(is_base64).count()
    };
    let header = text.strip_prefix(b"eyJ")?;
    let claims = header[part(header)..].strip_prefix(b".ey")?;
    let signature = claims[part(claims)..].strip_prefix(b".")?;
    Some(text.len() - signature.len() + part(signature))
}

/// It shows no secret.
impl fmt::Debug for Redactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}
