//! What the names of topics, tables and fields suggest.

/// The lower-case words of `orderId`, `order_id` or `ORDER-ID`.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for letter in name.chars() {
        if letter.is_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphanumeric() { letter } else { ' ' });
        follows_lower_case = letter.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Whether a name has one of the words in `listed`, which spaces separate.
pub(super) fn has_word(name: &str, listed: &str) -> bool {
    words(name).iter().any(|word| is_listed(word, listed))
}

pub(super) fn ends_in(name: &str, listed: &str) -> bool {
    words(name).last().is_some_and(|word| is_listed(word, listed))
}

fn is_listed(word: &str, listed: &str) -> bool {
    listed.split(' ').any(|entry| entry == word)
}

/// The `id` of `json:order.id`.
pub(super) fn leaf(field: &str) -> &str {
    field.rsplit([':', '.']).next().unwrap_or(field)
}

pub(super) fn is_id(field: &str) -> bool {
    ends_in(field, "id uuid guid uid oid ref reference number no") && !has_word(field, "type trace span")
}

/// Whether a field such as `order_id` or `order.id` names what `collection` holds, as `orders` or `/api/orders` does.
pub(super) fn is_id_of(field: &str, collection: &str) -> bool {
    let [.., owner, _] = &words(field)[..] else {
        return false;
    };
    let stem = owner.trim_end_matches('y');
    let is_form = |word: &String| word.starts_with(stem) && word.len() <= stem.len() + "ies".len();
    is_id(field) && words(collection).iter().any(is_form)
}

pub(super) fn is_time(field: &str) -> bool {
    ends_in(field, "at time timestamp ts date datetime created updated")
}

pub(super) fn is_state(field: &str) -> bool {
    ends_in(field, "status state stage step phase")
}

/// Whether a field may tell several kinds of record in one place apart.
pub(super) fn is_kind(field: &str) -> bool {
    is_state(field) || has_word(leaf(field), "type kind event action op path subject")
}

pub(super) fn is_dead_letter_queue(place: &str) -> bool {
    has_word(place, "dlq dlt dead deadletter deadletters poison quarantine")
}

pub(super) fn is_for_dead_letters(place: &str) -> bool {
    is_dead_letter_queue(place)
        || has_word(place, "failed")
        || ends_in(place, "error errors failure failures rejected rejects invalid")
}

/// Whether records only pass through a topic, as in `orders-retry`, `app-counts-changelog` or `repartition__app`.
pub(super) fn is_relay(topic: &str) -> bool {
    let is_internal = |word: &&str| topic.ends_with(&format!("-{word}")) || topic.starts_with(&format!("{word}__"));
    topic.contains("retry") || ["changelog", "repartition"].iter().any(is_internal)
}

/// Whether an application may empty a table or delete a key when it likes.
pub(super) fn is_temporary(store: &str) -> bool {
    has_word(store, "outbox inbox cache lock locks")
}
