//! Infers the Kafka release that a deployment runs from its files.

/// The release that the brokers run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Release {
    /// Kafka 4.0 or later.
    Current,
    /// A product that is closest to Kafka 3.9: its name, and its Kafka version if known.
    Older(String, Option<(u32, u32)>),
}

/// Settings that Kafka 4.0 removed, and that older brokers and topics commonly have.
const REMOVED: [&str; 4] = [
    "zookeeper.connect",
    "inter.broker.protocol.version",
    "log.message.format.version",
    "message.format.version",
];

/// The first version whose brokers cap `min.insync.replicas` at the replication factor.
pub(crate) const CAPS_MIN_ISR: (u32, u32) = (3, 7);

impl Release {
    /// The release in a container image, if its name and tag reveal it.
    pub fn of_image(repository: &str, tag: &str) -> Option<Release> {
        let mut parts = repository.rsplit('/');
        let product = parts.next()?;
        let (major, minor) = match (parts.next().unwrap_or_default(), product) {
            (_, "redpanda") => return Some(Release::Older("Redpanda".to_owned(), None)),
            ("spotify", _) => (0, 10),
            // In these tags, the Scala or Strimzi version precedes the Kafka version.
            ("wurstmeister", _) => tag
                .split_once('-')
                .and_then(|(_, kafka)| numbers(kafka))
                .unwrap_or((2, 8)),
            ("strimzi" | "strimzi-test-container", _) => numbers(tag.split_once("kafka-")?.1)?,
            ("confluentinc", _) | (_, "cp-kafka" | "cp-server" | "confluent-local") => match numbers(tag)? {
                (3, ..=2) => (0, 10),
                (3, _) => (0, 11),
                (4, minor) => (1, minor),
                (5, minor) => (2, minor),
                (6, minor @ ..=2) => (2, minor + 6),
                (major @ 7.., minor) => (major - 4, minor),
                _ => return None,
            },
            // The tag is Debezium's own version.
            ("debezium", _) if numbers(tag)? < (3, 2) => return Some(Release::before_4("its image of Debezium shows")),
            ("apache" | "bitnami" | "bitnamilegacy" | "ubuntu" | "lensesio" | "landoop", _) => {
                return Release::of_version(tag);
            }
            _ => return None,
        };
        Release::of_version(&format!("{major}.{minor}"))
    }

    /// Parses a Kafka version, such as `3.6.1`, `3.6-IV2` or `3`.
    pub fn of_version(text: &str) -> Option<Release> {
        let major: u32 = text.split(['.', '-']).next()?.parse().ok()?;
        Some(match numbers(text) {
            _ if major >= 4 => Release::Current,
            Some((_, minor)) => Release::Older(format!("Kafka {major}.{minor}"), Some((major, minor))),
            None => Release::Older(format!("Kafka {major}"), None),
        })
    }

    /// The release implied by a broker or topic having this setting, if any.
    pub fn of_setting(name: &str, value: &str) -> Option<Release> {
        // The protocol version may lag behind the release, so it is only a lower bound.
        let protocol =
            numbers(value).filter(|version| name == "inter.broker.protocol.version" && *version >= CAPS_MIN_ISR);
        REMOVED
            .contains(&name)
            .then(|| Release::Older(format!("Kafka 3 or older, as `{name}` shows"), protocol))
    }

    pub fn before_4(reason: &str) -> Release {
        Release::Older(format!("Kafka 3 or older, as {reason}"), None)
    }
}

fn numbers(tag: &str) -> Option<(u32, u32)> {
    let mut numbers = tag.split(['.', '-']).map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_tells_the_version_of_kafka() {
        let older = |name: &str| Some(Release::Older(name.to_owned(), numbers(&name["Kafka ".len()..])));
        for (repository, tag, expected) in [
            ("confluentinc/cp-kafka", "5.5.1", older("Kafka 2.5")),
            ("mirror:5000/confluentinc/cp-server", "7.6.0.arm64", older("Kafka 3.6")),
            ("wurstmeister/kafka", "2.12-2.3.0", older("Kafka 2.3")),
            ("strimzi/kafka", "0.39.0-kafka-3.6.1", older("Kafka 3.6")),
            ("bitnami/kafka", "3-debian-11", older("Kafka 3")),
            ("strimzi/kafka", "0.46.0-kafka-4.0.0", Some(Release::Current)),
            ("confluentinc/cp-kafka", "8.0.0", Some(Release::Current)),
            ("apache/kafka", "latest", None),
            ("debezium/kafka", "3.3", None),
        ] {
            assert_eq!(Release::of_image(repository, tag), expected, "{repository}:{tag}");
        }
    }
}
