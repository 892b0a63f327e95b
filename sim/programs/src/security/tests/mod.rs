//! Unit tests of TLS and SASL. `tests/kafka/logins` compares the responses with Kafka's, and `tests/interop` runs real
//! clients.

mod client;
mod fuzz;
mod keys;
mod logins;
mod secrets;
