//! Determines whether a properties file configures a broker, a topic, a producer or a consumer.

use super::message::Message;
use super::properties::Property;
use super::syntax::FORMATS;
use sim_scenario::toml_file::kafka_keys::Kind;

const CLIENTS: [Kind; 2] = [Kind::Producer, Kind::Consumer];

/// Words in the names of files, and the kinds that they suggest.
const WORDS: [(&str, &[Kind]); 7] = [
    ("producer", &[Kind::Producer]),
    ("consumer", &[Kind::Consumer]),
    ("topic", &[Kind::Topic]),
    ("client", &CLIENTS),
    ("server", &[Kind::Broker]),
    ("broker", &[Kind::Broker]),
    ("controller", &[Kind::Broker]),
];

/// The kind that recognises the most settings, or both kinds of client if they share the file. The file name breaks
/// ties.
pub(crate) fn kinds(path: &str, stem: &str, properties: &[Property]) -> Result<Vec<Kind>, Message> {
    let stem = stem.to_lowercase();
    let suggested = WORDS.iter().find(|(word, _)| stem.contains(word));
    let suggested = suggested.map_or(&[][..], |(_, kinds)| kinds);
    let count = |kind: Kind| properties.iter().filter(|it| kind.has(&it.name)).count();
    let max = Kind::ALL.into_iter().map(count).max().unwrap_or(0);
    if max == 0 && (!properties.is_empty() || suggested.is_empty()) {
        return Err(Message::new(
            path,
            "the file has no setting of Kafka or of a client library",
            FORMATS,
        ));
    }
    let mut best: Vec<Kind> = Kind::ALL.into_iter().filter(|kind| count(*kind) == max).collect();
    if best.iter().any(|kind| suggested.contains(kind)) {
        best.retain(|kind| suggested.contains(kind));
    }
    match best[..] {
        [kind] if kind.is_client() && suggested != [kind] => {
            let is_of_other = |it: &Property| !kind.has(&it.name) && CLIENTS.iter().any(|other| other.has(&it.name));
            Ok(match properties.iter().any(is_of_other) {
                true => CLIENTS.to_vec(),
                false => best,
            })
        }
        [_] | [Kind::Producer, Kind::Consumer] => Ok(best),
        _ => {
            let names: Vec<&str> = best.iter().map(|kind| kind.name()).collect();
            let text = format!("these could be the settings of a {}", names.join(" or a "));
            Err(Message::new(
                path,
                text,
                format!("say which, as in `--from {}={path}`", names[0]),
            ))
        }
    }
}
