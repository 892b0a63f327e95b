//! `tests/kafka/logins` compares the responses with Kafka's, and `tests/interop` has the real clients.

mod client;
mod fuzz;
mod logins;
mod secrets;
