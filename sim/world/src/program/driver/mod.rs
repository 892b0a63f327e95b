//! Drivers for Trial's built-in clients: loads, plain readers and the probe. A driver is a state machine that the
//! world's event loop steps directly, without a task or a lock. It uses the same client libraries as users' programs.

mod blocked;
mod brake;
mod keys;
mod load;
mod probe;
mod reader;
mod records;
mod transactions;

use sim_events::history::SimTime;

use super::shared_state::SharedState;
pub(crate) use brake::LagBrake;
pub(crate) use keys::KeySource;
pub(crate) use load::Load;
pub(crate) use probe::Probe;
pub(crate) use reader::Reader;

/// The driver of one built-in client, for one incarnation of its process.
pub(crate) trait Driver {
    /// Makes as much progress as possible, and returns what to wait for. A spurious call changes nothing.
    fn step(&mut self, shared: &mut SharedState) -> WaitFor;
}

/// The conditions that wake a driver, whichever comes first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct WaitFor {
    /// Wake at this time.
    pub(crate) until: Option<SimTime>,
    /// Wake when a send completes, records arrive, or the topics have been created.
    pub(crate) on_event: bool,
}

impl WaitFor {
    /// Never wake: the driver has finished.
    pub(crate) const END: WaitFor = WaitFor {
        until: None,
        on_event: false,
    };

    pub(crate) fn until(time: SimTime) -> WaitFor {
        WaitFor {
            until: Some(time),
            ..WaitFor::END
        }
    }

    pub(crate) fn event() -> WaitFor {
        WaitFor {
            on_event: true,
            ..WaitFor::END
        }
    }
}
