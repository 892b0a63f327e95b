//! Load balancers that drop idle connections without notifying either end.
//!
//! There is no timer: a connection is only found to be dropped when one of its ends next sends or closes.

use core::time::Duration;

use super::engine::World;
use super::network::{Condition, Connection, LoadBalancer};

impl World<'_> {
    pub(super) fn add_load_balancer(&mut self, fault: usize, clients: Vec<usize>, idle_timeout: Duration) {
        self.load_balancers.push(LoadBalancer {
            fault,
            clients,
            idle_timeout,
            since: self.now,
            forgotten: Vec::new(),
        });
    }

    /// Removes a fault's load balancer. The ends of the connections that it dropped are notified once they can reach
    /// each other.
    pub(super) fn remove_load_balancer(&mut self, fault: usize) {
        for balancer in self.load_balancers.extract_if(.., |balancer| balancer.fault == fault) {
            self.network.silent.extend(balancer.forgotten);
        }
    }

    /// The fault whose load balancer has dropped `connection`, if any. A dropped connection carries nothing more.
    #[cold]
    pub(super) fn forgotten_by(&mut self, connection: Connection) -> Option<usize> {
        let (state, now) = (&mut self.network.connections[connection as usize], self.now);
        let client = (!state.is_stream).then_some(state.client)?;
        let balancers = self.load_balancers.iter_mut();
        for balancer in balancers.filter(|balancer| balancer.clients.contains(&client)) {
            let idle = Duration::from_nanos(now.saturating_sub(state.last_used().max(balancer.since)));
            // A connection is not idle while another fault holds its messages.
            if state.condition == Condition::Open && state.held == [false; 2] && idle > balancer.idle_timeout {
                state.condition = Condition::Broken;
                balancer.forgotten.push(connection);
            }
            if state.condition == Condition::Broken && balancer.forgotten.contains(&connection) {
                return Some(balancer.fault);
            }
        }
        None
    }
}
