//! The state machine that stands in for a real client on its simulated node.

use std::collections::VecDeque;

use broker_core::machine::{Input, Instant, Machine, Now, Output};

/// Buffers the node's inputs until the world forwards them to the real connection.
#[derive(Default)]
pub(crate) struct Mailbox(VecDeque<Input>);

impl Mailbox {
    pub(crate) fn take(&mut self) -> Option<Input> {
        self.0.pop_front()
    }
}

impl Machine for Mailbox {
    fn handle(&mut self, _now: Now, input: Input) {
        self.0.push_back(input);
    }

    fn poll(&mut self) -> Option<Output> {
        None
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}
