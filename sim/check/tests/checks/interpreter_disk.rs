//! The lines of a [`script`](super::script) about disks.

use sim_events::history::{Environment, What};

use super::interpreter::{Interpreter, ORDERS, node, offset};

impl Interpreter {
    pub(super) fn disk(&mut self, action: &str, words: &[&str]) {
        if action == "damage" {
            let (partition, offset) = (ORDERS, offset(words[1]));
            let damaged = Environment::BatchDamaged { partition, offset };
            return self.entry(node(words[0]), What::Environment(damaged));
        }
        if action == "fill" {
            let (disk_size, lost_bytes) = (2_000_000, 100);
            return self.environment(words, Environment::DiskFull { disk_size, lost_bytes });
        }
        for name in words {
            self.broker(node(name), "vanishes", &[]);
        }
        self.environment(words, Environment::DiskReplaced { lost_bytes: 100 });
    }
}
