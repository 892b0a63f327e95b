//! Replaces known secrets in a text, or in a program's output stream.

use core::cmp::Reverse;
use core::fmt;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::MASK;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// The maximum assumed length of each part of a JSON Web Token.
const LONGEST_SECRET: usize = 16 << 10;
/// Secrets shorter than this are not redacted, since they would match in any output.
const SHORTEST_SECRET: usize = 4;
/// Secrets shorter than this are redacted only where they are a whole word.
const SHORTEST_INFIX: usize = 8;

/// Replaces known secrets in a stream, even if a secret is split across writes.
#[derive(Clone)]
pub struct Redactor {
    /// Sorted longest first, since one secret may be a prefix of another. No secret contains a line break.
    secrets: Arc<[String]>,
    /// Whether all JSON Web Tokens are secrets too.
    hides_tokens: bool,
    /// For each byte value, whether a secret can begin with it.
    starts: [bool; 256],
    /// The buffered end of the stream, held back because it may be the start of a secret.
    pending: Vec<u8>,
    /// Whether the byte before `pending` is a letter or a digit.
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
    /// A redactor for the given secrets and all JSON Web Tokens.
    pub fn new<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Redactor {
        let mut redactor = Redactor::default().with(secrets);
        redactor.hides_tokens = true;
        redactor.starts[usize::from(b'e')] = true;
        redactor
    }

    /// Also hides each line of `values`: verbatim, escaped as in JSON, TOML and JAAS strings, and URL-encoded.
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
                // The JSON escaping of Go, PHP and Python.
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

    /// Appends to the stream, and returns the redacted output so far, except for a tail that may be the start of a
    /// secret.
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

    /// Whether more bytes are needed to decide if a secret starts here, or where it ends.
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

/// The length of the JSON Web Token at the start of `text`, if any. Its header and claims are Base64-encoded JSON
/// objects, so both begin with `ey`.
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

/// Omits all fields, so that no secret is printed.
impl fmt::Debug for Redactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}
