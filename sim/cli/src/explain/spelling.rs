//! The different ways in which people write one name.

/// Whether two names are equal but for case, punctuation and a plural `s`.
pub fn is_same(one: &str, other: &str) -> bool {
    let normalized = |name: &str| {
        let name = name.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
        name.strip_suffix('s').unwrap_or(&name).to_owned()
    };
    normalized(one) == normalized(other)
}
