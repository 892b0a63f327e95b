//! Paints the shapes and texts of plots. It is internal to `reports`, and has no stable API.
//!
//! All work on single pixels is here, so that the dev build need not fully optimise the far larger `reports`.

mod palette;
pub mod raster;
pub mod sheet;
pub mod text;

/// A point on the sheet.
pub type Point = (f64, f64);

/// A colour, with how much of what lies below it covers.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Colour {
    /// Red, green, blue.
    pub rgb: (u8, u8, u8),
    /// From 0, invisible, to 1.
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

    /// The same, letting through what lies below.
    pub const fn alpha(self, alpha: f64) -> Colour {
        Colour { alpha, ..self }
    }
}
