//! The list of rules. To add one, implement [`Rule`] and add a line at the end of this file.

use crate::contract::Contract;
use crate::rule::{Rule, Tier};

/// What callers select a rule by.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RuleInfo {
    /// Its name.
    pub name: &'static str,
    /// The evidence that it needs.
    pub evidence: Tier,
}

macro_rules! rules {
    ($($name:ident: $rule:ty,)*) => {
        /// Every rule, in the order in which they see an event.
        pub const RULES: &[RuleInfo] = &[$(RuleInfo { name: stringify!($name), evidence: <$rule>::EVIDENCE },)*];

        /// The state of every rule; `None` for one that is switched off.
        pub(crate) struct Rules {
            $(pub $name: Option<$rule>,)*
        }

        impl Rules {
            /// All rules, switched on.
            pub fn new(contract: &Contract) -> Rules {
                Rules { $($name: Some(<$rule as Rule>::new(contract)),)* }
            }

            /// Switches off the rules for which `keep` returns false.
            pub fn retain(&mut self, keep: impl Fn(RuleInfo) -> bool) {
                $(if !keep(RuleInfo { name: stringify!($name), evidence: <$rule>::EVIDENCE }) {
                    self.$name = None;
                })*
            }
        }

        /// Calls a hook on every rule that is switched on.
        macro_rules! each_rule {
            ($rules:ident.$hook:ident $args:tt) => {
                $(if let Some(rule) = &mut $rules.$name {
                    rule.$hook $args;
                })*
            };
        }
        pub(crate) use each_rule;
    };
}

rules! {
    producer_ids: crate::log::producers::ProducerIds,
}
