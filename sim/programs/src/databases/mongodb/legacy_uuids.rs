//! Decodes UUIDs of BSON's binary subtype 3, whose byte order depends on the driver.
//!
//! One value may be a valid UUID in several byte orders, so the order is chosen from all values of a field together.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::databases::binary::{is_uuid, uuid};

/// The key that tags an unresolved UUID. No BSON field name can contain a NUL.
const MARKER: &str = "\0uuid";
/// The byte orders of the Java, C# and Python drivers. The last wins a tie.
const ORDERS: [[usize; 16]; 3] = [
    [7, 6, 5, 4, 3, 2, 1, 0, 15, 14, 13, 12, 11, 10, 9, 8],
    [3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15],
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15],
];

/// The unresolved values and their bytes, by field name.
type Fields<'a> = BTreeMap<&'a str, Vec<(&'a mut Value, [u8; 16])>>;

/// A placeholder for a legacy UUID, which [`resolve`] replaces later.
pub(super) fn unresolved(bytes: &[u8]) -> Value {
    json!({ MARKER: bytes })
}

/// Replaces the placeholders in the documents of one collection with standard UUID strings.
pub(crate) fn resolve(documents: &mut [Value]) {
    let mut fields = Fields::new();
    for document in documents {
        collect("", document, &mut fields);
    }
    for values in fields.into_values() {
        let score = |order| {
            values
                .iter()
                .map(|(_, bytes)| plausibility(&reorder(bytes, order)))
                .sum::<usize>()
        };
        let scores = ORDERS.each_ref().map(score);
        for (value, bytes) in values {
            let readings = ORDERS.iter().map(|order| reorder(&bytes, order)).zip(scores);
            let best = readings.max_by_key(|(reading, score)| (is_uuid(reading), *score));
            let (reading, _) = best.expect("there are three orders");
            *value = uuid(&reading).into();
        }
    }
}

fn collect<'a>(name: &'a str, value: &'a mut Value, fields: &mut Fields<'a>) {
    if let Some(bytes) = value.get(MARKER) {
        let bytes = serde_json::from_value(bytes.clone()).expect("a UUID has 16 bytes");
        fields.entry(name).or_default().push((value, bytes));
    } else if let Value::Object(object) = value {
        for (name, field) in object {
            collect(name, field, fields);
        }
    } else if let Value::Array(items) = value {
        for item in items {
            collect(name, item, fields);
        }
    }
}

fn reorder(bytes: &[u8; 16], order: &[usize; 16]) -> [u8; 16] {
    order.map(|index| bytes[index])
}

/// Scores how likely `bytes` are a UUID. Version 4 scores highest, as the most common.
fn plausibility(bytes: &[u8]) -> usize {
    match bytes[6] >> 4 {
        _ if !is_uuid(bytes) => 0,
        4 => 3,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_values_decide_an_id_that_is_valid_in_every_order() {
        let ids = [
            "3f4b8c1e-7a4d-4e4b-9c0f-5d1a2b3c4d81",
            "00000001-0000-4000-8000-000000000007",
        ];
        for stored in [
            [
                0x4b4e_4d7a_1e8c_4b3f_814d_3c2b_1a5d_0f9c,
                0x0040_0000_0100_0000_0700_0000_0000_0080,
            ],
            [
                0x1e8c_4b3f_4d7a_4b4e_9c0f_5d1a_2b3c_4d81,
                0x0100_0000_0000_0040_8000_0000_0000_0007,
            ],
            [
                0x3f4b_8c1e_7a4d_4e4b_9c0f_5d1a_2b3c_4d81,
                0x0000_0001_0000_4000_8000_0000_0000_0007,
            ],
        ] {
            let mut documents = stored.map(|id: u128| json!({"orders": [unresolved(&id.to_be_bytes())]}));
            resolve(&mut documents);
            assert_eq!(documents, ids.map(|id| json!({"orders": [id]})));
        }
    }
}
