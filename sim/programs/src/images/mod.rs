//! Container images: OCI layouts, `docker save` archives, and the images of the user's docker or podman.
//!
//! [`manifest`] selects an image among the [`blobs`] of a layout or an archive, and [`layers`] flattens it into one
//! folder of the [`Cache`]. Nothing here uses the network, or runs anything from an image.

mod blobs;
mod cache;
mod compression;
mod config;
mod digest;
mod engine;
mod error;
mod image;
mod layers;
mod manifest;
mod paths;
mod users;

#[cfg(test)]
mod tests;

pub use cache::{Cache, Entry, Limits};
pub use config::Config;
pub use error::Error;
pub use image::Image;
pub use users::User;
