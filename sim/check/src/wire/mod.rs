//! Rules about requests and responses. The limits that settings put on them are checked in [`crate::settings`].

pub(crate) mod admin;
pub(crate) mod commits;
pub(crate) mod controller;
pub(crate) mod fetches;
pub(crate) mod positions;
pub(crate) mod reassignments;
pub(crate) mod responses;
pub(crate) mod spinning;
