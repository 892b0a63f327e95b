//! `[[services]]`: simulated external services that workers call.

use core::time::Duration;

use crate::toml_file::section::section;

section! {
    /// Something outside the cluster that programs call: an object store, a web site.
    pub struct Service is SERVICE {
        name: "services",
        meaning: "a simulated dependency, such as a payment API, that workers call for each record",
        rules: &[],
    }

    name: String,
        key("name", String, Required, "its name");
    latency: Duration,
        key("latency", Duration, Value("\"10ms\""), "how long a call takes on average, exponentially distributed");
    capacity: Option<f64>,
        key("capacity", Number(0.001, 1e9), Words("no limit"),
            "how many calls it takes per second, from all callers together; further calls wait in order of arrival");
    failure: f64,
        key("failure", Probability, Value("0.0"), "probability that a call fails");
    ambiguous: f64,
        key("ambiguous", Probability, Value("0.0"), "probability that a failed call still took effect");
}
