//! Resolves `${NAME}` placeholders as Compose and Spring do.

use std::collections::BTreeSet;

use sim_scenario::secrets::detect;

/// Replaces a value that cannot be resolved. Settings with this value are left out.
pub const UNRESOLVED: &str = "${}";

/// Replaces a secret in a program's environment variables.
pub const STAND_IN: &str = "trial";

/// Limits on the expansion of one value, which also break cycles.
const MAX_PLACEHOLDERS: usize = 64;
const MAX_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// `$NAME`, `${NAME:-default}`, `${NAME:+other}`, `${NAME:?error}`, the same without the colon, and `$$`.
    Compose,
    /// Like `Compose`, but a secret becomes [`STAND_IN`], unless its default applies, and an unset variable is empty.
    ComposeWithStandIns,
    /// Like `Compose`, but for a container's environment variables, so secrets are copied too.
    Shell,
    /// `${name:default}`, whose value may itself contain placeholders.
    Spring,
}

/// The text with its placeholders replaced, or [`UNRESOLVED`].
pub fn resolve<'a>(syntax: Syntax, text: &str, lookup: &dyn Fn(&str) -> Option<&'a str>) -> String {
    resolve_noting(syntax, text, lookup, &mut Substitutes::default())
}

/// The variables that [`Syntax::ComposeWithStandIns`] replaced with an empty value or a stand-in.
#[derive(Default)]
pub struct Substitutes {
    pub unset: BTreeSet<String>,
    pub secrets: BTreeSet<String>,
}

pub fn resolve_noting<'a>(
    syntax: Syntax,
    text: &str,
    lookup: &dyn Fn(&str) -> Option<&'a str>,
    substitutes: &mut Substitutes,
) -> String {
    let mut resolver = Resolver {
        syntax,
        lookup,
        substitutes,
        left: MAX_PLACEHOLDERS,
    };
    resolver.text(text).unwrap_or_else(|| UNRESOLVED.to_owned())
}

/// Whether a value still has to be filled in or decrypted by some tool.
pub fn is_unresolved(text: &str) -> bool {
    ["${", "{{", "#{", "$(", "{cipher}", "ENC("]
        .iter()
        .any(|marker| text.contains(marker))
        || text.starts_with('@') && text.ends_with('@')
}

struct Resolver<'a, 'b> {
    syntax: Syntax,
    lookup: &'b dyn Fn(&str) -> Option<&'a str>,
    substitutes: &'b mut Substitutes,
    left: usize,
}

impl Resolver<'_, '_> {
    fn text(&mut self, mut rest: &str) -> Option<String> {
        let mut out = String::new();
        while let Some((before, after)) = rest.split_once('$') {
            let (value, length) = match (self.syntax, name_length(after)) {
                _ if after.starts_with('{') => {
                    let end = closing_brace(after)?;
                    (self.placeholder(&after[1..end])?, end + 1)
                }
                (Syntax::Spring, _) => ("$".to_owned(), 0),
                // Variable names cannot start with a digit, so a bcrypt hash keeps its `$2a$10`.
                (Syntax::ComposeWithStandIns, _) if after.starts_with(|c: char| c.is_ascii_digit()) => {
                    ("$".to_owned(), 0)
                }
                (_, 0) => ("$".to_owned(), usize::from(after.starts_with('$'))),
                (_, length) => (self.placeholder(&after[..length])?, length),
            };
            out.extend([before, &value]);
            rest = &after[length..];
        }
        (out.len() + rest.len() <= MAX_BYTES).then(|| out + rest)
    }

    fn placeholder(&mut self, inner: &str) -> Option<String> {
        self.left = self.left.checked_sub(1)?;
        let (name, rest) = inner.split_at(match self.syntax {
            Syntax::Compose | Syntax::ComposeWithStandIns | Syntax::Shell => name_length(inner),
            Syntax::Spring => inner.find(':').unwrap_or(inner.len()),
        });
        let mut value = (self.lookup)(name);
        let after_colon = rest.strip_prefix(':');
        let default = after_colon.unwrap_or(rest).trim_start_matches('-');
        // Never copy a secret, even into a harmless setting.
        let is_secret = self.syntax != Syntax::Shell && detect::is_secret(name, value.unwrap_or(default));
        if self.syntax == Syntax::ComposeWithStandIns && is_secret {
            let has_default = after_colon.unwrap_or(rest).starts_with('-');
            value = (value.is_some() || !has_default).then_some(STAND_IN);
            self.substitutes.secrets.extend(value.map(|_| name.to_owned()));
        } else if self.syntax == Syntax::ComposeWithStandIns && value.is_none() && rest.is_empty() && !name.is_empty() {
            self.substitutes.unset.insert(name.to_owned());
            value = Some("");
        } else if is_secret || value.is_some_and(|value| value.len() > MAX_BYTES) {
            return None;
        }
        if self.syntax == Syntax::Spring {
            return self.text(value.or(after_colon)?);
        }
        let value = value.filter(|value| after_colon.is_none() || !value.is_empty());
        match (after_colon.unwrap_or(rest).split_at_checked(1), value) {
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => self.text(other),
            (Some(("+", _)), None) => Some(String::new()),
            (None | Some(("-" | "?", _)), value) => value.map(str::to_owned),
            _ => None,
        }
    }
}

fn name_length(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .unwrap_or(text.len())
}

/// The position of the brace that matches the one at the start of `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    text.bytes().position(|byte| {
        depth += i32::from(byte == b'{') - i32::from(byte == b'}');
        depth == 0
    })
}
