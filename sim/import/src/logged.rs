//! Reads the settings that a Java client logs when it starts.

use crate::message::Message;
use crate::properties::Property;
use crate::syntax::without_log_prefix;

fn is_heading(line: &str) -> bool {
    let line = line.trim_end();
    line.ends_with("ProducerConfig values:") || line.ends_with("ConsumerConfig values:")
}

/// The number of clients that logged their settings in `text`.
pub(crate) fn count(text: &str) -> usize {
    text.lines().filter(|line| is_heading(line)).count()
}

/// Parses the settings of the single client in the log, skipping unset values and hidden passwords.
pub(crate) fn parse(path: &str, text: &str) -> Result<Vec<Property>, Message> {
    if count(text) > 1 {
        let hint = "save each list of `… values:` in a file of its own";
        return Err(Message::new(path, "this log has the settings of several clients", hint));
    }
    let lines = (1..)
        .zip(text.lines().map(without_log_prefix))
        .skip_while(|(_, line)| !is_heading(line))
        .skip(1);
    let mut properties = Vec::new();
    for (number, line) in lines.take_while(|(_, line)| line.starts_with([' ', '\t'])) {
        let Some((name, value)) = line.split_once(" =") else {
            continue;
        };
        let value = value.trim();
        if matches!(value, "null" | "[hidden]" | "[]" | "") {
            continue;
        }
        let items = value
            .strip_prefix('[')
            .and_then(|list| list.strip_suffix(']'))
            .unwrap_or(value);
        let value = Vec::from_iter(items.split(", ").map(|item| item.trim_start_matches("class "))).join(",");
        properties.push(Property::stated(path, number, name.trim(), &value));
    }
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_is_unset_and_other_lines_of_the_log_are_ignored() {
        let log = "10:15 INFO starting\n10:15 INFO ProducerConfig values: \n\tacks = -1\n\ttransactional.id = null\n\
            \tbootstrap.servers = [a:1, b:1]\n\tkey.serializer = class a.B\n\n10:16 INFO retries = 3\n";
        let properties = parse("app.log", log).unwrap();
        let read = Vec::from_iter(properties.iter().map(|one| format!("{}={}", one.name, one.value)));
        assert_eq!(read, ["acks=-1", "bootstrap.servers=a:1,b:1", "key.serializer=a.B"]);
        assert!(parse("app.log", &log.repeat(2)).is_err());
    }
}
