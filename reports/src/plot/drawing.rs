//! A format-independent plot: shapes on a white sheet, in painting order.
//!
//! Layout produces plain numbers here, which tests can inspect; [`super::svg`] and [`super::raster`] only paint them.
//! Coordinates are pixels from the top left corner of a sheet that is [`WIDTH`] by [`HEIGHT`] by default.

pub use reports_paint::{Colour, Point};

use super::text;
use crate::escape;

/// The sheet's default width.
pub const WIDTH: f64 = 1200.0;
/// The sheet's default height.
pub const HEIGHT: f64 = 675.0;

/// The maximum width of a text, which bounds the size of an image. The longest topic name that Kafka allows fits.
const MAX_TEXT_WIDTH: f64 = 2.0 * WIDTH;

/// The horizontal alignment of a text relative to its position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Anchor {
    /// The position is the text's left end.
    Start,
    /// The position is the text's centre.
    Middle,
    /// The position is the text's right end.
    End,
}

/// A line of text.
#[derive(Clone, PartialEq, Debug)]
pub struct Text {
    /// The position of the anchor, on the baseline.
    pub at: Point,
    pub anchor: Anchor,
    /// The font size (em).
    pub size: f64,
    /// Semi-bold instead of regular.
    pub bold: bool,
    pub colour: Colour,
    pub text: String,
}

impl Text {
    /// Regular, left-aligned text that starts at `at`.
    pub fn new(at: Point, size: f64, colour: Colour, text: impl Into<String>) -> Text {
        Text {
            at,
            anchor: Anchor::Start,
            size,
            bold: false,
            colour,
            text: text::cut(&escape::printable(&text.into()), size, false, MAX_TEXT_WIDTH),
        }
    }

    /// This text in semi-bold.
    pub fn bold(self) -> Text {
        Text { bold: true, ..self }
    }

    /// This text with the given alignment.
    pub fn anchored(self, anchor: Anchor) -> Text {
        Text { anchor, ..self }
    }

    /// The x coordinate of the text's left end.
    pub fn left(&self) -> f64 {
        match self.anchor {
            Anchor::Start => self.at.0,
            Anchor::Middle => self.at.0 - self.width() / 2.0,
            Anchor::End => self.at.0 - self.width(),
        }
    }

    pub fn width(&self) -> f64 {
        text::width(&self.text, self.size, self.bold)
    }
}

/// A drawing primitive.
#[derive(Clone, PartialEq, Debug)]
pub enum Shape {
    /// A line through these points.
    Line {
        /// At least two points.
        points: Vec<Point>,
        /// Must be opaque.
        colour: Colour,
        width: f64,
    },
    /// A filled polygon.
    Area {
        /// At least three points.
        points: Vec<Point>,
        colour: Colour,
    },
    /// A filled disc.
    Disc {
        /// The centre.
        at: Point,
        radius: f64,
        colour: Colour,
    },
    Text(Text),
}

/// A laid-out plot.
#[derive(Clone, PartialEq, Debug)]
pub struct Drawing {
    /// The plot's accessible name, for screen readers.
    pub title: String,
    pub width: f64,
    pub height: f64,
    /// In painting order: later shapes cover earlier ones.
    pub shapes: Vec<Shape>,
}

impl Default for Drawing {
    fn default() -> Drawing {
        Drawing {
            title: String::new(),
            width: WIDTH,
            height: HEIGHT,
            shapes: Vec::new(),
        }
    }
}

impl Drawing {
    /// An empty sheet of the default size.
    pub fn titled(title: String) -> Drawing {
        Drawing {
            title,
            ..Drawing::default()
        }
    }

    /// Adds a line. Does nothing if there are fewer than two points.
    pub fn line(&mut self, points: Vec<Point>, colour: Colour, width: f64) {
        if points.len() > 1 {
            self.shapes.push(Shape::Line { points, colour, width });
        }
    }

    /// Adds a dashed line from one point to another.
    pub fn dashes(&mut self, from: Point, to: Point, colour: Colour, width: f64) {
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let length = (dx * dx + dy * dy).sqrt();
        let count = (length / 9.0).floor() as usize;
        let along = |distance: f64| {
            let part = (distance / length).min(1.0);
            (from.0 + dx * part, from.1 + dy * part)
        };
        for dash in 0..=count {
            let begin = dash as f64 * 9.0;
            self.line(vec![along(begin), along(begin + 5.0)], colour, width);
        }
    }

    /// Adds a filled rectangle between two corners.
    pub fn rect(&mut self, (x0, y0): Point, (x1, y1): Point, colour: Colour) {
        self.shapes.push(Shape::Area {
            points: vec![(x0, y0), (x1, y0), (x1, y1), (x0, y1)],
            colour,
        });
    }

    pub fn disc(&mut self, at: Point, radius: f64, colour: Colour) {
        self.shapes.push(Shape::Disc { at, radius, colour });
    }

    pub fn text(&mut self, text: Text) {
        self.shapes.push(Shape::Text(text));
    }

    /// Widens the sheet on both sides until every text is on it, so that long names need not be cut.
    pub fn fitted(mut self) -> Drawing {
        const EDGE: f64 = 8.0;
        let left = self.texts().map(Text::left).fold(EDGE, f64::min);
        let right = self.texts().map(|text| text.left() + text.width()).fold(0.0, f64::max);
        let shift = (EDGE - left).ceil();
        self.width = self.width.max((right + EDGE).ceil()) + shift;
        for shape in &mut self.shapes {
            match shape {
                Shape::Line { points, .. } | Shape::Area { points, .. } => {
                    points.iter_mut().for_each(|at| at.0 += shift)
                }
                Shape::Disc { at, .. } | Shape::Text(Text { at, .. }) => at.0 += shift,
            }
        }
        self
    }

    /// The texts, in painting order.
    pub fn texts(&self) -> impl Iterator<Item = &Text> {
        self.shapes.iter().filter_map(|shape| match shape {
            Shape::Text(text) => Some(text),
            _ => None,
        })
    }
}
