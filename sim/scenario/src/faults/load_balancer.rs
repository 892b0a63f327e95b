//! `load_balancer`: idle connections are silently forgotten.

use core::time::Duration;

use reports::units::show_duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault, below};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind(
        "load_balancer",
        Type::Table(&SECTION),
        "puts a load balancer or NAT gateway in front of clients. It forgets idle connections without telling either \
         end",
    ),
    allows: "the next request over a forgotten connection gets no response, and waits for `request.timeout.ms`. A producer \
             then retries; with `enable.idempotence` = false that can duplicate or reorder records (`duplicate`, \
             `nonmonotonic-send`), and at acks=0 they are lost (`lost-write`)",
    examples: &["{ clients = \"client app/1\", idle_timeout = \"4m\" }"],
    read: |value| Some(LoadBalancer::read(&value.table()?).into()),
    drawn: &[weight(
        "load_balancer",
        "0",
        "silently forget the connections of a client that are idle for 0.1 to 2 s",
    )
    .on_others(|draw| {
        let (clients, idle_timeout) = (
            draw.client_or_program()?,
            Duration::from_millis(100 + below(draw.other_bits, 1_900)),
        );
        Some(LoadBalancer { clients, idle_timeout }.into())
    })],
};

section! {
    /// Once a connection has been idle for too long, drops everything sent over it, including its FIN, and sends no
    /// reset.
    pub struct LoadBalancer is SECTION {
        name: "faults.load_balancer",
        meaning: "a load balancer that silently forgets idle connections; those are reset when the fault ends",
        rules: &[],
        writer: table,
    }

    clients: Target,
        key("clients", Target, Required, "the clients that connect through the load balancer");
    idle_timeout: Duration,
        key("idle_timeout", PositiveDuration, Required,
            "a connection that is idle for longer than this silently stops carrying messages");
}

impl FaultKind for LoadBalancer {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn is_on_network(&self) -> bool {
        true
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let (clients, idle_timeout) = (name(&self.clients), show_duration(self.idle_timeout));
        format!("forget connections of {clients} that are idle for {idle_timeout}")
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![("load_balancer.clients".to_owned(), &self.clients)]
    }

    fn problems(&self, _: Duration, _: &FaultContext) -> Vec<ValidationError> {
        let servers = self.clients.each().iter().filter(|target| !target.is_client());
        let hint = "name clients: `client app/1`, or `[\"client app/1\", \"client external\"]`";
        let error = |server| ValidationError::new("load_balancer.clients", format!("`{server}` is not a client"), hint);
        servers.map(error).collect()
    }

    fn affects(&self, _: u32) -> (u32, Vec<Target>) {
        (0, Vec::new())
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        world.add_load_balancer(world.resolve(&self.clients), self.idle_timeout);
        // The world itself records the fault's effect when the load balancer drops a message.
        active_fault::with_effect(|_| false, |world| world.remove_load_balancer())
    }
}
