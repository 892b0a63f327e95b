//! `revoke`: the brokers refuse a user's credentials.

use core::time::Duration;

use super::kind_keys::kind;
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault};
use crate::toml_file::keys::Type;
use crate::toml_file::writer::text;

pub const ENTRY: Entry = Entry {
    key: kind(
        "revoke",
        Type::String,
        "makes the brokers refuse the password, tokens and certificate of the named user",
    ),
    allows: "the user's real clients fail to authenticate, which many treat as fatal. Open connections work until their \
             sessions expire",
    examples: &["\"billing\""],
    read: |value| Some(Revoke(value.text()?.to_owned()).into()),
    drawn: &[],
};

/// Makes every login of the named user fail.
#[derive(Clone, PartialEq, Debug)]
pub struct Revoke(pub String);

impl FaultKind for Revoke {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        text(&self.0)
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("revoke the credentials of {}", self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.user_exists(&self.0))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        if !world.revoke(&self.0) {
            return Applied::Nothing;
        }
        let refused_before = world.refused_logins(&self.0);
        let (user, revoked) = (self.0.clone(), self.0.clone());
        active_fault::with_effect(
            move |world| world.refused_logins(&user) > refused_before,
            move |world| world.end_revoke(&revoked),
        )
    }
}
