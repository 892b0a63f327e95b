//! Extracts names and numbers from the text of findings, which is otherwise unstructured.

use crate::html::timeline::{Node, WitnessLine};

/// The position of the first whole-name occurrence of `name` in `text`: `orders/1` does not match `orders/12` or
/// `my-orders/1`.
pub fn position(text: &str, name: &str) -> Option<usize> {
    let is_part_of_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
    let mut starts = text.match_indices(name).map(|(start, _)| start);
    starts.find(|start| {
        let (before, after) = (&text[..*start], &text[start + name.len()..]);
        !before.ends_with(|letter| is_part_of_name(letter) || letter == '.') && !after.starts_with(is_part_of_name)
    })
}

/// The nodes that `text` names.
pub fn nodes_in(nodes: &[Node], text: &str) -> Vec<usize> {
    let is_named = |index: &usize| position(text, &nodes[*index].name).is_some();
    (0..nodes.len()).filter(is_named).collect()
}

/// The first number that follows one of `words`.
pub fn number_after(text: &str, words: &[&str]) -> Option<u64> {
    let tokens: Vec<&str> = text.split([' ', '(']).collect();
    let mut pairs = tokens.windows(2).filter(|pair| words.contains(&pair[0]));
    pairs.find_map(|pair| pair[1].trim_end_matches([',', ';', ':', ')', '.']).parse().ok())
}

/// Parses a witness line such as `19.981 s step 21797: checkout/2 sent uid 3025`. The time and the step are optional.
pub fn witness_line(line: &str) -> WitnessLine {
    let timed = line.split_once(" s ");
    let timed = timed.and_then(|(time, rest)| Some((time.replace(',', "").parse().ok()?, rest)));
    let (time, rest) = timed.map_or((None, line), |(time, rest)| (Some(time), rest));
    let stepped = rest.strip_prefix("step ").and_then(|rest| rest.split_once(": "));
    let stepped = stepped.and_then(|(step, rest)| Some((step.parse().ok()?, rest)));
    let (step, text) = stepped.map_or((None, rest), |(step, rest)| (Some(step), rest));
    WitnessLine {
        time,
        step,
        text: text.to_owned(),
        event: None,
        figure: None,
    }
}
