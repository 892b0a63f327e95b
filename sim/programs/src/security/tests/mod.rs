//! `tests/kafka/logins` compares the responses with Kafka's, and `tests/interop` has the real clients.

mod client;
mod fuzz;
mod keys;
mod logins;
mod secrets;
