//! Helpers around plotters, shared by the PNG and SVG back ends.

use plotters::coord::Shift;
use plotters::drawing::DrawingAreaErrorKind;
use plotters::element::{Circle, Polygon};
use plotters::prelude::{DrawingArea, DrawingBackend};
use plotters::style::{Color, RGBAColor, ShapeStyle};

use crate::{Colour, Point};

/// The result of a plotters drawing call.
pub type Painted<DB> = Result<(), DrawingAreaErrorKind<<DB as DrawingBackend>::ErrorType>>;

/// A drawing area that is scaled up from the layout, because plotters only supports integer pixel coordinates.
pub struct Sheet<DB: DrawingBackend> {
    pub area: DrawingArea<DB, Shift>,
    /// Pixels per layout unit.
    pub scale: f64,
}

impl<DB: DrawingBackend> Sheet<DB> {
    /// Converts a layout point to pixel coordinates.
    pub fn pixel(&self, (x, y): Point) -> (i32, i32) {
        (self.length(x), self.length(y))
    }

    pub fn pixels(&self, points: &[Point]) -> Vec<(i32, i32)> {
        points.iter().map(|point| self.pixel(*point)).collect()
    }

    /// Converts a layout length to pixels.
    pub fn length(&self, length: f64) -> i32 {
        (length * self.scale).round() as i32
    }

    /// Paints a filled polygon.
    pub fn area(&self, points: &[Point], colour: Colour) -> Painted<DB> {
        self.area.draw(&Polygon::new(self.pixels(points), fill(colour)))
    }

    /// Paints a filled disc.
    pub fn disc(&self, at: Point, radius: f64, colour: Colour) -> Painted<DB> {
        self.area
            .draw(&Circle::new(self.pixel(at), self.length(radius), fill(colour)))
    }
}

/// Converts a colour to plotters' type.
pub fn rgba(colour: Colour) -> RGBAColor {
    let (red, green, blue) = colour.rgb;
    RGBAColor(red, green, blue, colour.alpha)
}

fn fill(colour: Colour) -> ShapeStyle {
    rgba(colour).filled()
}
