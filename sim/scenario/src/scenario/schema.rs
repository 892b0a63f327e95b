//! Generates the JSON Schema (draft 2020-12) of scenario files from the key tables that the parser and `explain` use.
//!
//! The schema accepts every file that Trial accepts. It cannot check consistency between keys, or numbers inside
//! strings. It avoids `$ref`, because editors ignore a `description` that is next to a `$ref`.

use broker_core::config::{GroupConfig, Quirks, Setting, SettingType};
use reports::units::{bytes_pattern, duration_pattern, nanoseconds_pattern, signed_duration_pattern};
use serde_json::{Map, Value, json};
use sim_events::checks::Check;

use super::keys::{ALIASES, INCLUDE, TOP};
use super::measures::that_pattern;
use crate::faults::{APIS, target};
use crate::toml_file::draws::{SOMETIMES, SOMETIMES_MEANS};
use crate::toml_file::kafka_keys::{Accepted, librdkafka, names, prefixes, reason, unmodelled};
use crate::toml_file::keys::{Default, Key, Rule, Section, Settings, Type};
use crate::toml_file::libraries::{self, Library};
use crate::toml_file::settings;

/// The schema of a scenario file.
pub fn schema() -> Value {
    let mut schema = object(&TOP);
    let top = schema.as_object_mut().expect("an object");
    top.insert(
        "$schema".to_owned(),
        json!("https://json-schema.org/draft/2020-12/schema"),
    );
    top.insert("title".to_owned(), json!("Scenario of Trial"));
    // A file with an `include` may inherit its required keys.
    top.insert("if".to_owned(), json!({ "required": [INCLUDE] }));
    top.insert("else".to_owned(), constraints(&TOP).expect("a scenario needs topics"));
    for &(alias, name) in ALIASES {
        schema["properties"][alias] = schema["properties"][name].clone();
        if let Some(constraints) = schema["else"]["properties"].get(name).cloned() {
            schema["else"]["properties"][alias] = constraints;
        }
    }
    schema
}

/// The schema of a TOML table.
fn object(section: &Section) -> Value {
    let properties = section.keys.iter().map(|key| (key.name.to_owned(), property(key)));
    let sometimes = json!({ "type": "number", "minimum": 0, "maximum": 1, "description": SOMETIMES_MEANS });
    let sometimes = (!section.name.is_empty()).then(|| (SOMETIMES.to_owned(), sometimes));
    let properties: Map<String, Value> = properties.chain(sometimes).collect();
    json!({
        "type": "object",
        "description": section.meaning,
        "properties": properties,
        "additionalProperties": false,
    })
}

/// The schema of the required keys and the rules of a table and its nested tables. `None` if there are none.
fn constraints(section: &Section) -> Option<Value> {
    let mut constraints = json!({});
    let required = section.keys.iter().filter(|key| key.default == Default::Required);
    let required: Vec<&str> = required.map(|key| key.name).collect();
    if !required.is_empty() {
        constraints["required"] = json!(required);
    }
    for rule in section.rules {
        add_rule(&mut constraints, section, *rule);
    }
    for key in section.keys {
        let Some(inner) = key.takes.section().and_then(self::constraints) else {
            continue;
        };
        // A random choice between tables is not checked.
        let inner = json!({ "if": { "required": ["choose"] }, "else": inner });
        constraints["properties"][key.name] = match key.takes.items() {
            Some(_) => json!({ "items": inner }),
            None => inner,
        };
    }
    constraints
        .as_object()
        .is_some_and(|constraints| !constraints.is_empty())
        .then_some(constraints)
}

/// The schema of a key's value, with its description and default.
fn property(key: &Key) -> Value {
    let mut schema = or_drawn(of_type(key.takes), key.takes);
    let (description, default) = match key.default {
        Default::Required | Default::Words("none") => (key.meaning.to_owned(), None),
        Default::Value(default) => (key.meaning.to_owned(), Some(from_toml(default))),
        Default::Words(default) => (format!("{} (default: {default})", key.meaning), None),
    };
    schema["description"] = json!(description);
    if let Some(default) = default {
        schema["default"] = default;
    }
    schema
}

/// Converts a TOML value to JSON.
fn from_toml(text: &str) -> Value {
    let mut table: toml::Table = format!("value = {text}").parse().expect("defaults are TOML");
    let value = table.remove("value").expect("it was just written");
    serde_json::to_value(value).expect("TOML without dates is JSON")
}

/// Extends a value's schema to also accept the forms from which each seed draws a value.
fn or_drawn(value: Value, takes: Type) -> Value {
    if matches!(takes, Type::Strings) {
        return value;
    }
    if !takes.is_scalar() {
        // The tables in a `choose` are not checked, because the schema would grow with every level.
        return json!({ "anyOf": [value, chosen(&json!(true))] });
    }
    let has_order = takes.unsigned().is_some()
        || takes.signed().is_some()
        || takes.number().is_some()
        || takes.shortest().is_some()
        || matches!(takes, Type::Nanoseconds | Type::SignedDuration);
    let list = json!({ "type": "array", "minItems": 1, "items": value });
    let mut any = vec![value.clone(), chosen(&value), list];
    any.extend(has_order.then(|| range(&value)));
    json!({ "anyOf": any })
}

/// `{ choose = […] }`
fn chosen(item: &Value) -> Value {
    json!({
        "type": "object",
        "properties": { "choose": { "type": "array", "minItems": 1, "items": item } },
        "required": ["choose"],
        "additionalProperties": false,
    })
}

/// `{ from = …, to = … }`
fn range(end: &Value) -> Value {
    json!({
        "type": "object",
        "properties": { "from": end, "to": end, "log": { "type": "boolean" } },
        "required": ["from", "to"],
        "additionalProperties": false,
    })
}

fn of_type(takes: Type) -> Value {
    match takes {
        Type::String => json!({ "type": "string" }),
        Type::Form(form) => json!({ "type": "string", "pattern": form.pattern }),
        Type::Word(words) => json!({ "type": "string", "enum": words }),
        Type::Check => json!({ "type": "string", "enum": checks() }),
        Type::Count => json!({ "type": "string", "enum": counts() }),
        Type::Quirk => {
            let names: Vec<&str> = Quirks::ALL.iter().map(|(name, _)| *name).collect();
            json!({ "type": "string", "enum": names })
        }
        Type::Api => json!({ "type": "string", "enum": APIS.iter().map(|api| format!("{api:?}")).collect::<Vec<_>>() }),
        Type::Target => {
            let pattern = target::pattern();
            let one = json!({ "type": "string", "pattern": pattern });
            json!({ "type": ["string", "array"], "pattern": pattern, "minItems": 1, "items": one })
        }
        Type::Measured => json!({ "type": "string", "pattern": that_pattern() }),
        Type::Boolean => json!({ "type": "boolean" }),
        Type::Whole(min, u64::MAX) => json!({ "type": "integer", "minimum": min }),
        Type::Whole(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Type::Signed(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Type::Number(min, f64::MAX) => json!({ "type": "number", "minimum": min }),
        Type::Number(min, max) => json!({ "type": "number", "minimum": min, "maximum": max }),
        Type::Probability => json!({ "type": "number", "minimum": 0, "maximum": 1 }),
        Type::Duration => json!({ "type": "string", "pattern": duration_pattern() }),
        Type::SignedDuration => json!({ "type": "string", "pattern": signed_duration_pattern() }),
        Type::PositiveDuration => {
            let pattern = duration_pattern();
            let pattern = pattern.trim_start_matches('^');
            json!({ "type": "string", "pattern": format!("^(?=.*[1-9]){pattern}") })
        }
        Type::Nanoseconds => json!({ "type": "string", "pattern": nanoseconds_pattern() }),
        Type::Bytes(min, u64::MAX) => {
            json!({ "type": ["integer", "string"], "minimum": min, "pattern": bytes_pattern() })
        }
        Type::Bytes(min, max) => {
            json!({ "type": ["integer", "string"], "minimum": min, "maximum": max, "pattern": bytes_pattern() })
        }
        Type::Bandwidth => of_type(Type::Bytes(1, u64::MAX)),
        Type::List(item) => json!({ "type": "array", "items": or_drawn(of_type(*item), *item) }),
        Type::NonEmpty(item) => json!({ "type": "array", "minItems": 1, "items": or_drawn(of_type(*item), *item) }),
        Type::Table(section) => object(section),
        Type::Tables(section) => json!({ "type": "array", "items": object(section) }),
        Type::NonEmptyTables(section) => json!({ "type": "array", "minItems": 1, "items": object(section) }),
        Type::Strings => json!({ "type": "object", "additionalProperties": { "type": "string" } }),
        Type::Counts => {
            let count = of_type(Type::Whole(1, u64::MAX));
            let mut properties: Map<String, Value> = checks()
                .into_iter()
                .map(|check| (check.to_owned(), count.clone()))
                .collect();
            let records = of_type(Type::Whole(0, u64::MAX));
            properties.extend(counts().into_iter().map(|name| (name, records.clone())));
            json!({ "type": "object", "properties": properties, "additionalProperties": false })
        }
        Type::Settings(settings) => of_settings(settings),
        Type::GroupConfigs => {
            let value = json!({ "type": ["string", "integer", "boolean"] });
            let drawn = json!({ "anyOf": [value, chosen(&value), range(&value)] });
            let properties: Map<String, Value> =
                GroupConfig::keys().map(|key| (key.to_owned(), drawn.clone())).collect();
            // An unquoted dotted key parses as a nested table, so allow any other table.
            json!({ "type": "object", "properties": properties, "additionalProperties": { "type": "object" } })
        }
        Type::Either(types) => {
            let types: Vec<Value> = types.iter().map(|one| of_type(*one)).collect();
            json!({ "anyOf": types })
        }
    }
}

fn counts() -> std::collections::BTreeSet<String> {
    let all = reports::record_counts::Count::ALL.iter();
    all.flat_map(|count| count.spellings()).collect()
}

fn checks() -> Vec<&'static str> {
    Check::names().collect()
}

/// Adds a rule between a table's keys to its schema.
fn add_rule(schema: &mut Value, section: &Section, rule: Rule) {
    let each = |keys: &[&str]| keys.iter().map(|key| json!({ "required": [key] })).collect::<Value>();
    match rule {
        // The keys that these rules name are not among the schema's `properties`, so it already rejects them.
        Rule::Planned(_) | Rule::Refused(_) => {}
        Rule::ExactlyOne(keys) if schema.get("oneOf").is_some() => {
            add_constraint(schema, json!({ "oneOf": each(keys) }))
        }
        Rule::ExactlyOne(keys) => schema["oneOf"] = each(keys),
        Rule::AtLeastOne(keys) if schema.get("anyOf").is_some() => {
            add_constraint(schema, json!({ "anyOf": each(keys) }))
        }
        Rule::AtLeastOne(keys) => schema["anyOf"] = each(keys),
        Rule::Excludes(key, others) => {
            let others: Map<String, Value> = others.iter().map(|other| ((*other).to_owned(), json!(false))).collect();
            schema["dependentSchemas"][key] = json!({ "properties": others });
        }
        Rule::Belongs {
            key,
            to,
            words,
            required_by,
        } => {
            let default = match section.key(to).map(|key| key.default) {
                Some(Default::Value(default)) => default.trim_matches('"'),
                _ => "",
            };
            let has_words = |words: &[&str]| {
                let required: &[&str] = if words.contains(&default) { &[] } else { &[to] };
                json!({ "required": required, "properties": { to: { "enum": words } } })
            };
            schema["dependentSchemas"][key] = has_words(words);
            if !required_by.is_empty() {
                let constraint = json!({ "if": has_words(required_by), "then": { "required": [key] } });
                add_constraint(schema, constraint);
            }
        }
    }
}

fn add_constraint(schema: &mut Value, constraint: Value) {
    match schema["allOf"].as_array_mut() {
        Some(constraints) => constraints.push(constraint),
        None => schema["allOf"] = json!([constraint]),
    }
}

/// The schema of a table of Kafka settings: the modelled ones, and those that are accepted but have no effect.
fn of_settings(table: &Settings) -> Value {
    let section = settings::section(table.kind);
    let is_derived = |key: &str| table.derived.iter().any(|(derived, _)| *derived == key);
    let modelled = section.settings.iter().filter(|setting| !is_derived(setting.key));
    let modelled = modelled.map(|setting| {
        let value = of_setting(setting);
        let mut any = vec![value.clone(), chosen(&value)];
        any.extend(matches!(setting.takes, SettingType::Integer(_) | SettingType::Limit).then(|| range(&value)));
        let mut schema = json!({ "anyOf": any });
        schema["description"] = json!(setting.meaning);
        if let Some(default) = section.default_of(setting.key) {
            schema["default"] = from_toml(&default);
        }
        (setting.key.to_owned(), schema)
    });
    let others = names(table.kind).filter_map(|key| {
        let schema = match unmodelled(table.kind, key)? {
            Accepted::Nothing => return None,
            Accepted::Only(value) => json!({
                "enum": spellings(value),
                "description": "Trial does not model it: only the value that a trial has anyway.",
            }),
            Accepted::Anything => json!({ "description": format!("Not modelled: {}.", reason(table.kind, key)?) }),
        };
        Some((key.to_owned(), schema))
    });
    let renamed = librdkafka::native_names(table.kind).map(|(name, setting)| {
        let description = format!("librdkafka's name for `{}`.", setting.key);
        (name.to_owned(), json!({ "description": description }))
    });
    let mut properties = Map::new();
    for library in Library::ALL
        .iter()
        .rev()
        .filter(|library| **library != Library::Librdkafka)
    {
        for option in libraries::other_options(table.kind, *library).filter(|option| option.value.is_none()) {
            let description = format!("Not modelled: {}.", option.reason);
            properties
                .entry(option.name)
                .or_insert(json!({ "description": description }));
        }
        for row in libraries::names::rows(table.kind, *library) {
            let Some(name) = row.name.filter(|_| !row.key().is_some_and(is_derived)) else {
                continue;
            };
            let title = libraries::title(*library);
            let description = match row.key() {
                Some(key) => format!("{title}'s name for `{key}`."),
                None => format!("A setting of {title} without effect in a trial."),
            };
            properties.insert(name.to_owned(), json!({ "description": description }));
        }
    }
    properties.extend(others.chain(renamed).chain(modelled));
    let families = prefixes(table.kind).map(|prefix| (format!("^{}", prefix.replace('.', r"\.")), json!({})));
    json!({
        "type": "object",
        "properties": properties,
        "patternProperties": families.collect::<Map<String, Value>>(),
        // An unquoted dotted key parses as a nested table.
        "additionalProperties": { "type": "object" },
    })
}

/// The schema of one setting. Kafka's properties files have only strings, so numbers and booleans may be strings too.
fn of_setting(setting: &Setting) -> Value {
    let librdkafka_values: Vec<&str> = librdkafka::native_words(setting.key).collect();
    let schema = match setting.takes {
        SettingType::Integer(_) => {
            let (min, max) = settings::bounds(setting);
            json!({ "type": ["integer", "string"], "minimum": min, "maximum": max, "pattern": r"^ *\+?[0-9]+ *$" })
        }
        SettingType::Limit => {
            json!({ "type": ["integer", "string"], "minimum": -1, "pattern": r"^ *(-1|\+?[0-9]+) *$" })
        }
        SettingType::Ratio => json!({ "type": ["number", "string"], "minimum": 0, "maximum": 1 }),
        SettingType::Boolean => json!({ "anyOf": [{ "type": "boolean" }, any_case(&["true", "false"])] }),
        SettingType::String => json!({ "type": ["string", "number", "boolean"] }),
        SettingType::Word(words) => {
            let mut any = vec![listed(words), any_case(words)];
            any.extend(settings::takes_list(setting).then(|| json!({ "type": "array", "items": any_case(words) })));
            json!({ "anyOf": any })
        }
        SettingType::WordOr(words, prefix) => {
            json!({ "anyOf": [listed(words), any_case(words), { "type": "string", "pattern": format!("^{prefix}.+$") }] })
        }
        SettingType::List => json!({ "type": ["array", "string"], "items": { "type": "string" } }),
    };
    match setting.key {
        "connections.max.idle.ms" => json!({ "anyOf": [schema, listed(&["-1", "0"])] }),
        _ if librdkafka_values.is_empty() => schema,
        _ => json!({ "anyOf": [schema, listed(&librdkafka_values)] }),
    }
}

/// A schema that accepts these words, and the numeric ones also without quotes.
fn listed(words: &[&str]) -> Value {
    let texts = words.iter().map(|word| json!(word));
    let numbers = words.iter().filter_map(|word| word.parse::<i64>().ok());
    json!({ "enum": texts.chain(numbers.map(|number| json!(number))).collect::<Vec<_>>() })
}

/// A schema that accepts these words in any letter case, with optional spaces around commas.
fn any_case(words: &[&str]) -> Value {
    let character = |c: char| match c {
        ',' => " *, *".to_owned(),
        c if c.is_ascii_alphabetic() => format!("[{}{}]", c.to_ascii_lowercase(), c.to_ascii_uppercase()),
        c => c.to_string(),
    };
    let words: Vec<String> = words.iter().map(|word| word.chars().map(character).collect()).collect();
    json!({ "type": "string", "pattern": format!("^ *({}) *$", words.join("|")) })
}

/// The accepted spellings of a value: as a string in its original, lower and upper case, and as the number or boolean
/// that it denotes.
fn spellings(value: &str) -> Vec<Value> {
    let mut spellings = vec![json!(value), json!(value.to_lowercase()), json!(value.to_uppercase())];
    spellings.dedup();
    match value.parse::<Value>() {
        Ok(parsed) if !parsed.is_string() => spellings.push(parsed),
        _ => {}
    }
    spellings
}
