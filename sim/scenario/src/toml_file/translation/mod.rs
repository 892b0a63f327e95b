//! Translates a client library's settings to the Java client's, which are the only ones that the core's producer and
//! consumer take.

pub mod names;
pub(crate) mod resolve;

use broker_core::config::Library;

/// The key, in a client's table of settings, that names its library.
pub const CLIENT_KEY: &str = "trial.client";

/// Whether the library is Java's client or runs it, and so takes all of Java's settings.
pub fn runs_java_client(library: Library) -> bool {
    matches!(library, Library::Java | Library::Java2 | Library::Spring)
}
