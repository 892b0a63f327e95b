//! Heuristics based on the names of topics, tables and fields, and the display names of sinks.

mod guesses;

pub use guesses::why_transient;
pub use sim_scenario::scenario::pipeline_names::{input_name, query_name, results, sink, sink_name};

/// Splits a name such as `orderId`, `order_id` or `ORDER-ID` into lower-case words.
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

/// Whether a name contains one of the space-separated words in `listed`.
pub fn has_word(name: &str, listed: &str) -> bool {
    words(name).iter().any(|word| is_listed(word, listed))
}

pub fn ends_in(name: &str, listed: &str) -> bool {
    words(name).last().is_some_and(|word| is_listed(word, listed))
}

pub fn is_listed(word: &str, listed: &str) -> bool {
    listed.split(' ').any(|entry| entry == word)
}

/// The last component of a field path, such as `id` for `json:order.id`.
pub fn leaf(field: &str) -> &str {
    field.rsplit([':', '.']).next().unwrap_or(field)
}

pub fn is_id(field: &str) -> bool {
    ends_in(field, "id uuid guid uid oid ref reference number no") && !has_word(field, "type trace span")
}

/// Whether `field` is the id of the items in `collection`, as `order_id` or `order.id` is for `orders` or
/// `/api/orders`.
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

/// Whether a field may distinguish several kinds of record in one topic or table.
pub fn is_kind(field: &str) -> bool {
    is_state(field) || has_word(leaf(field), "type kind event action op path subject")
}

pub fn is_dead_letter_queue(location: &str) -> bool {
    has_word(location, "dlq dlt dead deadletter deadletters poison quarantine")
}

/// Whether the name of a topic, table or status suggests failed inputs.
pub fn is_failure(name: &str) -> bool {
    is_dead_letter_queue(name)
        || has_word(name, "failed")
        || ends_in(name, "error errors failure failures rejected rejects invalid")
}

/// Whether a status is a negative business outcome, which need not be an error.
pub fn is_unsuccessful(status: &str) -> bool {
    is_failure(status) || has_word(status, "declined denied cancelled canceled compensated")
}

/// Whether the name of a topic, table or status suggests inputs that a service has permanently rejected or given up on.
pub fn is_refusal(name: &str) -> bool {
    let listed = "rejected rejections refused declines cancellations insufficient unavailable undeliverable unprocessable parked";
    let joined = words(name).concat();
    let has_phrase = ["outofstock", "soldout", "parkinglot"]
        .iter()
        .any(|phrase| joined.contains(phrase));
    let is_provisional = has_word(name, "retry retrying retryable duplicate duplicates") && !is_dead_letter_queue(name);
    (is_unsuccessful(name) || has_word(name, listed) || has_phrase) && !is_provisional
}

/// Whether a status sounds intermediate, as opposed to final.
pub fn is_unfinished(status: &str) -> bool {
    let listed = "pending new initial initiated created placed received submitted queued waiting awaiting started \
                  processing progress unpaid";
    has_word(status, listed) && !is_unsuccessful(status) && !has_word(status, "done complete completed finished")
}

/// Whether a topic looks like a stream processor's internal topic, such as `app-counts-changelog` or
/// `repartition__app`.
pub fn is_stream_state(topic: &str) -> bool {
    let has_affix = |word: &&str| topic.ends_with(&format!("-{word}")) || topic.starts_with(&format!("{word}__"));
    ["changelog", "repartition"].iter().any(has_affix)
}

/// Whether a topic looks like an intermediate one that records only pass through. True for `orders-retry-5s`, false for
/// `payment-retry-requests`.
pub fn is_intermediate(topic: &str) -> bool {
    let mut words = words(topic);
    words.retain(|word| word != "topic" && !word.starts_with(char::is_numeric));
    let mut edges = words.first().into_iter().chain(words.last());
    edges.any(|word| word.starts_with("retry") || word == "retries") || is_stream_state(topic)
}

/// Whether the name suggests a table or key that an application may clear at any time.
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

/// Whether the name suggests a table with one row per delivery, rather than per input.
pub fn is_log(store: &str) -> bool {
    ends_in(store, "log logs attempts") || store.contains("consumer") && store.ends_with("log")
}

/// Whether a field looks like message metadata, rather than payload.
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
