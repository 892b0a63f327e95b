//! The user names in a JAAS configuration. No other value leaves this module.

/// The users that a broker's `PlainLoginModule` accepts: `alice` in `user_alice="secret"`.
pub(crate) fn accepted_users(text: &str) -> Vec<String> {
    let names = options(text)
        .into_iter()
        .filter_map(|(key, _)| key.strip_prefix("user_"));
    names.map(str::to_owned).collect()
}

/// The user that a client logs in as.
pub(super) fn login_name(text: &str) -> Option<&str> {
    options(text)
        .into_iter()
        .find(|(key, _)| *key == "username")
        .map(|(_, name)| name)
}

/// The `key=value` pairs up to the first unclosed quote. Text inside a value or a comment is never taken for a key.
fn options(mut text: &str) -> Vec<(&str, &str)> {
    let mut options = Vec::new();
    while let Some((before, after)) = text.split_once('=') {
        if let Some(start) = ["//", "/*"].iter().filter_map(|opener| before.find(opener)).min() {
            let end = if text[start..].starts_with("//") { "\n" } else { "*/" };
            text = text[start..].split_once(end).map_or("", |(_, rest)| rest);
            continue;
        }
        let Some((value, rest)) = split_value(after.trim_start()) else {
            break;
        };
        options.push((before.split_whitespace().next_back().unwrap_or_default(), value));
        text = rest;
    }
    options
}

fn split_value(text: &str) -> Option<(&str, &str)> {
    let Some(quoted) = text.strip_prefix(['"', '\'']) else {
        return text.split_once(|letter: char| letter.is_whitespace() || letter == ';');
    };
    let mut is_escaped = false;
    quoted.split_once(|letter: char| {
        let closes = !is_escaped && text.starts_with(letter);
        is_escaped = !is_escaped && letter == '\\';
        closes
    })
}
