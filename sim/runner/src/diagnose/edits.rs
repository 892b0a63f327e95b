//! The edits that make a scenario smaller. Each pass proposes edits, the most aggressive first, without running any
//! trial.

use core::time::Duration;
use std::collections::BTreeSet;

use reports::units::show_duration;
use toml::Value;

use super::document::{Document, Path, duration, number};

/// The lists of named items. Lists that others refer to come last.
const NAMED: [&str; 5] = ["consumers", "workers", "producers", "services", "topics"];

/// The keys that hold a quantity that shrinking can reduce.
const AMOUNTS: [&str; 9] = [
    "brokers",
    "controllers",
    "dedicated_controllers",
    "count",
    "partitions",
    "replication_factor",
    "rate",
    "record_size",
    "headers",
];

/// The keys that hold a point in time.
const TIME_KEYS: [&str; 4] = ["at", "start", "stop", "warm_up"];

/// The keys that define what is tested and what counts as a failure. They are never edited, because that could create a
/// new failure.
const VERDICT_KEYS: [&str; 14] = [
    "settle",
    "wait_for_timers",
    "expect",
    "forbid",
    "allow",
    "at_most",
    "at_least",
    "measures",
    "limits",
    "programs",
    "command",
    "wall_clock",
    "security",
    "authorizer",
];

/// The shortest gap between two points in time that is worth cutting.
const SHORTEST_GAP: Duration = Duration::from_millis(400);

pub(super) enum Edit {
    /// Removes the values at these paths, which must be in document order.
    Remove(Vec<Path>),
    /// Removes an item of a list, and whatever mentions its name.
    RemoveNamed(Path, String),
    Set(Path, Value),
    /// Ends load and faults at this time.
    EndAt(Duration),
    /// Cuts a span out of the timeline, so that everything after it happens earlier.
    Cut(Duration, Duration),
    /// Applies several edits in order.
    All(Vec<Edit>),
}

/// Proposes edits of a document whose trial failed at the given time.
pub(super) type Pass = fn(&Document, Duration) -> Vec<Edit>;

impl Edit {
    pub fn apply(&self, document: &Document) -> Document {
        let mut edited = document.clone();
        match self {
            Edit::Remove(paths) => paths.iter().rev().for_each(|path| edited.remove(path)),
            Edit::RemoveNamed(path, name) => {
                edited.remove(path);
                remove_mentions(&mut edited, name);
            }
            Edit::Set(path, value) => set(&mut edited, path, value.clone()),
            Edit::EndAt(end) => {
                let starts_later = |item: &Value| item.get("at").and_then(duration) >= Some(*end);
                let later = document.values().into_iter().filter(|(_, item)| starts_later(item));
                edited = Edit::Remove(later.map(|(path, _)| path).collect()).apply(document);
                retime(&mut edited, |time| time.min(*end));
            }
            Edit::All(edits) => edited = edits.iter().fold(edited, |edited, edit| edit.apply(&edited)),
            Edit::Cut(from, to) => retime(&mut edited, |time| time - (time.clamp(*from, *to) - *from)),
        }
        edited
    }
}

/// Whether the value is an amount or a duration that edits reduce. Such a value must stay in the document even if it is
/// the default.
pub(super) fn is_reducible(path: &Path) -> bool {
    !path.is_setting() && path.key().is_some_and(|key| AMOUNTS.contains(&key)) || is_length(path)
}

fn is_length(path: &Path) -> bool {
    *path == Path::top("duration") || *path == Path::top("settle")
}

/// Proposes earlier end times: around the failure, and at fractions of the time until then.
pub(super) fn endings(document: &Document, failed_at: Duration) -> Vec<Edit> {
    let end = length(document, "duration");
    let until = failed_at.min(end);
    let shares = [
        until / 8,
        until / 4,
        until / 2,
        until * 3 / 4,
        until * 7 / 8,
        until,
        until + until / 8,
    ];
    let tenths = shares.map(|share| Duration::from_millis((share.as_millis() as u64 + 1).next_multiple_of(100)));
    let earlier = BTreeSet::from(tenths).into_iter().filter(|time| *time < end);
    earlier.map(Edit::EndAt).collect()
}

/// Adds to `settle` what an edit has cut from `duration`, so that the trial may last as long as before.
pub(super) fn keep_total_time(before: &Document, edited: &mut Document) {
    let cut = length(before, "duration").saturating_sub(length(edited, "duration"));
    set(
        edited,
        &Path::top("settle"),
        show(length(before, "settle").saturating_add(cut)),
    );
}

/// Proposes removing all faults, then each half, each quarter and so on, down to single faults.
pub(super) fn faults(document: &Document, _: Duration) -> Vec<Edit> {
    in_chunks(&document.items("faults").map(|(path, _)| path).collect::<Vec<_>>())
}

/// Proposes removing the producers' rate changes, in chunks.
pub(super) fn rate_changes(document: &Document, _: Duration) -> Vec<Edit> {
    let paths = document.values().into_iter().map(|(path, _)| path);
    in_chunks(&paths.filter(|path| path.depth_in_schedule() == 1).collect::<Vec<_>>())
}

/// Proposes removing the bursts of input to real programs, in chunks.
pub(super) fn bursts(document: &Document, _: Duration) -> Vec<Edit> {
    in_chunks(&Vec::from_iter(document.bursts().into_iter().map(|burst| burst.path)))
}

/// Proposes removing each set of clients, service and topic, and each group's configs.
pub(super) fn named(document: &Document, _: Duration) -> Vec<Edit> {
    let items = NAMED.iter().flat_map(|list| document.items(list));
    let remove = |(path, item): (Path, &Value)| Some(Edit::RemoveNamed(path, item.get("name")?.as_str()?.to_owned()));
    // Remove only the `[[groups]]` entry. The group exists without its configs, so faults that name it stay valid.
    let configs = document.items("groups").map(|(path, _)| Edit::Remove(vec![path]));
    items.filter_map(remove).chain(configs).collect()
}

/// Proposes removing Kafka settings, in chunks.
pub(super) fn settings(document: &Document, _: Duration) -> Vec<Edit> {
    let paths = document.values().into_iter().map(|(path, _)| path);
    in_chunks(&paths.filter(Path::is_setting).collect::<Vec<_>>())
}

/// Proposes removing each key that no other pass covers, and each item of a list of plain values.
pub(super) fn keys(document: &Document, _: Duration) -> Vec<Edit> {
    let lists = || NAMED.iter().chain(&["faults", "cluster"]).map(|list| Path::top(list));
    let is_structure = |path: &Path, value: &Value| {
        let is_item = path.key().is_none() && value.is_table() && value.get("name").is_some();
        is_item || path.is_settings() || lists().any(|list| list == *path)
    };
    let values = editable(document).filter(|(path, value)| {
        !is_structure(path, value) && !path.is_setting() && !is_reducible(path) && path.key() != Some("name")
    });
    let fault_items: Vec<Path> = document.items("faults").map(|(path, _)| path).collect();
    let paths = values.map(|(path, _)| path).filter(|path| !fault_items.contains(path));
    paths.map(|path| Edit::Remove(vec![path])).collect()
}

/// Proposes fewer nodes, partitions, clients and records.
pub(super) fn amounts(document: &Document, _: Duration) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (path, value) in editable(document).filter(|(path, _)| is_reducible(path)) {
        let Some(now) = number(value) else { continue };
        let lower = BTreeSet::from([0, 1, 2, now as i64 / 4, now as i64 / 2, now.ceil() as i64 - 1]);
        // Reducing by one is worth a trial only for small amounts.
        let lower = lower.into_iter().filter(|lower| (0.0..now).contains(&(*lower as f64)));
        let lower = lower.filter(|lower| now <= 8.0 || *lower as f64 <= now / 2.0);
        edits.extend(lower.map(|lower| Edit::Set(path.clone(), Value::Integer(lower))));
    }
    edits
}

/// Proposes cutting most of each gap between two points in time, and then smaller parts of it.
pub(super) fn gaps(document: &Document, _: Duration) -> Vec<Edit> {
    let mut moments = BTreeSet::from([Duration::ZERO]);
    retime(&mut document.clone(), |time| {
        moments.insert(time);
        time
    });
    let pairs = moments.iter().zip(moments.iter().skip(1));
    let pairs = pairs.filter(|(from, to)| **to - **from >= SHORTEST_GAP);
    let cuts = pairs.flat_map(|(&from, &to)| {
        let tenths = (to - from).as_millis() as u64 / 100;
        let lengths = [tenths * 7 / 8, tenths / 2, tenths / 4].map(|tenths| Duration::from_millis(tenths * 100));
        lengths.map(|length| Edit::Cut(to - length, to))
    });
    cuts.collect()
}

/// The [`gaps`] edits that save at least a fifth of the trial and at least a second, longest first.
pub(super) fn long_gaps(document: &Document, failed_at: Duration) -> Vec<Edit> {
    let min_saving = (length(document, "duration") / 5).max(Duration::from_secs(1));
    let saving = |edit: &Edit| match edit {
        Edit::Cut(from, to) => *to - *from,
        _ => Duration::ZERO,
    };
    let mut cuts = gaps(document, failed_at);
    cuts.retain(|cut| saving(cut) >= min_saving);
    cuts.sort_by_key(|cut| core::cmp::Reverse(saving(cut)));
    cuts
}

/// Proposes one edit that starts each fault soon after the previous one, keeping their order and lengths.
pub(super) fn faults_in_a_row(document: &Document, _: Duration) -> Vec<Edit> {
    const SPACING: Duration = Duration::from_millis(500);
    let mut starts = Vec::new();
    for (path, fault) in document.items("faults") {
        if let Some(at) = fault.get("at").and_then(duration) {
            starts.push((at, path.key_of("at")));
        }
    }
    starts.sort_by_key(|(at, _)| *at);
    let mut edits = Vec::new();
    let mut latest = Duration::MAX;
    for (at, path) in starts {
        if at > latest {
            edits.push(Edit::Set(path, show(latest)));
        }
        latest = at.min(latest).saturating_add(SPACING);
    }
    vec![Edit::All(edits)]
}

/// Proposes one edit that rounds every point in time up to a tenth of a second.
pub(super) fn round_moments(document: &Document, _: Duration) -> Vec<Edit> {
    let round = |time: Duration| Duration::from_millis((time.as_millis() as u64).next_multiple_of(100));
    let changes = retimed(document, round).into_iter();
    vec![Edit::All(
        changes.map(|(path, time)| Edit::Set(path, show(time))).collect(),
    )]
}

/// Proposes rounding times and numbers to fewer significant digits.
pub(super) fn roundings(document: &Document, _: Duration) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (path, value) in editable(document) {
        let rounded: Vec<Value> = match (value, duration(value)) {
            (_, Some(time)) => rounded_candidates(time.as_nanos() as u64)
                .map(|nanos| show(Duration::from_nanos(nanos)))
                .collect(),
            (Value::Integer(number @ 1..), _) if !is_reducible(&path) => rounded_candidates(number.unsigned_abs())
                .filter_map(|number| Some(Value::Integer(number.try_into().ok()?)))
                .collect(),
            (Value::Float(number), _) => rounded_candidates((number * 1e6).round() as u64)
                .map(|millionths| Value::Float(millionths as f64 / 1e6))
                .collect(),
            _ => continue,
        };
        edits.extend(rounded.into_iter().map(|value| Edit::Set(path.clone(), value)));
    }
    edits
}

/// The nearest numbers with fewer significant digits, the roundest first.
fn rounded_candidates(number: u64) -> impl Iterator<Item = u64> {
    let digits = number.checked_ilog10().unwrap_or(0);
    let units = (digits.saturating_sub(2)..=digits).rev().map(|power| 10_u64.pow(power));
    let units = units.take_while(move |unit| !number.is_multiple_of(*unit));
    units.flat_map(move |unit| {
        let (down, up) = (number - number % unit, (number - number % unit).saturating_add(unit));
        if number % unit < unit / 2 {
            [down, up]
        } else {
            [up, down]
        }
    })
}

fn editable(document: &Document) -> impl Iterator<Item = (Path, &Value)> {
    let values = document.values().into_iter();
    values.filter(|(path, _)| !VERDICT_KEYS.iter().any(|key| path.is_below(key)))
}

fn in_chunks(paths: &[Path]) -> Vec<Edit> {
    let sizes = core::iter::successors(Some(paths.len()), |size| (*size > 1).then(|| size.div_ceil(2)));
    let chunks = sizes.filter(|size| *size > 0).flat_map(|size| paths.rchunks(size));
    chunks.map(|chunk| Edit::Remove(chunk.to_vec())).collect()
}

/// Removes `name` from each list that also has other items. Then removes the faults and clients that still mention it.
fn remove_mentions(document: &mut Document, name: &str) {
    let is_name = |value: &Value| value.as_str() == Some(name);
    let lists = document.values().into_iter();
    let lists = lists.filter(|(_, list)| list.as_array().is_some_and(|list| !list.iter().all(is_name)));
    for path in lists.map(|(path, _)| path).collect::<Vec<_>>() {
        if let Some(Value::Array(list)) = document.get_mut(&path) {
            list.retain(|item| !is_name(item));
        }
    }
    // Keep the faults and clients that mention the name if it is still the `group` of some workers.
    let groups = document
        .items("workers")
        .filter_map(|(_, workers)| workers.get("group"));
    if groups.into_iter().any(is_name) {
        return;
    }
    let items = NAMED.iter().chain(&["faults"]).flat_map(|list| document.items(list));
    let paths = items.filter(|(_, item)| mentions(item, name)).map(|(path, _)| path);
    *document = Edit::Remove(paths.collect()).apply(document);
}

fn mentions(value: &Value, name: &str) -> bool {
    match value {
        Value::String(text) => has_word(text, name),
        Value::Array(items) => items.iter().any(|item| mentions(item, name)),
        Value::Table(table) => table.values().any(|item| mentions(item, name)),
        _ => false,
    }
}

/// Whether `word` occurs in `text` between delimiters. Splitting would not work, because a client name may itself
/// contain the delimiters of targets and triggers.
fn has_word(text: &str, word: &str) -> bool {
    let is_boundary = |neighbour: Option<char>| neighbour.is_none_or(|c| " /(),".contains(c));
    text.match_indices(word).any(|(start, _)| {
        is_boundary(text[..start].chars().next_back()) && is_boundary(text[start + word.len()..].chars().next())
    })
}

/// Applies `map` to every point in time in the document, including the ends of faults.
fn retime(document: &mut Document, map: impl FnMut(Duration) -> Duration) {
    for (path, time) in retimed(document, map) {
        set(document, &path, show(time));
    }
}

/// The values that [`retime`] sets.
fn retimed(document: &Document, mut map: impl FnMut(Duration) -> Duration) -> Vec<(Path, Duration)> {
    let mut changes = Vec::new();
    for (path, value) in editable(document) {
        let is_moment = path == Path::top("duration") || path.key().is_some_and(|key| TIME_KEYS.contains(&key));
        let time = |key| value.get(key).and_then(duration);
        if let Some(moment) = duration(value).filter(|_| is_moment) {
            changes.push((path, map(moment)));
        } else if let (Some(at), Some(length), None) = (time("at"), time("for"), value.get("when")) {
            let length = map(at.saturating_add(length)).saturating_sub(map(at));
            changes.push((path.key_of("for"), length));
        }
    }
    changes
}

fn set(document: &mut Document, path: &Path, value: Value) {
    if let Some(old) = document.get_mut(path) {
        *old = value;
    }
}

pub(super) fn length(document: &Document, key: &str) -> Duration {
    document.get(&Path::top(key)).and_then(duration).unwrap_or_default()
}

fn show(time: Duration) -> Value {
    Value::String(show_duration(time))
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::parse::parse;

    use super::*;

    fn document(text: &str) -> Document {
        let scenario = parse("test", "test.toml", text).expect("it is valid").scenario;
        let mut document = Document::of(&scenario).expect("it can be written");
        document.remove_defaults(&[], |path| *path == Path::top("duration"));
        document
    }

    #[test]
    fn numbers_are_rounded_to_the_nearer_side_first() {
        let rounded = |number| rounded_candidates(number).collect::<Vec<_>>();
        assert_eq!(rounded(3_675), [4_000, 3_000, 3_700, 3_600, 3_680, 3_670]);
        assert_eq!(rounded(1_200), [1_000, 2_000]);
        assert_eq!([0, 7, 5_000].map(|number| rounded(number).len()), [0; 3]);
    }

    #[test]
    fn a_cut_moves_what_follows_and_shortens_what_spans_it() {
        let timeline = |end, length, later| {
            document(&format!(
                "duration = '{end}s'\nfaults = [{{ at = '2s', for = '{length}s', kill = 'broker 1' }}, \
                 {{ at = '{later}s', for = '1s', pause = 'broker 2' }}]"
            ))
        };
        let cut = Edit::Cut(Duration::from_secs(4), Duration::from_secs(9));
        assert_eq!(cut.apply(&timeline(20, 10, 10)), timeline(15, 5, 5));
    }

    #[test]
    fn each_episode_before_the_failure_is_tried_alone() {
        let timeline = |end: u64, starts: &[u64]| {
            let faults = starts
                .iter()
                .map(|at| format!("{{ at = '{at}s', for = '2s', pause = 'broker 1' }}"));
            document(&format!(
                "duration = '{end}s'\nfaults = [{}]",
                Vec::from_iter(faults).join(", ")
            ))
        };
        let full = timeline(30, &[2, 10, 13, 20]);
        let edits = crate::diagnose::episodes::isolate_each(&full, Duration::from_secs(18));
        let texts = Vec::from_iter(edits.iter().map(|edit| edit.apply(&full).text()));
        assert_eq!(texts, [timeline(12, &[2, 5]).text(), timeline(10, &[2]).text()]);
    }

    #[test]
    fn a_transactional_id_takes_the_transactions_along() {
        let transactional = document(
            "topics = [{ name = 'a' }]\n\
             producers = [{ name = 'p', topic = 'a', rate = 5, config = { 'transactional.id' = 't' }, \
             transactions = { size = 3 } }]",
        );
        let edit = settings(&transactional, Duration::ZERO)
            .pop()
            .expect("it has one setting");
        let left = edit.apply(&transactional).read("test", &[]).expect("it is valid");
        assert!(!left.has_transactions());
    }

    #[test]
    fn a_groups_configs_go_without_its_workers() {
        let queue = document(
            "cluster = { version = '4.4' }\ntopics = [{ name = 'a' }]\n\
             groups = [{ name = 'w', config = { 'share.delivery.count.limit' = 2 } }]\n\
             workers = [{ name = 'w', topics = ['a'], share = {} }]",
        );
        assert!(
            queue
                .parts()
                .iter()
                .any(|part| part.id == "groups.w: share.delivery.count.limit")
        );
        let edit = named(&queue, Duration::ZERO)
            .pop()
            .expect("the last removes the configs");
        let left = edit.apply(&queue).read("test", &[]).expect("it is valid");
        assert!(left.groups.is_empty() && left.workers[0].is_share());
    }

    #[test]
    fn a_topic_takes_its_clients_and_faults_along() {
        let both = document(
            "topics = [{ name = 'a' }, { name = 'b' }]\n\
             producers = [{ name = 'p', topics = ['a', 'b'], rate = 5 }]\n\
             consumers = [{ name = 'c', topic = 'b' }]\n\
             faults = [{ at = '1s', kill = 'leader of a/0' }, { at = '2s', kill = 'leader of b/0' }]",
        );
        let edit = named(&both, Duration::ZERO).pop().expect("the last removes `b`");
        let left = edit.apply(&both).read("test", &[]).expect("it is valid");
        let counts = [left.topics.len(), left.consumers.len(), left.faults.len()];
        assert_eq!(
            (counts, &left.producers[0].topics[..]),
            ([1, 0, 1], &["a".to_owned()][..])
        );
    }
}
