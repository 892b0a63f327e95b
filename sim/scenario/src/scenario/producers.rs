//! `[[producers]]`: simulated producers, which generate the load.

use core::time::Duration;

use broker_core::config::{KafkaVersion, ProducerConfig};
use sim_schemas::Serializer;

use super::clients::{CLIENTS_NAME, PRODUCER_SETTINGS};
use super::envelopes::{ENVELOPE, Envelope, Envelopes};
use super::rate::{self, MAX_RATE, RATE_CHANGE, RateChange, RateCurve, nanos};
use super::rate_file::{RATE_FILE, RateFile};
use super::record_keys::{KEYS, Keys, RecordKeys};
use super::template::{self, Template};
use super::topic::Topic;
use super::transactions::{self, Transactions};
use crate::toml_file::keys::Rule;
use crate::toml_file::reader::Table;
use crate::toml_file::section::{Field as _, derived, flag, optional, section, settings, together, value as binding};
use crate::toml_file::writer::{Written, float, list, named, quoted, text, texts};

section! {
    /// A group of identical producers.
    pub struct ProducerGroup(all: &[Topic], version: KafkaVersion) is PRODUCER {
        name: "producers",
        meaning: "a group of identical producers",
        rules: &[
            Rule::ExactlyOne(&["topic", "topics"]),
            Rule::ExactlyOne(&["rate", "rate_file"]),
            Rule::Excludes("value", &["values", "values_file"]),
            Rule::Excludes("values", &["values_file"]),
        ],
    }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "their name; the instances are `<name>/1`, `<name>/2`, …");
    count: u32,
        key("count", Whole(1, 10_000), Value("1"), "how many");
    topics: Vec<String> => together(read_topics, |topics: &Vec<_>, written| write_topics(topics, written)),
        key("topic", String, Words("none: it or `topics` must be given"), "the topic that they send to"),
        key("topics", NonEmpty(&String), Words("`topic` alone"),
            "several topics to send to in turn, instead of `topic`");
    rate: f64 => together(read_rate, |rate: &f64, written| written.put("rate", float(*rate))),
        key("rate", Number(0.0, MAX_RATE), Words("none: it or `rate_file` must be given"),
            "records per second, per producer");
    schedule: Vec<RateChange> => binding(rate::read, |changes| rate::write(changes)),
        key("schedule", Tables(&RATE_CHANGE), Value("[]"), "how the rate changes: steps, ramps and bursts");
    /// Parsing a scenario replaces this field with `rate` and `schedule`.
    rate_file: Option<RateFile> => optional(RateFile::read, RateFile::write),
        key("rate_file", Table(&RATE_FILE), Words("none"), "a CSV file that gives the rate over time, instead of `rate`");
    zone: Option<String>,
        key("zone", String, Words("none: outside all zones"), "the zone that they run in, from `cluster.zones`");
    record_size: u32,
        key("record_size", Bytes(8, 100 << 20), Value("100"), "bytes of a record's value, at least 8");
    compression_ratio: Option<f64>,
        key("compression_ratio", Number(1.0, 20.0), Words("4, as for JSON"),
            "the approximate compression ratio of a full batch with gzip or zstd; 1 means incompressible. The ratio is \
             lower with lz4 and snappy, and for small batches");
    value: Option<Template>,
        key("value", String, Words("`record_size` bytes that start with a binary marker"),
            "a template for values that real programs can parse, instead of `record_size`: `${id}` is the record's \
             unique number, `${id:6}` the same with at least six digits, `${uuid}` the same as a UUID, `${key}` its \
             key, `${time}` the time in epoch milliseconds, `${random}` a number from 0 to 9999, and `$$` a dollar \
             sign. With a template, the checks see only the clients' requests and responses");
    values: Vec<Template> => together(read_values, |values: &Vec<Template>, written| {
        let quoted = values.iter().map(|value| quoted(&value.to_string()));
        written.put_some("values", (!values.is_empty()).then(|| list(quoted)));
    }),
        key("values", NonEmpty(&String), Words("none"), "several templates like `value`, which are used in turn");
    /// Loading a scenario replaces this field with `values`.
    values_file: Option<String>,
        key("values_file", String, Words("none"),
            "a file of values to send in turn, relative to this file: JSON Lines or a JSON array, at most 256 KiB");
    id_field: Option<String>,
        key("id_field", String, Words("none: the values are sent as they are"),
            "the field of those values that is replaced with the record's unique number: `order.id`");
    id_template: Option<Template>,
        key("id_template", String, Words("`${id}`"),
            "a template for the `id_field`, if that field is a string: `${uuid}`, `ORD-${id:6}`");
    other_ids: Vec<(String, Template)> => binding(template::read_named, |templates| named(templates)),
        key("other_ids", Strings, Value("{}"), "more fields like `id_field`, each with a template like `id_template`");
    envelopes: Option<Envelopes> => binding(|value| Some(Envelopes::read(value)), |all: &Option<Envelopes>| {
        all.as_ref().map(Envelopes::write)
    }),
        key("envelopes", Either(&[Boolean, Tables(&ENVELOPE)]), Words("false"),
            "`true` if `values_file` has whole records with keys and headers, as `kcat -J` prints them. Alternatively, \
             a list of keys and headers to use in turn with `values`");
    value_schema: Option<String>,
        key("value_schema", String, Words("none: values are sent as text"),
            "the name of a schema in `[[schemas]]`. Values are given as JSON, and sent in that schema's format with \
             the Schema Registry's framing");
    /// The serializer for `value_schema`, set once the schema is registered.
    value_serializer: Option<Serializer> => derived(None);
    key_schema: Option<String>,
        key("key_schema", String, Words("none: keys are sent as text"), "like `value_schema`, for the keys");
    key_template: Option<Template>,
        key("key_template", String, Words("the drawn key as a JSON string"),
            "the key as JSON, which is encoded with `key_schema`; a template like `value`");
    /// The key template and the serializer for `key_schema`, set once the schema is registered.
    key_serializer: Option<(Template, Serializer)> => derived(None);
    keys: RecordKeys => binding(RecordKeys::read_value, |keys| Some(keys.write_value())).or(default_keys(&topics, all)),
        key("keys", Either(&[Word(&["none"]), Table(&KEYS)]), Value("\"none\""),
            "how keys are drawn; for a compacted topic, which needs keys, the default is 1,000 uniformly distributed \
             keys");
    headers: u32,
        key("headers", Whole(0, 100), Value("0"),
            "how many headers each record has: `header-1`, `header-2`, …, with the record's number as their value");
    header_values: Vec<(String, Template)> => binding(template::read_named, |templates| named(templates)),
        key("header_values", Strings, Value("{}"), "more headers by name, each a template like `value`");
    timestamps: Option<Timestamps> => optional(Timestamps::read, Timestamps::write),
        key("timestamps", Table(&TIMESTAMPS), Words("the time of the send"), "what the records' timestamps are");
    tombstones: f64,
        key("tombstones", Probability, Value("0"), "the share of records without a value, 0 to 1; they need keys");
    odd: Option<OddRecords> => optional(OddRecords::read, OddRecords::write),
        key("odd", Table(&ODD), Words("none"),
            "unusual records to mix in, such as unparsable values; only for producers with value templates");
    backpressure: Option<Backpressure> => optional(Backpressure::read, Backpressure::write),
        key("backpressure", Table(&BACKPRESSURE), Words("none: lag does not affect the rate"),
            "slows the producers down while a consumer group lags");
    assumed_library: bool => flag(),
        key("assumed_library", Boolean, Value("false"),
            "whether the real client library is unknown, so that the Java client is assumed. `trial drill` says so in \
             its last line");
    assumed_settings: bool => flag(),
        key("assumed_settings", Boolean, Value("false"),
            "whether the real settings are unknown, so that the library's defaults are assumed. `trial drill` says so \
             in its last line");
    assumed_rate: bool => flag(),
        key("assumed_rate", Boolean, Value("false"),
            "whether their rate is only an example, which `trial drill` does not use to judge capacity");
    start: Duration,
        key("start", Duration, Value("\"0s\""), "when they begin");
    stop: Option<Duration>,
        key("stop", Duration, Words("the end of the scenario's duration"), "when they stop");
    config: ProducerConfig => settings(ProducerConfig::of(version)),
        key("config", Settings(&PRODUCER_SETTINGS), Value("{}"), "their settings");
    /// Set if and only if the producers have a `transactional.id`.
    transactions: Option<Transactions> => transactions::binding(false, config.transactional_id.is_some()),
        key("transactions", Table(&transactions::OF_PRODUCERS), Words("with a `transactional.id`, one every 100 ms"),
            "size, duration and abort rate of their transactions");
}

impl ProducerGroup {
    /// The config of instance `number`, counted from 1, with its own transactional id.
    pub fn config_of(&self, number: u32) -> ProducerConfig {
        transactions::numbered(&self.config, number)
    }

    /// The rate of each producer over time, ignoring `start` and `stop`.
    pub fn rate_curve(&self) -> RateCurve {
        RateCurve::new(self.rate, &self.schedule)
    }

    /// The expected number of records that the whole group sends between two times.
    pub fn records(&self, from: Duration, until: Duration) -> f64 {
        let (from, until) = (self.start.max(from), self.stop.map_or(until, |stop| stop.min(until)));
        match self.schedule.is_empty() {
            true => f64::from(self.count) * self.rate * until.saturating_sub(from).as_secs_f64(),
            false => f64::from(self.count) * self.rate_curve().records(nanos(from), nanos(until)),
        }
    }

    /// The highest rate that each producer reaches in a scenario of this duration.
    pub fn peak_rate(&self, duration: Duration) -> f64 {
        let until = self.stop.map_or(duration, |stop| stop.min(duration));
        match self.schedule.is_empty() {
            true => self.rate,
            false => self.rate_curve().peak(nanos(self.start), nanos(until)),
        }
    }

    /// The highest rate in `rate` and `schedule`, whether or not the trial reaches it.
    pub fn highest_rate(&self) -> f64 {
        self.schedule.iter().map(|change| change.rate).fold(self.rate, f64::max)
    }

    /// The value templates, used round-robin. Without any, values carry Trial's own record marker.
    pub fn templates(&self) -> &[Template] {
        if self.values.is_empty() {
            self.value.as_slice()
        } else {
            &self.values
        }
    }

    /// Whether values come from templates, as real programs need, instead of carrying Trial's record marker.
    pub fn has_templates(&self) -> bool {
        !self.templates().is_empty() || self.values_file.is_some()
    }

    /// Replaces `values_file` and its id settings with `values`, the templates made from the file.
    pub fn take_samples(&mut self, values: Vec<Template>) {
        (self.values, self.values_file, self.id_field) = (values, None, None);
        self.id_template = None;
        self.other_ids.clear();
    }

    /// The explicit keys and headers, used round-robin.
    pub fn given_envelopes(&self) -> &[Envelope] {
        match &self.envelopes {
            Some(Envelopes::Given(envelopes)) => envelopes,
            Some(Envelopes::InFile) | None => &[],
        }
    }

    /// The maximum time by which a record's timestamp precedes its send.
    pub fn behind(&self) -> Duration {
        self.timestamps
            .as_ref()
            .map_or(Duration::ZERO, |timestamps| timestamps.behind)
    }
}

section! {
    /// The fraction of each kind of unusual record.
    pub struct OddRecords is ODD {
        name: "producers.odd",
        meaning: "the share of each kind of unusual record, 0 to 1",
        rules: &[],
    }

    missing_keys: f64,
        key("missing_keys", Probability, Value("0"), "records without a key");
    duplicates: f64,
        key("duplicates", Probability, Value("0"), "copies of the previous record, as after an upstream retry");
    unparsable: f64,
        key("unparsable", Probability, Value("0"), "values that are cut in half, empty, or not UTF-8");
    large: f64,
        key("large", Probability, Value("0"), "values that are padded to 990,000 bytes, just below the default limits");
}

section! {
    /// Gives records event-time timestamps.
    pub struct Timestamps is TIMESTAMPS {
        name: "producers.timestamps",
        meaning: "what the records' timestamps are",
        rules: &[],
    }

    behind: Duration,
        key("behind", PositiveDuration, Required,
            "each timestamp is a random event time, uniformly distributed up to this long before the send");
}

section! {
    /// Makes producers watch a consumer group's lag, and send less while it is behind.
    pub struct Backpressure is BACKPRESSURE {
        name: "producers.backpressure",
        meaning: "slows the producers down while a consumer group lags",
        rules: &[],
    }

    group: String,
        key("group", String, Required, "the consumer group whose lag is watched, by its committed offsets");
    lag: u64,
        key("lag", Whole(1, u64::MAX), Required,
            "the lag allowed per partition; at n times this lag the rate drops to 1/n");
}

/// The default `keys`: uniform keys for a compacted topic, which rejects records without one, and otherwise none.
fn default_keys(topics: &[String], all: &[Topic]) -> RecordKeys {
    let mut written = all.iter().filter(|topic| topics.contains(&topic.name));
    match written.any(|topic| topic.config.cleanup_policy.compacts()) {
        true => Keys::Uniform { count: 1_000 }.into(),
        false => Keys::None.into(),
    }
}

/// Reads `rate`, unless `rate_file` is given.
fn read_rate(table: &Table<'_>) -> Option<f64> {
    if table.get("rate_file").is_none() {
        return table.required("rate")?.number();
    }
    table.get("rate")?.problem(
        "`rate` and `rate_file` exclude each other",
        "remove `rate`; `scale` in `rate_file` multiplies the rates of the file",
    );
    None
}

/// Reads `values`, and reports conflicts among the keys that supply values.
fn read_values(table: &Table<'_>) -> Option<Vec<Template>> {
    let given = table.given(&["value", "values", "values_file"]);
    if let [(first, _), (second, _), ..] = given[..] {
        table
            .get(second)?
            .problem(format!("`{first}` and `{second}` exclude each other"), "remove one");
    }
    if let Some(field) = table.get("id_field").filter(|_| table.get("values_file").is_none()) {
        field.problem(
            "`id_field` is a field of `values_file`, which is missing",
            "in a template, write `${id}`",
        );
    }
    if let Some(template) = table.get("id_template").filter(|_| table.get("id_field").is_none()) {
        template.problem("`id_template` needs `id_field`", "name the field that it replaces");
    }
    if let Some(ids) = table.get("other_ids").filter(|_| table.get("values_file").is_none())
        && ids.is_table()
        && ids.named("").is_some_and(|ids| !ids.is_empty())
    {
        ids.problem(
            "`other_ids` are fields of `values_file`, which is missing",
            "in a template, write `${id}`",
        );
    }
    if let Some(envelopes) = table.get("envelopes").filter(|_| table.get("values_file").is_none())
        && (given.is_empty() || !envelopes.is_list())
    {
        envelopes.problem(
            "`envelopes` has no values to go with",
            "add `values_file`, or list them beside `values`",
        );
    }
    if let Some(odd) = table.get("odd").filter(|_| given.is_empty()) {
        odd.problem(
            "odd records are for real programs, and need a template",
            "add `value = '{\"id\": ${id}}'`",
        );
    }
    let values = table.get("values")?;
    let listed = values.list()?;
    if listed.is_empty() {
        values.problem("`values` has no template", "write at least one, or remove it");
    }
    listed.iter().map(Template::read).collect()
}

/// Reads `topic` or `topics`.
fn read_topics(table: &Table<'_>) -> Option<Vec<String>> {
    let Some(several) = table.get("topics") else {
        let topic = table.required("topic")?.text()?;
        return Some(vec![topic.to_owned()]);
    };
    if table.get("topic").is_some() {
        return several.reject(
            "`topic` and `topics` exclude each other",
            "name all of them in `topics`",
        );
    }
    let listed = several.list()?;
    if listed.is_empty() {
        return several.reject("`topics` names no topic", "write at least one: `topics = [\"orders\"]`");
    }
    listed.iter().map(|value| Some(value.text()?.to_owned())).collect()
}

fn write_topics(topics: &[String], written: &mut Written) {
    match topics {
        [topic] => written.put("topic", text(topic)),
        topics => written.put("topics", texts(topics)),
    }
}
