//! What the last release promised, and later versions must keep.

mod api;
