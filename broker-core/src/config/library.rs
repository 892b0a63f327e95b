//! The client libraries that a producer or a consumer can imitate.

use core::fmt;

use serde::{Deserialize, Serialize};

macro_rules! libraries {
    ($($(#[$doc:meta])* $library:ident = $name:literal;)*) => {
        /// A client library.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Default, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Library { $($(#[$doc])* #[serde(rename = $name)] $library,)* }

        impl Library {
            /// Every library.
            pub const ALL: &'static [Library] = &[$(Library::$library,)*];

            /// The values of `trial.client`, in the order of [`Library::ALL`].
            pub const NAMES: &'static [&'static str] = &[$($name,)*];
        }
    };
}

libraries! {
    /// Apache Kafka's client for Java.
    #[default]
    Java = "java";
    /// Apache Kafka's client for Java, before 3.0.
    Java2 = "java-2";
    /// librdkafka, and the clients for Python, Go, .NET and Rust that wrap it.
    Librdkafka = "librdkafka";
    /// IBM's client for Go.
    Sarama = "sarama";
    /// franz-go.
    FranzGo = "franz-go";
    /// Segment's client for Go.
    KafkaGo = "kafka-go";
    /// KafkaJS, for Node.js.
    KafkaJs = "kafkajs";
    /// kafka-python 3.
    KafkaPython = "kafka-python";
    /// kafka-python 2.
    KafkaPython2 = "kafka-python-2";
    /// aiokafka, for Python's asyncio.
    Aiokafka = "aiokafka";
    /// Spring for Apache Kafka, which runs Java's client.
    Spring = "spring";
}

impl Library {
    /// The library's name as a value of `trial.client`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Library::NAMES[self as usize]
    }

    /// The library of this name, in any letter case.
    #[must_use]
    pub fn named(name: &str) -> Option<Library> {
        let mut all = Library::ALL.iter().copied();
        all.find(|library| library.name().eq_ignore_ascii_case(name.trim()))
    }
}

impl fmt::Display for Library {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
