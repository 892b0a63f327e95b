//! Catches panics inside a trial, so that they can be reported as its outcome.

use core::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use crate::running::{PanicOrigin, running_program};

thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    static FIRST: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Panic {
    /// `file:line:column`.
    pub location: String,
    pub message: String,
    /// The program that panicked, or `None` if the panic came from other code.
    pub origin: Option<PanicOrigin>,
}

/// Runs `work`, and returns a panic as an error instead of printing it.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    install_hook();
    // Calls can nest, so save the outer call's state.
    let outer = (IS_CATCHING.replace(true), FIRST.take());
    // Unwind safety: state that a trial leaves half updated is never read again.
    let done = panic::catch_unwind(AssertUnwindSafe(work));
    let first = FIRST.take();
    IS_CATCHING.set(outer.0);
    FIRST.set(outer.1);
    let unknown = || Panic {
        location: "an unknown place".to_owned(),
        message: "a panic without words".to_owned(),
        origin: None,
    };
    done.map_err(|_| first.unwrap_or_else(unknown))
}

/// Installs a hook that records panics inside [`catch`]. Other panics go to the previous hook.
fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_CATCHING.get() {
                return before(info);
            }
            let location = info
                .location()
                .map_or("an unknown place".to_owned(), ToString::to_string);
            let message = info.payload_as_str().unwrap_or("a panic without words").to_owned();
            // If the guard refused a system call, that explains the panic better than the program's own message.
            let message = guard::refusal().map_or(message, |refusal| refusal.to_string());
            let origin = running_program();
            // The first panic is the cause; later ones come from cleaning up after it.
            FIRST.with_borrow_mut(|first| {
                first
                    .get_or_insert(Panic {
                        location,
                        message,
                        origin,
                    })
                    .clone()
            });
        }));
    });
}
