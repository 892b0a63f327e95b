//! What the names of topics, tables and fields suggest, and the names of sinks.

mod guesses;

pub use guesses::why_transient;
pub use sim_scenario::scenario::places::{input_name, place, results, sink, sink_name};

/// The lower-case words of `orderId`, `order_id` or `ORDER-ID`.
pub fn words(name: &str) -> Vec<String> {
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
pub fn has_word(name: &str, listed: &str) -> bool {
    words(name).iter().any(|word| is_listed(word, listed))
}

pub fn ends_in(name: &str, listed: &str) -> bool {
    words(name).last().is_some_and(|word| is_listed(word, listed))
}

pub fn is_listed(word: &str, listed: &str) -> bool {
    listed.split(' ').any(|entry| entry == word)
}

/// The `id` of `json:order.id`.
pub fn leaf(field: &str) -> &str {
    field.rsplit([':', '.']).next().unwrap_or(field)
}

pub fn is_id(field: &str) -> bool {
    ends_in(field, "id uuid guid uid oid ref reference number no") && !has_word(field, "type trace span")
}

/// Whether a field such as `order_id` or `order.id` names what `collection` holds, as `orders` or `/api/orders` does.
pub fn is_id_of(field: &str, collection: &str) -> bool {
    let [.., owner, _] = &words(field)[..] else {
        return false;
    };
    let stem = owner.trim_end_matches('y');
    let is_form = |word: &String| word.starts_with(stem) && word.len() <= stem.len() + "ies".len();
    is_id(field) && words(collection).iter().any(is_form)
}

/// Whether a field has only a number for a name, as in Protobuf without a schema.
pub fn is_numbered(field: &str) -> bool {
    leaf(field).parse::<u32>().is_ok()
}

pub fn is_time(field: &str) -> bool {
    ends_in(field, "at time timestamp ts date datetime created updated")
}

pub fn is_state(field: &str) -> bool {
    ends_in(field, "status state stage step phase")
}

/// Whether a field may tell several kinds of record in one place apart.
pub fn is_kind(field: &str) -> bool {
    is_state(field) || has_word(leaf(field), "type kind event action op path subject")
}

pub fn is_dead_letter_queue(place: &str) -> bool {
    has_word(place, "dlq dlt dead deadletter deadletters poison quarantine")
}

/// Whether a place or a status may stand for inputs that have failed.
pub fn is_failure(name: &str) -> bool {
    is_dead_letter_queue(name)
        || has_word(name, "failed")
        || ends_in(name, "error errors failure failures rejected rejects invalid")
}

/// Whether a status is not the one that a customer hopes for, although nothing need have gone wrong.
pub fn is_unsuccessful(status: &str) -> bool {
    is_failure(status) || has_word(status, "declined denied cancelled canceled compensated")
}

/// Whether a place or a status stands for inputs that a service has turned down or given up on, for good.
pub fn is_refusal(name: &str) -> bool {
    let listed = "rejected rejections refused declines cancellations insufficient unavailable undeliverable unprocessable parked";
    let joined = words(name).concat();
    let has_phrase = ["outofstock", "soldout", "parkinglot"]
        .iter()
        .any(|phrase| joined.contains(phrase));
    let is_provisional = has_word(name, "retry retrying retryable duplicate duplicates") && !is_dead_letter_queue(name);
    (is_unsuccessful(name) || has_word(name, listed) || has_phrase) && !is_provisional
}

/// Whether a status suggests that another one is yet to come.
pub fn is_unfinished(status: &str) -> bool {
    let listed = "pending new initial initiated created placed received submitted queued waiting awaiting started \
                  processing progress unpaid";
    has_word(status, listed) && !is_unsuccessful(status) && !has_word(status, "done complete completed finished")
}

/// As in `app-counts-changelog` or `repartition__app`.
pub fn is_stream_state(topic: &str) -> bool {
    let is_marked = |word: &&str| topic.ends_with(&format!("-{word}")) || topic.starts_with(&format!("{word}__"));
    ["changelog", "repartition"].iter().any(is_marked)
}

/// Whether records may only pass through a topic, as in `orders-retry-5s`, but not in `payment-retry-requests`.
pub fn is_detour(topic: &str) -> bool {
    let mut words = words(topic);
    words.retain(|word| word != "topic" && !word.starts_with(char::is_numeric));
    let mut edges = words.first().into_iter().chain(words.last());
    edges.any(|word| word.starts_with("retry") || word == "retries") || is_stream_state(topic)
}

/// Whether an application may empty a table or delete a key when it likes.
pub fn is_auxiliary(store: &str) -> bool {
    has_word(store, "outbox inbox cache lock locks")
}

pub fn is_for_processed_ids(store: &str) -> bool {
    let name = store.to_lowercase();
    has_word(store, "seen handled consumed received")
        || ["processed", "dedup", "idempoten"]
            .iter()
            .any(|stem| name.contains(stem))
}

/// Whether a table may have a row for each delivery, rather than for each input.
pub fn is_log(store: &str) -> bool {
    ends_in(store, "log logs attempts") || store.contains("consumer") && store.ends_with("log")
}

/// Whether a field describes a delivery, rather than what was delivered.
pub fn is_metadata(field: &str) -> bool {
    let owners = "event message msg record request payload aggregate kafka idempotency dedup dedupe processing is";
    let properties = "key value hash topic partition offset consumer group service handler source processed class v \
                      type kind status state";
    let mut words = words(leaf(field));
    words.retain(|word| !is_listed(word, owners) && word != "name");
    is_id(field) || is_time(field) || !words.is_empty() && words.iter().all(|word| is_listed(word, properties))
}

/// Whether two names have a subject in common, as `stock.reserved` and `stock.failed` do.
pub fn share_word(one: &str, other: &str) -> bool {
    let stems = |name| {
        words(name)
            .into_iter()
            .map(|word| word.trim_end_matches('s').to_owned())
    };
    stems(one)
        .any(|stem| !is_listed(&stem, "event topic v1") && !is_failure(&stem) && stems(other).any(|word| word == stem))
}
