//! What happens to disks, as scripts say it.

use sim_events::history::{Environment, What};

use super::stage::{ORDERS, Stage, node, offset};

impl Stage {
    pub(super) fn disk(&mut self, verb: &str, words: &[&str]) {
        if verb == "damage" {
            let (partition, offset) = (ORDERS, offset(words[1]));
            let damaged = Environment::BatchDamaged { partition, offset };
            return self.entry(node(words[0]), What::Environment(damaged));
        }
        if verb == "fill" {
            let (disk_size, lost_bytes) = (2_000_000, 100);
            return self.environment(words, Environment::DiskFull { disk_size, lost_bytes });
        }
        for name in words {
            self.broker(node(name), "vanishes", &[]);
        }
        self.environment(words, Environment::DiskReplaced { lost_bytes: 100 });
    }
}
