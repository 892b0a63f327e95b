//! TLS and SASL for real clients, as a Kafka broker does them.
//!
//! A [`Realm`] holds a trial's secrets, and creates a [`Tls`] and a [`Sasl`] for each connection. Neither uses a socket
//! or a clock, and all their randomness comes from the realm's [`Entropy`], so a seed reproduces every byte.

mod certificates;
mod entropy;
mod realm;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;
mod users;

pub use entropy::Entropy;
pub use realm::{Files, Realm};
pub use reports::secrets::Redactor;
pub use sasl::{Route, Sasl, without_credentials};
pub use tls::Tls;
pub use users::{Failure, Session};
