//! "Did you mean" suggestions for mistyped names.

/// The candidate closest to `word`, if it is close enough for `word` to be a typo of it.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |text: &str| text.to_lowercase().replace(['_', '-', '.', ' '], "");
    let normalized = normalize(word);
    let allowed = (normalized.chars().count() + 1).div_ceil(4);
    let distances = candidates
        .into_iter()
        .map(|candidate| (strsim::osa_distance(&normalized, &normalize(candidate)), candidate));
    distances
        .filter(|(distance, _)| *distance <= allowed)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, word)| word)
}

/// The hint for a name that does not exist: the name that was probably meant, or `otherwise`.
pub(crate) fn did_you_mean<'a>(name: &str, known: impl IntoIterator<Item = &'a str>, otherwise: &str) -> String {
    match nearest(name, known) {
        Some(near) => format!("did you mean `{near}`?"),
        None => otherwise.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_word_is_found_or_none() {
        let words = [
            "brokers",
            "controllers",
            "replication_factor",
            "min.insync.replicas",
            "kill",
        ];
        for (word, expected) in [
            ("broker", Some("brokers")),
            ("borkers", Some("brokers")),
            ("replication-factor", Some("replication_factor")),
            ("replicationFactor", Some("replication_factor")),
            ("min_insync_replicas", Some("min.insync.replicas")),
            ("klil", Some("kill")),
            ("sausage", None),
            ("", None),
        ] {
            assert_eq!(nearest(word, words), expected, "{word}");
        }
    }
}
