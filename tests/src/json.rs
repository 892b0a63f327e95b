//! Compares current JSON output, which may have gained fields, with the JSON that an earlier release wrote.

use serde_json::Value;

/// Panics unless `new` has every value of `old`, at the same path.
#[track_caller]
pub fn assert_keeps_values(old: &Value, new: &Value) {
    let mut lost = Vec::new();
    compare("", old, new, true, &mut lost);
    assert!(lost.is_empty(), "values are missing or have changed: {lost:?}");
}

/// Panics unless `new` has every field of `old`, with a value of the same type.
#[track_caller]
pub fn assert_keeps_fields(old: &Value, new: &Value) {
    let lost = lost_fields(old, new);
    assert!(lost.is_empty(), "fields are missing or have another type: {lost:?}");
}

/// The paths of the fields of `old` that `new` lacks, or has with another type.
pub fn lost_fields(old: &Value, new: &Value) -> Vec<String> {
    let mut lost = Vec::new();
    compare("", old, new, false, &mut lost);
    lost
}

fn compare(path: &str, old: &Value, new: &Value, by_value: bool, lost: &mut Vec<String>) {
    let is_kept = match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, old) in old {
                let path = format!("{path}/{key}");
                match new.get(key) {
                    Some(new) => compare(&path, old, new, by_value, lost),
                    None => lost.push(path),
                }
            }
            true
        }
        (Value::Array(old), Value::Array(new)) => {
            // A series is null where it has no sample, which depends on the trial.
            let has_gaps = !by_value && new.iter().any(Value::is_number);
            let pairs = old.iter().zip(new).enumerate();
            for (index, (old, new)) in pairs.filter(|(_, (_, new))| !(has_gaps && new.is_null())) {
                compare(&format!("{path}/{index}"), old, new, by_value, lost);
            }
            if by_value {
                old.len() == new.len()
            } else {
                old.is_empty() || !new.is_empty()
            }
        }
        // Parsing a decimal number may change its last bit.
        (Value::Number(old), Value::Number(new)) if by_value && old.is_f64() => {
            let numbers = old.as_f64().zip(new.as_f64());
            numbers.is_some_and(|(old, new)| (old - new).abs() <= old.abs() * 1e-12)
        }
        _ if by_value => old == new,
        // Null stands for an absent value of any type.
        _ => old.is_null() || std::mem::discriminant(old) == std::mem::discriminant(new),
    };
    if !is_kept {
        lost.push(path.to_owned());
    }
}
