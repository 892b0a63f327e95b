//! Rasterizes the shapes and text of plots. This crate is internal to `reports` and has no stable API.
//!
//! All per-pixel work is in this crate, so that dev builds need not fully optimise the much larger `reports`.

mod palette;
pub mod raster;
pub mod sheet;
pub mod text;

/// A point on the sheet.
pub type Point = (f64, f64);

/// A colour with an opacity.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Colour {
    pub rgb: (u8, u8, u8),
    /// Opacity, from 0 (invisible) to 1 (opaque).
    pub alpha: f64,
}

impl Colour {
    /// An opaque colour, from `0xRRGGBB`.
    pub const fn hex(hex: u32) -> Colour {
        Colour {
            rgb: ((hex >> 16) as u8, (hex >> 8) as u8, hex as u8),
            alpha: 1.0,
        }
    }

    /// This colour with the given opacity.
    pub const fn alpha(self, alpha: f64) -> Colour {
        Colour { alpha, ..self }
    }
}
